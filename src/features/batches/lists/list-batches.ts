/**
 * The batches of a tenant, newest first (ids ascend with their creation), and whether each has unfinished jobs. If the
 * service has few unfinished jobs, the query reads those jobs. Otherwise, a batch is counted unless its last
 * job is active. A page has a budget of items for this, so it may be short. Indexes used: batches_newest,
 * batch_items_pkey with jobs_batch, batch_items_duplicates, and primary keys.
 */

import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { batchColumns, type StoredBatch } from '../read-batches.ts';
import { type ActivityBudget, type BatchWalk, findBatches } from './list-matches.ts';

export interface ListedBatch extends StoredBatch {
  /** A job of the batch has not ended, including jobs of its duplicates. */
  readonly hasUnfinished: boolean;
  /** A job that the batch created runs, or will run without a person's help. */
  readonly hasOwnActive: boolean;
  readonly hasSuspects: boolean;
  /** Only if all its jobs have ended, and the batch itself was not cancelled. */
  readonly hasCancelledJobs: boolean;
  /** The job of its only item; null: it has several items, or no job. */
  readonly onlyJobId: string | null;
}

export interface BatchPage {
  /** Can be shorter than the limit although there is a next page. */
  readonly items: ListedBatch[];
  /** The id to pass as `before` for the next page, or null at the end. */
  readonly next: string | null;
}

const usualBudget: ActivityBudget = { maxUnfinished: 20_000, maxItems: 100_000 };

/** One page of batches. */
export async function listBatches(database: Database, walk: BatchWalk, budget = usualBudget): Promise<BatchPage> {
  const { ids, next } = await findBatches(database, walk, budget);
  if (ids.length === 0) return { items: [], next };
  const items = await database.query<ListedBatch>(
    `select ${batchColumns}, a.unfinished as "hasUnfinished", a.own_active as "hasOwnActive",
            b.id in (select ${fn}.batches_with_suspects($1::uuid[])) as "hasSuspects",
            case when a.unfinished or b.cancelled_at is not null then false
                 else ${fn}.count_failed_jobs(b.id, 1, '{cancelled}', false) > 0 end as "hasCancelledJobs",
            case when b.total = 1 and b.accepted + b.duplicate = 1
                 then (select i.job_id from sluice.batch_items i where i.batch_id = b.id and i.index = 0) end as "onlyJobId"
       from ${fn}.batch_activity($1::uuid[], $2, $3) a join sluice.batches b on b.id = a.id
      order by b.id desc`,
    [ids, budget.maxUnfinished, budget.maxItems],
  );
  return { items, next: items.length < ids.length ? (items.at(-1)?.batchId ?? ids.at(-1)!) : next };
}
