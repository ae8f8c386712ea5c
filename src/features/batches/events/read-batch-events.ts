/**
 * The events of a batch's jobs. Each ended or held job comes with the numbers of the transactions that wrote its row and
 * the row of its item. A reader with a snapshot can tell from them what is new. This needs no log and no index; a read
 * looks up the items by primary key. A row stores only 32 bits of the transaction number; the rest comes from the newest
 * transaction. This is right for rows that are younger than 2^32 transactions. An older row seems younger and may be
 * reported again. Only index nested loops are allowed (the function's SET clauses), because a plan made for empty tables
 * would read them whole.
 */

import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import type { JobState } from '../../../engine/model/jobs/job.ts';

/** An item whose job has ended or is held. */
export interface JobEvent {
  readonly index: number;
  /** No earlier item of the batch has the same job. */
  readonly isFirst: boolean;
  readonly key: string | null;
  readonly jobId: string;
  readonly state: JobState;
  readonly reason: string | null;
  /** The status of the response that ended it. */
  readonly status: number | null;
  /** Why it did not succeed. */
  readonly message: string | null;
  /** The numbers of the transactions that wrote it: the item, and the end of the job. */
  readonly transactions: readonly [item: number, job: number];
}

/**
 * The events of the items after the index `after` up to `until`, in order. Leaves out events of transactions below `xmin`.
 */
export async function readBatchEvents(
  database: Database,
  batchId: string,
  { after, until, xmin }: { readonly after: number; readonly until: number; readonly xmin: number },
): Promise<JobEvent[]> {
  return database.query<JobEvent>(
    `select * from ${fn}.batch_events($1::uuid, $2::int, $3::int, $4::bigint)`,
    [batchId, after, until, xmin],
    'batch-events',
  );
}

/**
 * The current snapshot as text, with the timeline, and how many items the batch has in it; null: the batch was deleted.
 */
export async function readBatchSnapshot(
  database: Database,
  batchId: string,
): Promise<{ readonly snapshot: string; readonly items: number } | null> {
  const [row] = await database.query<{ snapshot: string; items: number }>(
    `select concat(coalesce(${fn}.timeline(), 0), '/', pg_current_snapshot()) as snapshot, b.total as items
       from sluice.batches b where b.id = $1`,
    [batchId],
    'read-batch-snapshot',
  );
  return row ?? null;
}
