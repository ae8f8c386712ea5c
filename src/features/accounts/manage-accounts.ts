/** Reads and changes accounts for operators. Every function throws ProblemError `not_found` for an unknown upstream. */
import { eq } from 'drizzle-orm';
import type { Queryable } from '../../db/database.ts';
import { orm } from '../../db/orm.ts';
import { upstreams } from '../../db/schema.ts';
import { inTransaction, type TransactionClient } from '../../db/transaction.ts';
import { accountSchema } from '../../engine/accounts/account.ts';
import { hasUnfinishedJobs } from '../../engine/accounts/account-jobs.ts';
import { checkAccount, limitsNamedBy } from '../../engine/accounts/check-account.ts';
import { foreignSecretsOfAccount } from '../../engine/accounts/foreign-secrets.ts';
import type { SecretHolder } from '../../engine/accounts/secret-uses.ts';
import {
  listAccounts,
  lockAccount,
  readAccounts,
  removeAccount,
  type StoredAccount,
} from '../../engine/accounts/stored-accounts.ts';
import type { AccountRef } from '../../engine/credentials/vault.ts';
import type { Upstream } from '../../engine/definitions/definitions.ts';
import { filedNameOf, forgetAgreedCredentials, reviewDifferences } from '../../engine/definitions/filed-definitions.ts';
import { highestRevision, readDefinitions } from '../../engine/definitions/stored-definitions.ts';
import { type Issue, ProblemError, quoted } from '../../system/errors.ts';
import { refuseIssues } from '../definitions/change-definitions.ts';
import { type DefinitionDependencies, getDefinition } from '../definitions/manage-definitions.ts';
import { applyPatch, readCredentialsToPatch } from '../definitions/merge-patch.ts';
import { withoutShownCredentials } from '../definitions/shown-credentials.ts';
import { publishAccounts, writeAccount } from './change-account.ts';

export async function getAccount(deps: DefinitionDependencies, accountRef: AccountRef): Promise<StoredAccount> {
  await getDefinition(deps, 'upstreams', accountRef.upstream);
  return found((await readAccounts(deps.database, accountRef.upstream, [accountRef.partitionKey]))[0]);
}

/** By partition key. `next` is the key to pass as `after` for the next page, or null at the end. */
export async function pageOfAccounts(
  deps: DefinitionDependencies,
  upstream: string,
  { after, limit }: { after: string; limit: number },
): Promise<{ items: StoredAccount[]; next: string | null }> {
  await getDefinition(deps, 'upstreams', upstream);
  const items = await listAccounts(deps.database, upstream, after, limit + 1);
  return { items: items.slice(0, limit), next: items.length > limit ? items[limit - 1]!.partitionKey : null };
}

/** Creates or replaces an account. Throws ProblemError `invalid_definition` with every error and its JSON pointer. */
export async function putAccount(
  deps: DefinitionDependencies,
  accountRef: AccountRef,
  body: unknown,
): Promise<{ created: boolean; stored: StoredAccount }> {
  const upstream = await getDefinition(deps, 'upstreams', accountRef.upstream);
  const definition = await withoutShownCredentials(deps.database, accountRef, body);
  refuseIssues(subjectOf(accountRef), await issuesOf(deps, deps.database, accountRef, upstream.definition, definition));
  const change = await storeAccount(deps, accountRef, upstream.definition, async () => definition);
  return { created: change.before === undefined, stored: change.after };
}

/**
 * Changes the members that a JSON merge patch names. The account is locked from the read to the write, so concurrent changes lose
 * nothing. Throws ProblemError `not_found`, and as `putAccount`.
 */
export async function patchAccount(
  deps: DefinitionDependencies,
  accountRef: AccountRef,
  body: unknown,
): Promise<StoredAccount> {
  const { definition: upstream } = await getDefinition(deps, 'upstreams', accountRef.upstream);
  const change = await storeAccount(deps, accountRef, upstream, async (client) => {
    const before = found(await lockAccount(client, accountRef, 'no key update'));
    const patch = await withoutShownCredentials(client, accountRef, body);
    const { credentials, explain } = await readCredentialsToPatch(client, deps, accountRef, patch);
    const patched = (account: object) => applyPatch(accountSchema, account, credentials, patch);
    // The sizes of a deleted rate limit stay in the account, and must not block a new token.
    const sizes = Object.entries(before.definition.limits).filter(([name]) => limitsNamedBy(patch).includes(name));
    const checked = patched({ ...before.definition, limits: Object.fromEntries(sizes) });
    refuseIssues(subjectOf(accountRef), explain(await issuesOf(deps, client, accountRef, upstream, checked)));
    return patched(before.definition);
  });
  return change.after;
}

/** Throws ProblemError `in_use` while unfinished jobs have the account's partition key. */
export async function deleteAccount(deps: DefinitionDependencies, accountRef: AccountRef): Promise<void> {
  await getDefinition(deps, 'upstreams', accountRef.upstream);
  const before = await inTransaction(deps.database, async (client) => {
    const stored = found(await lockAccount(client, accountRef, 'update'));
    if (await hasUnfinishedJobs(client, accountRef)) {
      const detail = `unfinished jobs depend on the account ${quoted(accountRef.partitionKey)}; wait for them, or cancel them`;
      throw new ProblemError('in_use', detail);
    }
    await removeAccount(client, accountRef);
    await forgetAgreedCredentials(client, accountRef);
    await reviewDifferences(client, 'accounts', filedNameOf(accountRef), undefined);
    return stored;
  });
  await publishAccounts(deps, [{ ...accountRef, before, after: undefined }]);
}

async function issuesOf(
  { secrets }: DefinitionDependencies,
  database: Queryable,
  accountRef: AccountRef,
  upstream: Upstream,
  definition: unknown,
): Promise<Issue[]> {
  const rateLimits = await readDefinitions(database, 'rate_limits', limitsNamedBy(definition));
  const context = { upstreamName: accountRef.upstream, upstream, rateLimits };
  return checkAccount(accountRef.partitionKey, definition, context, { secrets });
}

/** @param define returns the checked account. It runs in the transaction of the change */
async function storeAccount(
  deps: DefinitionDependencies,
  accountRef: AccountRef,
  upstream: Upstream,
  define: (client: TransactionClient) => Promise<unknown>,
): ReturnType<typeof writeAccount> {
  const change = await inTransaction(deps.database, async (client) => {
    const kept = await orm(client)
      .select({ name: upstreams.name })
      .from(upstreams)
      .where(eq(upstreams.name, accountRef.upstream))
      .for('key share');
    if (kept.length === 0) throw new ProblemError('not_found', 'the upstream has just been deleted');
    const definition = await define(client);
    const scope = { database: client, vault: deps.vault, name: accountRef.upstream, upstream };
    const approve = async (account: SecretHolder) =>
      refuseIssues(subjectOf(accountRef), await foreignSecretsOfAccount(scope, accountRef.partitionKey, account));
    const written = await writeAccount(deps, client, accountRef, definition, await highestRevision(client), approve);
    await reviewDifferences(client, 'accounts', filedNameOf(accountRef), written.after, definition);
    return written;
  });
  await publishAccounts(deps, [change]);
  return change;
}

function subjectOf({ partitionKey }: AccountRef): string {
  return `the account ${quoted(partitionKey)}`;
}

function found(stored: StoredAccount | undefined): StoredAccount {
  if (stored === undefined) throw new ProblemError('not_found', 'the upstream has no account with this partition key');
  return stored;
}
