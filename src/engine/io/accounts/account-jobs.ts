/**
 * Applies the change of an account to its jobs. An account is one customer at an upstream, named by a partition key.
 *
 * Suppose that a PUT moves the account `acme` from eu.example.com to us.example.com. One of its jobs has timed out at
 * the old host, and waits for a retry. The new host does not know the job's idempotency key, so the retry could act
 * twice. `moveAccount` therefore holds that job for a person's decision. Other functions here check whether jobs still
 * use an account, and wake its jobs after the change. The statements are in sql/actions/change-account.sql.
 */
import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import type { AccountRef } from '../../decisions/credentials/vault.ts';
import { isSameAddress, normalAddress } from '../../model/definitions/definitions.ts';
import { readStored } from '../definitions/stored-definitions.ts';

/**
 * Whether unfinished jobs use the account. Jobs of a tenant that owned it earlier count too: if the account were
 * deleted, they would be sent with the credentials of the upstream.
 */
export async function hasUnfinishedJobs(
  client: TransactionClient,
  { upstream, partitionKey }: AccountRef,
): Promise<boolean> {
  return selectValue(client, `${fn}.account_has_jobs($1, $2)`, [upstream, partitionKey]);
}

/**
 * If the address of an account changes, holds its waiting jobs that may already have taken effect. A running job is
 * held later, when its outcome is written. The caller has locked the account. If the account has unfinished jobs, this
 * also locks the upstream, so workers claim none of its jobs until the commit.
 * @param from its stored `base_url`; null: that of the upstream
 */
export async function moveAccount(
  client: TransactionClient,
  accountRef: AccountRef,
  from: string | null,
  to: string | null,
): Promise<void> {
  if (from === to) return;
  const key = [accountRef.upstream, accountRef.partitionKey];
  const locked = await client.query(`select ${fn}.lock_upstream($1) where ${fn}.account_has_jobs($1, $2)`, key);
  const { base_url } = (await readStored(client, 'upstreams', accountRef.upstream))!.definition;
  const hasMoved = !isSameAddress(from ?? base_url, to ?? base_url);
  // A move ($3) stores its time in `target_changed_at`, and the old address in `former_addresses`. An account may also
  // get a `base_url` equal to the upstream's, which it has used so far. That is no move, but the account keeps the time
  // of the upstream's last move, which its earlier calls may have preceded.
  await client.query(
    `update sluice.accounts a
        set target_changed_at = case when $3 then c.now when a.base_url is not null then a.target_changed_at
                                     else greatest(a.target_changed_at, u.target_changed_at) end,
            former_addresses = case when not $3 then a.former_addresses else ${fn}.with_former_address(
              a.former_addresses, greatest(a.target_changed_at, case when a.base_url is null then u.target_changed_at end),
              c.now, $4, $5) end
       from sluice.upstreams u, clock_timestamp() c (now)
      where u.name = a.upstream and a.upstream = $1 and a.partition_key = $2`,
    [...key, hasMoved, normalAddress(from ?? base_url), normalAddress(to ?? base_url)],
  );
  // What Sluice has learned about the old address, such as an outage or a quota, does not apply to the new one.
  if (hasMoved) await client.query(`select ${fn}.forget_address($1, $2)`, key);
  if (hasMoved && locked.length > 0)
    await client.query(`select ${fn}.hold_sent_jobs(lanes, lanes) from ${fn}.lanes_of_account($1, $2) lanes`, key);
}

/**
 * Call it after the commit. It lets the account's jobs continue, also if a 401 had stopped them. Returns for how many
 * milliseconds calls may still start with the account's old values.
 */
export async function publishAccount(database: Database, { upstream, partitionKey }: AccountRef): Promise<number> {
  return selectValue(database, `${fn}.publish_account($1, $2)`, [upstream, partitionKey]);
}

/**
 * Whether a new account with this partition key would harm another tenant. That tenant may have unfinished jobs with
 * the key, which would be held. Or it may have an account with the key at a connected upstream. If the two upstreams
 * share a rate limit, the new account would spend that tenant's quota. If one routes calls to the other, the new
 * account would block those calls. The key stays locked until the commit.
 */
export async function isUsedByOthers(
  client: TransactionClient,
  { upstream, partitionKey }: AccountRef,
  tenant: string,
): Promise<boolean> {
  // In a statement of its own, so that the next one sees the account of the transaction that had the lock.
  await client.query(`select ${fn}.lock_account_key($1)`, [partitionKey]);
  return selectValue(client, `${fn}.is_key_of_others($1, $2, $3)`, [upstream, partitionKey, tenant]);
}
