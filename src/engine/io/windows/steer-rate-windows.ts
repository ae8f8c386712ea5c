/**
 * Lets an operator pause, resume, reset or close a window. A limit has one window, or one for each partition key. For
 * example, an operator resets the count after buying more quota from the API.
 *
 * Each action locks the limit. So it waits for workers that are claiming jobs under the limit, and later claims see its
 * result.
 */

import { and, eq } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { orm } from '../../../db/orm.ts';
import { rateWindows } from '../../../db/schema.ts';
import { inTransaction, type TransactionClient } from '../../../db/transaction.ts';
import { type Actor, recordPause } from '../definitions/pauses.ts';

/** An empty partition key means the only window of a limit, or the window of jobs without a partition key. */
export interface WindowName {
  readonly limit: string;
  readonly partitionKey: string;
}

/**
 * Runs `work` while the limit is locked. Then wakes all jobs under the limit, so that the next claim checks them again.
 */
export function withLimitLock(
  database: Database,
  limit: string,
  work: (client: TransactionClient) => Promise<void>,
): Promise<void> {
  return inTransaction(database, async (client) => {
    await lockLimit(client, limit);
    await work(client);
    await client.query(`select ${fn}.wake_all(${fn}.groups_under(array[$1::text]))`, [limit]);
  });
}

async function lockLimit(client: TransactionClient, limit: string): Promise<void> {
  await client.query(`select ${fn}.lock_limits(array[$1::text])`, [limit]);
}

/** Pauses or resumes one window. Runs under `withLimitLock`. */
export async function setWindowPaused(
  client: TransactionClient,
  { limit, partitionKey }: WindowName,
  paused: boolean,
  actor: Actor = { by: null, reason: null },
): Promise<void> {
  await client.query(
    // A window that no call has used yet has no row, so create an empty one for the flag.
    `insert into sluice.rate_windows
     select w.* from sluice.rate_limits r cross join ${fn}.window_empty(${fn}.sized(r, $2::text), $2::text, ${fn}.clock_us()) w
      where r.name = $1::text
        and not exists (select 1 from sluice.rate_windows x where x.limit_name = $1::text and x.partition_key = $2::text)`,
    [limit, partitionKey],
  );
  await orm(client)
    .update(rateWindows)
    .set({ paused })
    .where(and(eq(rateWindows.limitName, limit), eq(rateWindows.partitionKey, partitionKey)));
  await recordPause(client, { kind: 'limit', name: limit, partitionKey }, paused ? actor : null);
}

/**
 * Resets the count of one window, or of all windows of a limit (null). A paused window stays paused. Runs under
 * `withLimitLock`.
 *
 * A database failover can lose counts, so Sluice then closes its limits for a while. A reset also ends that wait.
 */
export async function resetWindow(
  client: TransactionClient,
  limit: string,
  partitionKey: string | null,
): Promise<void> {
  // Lock the rows in the same order as the transaction that records ended calls, to avoid a deadlock.
  await client.query(
    `select count(*) from (select from sluice.rate_windows x
                            where x.limit_name = $1::text and ($2::text is null or x.partition_key = $2)
                            order by x.partition_key for no key update) locked`,
    [limit, partitionKey],
  );
  await client.query(
    // Copy the counters of an empty window. `fn.sized` applies the account's own size of the limit, if it has one.
    `update sluice.rate_windows x
        set (algorithm, width_us, horizon_us, ring, head, tail, used, anchor_at, level) =
            (select e.algorithm, e.width_us, e.horizon_us, e.ring, e.head, e.tail, e.used, e.anchor_at, e.level
               from ${fn}.window_empty(${fn}.sized(r, x.partition_key), '', ${fn}.clock_us()) e)
       from sluice.rate_limits r
      where r.name = $1::text and x.limit_name = r.name and ($2::text is null or x.partition_key = $2)`,
    [limit, partitionKey],
  );
  await client.query(
    `delete from sluice.targets target
      where target.kind = 'limit' and target.name = $1::text and ${fn}.was_closed_by_failover(target)`,
    [limit],
  );
}

/**
 * Lets no call start under a limit, or one of its partitions, for `seconds`. If it is closed for longer, that stays.
 */
export async function closeWindow(
  client: TransactionClient,
  { limit, partitionKey }: WindowName,
  seconds: number,
  reason: string,
): Promise<void> {
  await lockLimit(client, limit);
  await client.query(
    `select ${fn}.close_limit($1::text, $2::text, ${fn}.at_us(${fn}.clock_us()) + make_interval(secs => $3::float8),
                              $4::text, p_by_operator => true)`,
    [limit, partitionKey, seconds, reason],
  );
}
