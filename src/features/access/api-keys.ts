/**
 * API keys: operators create and delete them, and requests are checked against them. The text of a key is returned once,
 * when it is created. It cannot be read afterwards.
 */

import { randomBytes } from 'node:crypto';
import { validate as isUuid, v7 as newId } from 'uuid';
import { type Database, halfOf } from '../../db/database.ts';
import { type Principal, type Scope, scopes } from '../../system/access.ts';
import { apiKeyText, hashOfKey, idOfApiKey, isSameHash, secretBytes } from '../../system/api-key.ts';
import { ProblemError } from '../../system/errors.ts';
import { jointReads } from '../../system/joint-reads.ts';
import { insertApiKey, knownKeyQuery, readApiKey, readRevokedHash, removeApiKey } from './queries.ts';
import type { ApiKey } from './schemas.ts';

export interface ApiKeyDependencies {
  readonly database: Database;
}

/** Creates a key. `key` is the text that the client sends; it is not stored. */
export async function createApiKey(
  { database }: ApiKeyDependencies,
  wish: { readonly name: string; readonly tenant: string; readonly scopes: readonly Scope[] },
): Promise<ApiKey & { readonly key: string }> {
  const id = newId();
  const key = apiKeyText(id, randomBytes(secretBytes));
  const unique = scopes.filter((scope) => wish.scopes.includes(scope));
  return { ...(await insertApiKey(database, { ...wish, id, scopes: unique, hash: hashOfKey(key) })), key };
}

/** Throws ProblemError `not_found`. */
export async function getApiKey({ database }: ApiKeyDependencies, id: string): Promise<ApiKey> {
  const key = isUuid(id) ? await readApiKey(database, id) : undefined;
  if (key === undefined) throw unknownId();
  return key;
}

/** Once this returns, no replica accepts the key. Its open requests end (http/key-recheck.ts). Throws ProblemError `not_found`. */
export async function deleteApiKey({ database }: ApiKeyDependencies, id: string): Promise<void> {
  if (!isUuid(id) || !(await removeApiKey(database, id))) throw unknownId();
}

/**
 * Returns a function that finds the owner of a key, or null, and throws DatabaseUnavailableError. Requests with the same key
 * share reads. Keys that this process has not accepted before use half of the connections, so guessed keys delay only those.
 */
export function createIdentify({
  database,
}: ApiKeyDependencies): (text: string) => Promise<Principal | 'revoked' | null> {
  const forSeenKeys = knownKeyQuery(database);
  // Set on first use, because the app can be built without a database.
  let half: Database | undefined;
  let forNewKeys: typeof forSeenKeys | undefined;
  const seen = new Set<string>();
  const read = jointReads((id: string) => {
    half ??= halfOf(database);
    forNewKeys ??= knownKeyQuery(half);
    return (seen.has(id) ? forSeenKeys : forNewKeys).execute({ id });
  });
  const readRevoked = jointReads((id: string) => readRevokedHash(half!, id));
  return async (text) => {
    const id = idOfApiKey(text);
    if (id === null) return null;
    const [known] = await read(id);
    const hash = known?.hash ?? (await readRevoked(id));
    if (hash === undefined || !isSameHash(hashOfKey(text), hash)) return null;
    if (known === undefined) return 'revoked';
    seen.add(id);
    return { tenant: known.tenant, scopes: new Set(known.scopes), key: id, name: known.name };
  };
}

function unknownId(): ProblemError {
  return new ProblemError('not_found', 'there is no API key with this id');
}
