/**
 * The statements that delete the scheduler's idle rows. `worker/sweep-duty.ts` runs them in the background.
 *
 * Suppose that a batch had a million partition keys. Each key got a lane, and perhaps a window of a rate limit and a
 * target. These rows are useless once the jobs have ended. A deleted row is created again when it is needed: a lane by
 * a submission, a window by a claim.
 *
 * Each call deletes a limited number of rows, continues through the table by its key, and skips locked rows.
 * `sweepStalls` deletes nothing: it wakes lanes that wait although a job could start.
 */

import { and, eq, gt, inArray, isNotNull, lt, max, notExists, sql } from 'drizzle-orm';
import { NIL as beforeAll } from 'uuid';
import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import { anyOf, inSeconds, orm } from '../../../db/orm.ts';
import {
  lanes,
  missedPermits,
  parkedJobs,
  rateLimits,
  rateWindows,
  readyJobs,
  retryDebts,
  runningJobs,
  stops,
} from '../../../db/schema.ts';
import { inTransaction } from '../../../db/transaction.ts';

/** The position in the tables. At the end of a table, it starts again. */
export interface SweepCursor {
  laneId: number;
  orderId: string | null;
  /** `lastLane`: the newest lane when this walk began. */
  stalls: { lane: number; group: number; lastLane: number };
  window: { limit: string; partitionKey: string };
}

export function newSweepCursor(): SweepCursor {
  return {
    laneId: 0,
    orderId: null,
    stalls: { lane: 0, group: 0, lastLane: 0 },
    window: { limit: '', partitionKey: '' },
  };
}

/** Deletes lanes that were empty for `idleSeconds`, among the next `maxRows` lanes. Returns how many. */
export async function sweepLanes(
  database: Database,
  cursor: SweepCursor,
  { idleSeconds, maxRows }: { idleSeconds: number; maxRows: number },
): Promise<number> {
  const { id } = lanes;
  const looked = await orm(database).select({ id }).from(lanes).where(gt(id, cursor.laneId)).orderBy(id).limit(maxRows);
  cursor.laneId = looked.length < maxRows ? 0 : looked.at(-1)!.id;
  if (looked.length === 0) return 0;
  const wasEmpty = and(eq(lanes.closedBy, 'empty'), lt(lanes.emptiedAt, inSeconds(-idleSeconds)));
  const idsOf = (rows: typeof looked) => rows.map((row) => row.id);
  return inTransaction(database, async (client) => {
    const db = orm(client);
    const noJobs = [readyJobs, parkedJobs, runningJobs].map((table) =>
      notExists(db.select().from(table).where(eq(table.laneId, id))),
    );
    const idle = await db
      .select({ id })
      .from(lanes)
      .where(and(anyOf(id, idsOf(looked)), wasEmpty, ...noJobs))
      .orderBy(id)
      .for('update', { skipLocked: true });
    // Check again under the lock. A submission may have stored jobs for a later time without changing the lane's row.
    const swept = await db
      .delete(lanes)
      .where(and(anyOf(id, idsOf(idle)), ...noJobs))
      .returning({ id });
    if (swept.length === 0) return 0;
    for (const table of [missedPermits, retryDebts]) await db.delete(table).where(anyOf(table.laneId, idsOf(swept)));
    return swept.length;
  });
}

/**
 * Deletes the windows that count no call, if they belong to a partition key and are not paused, or if their limit was
 * deleted. It then removes the deleted limits that have no window left. Returns how many windows it has deleted.
 */
