/** Reads the progress of a batch: its row, the counts of its jobs, what they wait for, and the expected end. */

import { validate as isUuid } from 'uuid';
import type { Database } from '../../db/database.ts';
import type { WorkHints } from '../../db/notices.ts';
import { inSnapshot } from '../../db/transaction.ts';
import {
  type Condition,
  endedCondition,
  type Failures,
  stuckCondition,
  unfinishedCondition,
} from '../../engine/decisions/reports/condition.ts';
import { hasEta, type Obstacle } from '../../engine/decisions/reports/obstacle.ts';
import { type HeldBy, heldByOf } from '../../engine/decisions/reports/states.ts';
import { readBlownFuse } from '../../engine/io/jobs/stopped-lanes.ts';
import { type Obstacles, readBatchObstacles } from '../../engine/io/reports/read-obstacles.ts';
import { ProblemError } from '../../system/errors.ts';
import { type CountedBatch, countActive, withCounts } from './batch-status.ts';
import {
  countBatchJobs,
  countFollowingJobs,
  countJobsOfBatches,
  countUnreplacedFailures,
  isStuck,
  type JobCount,
  noFailures,
  readRepeats,
} from './count-batch-jobs.ts';
import { type Eta, estimateBatch } from './estimate.ts';
import { type AdviceFacts, mayNeedJobAdvice, readAdvice } from './read-advice.ts';
import { readBatch, readBatches, type StoredBatch } from './read-batches.ts';
import { type Callbacks, readCallbacks } from './read-callbacks.ts';

/** Throws a ProblemError `not_found`, also for a batch of another tenant. */
export async function getBatch(
  { database }: BatchDependencies,
  tenant: string,
  batchId: string,
  { withAdvice = true } = {},
): Promise<BatchProgress> {
  const count = await countBatch(database, tenant, batchId);
  if (!withAdvice || !needsSnapshot(count)) return readProgress(database, tenant, count, withAdvice);
  return inSnapshot(database, async (snapshot) =>
    readProgress(snapshot, tenant, await countBatch(snapshot, tenant, batchId), withAdvice),
  );
}

interface Count {
  readonly counted: CountedBatch;
  readonly counts: readonly JobCount[];
}

async function countBatch(database: Database, tenant: string, batchId: string): Promise<Count> {
  const batch = await requireBatch(database, tenant, batchId);
  const counts = await countBatchJobs(database, batchId);
  return { counted: withCounts(batch, counts), counts };
}

/**
 * The count alone proves the success of a healthy batch. The conclusion of any other ended batch rests on several
 * statements, and a retry between two of them could look like a success, or like a failure without a next step.
 */
function needsSnapshot({ counted: { status, suspects }, counts }: Count): boolean {
  return (status === 'completed' || status === 'cancelled') && (suspects > 0 || mayNeedJobAdvice(counts));
}

async function readProgress(
  database: Database,
  tenant: string,
  { counted, counts }: Count,
  withAdvice: boolean,
): Promise<BatchProgress> {
  const { batchId } = counted;
  const waits = await readWaits(database, counted, counts);
  const failures = await readFailures(database, counted);
  const superseded = counts.reduce((sum, count) => sum + (count.superseded ?? 0), 0);
  const { repeated, warnings } = await readRepeats(database, batchId, withAdvice && countActive(counted) > 0);
  return {
    ...counted,
    ...waits,
    failures,
    superseded,
    condition: conditionOf(counted, waits, failures),
    callbacks: await readCallbacks(database, tenant, batchId),
    repeated,
    eta: await readEta(database, tenant, counted, waits),
    ...(withAdvice && (await readAdvice(database, tenant, { ...counted, ...waits }, counts, warnings))),
  };
}

export interface BatchDependencies extends WorkHints {
  readonly database: Database;
}

export interface BatchProgress extends CountedBatch, AdviceFacts {
  readonly callbacks: Callbacks;
  readonly condition: Condition;
  /** No unfinished job goes on before a person acts. */
  readonly waitsForPerson: boolean;
  readonly failures: Failures;
  /** Of the lanes in which its jobs wait. */
  readonly obstacles: readonly Obstacle[];
  /** The stopped lane in which jobs of the batch wait; null: none. */
  readonly heldBy: HeldBy;
  /** POSTs and PATCHes that were sent again after a call in doubt. */
  readonly repeated: number;
  /** Cancelled jobs that a newer job has superseded. */
  readonly superseded: number;
  /** Jobs that wait for an operation of the API. */
  readonly following: number;
  /** When the batch is expected to end; null: it has ended, or the time is unknown. */
  readonly eta: Eta | null;
}

export const noObstacles: Obstacles = { obstacles: [], now: new Date(0) };

type Waits = Obstacles & Pick<BatchProgress, 'heldBy' | 'following' | 'waitsForPerson'>;

/** What the unfinished jobs wait for. Reads nothing for a batch that has ended. */
async function readWaits(database: Database, batch: CountedBatch, counts: readonly JobCount[]): Promise<Waits> {
  const { batchId, jobs } = batch;
  const mayWait = jobs.scheduled + jobs.ready > 0 || counts.some((count) => count.mayStandStill);
  const { obstacles, now } = mayWait ? await readBatchObstacles(database, batchId) : noObstacles;
  const active = countActive(batch);
  return {
    obstacles,
    now,
    heldBy: heldByOf(obstacles) ?? (jobs.held > 0 ? await readBlownFuse(database, batchId) : null),
    following: active === 0 ? 0 : Math.min(active, await countFollowingJobs(database, batchId)),
    waitsForPerson: batch.status === 'processing' && (await isStuck(database, batch)),
  };
}

async function readFailures(database: Database, { batchId, jobs }: CountedBatch): Promise<Failures> {
  if (jobs.failed + jobs.expired === 0) return noFailures;
  return (await countUnreplacedFailures(database, [batchId])).get(batchId) ?? noFailures;
}

function conditionOf({ status, jobs, counts, incomplete }: CountedBatch, waits: Waits, failures: Failures): Condition {
  const { obstacles, now, following } = waits;
  if (status === 'completed' || status === 'cancelled') return endedCondition(status, failures, counts, incomplete);
  if (waits.waitsForPerson) return stuckCondition(jobs, obstacles, now);
  return unfinishedCondition(status, { ...jobs, following }, obstacles, now);
}

async function readEta(
  database: Database,
  tenant: string,
  batch: CountedBatch,
  { following, obstacles }: Waits,
): Promise<Eta | null> {
  // A held job waits for a person, and a following one for the API, so the end is unknown.
  if (batch.jobs.held + following > 0 || countActive(batch) === 0 || !hasEta(obstacles)) return null;
  return estimateBatch(database, { tenant, batchId: batch.batchId, items: batch.counts.total }, obstacles);
}

/** By id, with two statements. Deleted batches are left out. */
export async function countBatches(
  database: Database,
  batchIds: readonly string[],
): Promise<Map<string, CountedBatch>> {
  const batches = await readBatches(database, batchIds);
  const counts = await countJobsOfBatches(database, batchIds);
  return new Map(batches.map((batch) => [batch.batchId, withCounts(batch, counts.get(batch.batchId)!)]));
}

/** Reads only the row of the batch. Throws a ProblemError `not_found`, also for a batch of another tenant. */
export async function requireBatch(database: Database, tenant: string, batchId: string): Promise<StoredBatch> {
  const batch = isUuid(batchId) ? await readBatch(database, tenant, batchId) : null;
  if (batch === null) throw new ProblemError('not_found', `there is no batch ${batchId}`);
  return batch;
}
