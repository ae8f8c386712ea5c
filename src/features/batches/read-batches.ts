/**
 * Reads the row of a batch and its items. count-batch-jobs.ts counts its jobs by state.
 * Indexes used: batch_items_pkey, jobs_batch, and the indexes of job-state.ts.
 */

import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { jobRows, type StoredState, stateOfRows } from '../../engine/io/jobs/job-state.ts';
import type { JobState, KeySource, Verdict } from '../../engine/model/jobs/job.ts';
import type { IgnoredField } from '../../engine/model/jobs/placement.ts';
import type { Issue } from '../../system/errors.ts';
import { reportedBatch } from './read-callbacks.ts';

export interface StoredBatch {
  readonly batchId: string;
  readonly name: string | null;
  readonly upstreams: readonly string[];
  readonly correlationId: string | null;
  /** The batch that this one reports on; null: it is no callback. */
  readonly callbackOf: string | null;
  readonly createdAt: Date;
  /** When a person cancelled the batch, or null. */
  readonly cancelledAt: Date | null;
  /** The batch comes from a stream that has not ended, so more items may follow. */
  readonly incomplete: boolean;
  /** Items by verdict. */
  readonly counts: Readonly<Record<'total' | Verdict, number>>;
}

/** The upstreams of `sluice.batches b`. Earlier releases did not record them, so the first items of their batches are read. */
export const batchUpstreams = `
  coalesce(b.upstreams, array(
    select distinct (select j.upstream from sluice.jobs j where j.id = i.job_id) from sluice.batch_items i
     where i.batch_id = b.id and i.index between 0 and 9 and i.verdict in ('accepted', 'duplicate')
       and exists (select 1 from sluice.jobs j where j.id = i.job_id)))`;

/** The columns of `StoredBatch`, from `sluice.batches b`. */
export const batchColumns = `
  b.id as "batchId", b.correlation_id as "correlationId", b.created_at as "createdAt", b.cancelled_at as "cancelledAt",
  b.name, ${batchUpstreams} as upstreams, ${reportedBatch} as "callbackOf",
  exists (select 1 from sluice.batch_streams s where s.batch_id = b.id) as incomplete,
  json_build_object('total', b.total, 'accepted', b.accepted, 'duplicate', b.duplicate, 'conflict', b.conflict,
                    'rejected', b.rejected) as counts`;

/** null: the tenant has no such batch. */
export async function readBatch(database: Database, tenant: string, batchId: string): Promise<StoredBatch | null> {
  const [batch] = await database.query<StoredBatch>(
    `select ${batchColumns} from sluice.batches b where b.id = $1 and b.tenant = $2`,
    [batchId, tenant],
    'read-batch',
  );
  return batch ?? null;
}

/** Of any tenant. Deleted batches are left out. */
export function readBatches(database: Database, batchIds: readonly string[]): Promise<StoredBatch[]> {
  return database.query<StoredBatch>(`select ${batchColumns} from sluice.batches b where b.id = any ($1)`, [batchIds]);
}

export interface StoredItem {
  readonly index: number;
  readonly key: string | null;
  readonly keySource: KeySource | null;
  readonly label: string | null;
  readonly verdict: Verdict;
  readonly jobId: string | null;
  /** The current state; null: there is no job, the item is a conflict, or the job's rows are deleted. */
  readonly jobState: StoredState;
  readonly responseStatus: number | null;
  /** Why the job did not succeed; null: it did, it has not ended, or the reason is unknown. */
  readonly message: string | null;
  /** The fields in which a duplicate differed from its job; null: none. */
  readonly ignored: readonly IgnoredField[] | null;
  readonly issues: readonly Issue[];
}

export interface ItemFilter {
  readonly verdict: Verdict | null;
  readonly state: JobState | null;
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
  const [row] = await database.query<{ ids: string[] | null }>(
    `select ${fn}.unsuccessful_jobs($1, $2, $3) as ids`,
    [batchId, state === null ? failedStates : [state], Math.min(items, maxUnsuccessful)],
    'unsuccessful-jobs',
  );
  return row!.ids;
}

/** At most `limit` items of a batch, in order. */
export async function readBatchItems(
  database: Database,
  batchId: string,
  { verdict, state, failed = false, jobIds = null, after, until = lastIndex, limit }: ItemFilter,
): Promise<StoredItem[]> {
  return database.query<StoredItem>(
    `select s.* from (
       select i.index, i.idempotency_key as key, i.key_source as "keySource", i.verdict, i.job_id as "jobId",
              case when i.verdict <> 'conflict' then ${stateOfRows} end as "jobState",
              case when i.verdict <> 'conflict' then done.status end as "responseStatus",
              case when i.verdict <> 'conflict' then done.message end as message,
              coalesce(i.errors::json, '[]') as issues,
              case when i.verdict = 'duplicate'
                   then (select x.ignored from sluice.stored_items x where x.batch_id = $1 and x.index = i.index) end as ignored,
              case when i.verdict = 'accepted' and job.id is not null then job.label
                   else (select x.label from sluice.stored_items x where x.batch_id = $1 and x.index = i.index) end as label
         from sluice.batch_items i ${jobRows('i.job_id')}
        where i.batch_id = $1 and i.index > $2 and i.index <= $6 and ($3::text is null or i.verdict = $3)
          and ($8::uuid[] is null or i.verdict in ('rejected', 'conflict') or i.job_id in (select unnest($8::uuid[])))) s
      where ($4::text is null or s."jobState" = $4)
        and (not $7::boolean or s.verdict in ('rejected', 'conflict') or s."jobState" = any ($9::text[]))
      order by s.index limit $5`,
    [batchId, after, verdict, state, limit, until, failed, jobIds, failedStates],
    'read-batch-items',
  );
}