export async function sweepWindows(
  database: Database,
  cursor: SweepCursor,
  { maxRows }: { maxRows: number },
): Promise<number> {
  const db = orm(database);
  const { limitName, partitionKey } = rateWindows;
  const looked = await db
    .select({ limit: limitName, partitionKey })
    .from(rateWindows)
    .where(sql`(${limitName}, ${partitionKey}) > (${cursor.window.limit}, ${cursor.window.partitionKey})`)
    .orderBy(limitName, partitionKey)
    .limit(maxRows);
  cursor.window = looked.length < maxRows ? { limit: '', partitionKey: '' } : looked.at(-1)!;
  const swept = await database.query(
    `delete from sluice.rate_windows w using (
       select x.limit_name, x.partition_key
         from unnest($1::text[], $2::text[]) n (limit_name, partition_key)
         join sluice.rate_windows x on x.limit_name = n.limit_name and x.partition_key = n.partition_key
         join sluice.rate_limits r on r.name = x.limit_name
        where (x.partition_key <> '' or r.deleted_at is not null) and (not x.paused or r.deleted_at is not null)
          and (${fn}.window_roll(x, ${fn}.sized(r, x.partition_key), ${fn}.clock_us())).used = 0
        order by x.limit_name, x.partition_key for update of x skip locked) gone
      where w.limit_name = gone.limit_name and w.partition_key = gone.partition_key
     returning w.limit_name`,
    [looked.map((row) => row.limit), looked.map((row) => row.partitionKey)],
  );
  const itsWindows = db.select().from(rateWindows).where(eq(limitName, rateLimits.name));
  await db.delete(rateLimits).where(and(isNotNull(rateLimits.deletedAt), notExists(itsWindows)));
  return swept.length;
}

/**
 * Deletes the rows of targets that have been idle for ten minutes. A row stays for a day if it knows the API's quota,
 * or refusals that no success has followed. Returns how many.
 */
export async function sweepTargets(database: Database, maxRows: number): Promise<number> {
  const swept = await database.query(
    `delete from sluice.targets t where t.ctid = any (array(
       select x.ctid from sluice.targets x
        where coalesce(x.pace_until < clock_timestamp(), true)
          and greatest(x.until, x.quota_until, x.changed_at) < clock_timestamp()
              - case when ${fn}.refused_since(x) is not null or x.quota_until is not null
                     then interval '1 day' else interval '10 minutes' end
        limit $1::int for update skip locked))
     returning true`,
    [maxRows],
  );
  return swept.length;
}

/**
 * Repeats of failed calls may use only a part of a rate limit, their *budget*. A budget that has filled up again needs
 * no row. Returns how many rows it has deleted.
 */
export async function sweepBudgets(database: Database, maxRows: number): Promise<number> {
  const swept = await database.query(
    `delete from sluice.repeat_budgets b where b.id = any (array(
       select x.id from sluice.repeat_budgets x where x.full_at < ${fn}.at_us(${fn}.clock_us())
        limit $1::int for update skip locked))
     returning true`,
    [maxRows],
  );
  return swept.length;
}

/** Deletes the stops of deleted lanes. Returns how many. */
export async function sweepStops(database: Database, maxRows: number): Promise<number> {
  const db = orm(database);
  const { laneId } = stops;
  const itsLane = db.select().from(lanes).where(eq(lanes.id, laneId));
  const left = db
    .select({ laneId })
    .from(stops)
    .where(notExists(itsLane))
    .limit(maxRows)
    .for('update', { skipLocked: true });
  return (await db.delete(stops).where(inArray(laneId, left)).returning({ laneId })).length;
}

/** Deletes unused ordering keys, among the next `maxRows` (sql/order/sweep.sql). Returns how many. */
export async function sweepOrders(database: Database, cursor: SweepCursor, maxRows: number): Promise<number> {
  const [row] = await database.query<{ last: string | null; deleted: number }>(
    `select * from ${fn}.sweep_orders($1, $2)`,
    [cursor.orderId ?? beforeAll, maxRows],
  );
  cursor.orderId = row!.last;
  return row!.deleted;
}

/** Wakes lanes and groups that are closed although a job could start, among the next `maxRows` (sql/duties/stalls.sql). Returns how many. */
export async function sweepStalls(database: Database, cursor: SweepCursor, maxRows: number): Promise<number> {
  if (cursor.stalls.lane === 0) {
    const [newest] = await orm(database)
      .select({ id: max(lanes.id) })
      .from(lanes);
    cursor.stalls.lastLane = newest!.id ?? 0;
  }
  const { stalls, lane, group } = await selectValue<{ stalls: number; lane: number; group: number }>(
    database,
    `${fn}.sweep_stalls($1, $2, $3)`,
    [cursor.stalls.lane, cursor.stalls.group, maxRows],
  );
  const { lastLane } = cursor.stalls;
  // New lanes can appear faster than this walk moves. It would then never return to the old lanes.
  cursor.stalls = { lane: lane < lastLane ? lane : 0, group, lastLane };
  return stalls;
}
