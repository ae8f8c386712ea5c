/**
 * The steps of a change of an account that the admin API and the config file share. A change writes one row and locks no other
 * definition, so accounts can change concurrently. What it costs does not depend on their number.
 */
import { isDeepStrictEqual } from 'node:util';
import type { TransactionClient } from '../../db/transaction.ts';
import { accountSchema } from '../../engine/accounts/account.ts';
import { moveAccount, publishAccount } from '../../engine/accounts/account-jobs.ts';
import { credentialsIn, withoutCredentials } from '../../engine/accounts/given-credentials.ts';
import type { SecretHolder } from '../../engine/accounts/secret-uses.ts';
import { lockOrCreateAccount, type StoredAccount, updateAccount } from '../../engine/accounts/stored-accounts.ts';
import type { AccountRef } from '../../engine/credentials/vault.ts';
import { outlastSizes } from '../../engine/windows/account-sizes.ts';
import { type DefinitionDependencies, writeCredentials } from '../definitions/change-definitions.ts';

export interface AccountChange extends AccountRef {
  /** undefined: created. */
  readonly before: StoredAccount | undefined;
  /** undefined: deleted. */
  readonly after: StoredAccount | undefined;
}

/**
 * Creates or replaces an account.
 * @param definition checked, with its credentials
 * @param approve may throw. It runs while the stored account is locked and unchanged
 */
export async function writeAccount(
  deps: DefinitionDependencies,
  client: TransactionClient,
  accountRef: AccountRef,
  definition: unknown,
  revision: number,
  approve?: (account: SecretHolder) => Promise<void>,
): Promise<AccountChange & { readonly after: StoredAccount }> {
  const account = accountSchema.parse(withoutCredentials(definition));
  const before = await lockOrCreateAccount(client, accountRef);
  const credentials = credentialsIn(definition);
  await approve?.({ ...account, credentials });
  await moveAccount(client, accountRef, before?.definition.base_url ?? null, account.base_url);
  await writeCredentials(deps, client, accountRef, credentials);
  const after = await updateAccount(client, accountRef, account, Math.max(revision, before?.revision ?? 0));
  return { ...accountRef, before, after };
}

/**
 * Follows the commit, and lets the stopped lanes of the accounts try again. Returns when no call can start at an old address,
 * for an old tenant or under an old size. New credentials and headers do not wait for calls that are admitted already.
 */
export async function publishAccounts(
  { database, clock, notifyWorkers }: DefinitionDependencies,
  changes: readonly AccountChange[],
): Promise<void> {
  let waitMs = 0;
  for (const { upstream, partitionKey, before, after } of changes) {
    const [from, to] = [before?.definition, after?.definition];
    const permitMs = await publishAccount(database, { upstream, partitionKey });
    if (from?.tenant !== to?.tenant || from?.base_url !== to?.base_url) waitMs = Math.max(waitMs, permitMs);
    const resized = Object.keys({ ...from?.limits, ...to?.limits }).filter(
      (name) => !isDeepStrictEqual(from?.limits[name], to?.limits[name]),
    );
    waitMs = Math.max(waitMs, await outlastSizes(database, resized, partitionKey));
  }
  notifyWorkers?.();
  if (waitMs > 0) await clock.sleep(waitMs);
}
