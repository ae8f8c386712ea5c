/** Resumes a batch at a person's request. */

import { resumeLanesOfBatch } from '../../engine/io/jobs/stopped-lanes.ts';
import { type BatchDependencies, type BatchProgress, getBatch, requireBatch } from '../batches/get-batch.ts';

/** Opens the stopped lanes in which jobs of the batch wait. Throws ProblemError `not_found`. */
export async function resumeBatch(deps: BatchDependencies, tenant: string, batchId: string): Promise<BatchProgress> {
  const { database } = deps;
  await requireBatch(database, tenant, batchId);
  await resumeLanesOfBatch(database, batchId);
  deps.notifyWorkers?.();
  return getBatch(deps, tenant, batchId);
}
