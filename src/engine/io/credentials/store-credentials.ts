/**
 * Stores the credentials that a PUT gives to an upstream or to one of its accounts, such as an API key or an OAuth
 * client. They reach the database only encrypted. If they change, the OAuth access token that was fetched with the old
 * credentials is dropped. The upstream's own credentials are in the row of `accounts` with the empty key.
 */

import { isDeepStrictEqual } from 'node:util';
import { and, eq, sql } from 'drizzle-orm';
import { fn } from '../../../db/functions.ts';
import { clockTime, orm } from '../../../db/orm.ts';
import { accounts, tokens } from '../../../db/schema.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import { ProblemError } from '../../../system/errors.ts';
import type { Credentials } from '../../decisions/credentials/schema.ts';
import { type AccountRef, keysVariable, type Vault } from '../../decisions/credentials/vault.ts';

/**
 * Returns whether the credentials differ from the stored ones. Only then does their version grow. Throws ProblemError
 * `invalid_definition` if there is no key.
 * @param accountRef the row of an account must exist. That of the upstream itself is created
 * @param credentials null: removes them
 */
export async function storeCredentials(
  client: TransactionClient,
  vault: Vault,
  accountRef: AccountRef,
  credentials: Credentials | null,
): Promise<boolean> {
  if (credentials !== null && !vault.hasKey) throw noKeyProblem();
  const { upstream, partitionKey } = accountRef;
  if (credentials !== null && partitionKey === '') {
    await orm(client).insert(accounts).values({ upstream, partitionKey }).onConflictDoNothing();
  }
  const isItsRow = and(eq(accounts.upstream, upstream), eq(accounts.partitionKey, partitionKey));
  const [row] = await orm(client)
    .select({ sealed: accounts.credentials })
    .from(accounts)
    .where(isItsRow)
    .for('no key update');
  const text = credentials === null ? null : JSON.stringify(credentials);
  // Credentials that no key opens count as different, so that a PUT can repair them.
  const earlier = row?.sealed == null ? null : openCredentials(vault, row.sealed, accountRef);
  const [token] = await orm(client)
    .select({ access: tokens.accessToken, grants: tokens.refreshToken, refusedAt: tokens.refusedAt })
    .from(tokens)
    .where(and(eq(tokens.upstream, upstream), eq(tokens.partitionKey, partitionKey)));
  // A token is *lost* if none of the encryption keys can decrypt it.
  const isLost = (sealed: Buffer | null | undefined) => sealed != null && vault.open(sealed, accountRef) === undefined;
  const resetToken = (dropsGrants: boolean) =>
    client.query(`select ${fn}.credentials_changed($1, $2, $3)`, [upstream, partitionKey, dropsGrants]);
  if (isDeepStrictEqual(earlier, text === null ? null : JSON.parse(text))) {
    // The credentials are unchanged, but the PUT still asks for a new token if the last request for one was refused, or
    // the token is lost. To resume the stopped jobs would not be enough, because the refusal may have stopped none yet.
    if (token?.refusedAt != null || isLost(token?.access)) await resetToken(false);
    return false;
  }
  await orm(client)
    .update(accounts)
    .set({
      credentialsType: credentials?.type ?? null,
      credentials: text === null ? null : vault.seal(text, accountRef),
      credentialsVersion: sql`${accounts.credentialsVersion} + 1`,
      updatedAt: clockTime,
    })
    .where(isItsRow);
  // A provider can replace the refresh token at each use, and Sluice stores the replacements (`grants`). They are
  // dropped only if they are lost, and the PUT does not repeat the old refresh token. Otherwise, Sluice would send that
  // old token again, although the provider may have replaced it.
  const given = refreshTokenOf(credentials);
  await resetToken(isLost(token?.grants) && (given === undefined || given !== refreshTokenOf(earlier)));
  return true;
}

export function refreshTokenOf(credentials: Credentials | null | undefined): string | undefined {
  return credentials?.type === 'oauth2_refresh_token' ? credentials.refresh_token : undefined;
}

/** As the PUT gave them, with each `${NAME}` still in them; undefined: no key opens them. */
export function openCredentials(vault: Vault, sealed: Buffer, accountRef: AccountRef): Credentials | undefined {
  const text = vault.open(sealed, accountRef);
  return text === undefined ? undefined : (JSON.parse(text) as Credentials);
}

function noKeyProblem(): ProblemError {
  const message = `cannot be stored, because ${keysVariable} is not set: set it in every process to what \`openssl rand -base64 32\` prints`;
  return new ProblemError('invalid_definition', `credentials ${message}`, {
    errors: [{ pointer: '/credentials', code: 'missing_environment_variable', message }],
  });
}
