/** The batches of a tenant, newest first, in pages of limited cost. */

import { type Condition, endedCondition } from '../../engine/conditions/condition.ts';
import { countFailedJobs } from '../../engine/conditions/read-conditions.ts';
import type { Clock } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import { type BatchDependencies, type BatchProgress, type BatchStatus, batchStatus, getBatch } from './batches.ts';
import { type ListedBatch, listBatches as readPageOfBatches } from './list-batches.ts';
import type { BatchWalk } from './list-matches.ts';

export interface BatchSummary extends ListedBatch {
  readonly status: BatchStatus;
  /** null: unknown, as with `progress`. */
  readonly condition: Condition | null;
  /** Failed and expired, up to 1,000. */
  readonly failedJobs: number;
  /** The progress. null: the batch is unfinished, and the page had no time left to count it. */
  readonly progress: Pick<BatchProgress, 'progress' | 'eta' | 'heldBy'> | null;
}

/** How long a page may spend on the progress of its unfinished batches. */
const progressMs = 250;
const finished = { progress: 1, eta: null, heldBy: null } as const;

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
  const endMs = deps.clock.monotonicMs() + progressMs;
  const summaries: BatchSummary[] = [];
  for (const [at, batch] of items.entries()) {
    const status = batchStatus({ ...batch, cancelled: batch.cancelledAt !== null });
    const isDone = !batch.hasUnfinished && status !== 'incomplete';
    const late = deps.clock.monotonicMs() >= endMs;
    const read = isDone || late ? null : await getBatch(deps, tenant, batch.batchId).catch(nullIfGone);
    const failedJobs = failed[at]!;
    const hasEnded = status === 'completed' || status === 'cancelled';
    const condition = read?.condition ?? (hasEnded ? endedCondition(status, failedJobs) : null);
    summaries.push({ ...batch, status, condition, failedJobs, progress: isDone ? finished : read });
  }
  return { items: summaries, next };
}

/** Retention may have deleted the batch since the page was read. */
function nullIfGone(error: unknown): null {
  if (error instanceof ProblemError && error.code === 'not_found') return null;
  throw error;
}
