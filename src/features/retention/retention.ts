/**
 * Deletes ended batches with their jobs and attempts, and later their keys.
 *
 * A batch is deleted as a whole, when all its jobs ended long enough ago, and their keys last came again long enough ago
 * (sql/actions/renew-batches.sql). A round goes from the oldest batch to the newest,
 * in groups of about `max` items. Large batches are divided into pieces of this size. Each step is a short transaction for
 * one piece, and never waits for a job. Indexes used: batches_age, batches_keys_left, receipts_ended, and primary keys.
 * The functions are in sql/duties/retention.sql.
 */

import { and, gt, lt } from 'drizzle-orm';
import type { Database } from '../../db/database.ts';
import { fn, selectValue } from '../../db/functions.ts';
import { clockTime, orm } from '../../db/orm.ts';
import { workers } from '../../db/schema.ts';
import { forgetDeletedAccounts } from '../../engine/io/accounts/deleted-accounts.ts';
import { idsOf } from '../actions/act-on-jobs.ts';
import { eraseByAge } from './erase-by-age.ts';

/** How long rows are kept after the end of their job or the renewal of its batch, in days. */
export interface RetentionPolicy {
  /** For batches with their items, jobs and attempts. */
  readonly retentionDays: number;
  /** For keys and receipts. They can be kept longer than their job. */
  readonly keyRetentionDays: number;
  /** For the request and the answers of each job. Absent: as long as the job. */
  readonly eraseAfterDays?: number | undefined;
}

/** The number of rows that a step has deleted. */
export interface Deleted {
  readonly keys: number;
  readonly batches: number;
  readonly jobs: number;
  /** Jobs that it has erased. */
  readonly erased?: number;
  /** The step has numbered or deleted results. */
  readonly hasMovedResults?: true;
}

const nothing: Deleted = { keys: 0, batches: 0, jobs: 0 };
const ofResults: Deleted = { ...nothing, hasMovedResults: true };

interface Batch {
  readonly id: string;
  /** The number of its items. */
  readonly total: number;
}

/** Times as text, because a Date has no microseconds. */
interface Limits {
  /** Jobs that ended before this are deleted … */
  readonly rows: string;
  /** … and the keys of those that ended before this are forgotten. */
  readonly keys: string;
}

/** Runs one round. Yields after each step, so that the caller can pause or stop. */
export async function* retentionRound(
  database: Database,
  { retentionDays, keyRetentionDays, eraseAfterDays }: RetentionPolicy,
  max: number,
): AsyncGenerator<Deleted, void> {
  const [before] = await database.query<Limits>(
    `select (clock_timestamp() - make_interval(secs => $1::float8 * 86400))::text as rows,
            (clock_timestamp() - make_interval(secs => $2::float8 * 86400))::text as keys`,
    [retentionDays, keyRetentionDays],
  );
  // First, because only a job that still exists leads to all copies of its data.
  if (eraseAfterDays !== undefined) {
    for await (const erased of eraseByAge(database, eraseAfterDays)) yield { ...nothing, erased };
  }
  // Results go before their jobs. Without readers, only this step gives them their positions.
  while (await selectValue<boolean>(database, `${fn}.number_results($1)`, [max])) yield ofResults;
  while ((await selectValue<number>(database, `${fn}.delete_results($1, $2)`, [before!.rows, max])) > 0)
    yield ofResults;
  for (const batch of await leftBehind(database, max)) yield* deleteItems(database, [batch], before!, max);
  for await (const batches of oldBatches(database, before!.rows, max, false)) {
    const retired = new Set(yield* retire(database, batches, before!.rows, max));
    yield* deleteItems(
      database,
      batches.filter(({ id }) => retired.has(id)),
      before!,
      max,
    );
  }
  for await (const batches of oldBatches(database, before!.keys, max, true)) {
    yield* expireKeys(database, batches, before!.keys, max);
  }
  for (let keys = max; keys === max;) {
    keys = await selectValue<number>(database, `${fn}.expire_receipts($1, $2)`, [before!.keys, max]);
    yield { ...nothing, keys };
  }
  while ((await selectValue<number>(database, `${fn}.delete_tickets($1, $2)`, [before!.rows, max])) > max / 2)
    yield nothing;
  while ((await forgetDeletedAccounts(database, max)) === max) yield nothing;
}

