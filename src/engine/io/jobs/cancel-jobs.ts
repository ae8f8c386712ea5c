/**
 * Cancels waiting jobs (scheduled, ready, held). A call that is already running is never interrupted.
 *
 * Each state has a table of its own. A job leaves its table only under its row's lock, so it is either claimed or
 * cancelled. If a cancelled job has blocked the jobs behind it, by its ordering key or its cost, they continue.
 *
 * After a batch is cancelled, none of its jobs starts again. Its waiting jobs are cancelled here, or by a claim that
 * meets them first (sql/claim/7-take/search.sql). A running job that would be retried is cancelled by the settle. If
 * its call may have taken effect, it can first search for the result (its *last lookup*, sql/actions/last-lookups.sql).
 * No settle misses the cancel, because `markBatchCancelled` waits for the settles in progress (`lock_settles`).
 */

import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import { lockOrdersOf } from './ordering-keys.ts';
import { inDecision } from './person-decision.ts';

/** Cancels the waiting ones of these jobs and returns their ids. The caller checks the tenant. */
export function cancelJobs(database: Database, jobIds: readonly string[]): Promise<string[]> {
  return inDecision(database, (client) => cancelWaiting(client, jobIds));
}

/** A step of a cancel takes a fraction of a second. If two processes do go on with one cancel, that does no harm. */
const takeoverAt = `clock_timestamp() + interval '5 seconds'`;

/**
 * Marks the batch as cancelled, also if it was cancelled before and a person has retried jobs since. After this, claims
 * start none of its jobs, and settles cancel those that would wait for a retry. Returns whether the tenant has this batch.
 */
export async function markBatchCancelled(database: Database, tenant: string, batchId: string): Promise<boolean> {
  const marked = await database.query(
    `with marked as (
       update sluice.batches b
          set cancelled_at = case when b.cancelled_at is null
                                    or exists (select 1 from sluice.jobs j where j.batch_id = b.id and j.retried_at > b.cancelled_at)
                                  then ${fn}.at_us(${fn}.clock_us()) else b.cancelled_at end
        where b.id = $1 and b.tenant = $2 returning b.id, b.tenant)
     insert into sluice.batch_cancels (batch_id, tenant, until) select m.id, m.tenant, ${takeoverAt} from marked m
         on conflict (batch_id) do update set until = excluded.until
     returning ${fn}.note_change('batch_closed', array[batch_id])`,
    [batchId, tenant],
  );
  if (marked.length === 0) return false;
  await database.query(`select ${fn}.lock_settles()`);
  return true;
}

/** Keeps other processes from taking over the cancel of this batch. */
export async function extendCancel(database: Database, batchId: string): Promise<void> {
  await database.query(`update sluice.batch_cancels set until = ${takeoverAt} where batch_id = $1`, [batchId]);
}

/** The cancel has reached all jobs of this batch. */
export async function endCancel(database: Database, batchId: string): Promise<void> {
  await database.query('delete from sluice.batch_cancels where batch_id = $1', [batchId]);
}

/** Returns a batch whose cancel has broken off, if there is one. The caller must go on with it. */
export async function takeOverCancel(database: Database): Promise<{ batchId: string; tenant: string } | undefined> {
  const [taken] = await database.query<{ batchId: string; tenant: string }>(
    `update sluice.batch_cancels set until = ${takeoverAt}
      where batch_id = (select c.batch_id from sluice.batch_cancels c where c.until <= clock_timestamp()
                         order by c.until limit 1 for update skip locked)
     returning batch_id as "batchId", tenant`,
  );
  return taken;
}

/** A job changes its state a few times a second at most, so five attempts to catch it are enough. */
export const maxLooks = 5;

/**
 * As `cancelJobs`, but it also flags running jobs. A flagged job is cancelled after its call, instead of being retried.
 * A job that changes its state meanwhile can escape both statements, so the loop tries that job again.
 */
export async function cancelUnfinished(database: Database, jobIds: readonly string[]): Promise<string[]> {
  const cancelled: string[] = [];
  for (let looks = 0, left = jobIds; left.length > 0 && looks < maxLooks; looks++) {
    // A settle may have locked the job that was missed, so this waits for the settles in progress.
    if (looks > 0) await database.query(`select ${fn}.lock_settles()`);
    const now = await cancelJobs(database, left);
    cancelled.push(...now);
    if (now.length === left.length) break;
    left = await selectValue<string[]>(database, `${fn}.cancel_after_calls($1::uuid[])`, [left]);
  }
  return cancelled;
}

/**
 * As `cancelJobs`, for jobs of a batch that is marked as cancelled. It spares the jobs that end by themselves, unless
 * they are held: they poll for work that the API has accepted, or wait for their last lookup. It also spares the jobs
 * that a person has retried since the mark.
 */
export async function cancelInBatch(database: Database, jobIds: readonly string[]): Promise<string[]> {
  const cancelled: string[] = [];
  // A claim can move a job to the table of scheduled and held jobs during the first pass. The second pass finds it.
  for (let looks = 0; looks < 2 && cancelled.length < jobIds.length; looks++) {
    const idle = await database.query<{ id: string; isPlain: boolean }>(
      `select j.id, not ${fn}.ends_by_itself(j) as "isPlain" from sluice.jobs j
        where j.id = any ($1::uuid[]) and (not ${fn}.ends_by_itself(j) or ${fn}.is_held(j.id))
          and (j.retried_at is null
               or j.retried_at <= (select b.cancelled_at from sluice.batches b where b.id = j.batch_id))`,
      [jobIds],
    );
    const ids = idle.map(({ id }) => id);
    // These jobs may have begun to poll or to search since the read, so the statement checks them again.
    const plain = idle.filter(({ isPlain }) => isPlain).map(({ id }) => id);
    const [row] = await inDecision(database, async (client) => {
      await lockOrdersOf(client, ids);
      return client.query<{ ids: string[] }>(`select ${fn}.cancel_in_batch($1, $2) as ids`, [ids, plain]);
    });
    cancelled.push(...row!.ids);
  }
  return cancelled;
}

async function cancelWaiting(client: TransactionClient, jobIds: readonly string[]): Promise<string[]> {
  await lockOrdersOf(client, jobIds);
  return selectValue(client, `${fn}.cancel_jobs($1::uuid[], ${fn}.at_us(${fn}.clock_us()))`, [jobIds], 'cancel-jobs');
}
