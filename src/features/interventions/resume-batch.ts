/** Resumes a batch at a person's request. */

import { readBlownFuses, resumeLanesOfBatch } from '../../engine/io/jobs/stopped-lanes.ts';
import { type BatchDependencies, type BatchProgress, getBatch, requireBatch } from '../batches/get-batch.ts';
import { actOnFailures } from '../failures/failures.ts';
import { retryAction } from '../failures/retry-action.ts';

/**
 * Opens the stopped lanes in which jobs of the batch wait. Retries jobs that a previous version has held with the reason `fuse`.
 * Throws ProblemError `not_found`.
 */
export async function resumeBatch(deps: BatchDependencies, tenant: string, batchId: string): Promise<BatchProgress> {
  const { database } = deps;
  await requireBatch(database, tenant, batchId);
  await resumeLanesOfBatch(database, batchId);
  deps.notifyWorkers?.();
  if ((await readBlownFuses(database, [batchId])).size > 0) {
    const filter = { states: ['held'], reason: 'fuse', batchId } as const;
    await actOnFailures(deps, tenant, filter, retryAction({}), false);
  }
  return getBatch(deps, tenant, batchId);
}