/** Whether no other worker with a valid lease comes before this one. */
export async function isFirstWorker(database: Database, workerId: string): Promise<boolean> {
  const earlier = await orm(database)
    .select({ id: workers.id })
    .from(workers)
    .where(and(lt(workers.id, workerId), gt(workers.leaseExpiresAt, clockTime)))
    .limit(1);
  return earlier.length === 0;
}

/** Batches that were created before an instant and are complete, the oldest first, in groups of about `max` items. */
async function* oldBatches(
  database: Database,
  before: string,
  max: number,
  withKeys: boolean,
): AsyncGenerator<Batch[], void> {
  let after = { createdAt: '-infinity', id: '00000000-0000-0000-0000-000000000000' };
  for (;;) {
    const batches = await database.query<Batch & { readonly createdAt: string }>(
      `select * from ${fn}.old_batches($1, $2, $3, $4, $5)`,
      [after.createdAt, after.id, before, max, withKeys],
    );
    if (batches.length === 0) return;
    after = batches.at(-1)!;
    yield batches;
  }
}

/** Retired batches with items: a process was killed while it deleted them, or a person has retried a job. */
function leftBehind(database: Database, max: number): Promise<Batch[]> {
  return database.query<Batch>(
    `select r.batch_id as id,
            coalesce((select i.index + 1 from sluice.batch_items i where i.batch_id = r.batch_id order by i.index desc limit 1), 0) as total
       from sluice.retired_batches r limit $1`,
    [max],
  );
}

/** Deletes the rows of those batches whose jobs have all ended. Returns their ids. */
async function* retire(
  database: Database,
  batches: readonly Batch[],
  before: string,
  max: number,
): AsyncGenerator<Deleted, string[]> {
  let ids = idsOf(batches);
  const all = [...pieces(batches, max)];
  for (const piece of all) {
    const isLast = piece === all.at(-1);
    const step = isLast ? 'retire_batches' : 'ended_batches';
    ids = await selectValue<string[]>(database, `${fn}.${step}($1, $2, $3, $4)`, [ids, ...piece, before]);
    yield { ...nothing, batches: isLast ? ids.length : 0 };
  }
  return ids;
}

/** Deletes all items of retired batches, with their jobs. */
async function* deleteItems(database: Database, batches: readonly Batch[], before: Limits, max: number) {
  if (batches.length === 0) return;
  const ids = idsOf(batches);
  for (const [from, to] of pieces(batches, max)) {
    const jobs = await selectValue<number>(database, `${fn}.delete_items($1, $2, $3, $4, $5)`, [
      ids,
      from,
      to,
      before.rows,
      before.keys,
    ]);
    yield { ...nothing, jobs };
  }
}

async function* expireKeys(database: Database, batches: readonly Batch[], before: string, max: number) {
  const withoutKeys = new Set(idsOf(batches));
  for (const [from, to] of pieces(batches, max)) {
    const [expired] = await database.query<{ forgotten: number; remaining: string[] }>(
      `select * from ${fn}.expire_keys($1, $2, $3, $4)`,
      [idsOf(batches), from, to, before],
    );
    for (const id of expired!.remaining) withoutKeys.delete(id);
    yield { ...nothing, keys: expired!.forgotten };
  }
  // The next round skips these batches.
  await selectValue(database, `${fn}.mark_keys_gone($1)`, [[...withoutKeys]]);
}

/** Ranges of indexes. Together, they include all items of these batches. */
function* pieces(batches: readonly Batch[], max: number): Generator<readonly [from: number, to: number]> {
  const longest = Math.max(1, ...batches.map(({ total }) => total));
  for (let from = 0; from < longest; from += max) yield [from, from + max];
}
