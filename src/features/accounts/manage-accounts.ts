/** Reads and changes accounts for operators. Every function throws ProblemError `not_found` for an unknown upstream. */
import { eq } from 'drizzle-orm';
import { orm } from '../../db/orm.ts';
import { upstreams } from '../../db/schema.ts';
import { inTransaction } from '../../db/transaction.ts';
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
import type { Place } from '../../engine/credentials/vault.ts';
import { filedNameOf, forgetAgreedCredentials, reviewDifferences } from '../../engine/definitions/filed-definitions.ts';
import { highestRevision, readDefinitions } from '../../engine/definitions/stored-definitions.ts';
import { ProblemError, quoted } from '../../system/errors.ts';
import { refuseFaults } from '../definitions/change-definitions.ts';
import { type DefinitionDependencies, getDefinition } from '../definitions/manage-definitions.ts';
import { withoutShownCredentials } from '../definitions/shown-credentials.ts';
import { publishAccounts, writeAccount } from './change-account.ts';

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
  const { database, secrets } = deps;
  const { name, definition: upstream } = await getDefinition(deps, 'upstreams', place.upstream);
  const definition = await withoutShownCredentials(database, place, body);
  const rateLimits = await readDefinitions(database, 'rate_limits', limitsNamedBy(definition));
  const faults = checkAccount(
    place.partitionKey,
    definition,
    { upstreamName: name, upstream, rateLimits },
    { secrets },
  );
  const subject = `the account ${quoted(place.partitionKey)}`;
  refuseFaults(subject, faults);
  const change = await inTransaction(database, async (client) => {
    const kept = await orm(client)
      .select({ name: upstreams.name })
      .from(upstreams)
      .where(eq(upstreams.name, name))
      .for('key share');
    if (kept.length === 0) throw new ProblemError('not_found', 'the upstream has just been deleted');
    const scope = { database: client, vault: deps.vault, name, upstream };
    const approve = async (account: SecretHolder) =>
      refuseFaults(subject, await foreignSecretsOfAccount(scope, place.partitionKey, account));
    const written = await writeAccount(deps, client, place, definition, await highestRevision(client), approve);
    await reviewDifferences(client, 'accounts', filedNameOf(place), written.after, definition);
    return written;
  });
  await publishAccounts(deps, [change]);
  return { created: change.before === undefined, stored: change.after };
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

function found(stored: StoredAccount | undefined): StoredAccount {
  if (stored === undefined) throw new ProblemError('not_found', 'the upstream has no account with this partition key');
  return stored;
}
