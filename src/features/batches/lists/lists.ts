/**
 * Builds one page of `GET /v1/batches`: a tenant's batches, newest first, each with its failed jobs and its condition,
 * such as "paused" or "completed_with_failures". The condition of an ended batch follows from its failures. An unfinished
 * batch needs a count of its jobs, which is slow for a large one, so `readProgress` gets 250 ms for the whole page.
 */

import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { type Condition, endedCondition, sampledCondition } from '../../../engine/decisions/reports/condition.ts';
import type { Obstacle } from '../../../engine/decisions/reports/obstacle.ts';
import { type HeldBy, heldByOf } from '../../../engine/decisions/reports/states.ts';
import { withClock, withDatabaseObstacles } from '../../../engine/io/reports/read-obstacles.ts';
import type { Clock } from '../../../system/clock.ts';
import { deadlines } from '../../../system/deadlines.ts';
import { type ListedJob, summarizeJobs } from '../../jobs/lists.ts';
import { type BatchStatus, batchStatus, countActive, hasEnded, withCounts } from '../batch-status.ts';
import {
  countFailedJobs,
  countUnreplacedFailures,
  type JsonCount,
  noFailures,
  parseCounts,
} from '../count-batch-jobs.ts';
import { estimateBatches } from '../estimates/estimate.ts';
import { type BatchDependencies, type BatchProgress, conditionOf, mayHaveEta } from '../get-batch.ts';
import type { StoredBatch } from '../read-batches.ts';
import { type ListedBatch, listBatches as readPageOfBatches } from './list-batches.ts';
import type { BatchWalk } from './list-matches.ts';

export interface BatchSummary extends ListedBatch, ListedProgress {
  readonly status: BatchStatus;
  /** The job of its only item. */
  readonly job: ListedJob | undefined;
  /** Failed and expired, up to 1,000. */
  readonly failedJobs: number;
}

const finished = { progress: 1, eta: null } as const;

interface ListedProgress {
  readonly condition: Condition;
  /** null: the page had no time left to find out. */
  readonly waitsForPerson: boolean | null;
  readonly heldBy: HeldBy;
  /** null: the batch is unfinished, and the page had no time left to count it. */
  readonly progress: Pick<BatchProgress, 'progress' | 'eta'> | null;
}

interface ProgressRow {
  readonly id: string;
  readonly now: Date;
  /** null: the time was up, so there is only a sample. */
  readonly counts: readonly JsonCount[] | null;
  /** null: no job waits. */
  readonly obstacles: readonly Obstacle[] | null;
  readonly sampled: string | null;
  readonly following: number;
  readonly isStuck: boolean;
}

/** An estimate counts the jobs that wait before its batch. If a page has more one-item batches, they get no estimate. */
const maxOneItemEstimates = 5;

/** The batches of a tenant. @param before null: start with the newest */
export async function listBatches(
  deps: BatchDependencies & { readonly clock: Clock },
  tenant: string,
  walk: Omit<BatchWalk, 'tenant'>,
): Promise<{ readonly items: readonly BatchSummary[]; readonly next: string | null }> {
  const { items, next } = await readPageOfBatches(deps.database, { tenant, ...walk });
  const failed = await countFailedJobs(
    deps.database,
    items.map(({ batchId }) => batchId),
  );
  const jobs = await summarizeJobs(
    deps.database,
    items.flatMap(({ onlyJobId }) => onlyJobId ?? []),
  );
  const failures = await countUnreplacedFailures(
    deps.database,
    items.flatMap(({ batchId }, at) => (failed[at]! > 0 ? batchId : [])),
  );
  const batches = items.map((batch, at) => ({
    ...batch,
    status: batchStatus({ ...batch, cancelled: batch.cancelledAt !== null }),
    failedJobs: failed[at]!,
    failures: failures.get(batch.batchId) ?? noFailures,
    job: jobs.get(batch.onlyJobId ?? ''),
  }));
  const endMs = deps.clock.monotonicMs() + deadlines.listProgressMs;
  const unknown = batches.filter(({ status, hasUnfinished }) => hasUnfinished || !hasEnded(status));
  const read = await readProgress(deps.database, tenant, unknown, endMs - deps.clock.monotonicMs());
  const summaries = batches.flatMap((batch): BatchSummary | [] => {
    const { batchId, status } = batch;
    const known = read.get(batchId);
    if (known !== undefined) return { ...batch, ...known };
    // Retention has deleted the batch since the page was read.
    if (!hasEnded(status)) return [];
    const condition = endedCondition(status, batch.failures, batch.counts, batch.incomplete);
    return {
      ...batch,
      condition,
      waitsForPerson: false,
      heldBy: null,
      progress: batch.hasUnfinished ? null : finished,
    };
  });
  return { items: summaries, next };
}

