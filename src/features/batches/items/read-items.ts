/** Reads the items of a batch. Indexes used: batch_items_pkey, jobs_batch, and the indexes of job-state.ts. */

import type { z } from 'zod';
import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import { jobRows, stateOfRows } from '../../../engine/io/jobs/job-state.ts';
import type { JobState, Verdict } from '../../../engine/model/jobs/job.ts';
import type { batchItemSchema } from '../schemas.ts';

export type BatchItem = z.output<typeof batchItemSchema>;

export interface ItemFilter {
  readonly verdict: Verdict | null;
  readonly state: JobState | null;
  /** Only items that were refused for the same cause as the item with this index. */
  readonly likeItem?: number | null;
  /** Only items that were not accepted, or whose job has failed, is held or has expired. */
  readonly failed?: boolean;
  /** No other job passes the filter, so no other is looked up. null: unknown. */
  readonly jobIds?: readonly string[] | null;
  /** Returns items after this index. -1: from the start. */
  readonly after: number;
  /** Searches up to this index. By default, to the end. */
  readonly until?: number;
  readonly limit: number;
}

const lastIndex = 2_147_483_647;
const failedStates: readonly JobState[] = ['failed', 'held', 'expired'];
/** Among more unsuccessful jobs, reading the items in order usually fills a page sooner. */
const maxUnsuccessful = 10_000;

/** The `jobIds` for a filter. @param items the number of items in the batch */
export async function findUnsuccessfulJobs(
  database: Database,
  batchId: string,
  items: number,
  { state, failed }: ItemFilter,
): Promise<string[] | null> {
  const isIndexed = state === null ? failed : state === 'cancelled' || failedStates.includes(state);
  if (!isIndexed) return null;
  return selectValue(
    database,
    `${fn}.unsuccessful_jobs($1, $2, $3)`,
    [batchId, state === null ? failedStates : [state], Math.min(items, maxUnsuccessful)],
    'unsuccessful-jobs',
  );
}

/** At most `limit` items of a batch, in order. */
export async function readBatchItems(
  database: Database,
  batchId: string,
  { verdict, state, likeItem = null, failed = false, jobIds = null, after, until = lastIndex, limit }: ItemFilter,
): Promise<BatchItem[]> {
  const storedItem = 'sluice.stored_items x where x.batch_id = $1 and x.index = i.index';
  const items = await database.query<BatchItem>(
    `select s.* from (
       select i.index, i.idempotency_key, i.key_source,
              case when i.verdict = 'accepted' and job.id is not null then job.label
                   else (select x.label from ${storedItem}) end as label,
              i.verdict, i.job_id,
              case when i.verdict <> 'conflict' then ${stateOfRows} end as job_state,
              case when i.verdict <> 'conflict' then done.status end as response_status,
              case when i.verdict = 'conflict' then null
                   when parked.state = 'held' then ${fn}.last_message(job.id) else done.message end as message,
              case when i.verdict = 'duplicate' then (select x.ignored from ${storedItem}) end as ignored,
              coalesce(i.errors::json, '[]') as errors
         from sluice.batch_items i ${jobRows('i.job_id')}
        where i.batch_id = $1 and i.index > $2 and i.index <= $6 and ($3::text is null or i.verdict = $3)
          and ($10::int is null or ${fn}.refusal_cause(i.verdict, i.errors) = (
                select ${fn}.refusal_cause(x.verdict, x.errors) from sluice.stored_items x
                 where x.batch_id = $1 and x.index = $10 and x.verdict in ('rejected', 'conflict')))
          and ($8::uuid[] is null or i.verdict in ('rejected', 'conflict')
               or i.job_id in (select unnest($8::uuid[])))) s
      where ($4::text is null or s.job_state = $4)
        and (not $7::boolean or s.verdict in ('rejected', 'conflict') or s.job_state = any ($9::text[]))
      order by s.index limit $5`,
    [batchId, after, verdict, state, limit, until, failed, jobIds, failedStates, likeItem],
    'read-batch-items',
  );
  // The API leaves `ignored` out where the database has null.
  return items.map((item) => ({ ...item, ignored: item.ignored ?? undefined }));
}
