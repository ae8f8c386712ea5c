/**
 * Counts the jobs of a batch by state. Nothing is counted when a job ends. Each job is in one state, so the ready ones
 * are the rest after all others are counted.
 *
 * For a large batch, one pass over two ranges of indexes counts all jobs, because ids ascend with acceptance. A million
 * jobs take 0.25 s of a processor this way, and ten times as much one by one. Jobs of a small batch may be far apart,
 * so each is looked up.
 */

import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { maxCounted } from '../../engine/decisions/reports/cause.ts';
import type { Failures } from '../../engine/decisions/reports/condition.ts';
import type { StoredState } from '../../engine/io/jobs/job-state.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';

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
  /** They are running, but may be in a lane that keeps missing its permits. */
  readonly mayStandStill?: boolean;
}

const countColumns =
  'c.state, c.job_count as jobs, c.own, c.last_ended_at as "lastEndedAt", c.kept, c.cut as incomplete, c.suspects, c.uncalled, c.superseded';

/** In one snapshot. A state occurs at most twice: with and without `own`. */
export function countBatchJobs(database: Database, batchId: string): Promise<JobCount[]> {
  const text = `select ${countColumns},
    case c.state when 'running' then ${fn}.has_claims_in_standstill() else false end as "mayStandStill"
    from ${fn}.count_batch_jobs($1::uuid) c`;
  return database.query<JobCount>(text, [batchId], 'count-batch-jobs');
}

/** The same for several batches, by id. */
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
  const text = `select (${fn}.throttled_alone($1, 3))[1] as id`;
  return (await database.query<{ id: string | null }>(text, [batchId], 'find-throttled-alone'))[0]!.id;
}

/** A lookup or poll that the API refuses, and for which a job of the batch waits. */
export interface BatchRefusal {
  readonly jobId: string;
  readonly status: number;
  readonly error: string | null;
  /** Each unfinished job waits for such a question, behind one, or for a person. */
  readonly keepsAll: boolean;
}

/** What `fn.poll_warnings` has found. */
export interface Warnings {
  readonly refusal: BatchRefusal | null;
  readonly riskyJob: string | null;
  readonly failedLookup: RefusedPoll | null;
}

interface Repeats {
  /** The POSTs and PATCHes that were sent again after a call in doubt. */
  readonly repeated: number;
  readonly warnings: Warnings | null;
}

/** One statement reads both, so that the warnings cost a healthy batch no round trip. */
export async function readRepeats(database: Database, batchId: string, withWarnings: boolean): Promise<Repeats> {
  const [row] = await database.query<Repeats>(
    `select ${fn}.count_repeated_jobs($1::uuid) as repeated, case when $2 then ${fn}.poll_warnings($1) end as warnings`,
    [batchId, withWarnings],
    'count-repeated-jobs',
  );
  return row!;
}

export async function countFollowingJobs(database: Database, batchId: string): Promise<number> {
  const [row] = await database.query<{ jobs: number }>(
    `select ${fn}.count_following_jobs($1::uuid) as jobs`,
    [batchId],
    'count-following-jobs',
  );
  return row!.jobs;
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
  const [row] = await database.query<{ isStuck: boolean }>(
    `select ${fn}.is_batch_stuck($1::uuid, $2, ${fn}.at_us(${fn}.clock_us())) as "isStuck"`,
    [batchId, waiting],
    'is-batch-stuck',
  );
  return row!.isStuck;
}

/** Another batch whose cancel would stop the jobs of this batch's duplicates. */
export async function findSendingBatch(database: Database, batchId: string): Promise<string | null> {
  const [row] = await database.query<{ id: string | null }>(`select ${fn}.sending_batch($1) as id`, [batchId]);
  return row!.id;
}

export async function findBatchOfJob(database: Database, tenant: string, jobId: string): Promise<string | null> {
  const text = 'select j.batch_id as id from sluice.jobs j where j.id = $1 and j.tenant = $2';
  const [row] = await database.query<{ id: string }>(text, [jobId, tenant]);
  return row?.id ?? null;
}

export interface RefusedPoll {
  readonly jobId: string;
  readonly status: number;
}

export async function findRefusedPoll(database: Database, batchId: string): Promise<RefusedPoll | null> {
  const [row] = await database.query<{ poll: RefusedPoll | null }>(`select ${fn}.refused_poll($1) as poll`, [batchId]);
  return row!.poll;
}
