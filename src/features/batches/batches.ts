/** The progress of a batch and the state of its items. */

import { validate as isUuid } from 'uuid';
import type { Database } from '../../db/database.ts';
import type { WorkHints } from '../../db/notices.ts';
import { type Condition, endedCondition, unfinishedCondition } from '../../engine/decisions/reports/condition.ts';
import { hasEta, type Obstacle } from '../../engine/decisions/reports/obstacle.ts';
import { type HeldBy, heldByOf } from '../../engine/decisions/reports/states.ts';
import { readBlownFuse } from '../../engine/io/jobs/stopped-lanes.ts';
import { type Obstacles, readBatchObstacles } from '../../engine/io/reports/read-obstacles.ts';
import type { JobState, Verdict } from '../../engine/model/jobs/job.ts';
import { isEnded } from '../../engine/model/jobs/state-machine.ts';
import { ProblemError } from '../../system/errors.ts';
import {
  countBatchJobs,
  countJobsOfBatches,
  countRepeatedJobs,
  countSupersededJobs,
  type JobCount,
} from './count-batch-jobs.ts';
import { type Eta, estimateBatch } from './estimate.ts';
import { readBatchSnapshot } from './read-batch-events.ts';
import {
  findUnsuccessfulJobs,
  type ItemFilter,
  readBatch,
  readBatches,
  readBatchItems,
  type StoredBatch,
  type StoredItem,
} from './read-batches.ts';
import { type Callbacks, readCallbacks } from './read-callbacks.ts';
import { findUnfinished, type UnfinishedJob } from './read-unfinished.ts';

export interface BatchDependencies extends WorkHints {
  readonly database: Database;
}

export type BatchStatus = 'incomplete' | 'processing' | 'completed' | 'cancelled';

export interface BatchProgress extends StoredBatch, Callbacks {
  readonly status: BatchStatus;
  readonly condition: Condition;
  /** Of the lanes in which its jobs wait. */
  readonly obstacles: readonly Obstacle[];
  /** The stopped lane in which jobs of the batch wait; null: none. */
  readonly heldBy: HeldBy;
  /** Jobs of the batch by state. Deleted jobs are not counted. */
  readonly jobs: Readonly<Record<JobState, number>>;
  /** The number of stored answers, and how many of them are incomplete. */
  readonly answers: { readonly kept: number; readonly incomplete: number };
  /** Succeeded jobs whose response looks like an error. */
  readonly suspects: number;
  /** POSTs and PATCHes that were sent again after an unknown outcome. */
  readonly repeated: number;
  /** Cancelled jobs that a newer job has superseded. */
  readonly superseded: number;
  /** The share of ended jobs, from 0 to 1. 1 if there are no jobs. */
  readonly progress: number;
  /** When the last job ended or the batch was cancelled, whichever is later. null: the batch is unfinished. */
  readonly completedAt: Date | null;
  /** When the batch is expected to end; null: it has ended, or the time is unknown. */
  readonly eta: Eta | null;
}

export const noJobs: BatchProgress['jobs'] = {
  scheduled: 0,
  ready: 0,
  running: 0,
  succeeded: 0,
  failed: 0,
  held: 0,
  cancelled: 0,
  expired: 0,
};
export const noObstacles: Obstacles = { obstacles: [], now: new Date(0) };

/** Throws a ProblemError `not_found`, also for a batch of another tenant. */
export async function getBatch(
  { database }: BatchDependencies,
  tenant: string,
  batchId: string,
): Promise<BatchProgress> {
  const batch = await requireBatch(database, tenant, batchId);
  const counted = withCounts(batch, await countBatchJobs(database, batchId));
  const { status, jobs } = counted;
  const { obstacles, now } =
    jobs.scheduled + jobs.ready > 0 ? await readBatchObstacles(database, batchId) : noObstacles;
  const heldBy = heldByOf(obstacles) ?? (jobs.held > 0 ? await readBlownFuse(database, batchId) : null);
  // A held job waits for a person, so the end is unknown.
  const canTell = jobs.held === 0 && hasEta(obstacles) && jobs.scheduled + jobs.ready + jobs.running > 0;
  return {
    ...counted,
    condition:
      status === 'completed' || status === 'cancelled'
        ? endedCondition(status, jobs.failed + jobs.expired)
        : unfinishedCondition(status, jobs, obstacles, now),
    obstacles,
    heldBy,
    ...(await readCallbacks(database, tenant, batch.batchId)),
    repeated: await countRepeatedJobs(database, batchId),
    superseded: jobs.cancelled === 0 ? 0 : Math.min(jobs.cancelled, await countSupersededJobs(database, batchId)),
    eta: canTell ? await estimateBatch(database, { tenant, batchId, items: batch.counts.total }, obstacles) : null,
  };
}

/** The part of the progress that follows from the states of the jobs. */
export type CountedBatch = StoredBatch &
  Pick<BatchProgress, 'status' | 'jobs' | 'answers' | 'suspects' | 'progress' | 'completedAt'>;

/** By id, with two statements. Deleted batches are left out. */
export async function countBatches(
  database: Database,
  batchIds: readonly string[],
): Promise<Map<string, CountedBatch>> {
  const batches = await readBatches(database, batchIds);
  const counts = await countJobsOfBatches(database, batchIds);
  return new Map(batches.map((batch) => [batch.batchId, withCounts(batch, counts.get(batch.batchId)!)]));
}

