/**
 * Refuses a change that would send one upstream's secret to a host which that upstream does not use.
 *
 * Suppose that only the upstream `billing` uses `${BILLING_KEY}`. The upstream `shop` has `"account_secrets": ["*"]`,
 * so its accounts may name any secret. A PUT gives an account of `shop` its own host, and a header with
 * `${BILLING_KEY}`. That secret is *foreign* to `shop`, so the PUT gets the error `secret_not_allowed`.
 *
 * Only what a change adds is judged, so a stored account keeps working. A message names the secret, and repeats nothing
 * else of the account's values.
 */

import type { Queryable } from '../../../db/database.ts';
import { type Issue, quoted } from '../../../system/errors.ts';
import { isSecret } from '../../decisions/credentials/fill-secrets.ts';
import type { Vault } from '../../decisions/credentials/vault.ts';
import { readDefinition } from '../../decisions/definitions/read-stored.ts';
import {
  originOf,
  type SecretHolder,
  type SecretUse,
  type UpstreamUses,
  usesOfAccount,
  usesOfUpstream,
} from '../../decisions/definitions/secret-uses.ts';
import { everyName } from '../../model/definitions/access-fields.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { openCredentials } from '../credentials/store-credentials.ts';

const pageRows = 1_000;

/** The upstream that a change concerns. */
export interface SecretScope {
  readonly database: Queryable;
  readonly vault: Vault | undefined;
  readonly name: string;
  /** After the change. */
  readonly upstream: Upstream;
}

/**
 * Checks a PUT of an account, before it is written. The caller has locked the account. The JSON pointers of the errors
 * are relative to the account.
 * @param given the new values. If they lack `credentials`, the stored credentials stay
 */
export async function foreignSecretsOfAccount(
  scope: SecretScope,
  partitionKey: string,
  given: SecretHolder,
): Promise<Issue[]> {
  const { upstream } = scope;
  if (!upstream.account_secrets.includes(everyName)) return [];
  if (given.credentials !== undefined && usesOfAccount(given, upstream).length === 0) return [];
  const [stored] = await readHolders(scope, '=', partitionKey);
  const credentials = given.credentials === undefined ? stored?.credentials : given.credentials;
  const uses = usesOfAccount({ ...given, credentials }, upstream);
  const added = without(uses, stored === undefined ? [] : usesOfAccount(stored, upstream));
  if (added.length === 0) return [];
  const users = await readUsers(scope);
  const refused = new Map(added.filter((use) => isRefused(use, scope, users)).map((use) => [use.pointer, use]));
  return Array.from(refused, ([pointer, use]) => ({ pointer, code: 'secret_not_allowed', message: whyRefused(use) }));
}

/**
 * Checks a change of an upstream, after it is written. Only two changes can expose a secret, so only they read the
 * accounts. A new `base_url` moves the accounts that have none of their own. A new `"*"` turns each `${NAME}` in an
 * account from plain text into a secret. Reports the first account with an error, by a pointer into the upstream.
 * @param isExempt whether the operator has written the account with this partition key
 */
export async function foreignSecretsOfUpstream(
  scope: SecretScope,
  before: Upstream,
  isExempt: (partitionKey: string) => boolean = () => false,
): Promise<Issue[]> {
  const { upstream } = scope;
  const listed = before.account_secrets;
  if (!upstream.account_secrets.includes(everyName)) return [];
  if (listed.includes(everyName) && originOf(before.base_url) === originOf(upstream.base_url)) return [];
  let users: Users | undefined;
  for (let after: string | undefined = ''; after !== undefined;) {
    const page: StoredHolder[] = await readHolders(scope, '>', after);
    for (const account of page.filter(({ partitionKey }) => !isExempt(partitionKey))) {
      const earlier = usesOfAccount(account, before).filter(({ secret }) => isSecret(secret, listed));
      for (const use of without(usesOfAccount(account, upstream), earlier)) {
        users ??= await readUsers(scope);
        if (!isRefused(use, scope, users)) continue;
        const message = `in the account ${quoted(account.partitionKey)}, ${whyRefused(use)}`;
        return [{ pointer: '/account_secrets', code: 'secret_not_allowed', message }];
      }
    }
    after = page[pageRows - 1]?.partitionKey;
  }
  return [];
}

function without(uses: readonly SecretUse[], earlier: readonly SecretUse[]): SecretUse[] {
  const known = new Set(earlier.map(({ secret, origin }) => `${secret} ${origin}`));
  return uses.filter(({ secret, origin }) => !known.has(`${secret} ${origin}`));
}

/** The upstreams that use each secret. */
type Users = ReadonlyMap<string, ReadonlyArray<UpstreamUses & { readonly name: string }>>;

/**
 * Whether only other upstreams use the secret, and none of them sends it to this origin. An unused secret is allowed.
 */
function isRefused({ secret, origin }: SecretUse, scope: SecretScope, users: Users): boolean {
  return users.get(secret)?.every(({ name, origins }) => name !== scope.name && !origins.includes(origin)) ?? false;
}

function whyRefused({ secret }: SecretUse): string {
  return `\${${secret}} is a secret of another upstream, and would reach an origin which that upstream does not use. Replace "*" in account_secrets of this upstream with names: a listed name is allowed, and any other is plain text`;
}

interface StoredHolder extends SecretHolder {
  readonly partitionKey: string;
}

/** One account (`=`), or the next page (`>`). Accounts that an application has written (`written_by`) are left out. */
async function readHolders(scope: SecretScope, comparison: '=' | '>', key: string): Promise<StoredHolder[]> {
  const rows = await scope.database.query<Omit<StoredHolder, 'credentials'> & { sealed: Buffer | null }>(
    `select partition_key as "partitionKey", base_url, coalesce(headers, '{}') as headers, credentials as sealed
       from sluice.accounts where upstream = $1 and partition_key ${comparison} $2 and written_by is null
      order by partition_key limit ${pageRows}`,
    [scope.name, key],
  );
  return rows.map((row) => ({ ...row, credentials: open(scope, row.sealed, scope.name, row.partitionKey) }));
}

/**
 * Reads the upstreams that may use a secret. An upstream's own credentials are in the account row with the empty key.
 */
async function readUsers(scope: SecretScope): Promise<Users> {
  const rows = await scope.database.query<{ name: string; definition: unknown; sealed: Buffer | null }>(
    `select u.name, u.definition, a.credentials as sealed from sluice.upstreams u
       left join lateral (select x.credentials from sluice.accounts x where x.upstream = u.name and x.partition_key = '' offset 0) a on true
      where a.credentials is not null or strpos(u.definition::text, '\${') > 0 or u.definition -> 'account_secrets' -> 0 is not null`,
  );
  const users = new Map<string, Array<UpstreamUses & { name: string }>>();
  for (const { name, definition, sealed } of rows) {
    const user = {
      name,
      ...usesOfUpstream(readDefinition('upstreams', name, definition).definition, open(scope, sealed, name, '')),
    };
    for (const secret of user.secrets) users.getOrInsert(secret, []).push(user);
  }
  return users;
}

function open({ vault }: SecretScope, sealed: Buffer | null, upstream: string, partitionKey: string) {
  return sealed === null || vault === undefined
    ? undefined
    : openCredentials(vault, sealed, { upstream, partitionKey });
}