/**
 * Gives each unfinished batch on a page of `GET /v1/batches` the condition, progress and ETA that `GET /v1/batches/{id}`
 * would show, such as "processing, 40 % done, ends at 12:05". The number of statements does not grow with the page.
 * If the page has no time left to count a batch, its condition rests on a sample of its jobs, and it gets no progress.
 * The result is by id. It leaves out deleted batches, and ended ones that it does not get to within `countMs`.
 */
async function readProgress(
  database: Database,
  tenant: string,
  batches: ReadonlyArray<StoredBatch & { readonly status: BatchStatus }>,
  countMs: number,
): Promise<Map<string, ListedProgress>> {
  const listed = new Map<string, ListedProgress>();
  if (batches.length === 0) return listed;
  const rows = await database.query<ProgressRow>(
    `${withClock}
     select now, b.id, b.obstacles, b.sampled, b.following, b.is_stuck as "isStuck", b.counts
       from clock cross join lateral ${fn}.listed_batches($1, $2, $3, now) b`,
    [batches.map(({ batchId }) => batchId), batches.map(({ status }) => hasEnded(status)), countMs],
    'listed-batches',
  );
  const byId = new Map(batches.map((batch) => [batch.batchId, batch]));
  const counted = rows.flatMap(({ id, now, counts, following, ...row }) => {
    const batch = byId.get(id)!;
    const obstacles = row.obstacles ? withDatabaseObstacles(database, { now, obstacles: row.obstacles }).obstacles : [];
    const heldBy = heldByOf(obstacles);
    if (counts === null) {
      const status = batch.status === 'incomplete' ? 'incomplete' : 'processing';
      const condition = sampledCondition(status, row.sampled === 'due', obstacles, now);
      listed.set(id, { condition, waitsForPerson: null, heldBy, progress: null });
      return [];
    }
    const read = withCounts(batch, parseCounts(counts));
    const waitsForPerson = read.status === 'processing' && row.isStuck;
    return { ...read, obstacles, now, following, heldBy, waitsForPerson };
  });
  // A batch may have ended since the page was read.
  const failures = await countUnreplacedFailures(
    database,
    counted.flatMap(({ batchId, status, jobs }) => (hasEnded(status) && jobs.failed + jobs.expired > 0 ? batchId : [])),
  );
  const oneItem = counted.filter((batch) => batch.counts.total === 1 && countActive(batch) > 0);
  const skipped = new Set(oneItem.length > maxOneItemEstimates ? oneItem : []);
  const estimated = counted.filter((batch) => mayHaveEta(batch) && !skipped.has(batch));
  const etas = await estimateBatches(database, tenant, estimated, deadlines.listEstimatesMs);
  for (const batch of counted) {
    listed.set(batch.batchId, {
      condition: conditionOf(batch, batch, failures.get(batch.batchId) ?? noFailures),
      waitsForPerson: batch.waitsForPerson,
      heldBy: batch.heldBy,
      progress: { progress: batch.progress, eta: etas.get(batch.batchId) ?? null },
    });
  }
  return listed;
}
