/** The batches of a tenant, newest first, in pages of limited cost. */

import { type Condition, endedCondition, sampledCondition } from '../../../engine/decisions/reports/condition.ts';
import { type HeldBy, heldByOf } from '../../../engine/decisions/reports/states.ts';
import { readBatchObstacles } from '../../../engine/io/reports/read-obstacles.ts';
import type { Clock } from '../../../system/clock.ts';
import { deadlines } from '../../../system/deadlines.ts';
import { ProblemError } from '../../../system/errors.ts';
import { type ListedJob, summarizeJobs } from '../../jobs/lists.ts';
import { type BatchStatus, batchStatus } from '../batch-status.ts';
import { countFailedJobs, countUnreplacedFailures, noFailures } from '../count-batch-jobs.ts';
import { type BatchDependencies, type BatchProgress, getBatch } from '../get-batch.ts';
import { type ListedBatch, listBatches as readPageOfBatches } from './list-batches.ts';
import type { BatchWalk } from './list-matches.ts';
import { readOneItemConditions } from './one-item-conditions.ts';

export interface BatchSummary extends ListedBatch {
  readonly status: BatchStatus;
  readonly condition: Condition;
  /** null: the page had no time left to find out. */
  readonly waitsForPerson: boolean | null;
  readonly heldBy: HeldBy;
  /** The job of its only item. */
  readonly job: ListedJob | undefined;
  /** Failed and expired, up to 1,000. */
  readonly failedJobs: number;
  /** The progress. null: the batch is unfinished, and the page had no time left to count it. */
  readonly progress: Pick<BatchProgress, 'progress' | 'eta'> | null;
}

const finished = { progress: 1, eta: null } as const;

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
  const batches = items.map((batch, at) => ({
    ...batch,
    status: batchStatus({ ...batch, cancelled: batch.cancelledAt !== null }),
    failedJobs: failed[at]!,
    job: jobs.get(batch.onlyJobId ?? ''),
  }));
  const failures = await countUnreplacedFailures(
    deps.database,
    batches.flatMap(({ batchId, failedJobs }) => (failedJobs > 0 ? batchId : [])),
  );
  const conditions = await readOneItemConditions(deps.database, batches);
  const endMs = deps.clock.monotonicMs() + deadlines.listProgressMs;
  const summaries: BatchSummary[] = [];
  for (const batch of batches) {
    const { status } = batch;
    const known = conditions.get(batch.batchId);
    if (known !== undefined) {
      summaries.push({ ...batch, ...known, progress: { progress: 0, eta: null } });
      continue;
    }
    const hasEnded = status === 'completed' || status === 'cancelled';
    const isLate = deps.clock.monotonicMs() >= endMs;
    if (hasEnded && (isLate || !batch.hasUnfinished)) {
      const progress = batch.hasUnfinished ? null : finished;
      const condition = endedCondition(
        status,
        failures.get(batch.batchId) ?? noFailures,
        batch.counts,
        batch.incomplete,
      );
      summaries.push({ ...batch, condition, waitsForPerson: false, heldBy: null, progress });
      continue;
    }
    if (isLate && !hasEnded) {
      const { obstacles, now, sampled } = await readBatchObstacles(deps.database, batch.batchId, { isBrief: true });
      // Otherwise, only a count can tell whether its jobs are held, running, following or still to come.
      if (sampled === 'due' || sampled === 'scheduled') {
        const condition = sampledCondition(status, sampled === 'due', obstacles, now);
        summaries.push({ ...batch, condition, waitsForPerson: null, heldBy: heldByOf(obstacles), progress: null });
        continue;
      }
    }
    const read = await getBatch(deps, tenant, batch.batchId, { withAdvice: false }).catch(nullIfGone);
    if (read === null) continue;
    const { condition, waitsForPerson, heldBy } = read;
    summaries.push({ ...batch, condition, waitsForPerson, heldBy, progress: read });
  }
  return { items: summaries, next };
}

/** Retention may have deleted the batch since the page was read. */
function nullIfGone(error: unknown): null {
  if (error instanceof ProblemError && error.code === 'not_found') return null;
  throw error;
}
