/**
 * The steps of a change of an account that the API and the config file share. A change writes one row and locks no other
 * definition, so accounts can change concurrently. What it costs does not depend on their number.
 */

import { isDeepStrictEqual } from 'node:util';
import type { TransactionClient } from '../../db/transaction.ts';
import type { AccountRef } from '../../engine/decisions/credentials/vault.ts';
import {
  credentialsIn,
  type GivenCredentials,
  withoutCredentials,
} from '../../engine/decisions/definitions/given-credentials.ts';
import { newAddressIssues } from '../../engine/decisions/definitions/introduced-issues.ts';
import type { SecretHolder } from '../../engine/decisions/definitions/secret-uses.ts';
import { moveAccount, publishAccount } from '../../engine/io/accounts/account-jobs.ts';
import {
  forgetRotatedTokens,
  lockOrCreateAccount,
  type StoredAccount,
  updateAccount,
} from '../../engine/io/accounts/stored-accounts.ts';
import { openCredentials, refreshTokenOf } from '../../engine/io/credentials/store-credentials.ts';
import { readCredentialStates } from '../../engine/io/definitions/credential-states.ts';
import { outlastSizes } from '../../engine/io/windows/account-sizes.ts';
import { type Account, accountSchema } from '../../engine/model/definitions/account.ts';
import { isIsolated, type WrittenBy } from '../../engine/model/definitions/written-by.ts';
import { withoutChecks } from '../../system/json/without-checks.ts';
import { type DefinitionDependencies, refuseIssues, writeCredentials } from '../definitions/change-definitions.ts';
import { keepsCredentials } from './application-rules.ts';

export interface AccountChange extends AccountRef {
  /** undefined: created. */
  readonly before: StoredAccount | undefined;
  /** undefined: deleted. */
  readonly after: StoredAccount | undefined;
}

interface AccountWrite {
  /** Checked, with its credentials. */
  readonly definition: unknown;
  readonly revision: number;
  readonly author: 'file' | 'operator' | 'application';
  /** May throw. It runs while the stored account is locked and unchanged. */
  readonly approve?: (account: SecretHolder, before: StoredAccount | undefined) => Promise<void>;
}

/** Creates or replaces an account. */
export async function writeAccount(
  deps: DefinitionDependencies,
  client: TransactionClient,
  accountRef: AccountRef,
  { definition, revision, author, approve }: AccountWrite,
): Promise<AccountChange & { readonly after: StoredAccount }> {
  const given = withoutChecks(accountSchema).parse(withoutCredentials(definition));
  const before = await lockOrCreateAccount(client, accountRef);
  const account = author === 'application' ? { ...given, limits: before?.definition.limits ?? {} } : given;
  const credentials = credentialsIn(definition);
  await approve?.({ ...account, credentials }, before);
  refuseIssues('the account', newAddressIssues(account, before?.definition));
  await moveAccount(client, accountRef, before?.definition.base_url ?? null, account.base_url);
  // In a step of its own, because equal credentials would keep their tokens, although `${…}` now has another meaning.
  if (before !== undefined && dropsCredentials(author, before, account)) {
    const keepsRotated = author !== 'application' || (await ownsRotatedTokens(deps, client, before, credentials));
    await writeCredentials(deps, client, accountRef, null);
    if (!keepsRotated) await forgetRotatedTokens(client, accountRef);
  }
  await writeCredentials(deps, client, accountRef, credentials);
  const writtenBy = writerAfter(author, before, account, credentials);
  const after = await updateAccount(client, accountRef, account, Math.max(revision, before?.revision ?? 0), writtenBy);
  return { ...accountRef, before, after };
}

function dropsCredentials(author: AccountWrite['author'], before: StoredAccount, { base_url }: Account): boolean {
  return author === 'application' ? !keepsCredentials(before, base_url) : author === 'file' && isIsolated(before);
}

/**
 * An application's own rotated tokens stay, so that an earlier PUT cannot bring an old one back. But if an operator has given
 * another refresh token, the application's old one would stand for the successor of the operator's.
 * So after an operator's change, a PUT discards the rotated token unless it repeats the stored `refresh_token`.
 */
async function ownsRotatedTokens(
  { vault }: DefinitionDependencies,
  client: TransactionClient,
  before: StoredAccount,
  given: GivenCredentials,
): Promise<boolean> {
  if (before.writtenBy !== 'both') return before.writtenBy === 'application';
  const [state] = await readCredentialStates(client, [before]);
  const stored = state && vault && refreshTokenOf(openCredentials(vault, state.sealed, before));
  return stored != null && stored === refreshTokenOf(given);
}

/** An operator's request may repeat texts of the application, as after a GET. So only the file ends the isolation. */
function writerAfter(
  author: AccountWrite['author'],
  before: StoredAccount | undefined,
  account: Account,
  credentials: GivenCredentials,
): WrittenBy | null {
  if (author === 'application') return author;
  if (author === 'file' || before?.writtenBy == null) return null;
  const changesOnlyLimits = isDeepStrictEqual({ ...before.definition, limits: account.limits }, account);
  return changesOnlyLimits && credentials == null ? before.writtenBy : 'both';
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
