/**
 * Cancels waiting jobs (scheduled, ready, held). Workers finish running jobs.
 *
 * Invariants:
 * - A job leaves the table of its state only under its row's lock, so it is either claimed or cancelled.
 * - If a cancelled job blocked its lane, by its order or by its cost, the lane continues.
 * - After a batch is cancelled, none of its jobs starts again. Waiting jobs are cancelled here. Jobs that a worker returns
 *   are cancelled by the settle (`cancel_returned`), which always sees the mark, because marking waits for current settles
 *   (`lock_settles`).
 */

import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import { jobsOfBatch } from './batch-jobs.ts';
import { lockOrdersOf } from './ordering-keys.ts';
import { inDecision } from './person-decision.ts';

/** Cancels the waiting ones of these jobs and returns their ids. The caller checks the tenant. */
export function cancelJobs(database: Database, jobIds: readonly string[]): Promise<string[]> {
  return inDecision(database, (client) => cancelWaiting(client, jobIds));
}

/**
 * Marks the batch as cancelled, also if it was cancelled before and a person has retried jobs since. After this, settles
 * cancel the jobs of the batch that would wait for a retry. Returns whether the tenant has this batch.
 */
export async function markBatchCancelled(database: Database, tenant: string, batchId: string): Promise<boolean> {
  const marked = await database.query(
    `update sluice.batches b
        set cancelled_at = case when b.cancelled_at is null
                                  or exists (select 1 from sluice.jobs j where j.batch_id = b.id and j.retried_at > b.cancelled_at)
                                then ${fn}.at_us(${fn}.clock_us()) else b.cancelled_at end
      where b.id = $1 and b.tenant = $2 returning ${fn}.note_change('batch_closed', array[b.id])`,
    [batchId, tenant],
  );
  if (marked.length === 0) return false;
  await database.query(`select ${fn}.lock_settles()`);
  return true;
}

/**
 * Cancels the waiting ones of the next `max` jobs that the batch created. Returns the id to pass as `after` for the next
 * step, or null at the end.
 * @param after null: start with the first job
 */
export function cancelBatchJobs(
  database: Database,
  batchId: string,
  after: string | null,
  max: number,
): Promise<string | null> {
  return inDecision(database, async (client) => {
    const rows = await client.query<{ id: string }>(
      jobsOfBatch('$1', { and: 'and ($2::uuid is null or j.id > $2)', order: 'asc', limit: '$3' }),
      [batchId, after, max],
      'next-jobs-to-cancel',
    );
    const ids = rows.map(({ id }) => id);
    if (ids.length > 0) await cancelWaiting(client, ids);
    return ids.length < max ? null : ids.at(-1)!;
  });
}

async function cancelWaiting(client: TransactionClient, jobIds: readonly string[]): Promise<string[]> {
  await lockOrdersOf(client, jobIds);
  const [row] = await client.query<{ cancelled: string[] }>(
    `select ${fn}.cancel_jobs($1::uuid[], ${fn}.at_us(${fn}.clock_us())) as cancelled`,
    [jobIds],
    'cancel-jobs',
  );
  return row!.cancelled;
}
