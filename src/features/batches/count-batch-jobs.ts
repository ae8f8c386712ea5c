/**
 * Counts the jobs of a batch by state. Nothing is counted when a job ends. Each job is in one state, so the ready ones
 * are the rest after all others are counted.
 *
 * For a large batch, one pass over two ranges of indexes counts all jobs, because ids ascend with acceptance. A million
 * jobs take 0.25 s of a processor this way, and ten times as much one by one. Jobs of a small batch may be far apart,
 * so each is looked up.
 */

import type { Database } from '../../db/database.ts';
import { fn, selectValue } from '../../db/functions.ts';
import { maxCounted } from '../../engine/decisions/reports/cause.ts';
import type { Failures } from '../../engine/decisions/reports/condition.ts';
import type { StoredState } from '../../engine/io/jobs/job-state.ts';
import { withClock } from '../../engine/io/reports/read-obstacles.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import type { RefusedPoll } from '../advice/batch-facts.ts';
import { batchColumns, type StoredBatch } from './read-batches.ts';

export interface JobCount {
  /** null: their rows are deleted. */
  readonly state: StoredState;
  readonly jobs: number;
  /** Whether the batch created these jobs. Otherwise, some of its items are duplicates of them. */
  readonly own: boolean;
  /** When the last of them ended, or null. */
  readonly lastEndedAt: Date | null;
  /** How many responses are stored, and how many of these are incomplete. */
  readonly kept: number;
  readonly incomplete: number;
  /** How many are suspect successes. */
  readonly suspects: number;
  /** How many a receipt has ended before their first call. */
  readonly uncalled?: number;
  readonly superseded?: number;
  /** null: unknown. */
  readonly dismissed?: number | null;
  /** They are running, but may be in a lane that keeps missing its permits. */
  readonly mayStandStill?: boolean;
}

const countColumns =
  'c.state, c.job_count as jobs, c.own, c.last_ended_at as "lastEndedAt", c.kept, c.cut as incomplete, c.suspects, c.uncalled, c.superseded, c.dismissed';

export interface Count {
  readonly batch: StoredBatch;
  /** A state occurs at most twice: with and without `own`. */
  readonly counts: readonly JobCount[];
  /** Of the lanes that the caller has named (poll-memory.ts). */
  readonly stamp: string | null;
  /** The database's clock. */
  readonly now: Date;
}

interface CountRow extends StoredBatch, Pick<Count, 'stamp' | 'now'> {
  readonly jobCounts: readonly JsonCount[];
}

export type JsonCount = Omit<JobCount, 'lastEndedAt'> & { readonly lastEndedAt: string | null };

export function parseCounts(counts: readonly JsonCount[]): JobCount[] {
  return counts.map((each) => ({ ...each, lastEndedAt: each.lastEndedAt ? new Date(each.lastEndedAt) : null }));
}

/** In one statement. null: the tenant has no such batch. */
export async function countBatchJobs(
  database: Database,
  tenant: string,
  batchId: string,
  watchedLanes: readonly number[] | null = null,
): Promise<Count | null> {
  const [row] = await database.query<CountRow>(
    `${withClock}
     select ${batchColumns}, now, case when $3::bigint[] is not null then ${fn}.stamp($3, b.total, now) end as stamp,
            to_json(array(select x from (
              select ${countColumns}, case c.state when 'running' then ${fn}.has_claims_in_standstill() else false end as "mayStandStill"
                from ${fn}.count_batch_jobs(b.id) c) x)) as "jobCounts"
       from clock, sluice.batches b where b.id = $1 and b.tenant = $2`,
    [batchId, tenant, watchedLanes],
    'count-batch-jobs',
  );
  if (row === undefined) return null;
  const { jobCounts, stamp, now, ...batch } = row;
  return { batch, counts: parseCounts(jobCounts), stamp, now };
}

/** The counts of several batches, by id. */
export async function countJobsOfBatches(
  database: Database,
  batchIds: readonly string[],
): Promise<Map<string, JobCount[]>> {
  const rows = await database.query<JobCount & { id: string }>(
    `select b.id, ${countColumns} from unnest($1::uuid[]) b (id) cross join lateral ${fn}.count_batch_jobs(b.id) c`,
    [batchIds],
  );
  const counts = new Map(batchIds.map((id): [string, JobCount[]] => [id, []]));
  for (const row of rows) counts.get(row.id)!.push(row);
  return counts;
}

/** A job that gets only 429s while other calls succeed. A poll examines only a few. */
export async function findThrottledAlone(database: Database, batchId: string): Promise<string | null> {
  return selectValue(database, `(${fn}.throttled_alone($1, 3))[1]`, [batchId], 'find-throttled-alone');
}

/** @param jobIds they select the lanes to search */
export async function findPossiblyBadJob(database: Database, tenant: string, jobIds: string[]): Promise<string | null> {
  return selectValue(database, `${fn}.possibly_bad_job($1, $2)`, [jobIds, tenant], 'find-possibly-bad-job');
}

/** The failed and expired jobs of these batches, in the same order, up to 1,000 each. */
export async function countFailedJobs(database: Database, batchIds: readonly string[]): Promise<number[]> {
  const rows = await database.query<{ failed: number }>(
    `select ${fn}.count_failed_jobs(b.id, $2) as failed from unnest($1::uuid[]) with ordinality b (id, index) order by b.index`,
    [batchIds, maxCounted],
    'count-failed-jobs',
  );
  return rows.map(({ failed }) => failed);
}

export const noFailures: Failures = { failed: 0, expired: 0 };

/** By the id of the batch. */
export async function countUnreplacedFailures(
  database: Database,
  batchIds: readonly string[],
): Promise<Map<string, Failures>> {
  if (batchIds.length === 0) return new Map();
  const rows = await database.query<Failures & { id: string }>(
    `select b.id, ${fn}.count_failed_jobs(b.id, $2, '{failed}', false) as failed,
            ${fn}.count_failed_jobs(b.id, $2, '{expired}', false) as expired from unnest($1::uuid[]) b (id)`,
    [batchIds, maxCounted],
    'count-unreplaced-failures',
  );
  return new Map(rows.map(({ id, ...failures }) => [id, failures]));
}

/** Whether none of the unfinished jobs can go on without a person. */
export async function isStuck(
  database: Database,
  { batchId, jobs }: { readonly batchId: string; readonly jobs: Readonly<Record<JobState, number>> },
): Promise<boolean> {
  if (jobs.running > 0) return false;
  const waiting = jobs.scheduled + jobs.ready;
  if (waiting === 0) return true;
  return selectValue(
    database,
    `${fn}.is_batch_stuck($1::uuid, $2, ${fn}.at_us(${fn}.clock_us()))`,
    [batchId, waiting],
    'is-batch-stuck',
  );
}

/** Another batch whose cancel would stop the jobs of this batch's duplicates. */
export async function findSendingBatch(database: Database, batchId: string): Promise<string | null> {
  return selectValue(database, `${fn}.sending_batch($1)`, [batchId]);
}

export async function findBatchOfJob(database: Database, tenant: string, jobId: string): Promise<string | null> {
  const text = 'select j.batch_id as id from sluice.jobs j where j.id = $1 and j.tenant = $2';
  const [row] = await database.query<{ id: string }>(text, [jobId, tenant]);
  return row?.id ?? null;
}

export async function findRefusedPoll(database: Database, batchId: string): Promise<RefusedPoll | null> {
  return selectValue(database, `${fn}.refused_poll($1)`, [batchId]);
}