function withCounts(batch: StoredBatch, counts: readonly JobCount[]): CountedBatch {
  const jobs = { ...noJobs };
  let total = 0;
  let ended = 0;
  let active = 0;
  let suspects = 0;
  const answers = { kept: 0, incomplete: 0 };
  let lastEndedAt = batch.cancelledAt ?? batch.createdAt;
  for (const count of counts) {
    total += count.jobs;
    // Retention removes a job only after its end.
    if (count.state === null || isEnded(count.state)) ended += count.jobs;
    if (count.state !== null) jobs[count.state] += count.jobs;
    suspects += count.suspects;
    answers.kept += count.kept;
    answers.incomplete += count.incomplete;
    if (count.own && count.state !== null && activeStates.has(count.state)) active += count.jobs;
    if (count.lastEndedAt !== null && count.lastEndedAt > lastEndedAt) lastEndedAt = count.lastEndedAt;
  }
  const status = batchStatus({
    incomplete: batch.incomplete,
    cancelled: batch.cancelledAt !== null,
    hasUnfinished: ended < total,
    hasOwnActive: active > 0,
  });
  return {
    ...batch,
    status,
    jobs,
    answers,
    suspects,
    progress: total === 0 ? 1 : ended / total,
    completedAt: status === 'processing' || status === 'incomplete' ? null : lastEndedAt,
  };
}

/** States in which a job runs, or will run without a person's help. */
export const activeStates: ReadonlySet<JobState> = new Set(['scheduled', 'ready', 'running']);

/**
 * The status of a batch. A cancelled batch waits only for its own running jobs. It does not wait for jobs of other batches,
 * which are duplicates here, and not for held jobs.
 */
export function batchStatus({
  incomplete,
  cancelled,
  hasUnfinished,
  hasOwnActive,
}: {
  /** The batch comes from a stream that has not ended. */
  readonly incomplete: boolean;
  readonly cancelled: boolean;
  /** A job of the batch has not ended, including jobs of its duplicates. */
  readonly hasUnfinished: boolean;
  /** A job that this batch created runs, or will run without a person's help. */
  readonly hasOwnActive: boolean;
}): BatchStatus {
  if (cancelled) return hasOwnActive ? 'processing' : 'cancelled';
  if (incomplete) return 'incomplete';
  return hasUnfinished ? 'processing' : 'completed';
}

/**
 * A page of items. `next` is the index where the next page continues, or null at the end. Throws a ProblemError
 * `not_found`, also for a batch of another tenant.
 */
export async function listBatchItems(
  { database }: BatchDependencies,
  tenant: string,
  batchId: string,
  filter: ItemFilter,
): Promise<{ readonly items: StoredItem[]; readonly next: number | null }> {
  const { counts } = await requireBatch(database, tenant, batchId);
  const jobIds =
    counts.total > filter.limit ? await findUnsuccessfulJobs(database, batchId, counts.total, filter) : null;
  const hasRefused = filter.state === null && counts.rejected + counts.conflict > 0;
  if ((jobIds?.length === 0 && !hasRefused) || (filter.verdict !== null && counts[filter.verdict] === 0)) {
    return { items: [], next: null };
  }
  // One extra item shows whether there is a next page.
  const items = await readBatchItems(database, batchId, { ...filter, jobIds, limit: filter.limit + 1 });
  const more = items.length > filter.limit;
  if (more) items.pop();
  return { items, next: more ? items.at(-1)!.index : null };
}

/** Items that one statement of an export reads. */
const exportItems = 1_000;

/**
 * All items that pass the filter, in order, page by page. Pages may be empty. It holds no transaction and no connection
 * between pages. Throws a ProblemError `not_found`, also for a batch of another tenant.
 */
export async function exportBatchItems(
  { database }: BatchDependencies,
  tenant: string,
  batchId: string,
  filter: Pick<ItemFilter, 'verdict' | 'state' | 'failed'>,
): Promise<AsyncIterable<readonly StoredItem[]>> {
  const { counts } = await requireBatch(database, tenant, batchId);
  return (async function* () {
    for (let after = -1; after < counts.total - 1; after += exportItems) {
      const until = after + exportItems;
      yield await readBatchItems(database, batchId, { ...filter, after, until, limit: exportItems });
    }
  })();
}

/** Reads only the row of the batch. Throws a ProblemError `not_found`, also for a batch of another tenant. */
export async function requireBatch(database: Database, tenant: string, batchId: string): Promise<StoredBatch> {
  const batch = isUuid(batchId) ? await readBatch(database, tenant, batchId) : null;
  if (batch === null) throw new ProblemError('not_found', `there is no batch ${batchId}`);
  return batch;
}

/** The number of items that one statement searches. */
const itemsOfLook = 20_000;

/** The last unfinished job among all items, or among the items below the index `below`. */
export async function findLastUnfinished(
  database: Database,
  batchId: string,
  below?: number,
): Promise<UnfinishedJob | null> {
  const end = below ?? (await readBatchSnapshot(database, batchId))?.items ?? 0;
  for (let top = end; top > 0; top -= itemsOfLook) {
    const found = await findUnfinished(database, batchId, { below: top, max: itemsOfLook });
    if (found !== null) return found;
  }
  return null;
}

/** Whether a batch with these items has no unfinished jobs. Decides the status in the response to its submission. */
export function isCompleted(
  items: ReadonlyArray<{ readonly verdict: Verdict; readonly jobState: JobState | null }>,
): boolean {
  return items.every(
    ({ verdict, jobState }) =>
      verdict === 'conflict' || verdict === 'rejected' || jobState === null || isEnded(jobState),
  );
}
