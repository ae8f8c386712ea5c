/** Reads and changes accounts for operators. Every function throws ProblemError `not_found` for an unknown upstream. */
import { eq } from 'drizzle-orm';
import type { Queryable } from '../../db/database.ts';
import { orm } from '../../db/orm.ts';
import { upstreams } from '../../db/schema.ts';
import { inTransaction, type TransactionClient } from '../../db/transaction.ts';
import { hasUnfinishedJobs } from '../../engine/accounts/account-jobs.ts';
import { checkAccount, limitsNamedBy } from '../../engine/accounts/check-account.ts';
import { readCredentialStates } from '../../engine/accounts/credential-states.ts';
import { foreignSecretsOfAccount } from '../../engine/accounts/foreign-secrets.ts';
import type { SecretHolder } from '../../engine/accounts/secret-uses.ts';
import {
  listAccounts,
  lockAccount,
  readAccounts,
  removeAccount,
  type StoredAccount,
} from '../../engine/accounts/stored-accounts.ts';
import { openCredentials } from '../../engine/credentials/store-credentials.ts';
import { type Place, Vault } from '../../engine/credentials/vault.ts';
import type { Upstream } from '../../engine/definitions/definitions.ts';
import { filedNameOf, forgetAgreedCredentials, reviewDifferences } from '../../engine/definitions/filed-definitions.ts';
import { isObject, membersOf } from '../../engine/definitions/sound-fields.ts';
import { highestRevision, readDefinitions } from '../../engine/definitions/stored-definitions.ts';
import { type Issue, ProblemError, quoted } from '../../system/errors.ts';
import { refuseIssues } from '../definitions/change-definitions.ts';
import { type DefinitionDependencies, getDefinition } from '../definitions/manage-definitions.ts';
import { withoutShownCredentials } from '../definitions/shown-credentials.ts';
import { publishAccounts, writeAccount } from './change-account.ts';
import { patchedAccount } from './patched-account.ts';

export async function getAccount(deps: DefinitionDependencies, place: Place): Promise<StoredAccount> {
  await getDefinition(deps, 'upstreams', place.upstream);
  return found((await readAccounts(deps.database, place.upstream, [place.partitionKey]))[0]);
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
  place: Place,
  body: unknown,
): Promise<{ created: boolean; stored: StoredAccount }> {
  const upstream = await getDefinition(deps, 'upstreams', place.upstream);
  const definition = await withoutShownCredentials(deps.database, place, body);
  refuseIssues(subjectOf(place), await issuesOf(deps, deps.database, place, upstream.definition, definition));
  const change = await storeAccount(deps, place, upstream.definition, async () => definition);
  return { created: change.before === undefined, stored: change.after };
}

/**
 * Changes the members that a JSON merge patch names. The account is locked from the read to the write, so concurrent changes lose
 * nothing. Throws ProblemError `not_found`, and as `putAccount`.
 */
export async function patchAccount(deps: DefinitionDependencies, place: Place, body: unknown): Promise<StoredAccount> {
  const { vault = new Vault([]) } = deps;
  const { definition: upstream } = await getDefinition(deps, 'upstreams', place.upstream);
  const change = await storeAccount(deps, place, upstream, async (client) => {
    const before = found(await lockAccount(client, place, 'no key update'));
    const patch = await withoutShownCredentials(client, place, body);
    const [state] = isObject(membersOf(patch).credentials) ? await readCredentialStates(client, [place]) : [];
    const credentials = state ? openCredentials(vault, state.sealed, place) : undefined;
    const definition = patchedAccount(before.definition, credentials, patch);
    // The sizes of a deleted rate limit stay in the account, and must not block a new token.
    const sizes = Object.entries(before.definition.limits).filter(([name]) => limitsNamedBy(patch).includes(name));
    const checked = patchedAccount({ ...before.definition, limits: Object.fromEntries(sizes) }, credentials, patch);
    const issues = await issuesOf(deps, client, place, upstream, checked);
    if (state && !credentials && issues.some(({ pointer }) => pointer?.startsWith('/credentials/'))) {
      const message = vault.whyClosed(state.sealed, 'send them complete');
      issues.unshift({ pointer: '/credentials', code: 'invalid', message });
    }
    refuseIssues(subjectOf(place), issues);
    return definition;
  });
  return change.after;
}

/** Throws ProblemError `in_use` while unfinished jobs have the account's partition key. */
export async function deleteAccount(deps: DefinitionDependencies, place: Place): Promise<void> {
  await getDefinition(deps, 'upstreams', place.upstream);
  const before = await inTransaction(deps.database, async (client) => {
    const stored = found(await lockAccount(client, place, 'update'));
    if (await hasUnfinishedJobs(client, place)) {
      const detail = `unfinished jobs depend on the account ${quoted(place.partitionKey)}; wait for them, or cancel them`;
      throw new ProblemError('in_use', detail);
    }
    await removeAccount(client, place);
    await forgetAgreedCredentials(client, place);
    await reviewDifferences(client, 'accounts', filedNameOf(place), undefined);
    return stored;
  });
  await publishAccounts(deps, [{ ...place, before, after: undefined }]);
}

async function issuesOf(
  { secrets }: DefinitionDependencies,
  database: Queryable,
  place: Place,
  upstream: Upstream,
  definition: unknown,
): Promise<Issue[]> {
  const rateLimits = await readDefinitions(database, 'rate_limits', limitsNamedBy(definition));
  const context = { upstreamName: place.upstream, upstream, rateLimits };
  return checkAccount(place.partitionKey, definition, context, { secrets });
}

/** @param define returns the checked account. It runs in the transaction of the change */
async function storeAccount(
  deps: DefinitionDependencies,
  place: Place,
  upstream: Upstream,
  define: (client: TransactionClient) => Promise<unknown>,
): ReturnType<typeof writeAccount> {
  const change = await inTransaction(deps.database, async (client) => {
    const kept = await orm(client)
      .select({ name: upstreams.name })
      .from(upstreams)
      .where(eq(upstreams.name, place.upstream))
      .for('key share');
    if (kept.length === 0) throw new ProblemError('not_found', 'the upstream has just been deleted');
    const definition = await define(client);
    const scope = { database: client, vault: deps.vault, name: place.upstream, upstream };
    const approve = async (account: SecretHolder) =>
      refuseIssues(subjectOf(place), await foreignSecretsOfAccount(scope, place.partitionKey, account));
    const written = await writeAccount(deps, client, place, definition, await highestRevision(client), approve);
    await reviewDifferences(client, 'accounts', filedNameOf(place), written.after, definition);
    return written;
  });
  await publishAccounts(deps, [change]);
  return change;
}

function subjectOf({ partitionKey }: Place): string {
  return `the account ${quoted(partitionKey)}`;
}

function found(stored: StoredAccount | undefined): StoredAccount {
  if (stored === undefined) throw new ProblemError('not_found', 'the upstream has no account with this partition key');
  return stored;
}
