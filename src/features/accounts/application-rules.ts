/**
 * What a key with the scope `accounts` may do to an account. The functions that take a stored account run while it is locked.
 * They throw a ProblemError, whose text tells nothing about another tenant's account except that its key is taken.
 */

import type { TransactionClient } from '../../db/transaction.ts';
import type { Credentials } from '../../engine/decisions/credentials/schema.ts';
import type { AccountRef } from '../../engine/decisions/credentials/vault.ts';
import type { SecretHolder } from '../../engine/decisions/definitions/secret-uses.ts';
import { isUsedByOthers } from '../../engine/io/accounts/account-jobs.ts';
import type { StoredAccount } from '../../engine/io/accounts/stored-accounts.ts';
import { readCredentialStates } from '../../engine/io/definitions/credential-states.ts';
import { filedNameOf, readFiled } from '../../engine/io/definitions/filed-definitions.ts';
import type { Account } from '../../engine/model/definitions/account.ts';
import { hasAllowedOrigin } from '../../engine/model/definitions/account-origins.ts';
import { isSameAddress, type Upstream } from '../../engine/model/definitions/definitions.ts';
import { requireAllowedTenant } from '../../engine/model/definitions/tenants.ts';
import { type Issue, ProblemError, quoted } from '../../system/errors.ts';
import { isObject, membersOf } from '../../system/json/members.ts';

export function requireOpenUpstream(name: string, upstream: Upstream, tenant: string): void {
  const { tenants, accounts, account_origins } = upstream;
  requireAllowedTenant(tenant, { name, tenants });
  if (accounts === 'required' && account_origins !== undefined) return;
  const detail = `the upstream ${name} takes no accounts from applications; an operator must set "accounts": "required" and "account_origins" on it`;
  throw new ProblemError('forbidden', detail);
}

/** The errors in the body of a PUT or a PATCH. The body is unchecked. */
export function applicationIssues(body: unknown, tenant: string, { account_origins = [] }: Upstream): Issue[] {
  const given = membersOf(body);
  const issues: Issue[] = [];
  const invalid = (pointer: string, message: string) => issues.push({ pointer, code: 'invalid', message });
  if (given.tenant !== undefined && given.tenant !== tenant) {
    invalid('/tenant', `must be the tenant of your key, "${tenant}", or be left out`);
  }
  // A GET shows an empty object, and a client may send it back.
  if (given.limits !== undefined && !(isObject(given.limits) && Object.keys(given.limits).length === 0)) {
    invalid('/limits', 'only an operator can set limits; leave them out, and the stored ones stay');
  }
  const urls = { '/base_url': given.base_url, '/credentials/token_url': membersOf(given.credentials).token_url };
  for (const [pointer, url] of Object.entries(urls)) {
    if (typeof url !== 'string' || hasAllowedOrigin(url, account_origins)) continue;
    invalid(pointer, `must have an origin in account_origins of the upstream: ${account_origins.join(', ') || 'none'}`);
  }
  return issues;
}

/** For a PUT. @param before undefined: the PUT creates the account */
export async function requireFreeKey(
  client: TransactionClient,
  accountRef: AccountRef,
  before: StoredAccount | undefined,
  tenant: string,
): Promise<void> {
  if (before === undefined ? await isUsedByOthers(client, accountRef, tenant) : before.definition.tenant !== tenant) {
    throw new ProblemError('conflict', `the partition key ${quoted(accountRef.partitionKey)} is taken; choose another`);
  }
}

/** Also if an operator has deleted the account, because a later file may bring it back. */
export async function requireNotFiled(client: TransactionClient, accountRef: AccountRef): Promise<void> {
  const [filed] = (await readFiled(client, 'accounts', [filedNameOf(accountRef)])).values();
  if (filed?.wanted == null) return;
  throw new ProblemError('forbidden', 'the config file defines this account, so only an operator can change it');
}

/** A patch would keep values of the operator, and could send them to another address. */
export function requirePatchable({ writtenBy, upstream, partitionKey }: StoredAccount): void {
  if (writtenBy === 'application') return;
  const request = `PUT /v1/upstreams/${upstream}/accounts/${encodeURIComponent(partitionKey)}`;
  throw new ProblemError('conflict', `an operator has written this account; replace it as a whole with ${request}`);
}

/** Otherwise a DELETE and a PUT would remove the limits. */
export function requireNoLimits({ definition }: StoredAccount): void {
  if (Object.keys(definition.limits).length === 0) return;
  const detail =
    'an operator has set limits for this account, so only an operator can delete it; to erase its credentials, PUT {"credentials": null}';
  throw new ProblemError('forbidden', detail);
}

/** Whether the stored credentials outlast a write by the application. */
export function keepsCredentials({ writtenBy, definition }: StoredAccount, to: Account['base_url']): boolean {
  const from = definition.base_url;
  return writtenBy === 'application' && (from === null || to === null ? from === to : isSameAddress(from, to));
}

/**
 * Refuses a write that would silently drop the secret of webhooks. Without other credentials, an API responds with a 401, and
 * the jobs wait. But a receiver of unsigned webhooks often responds with a 400, which fails each delivery.
 */
export async function droppedSecretIssues(
  client: TransactionClient,
  before: StoredAccount | undefined,
  { base_url, credentials }: SecretHolder,
): Promise<Issue[]> {
  if (before === undefined || credentials !== undefined || keepsCredentials(before, base_url)) return [];
  const [stored] = await readCredentialStates(client, [before]);
  if (stored?.type !== 'standard_webhooks') return [];
  const message = 'this change drops the stored secret, so send the credentials complete, or null for unsigned calls';
  return [{ pointer: '/credentials', code: 'invalid', message }];
}

/** Whether an unchecked patch may be merged into the stored credentials. It may not if they would reach a new address. */
export function mergesCredentials(before: StoredAccount, stored: Credentials | undefined, patch: unknown): boolean {
  const { base_url = before.definition.base_url, credentials } = membersOf(patch);
  const { token_url } = membersOf(credentials);
  if (token_url !== undefined && token_url !== membersOf(stored).token_url) return false;
  return (
    (base_url === null || (typeof base_url === 'string' && URL.canParse(base_url))) &&
    keepsCredentials(before, base_url)
  );
}
