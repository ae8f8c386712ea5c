/** Closes a batch at a person's request: no more lines of its stream will follow. */

import { type BatchDependencies, type BatchProgress, getBatch } from '../batches/get-batch.ts';
import { closeStream } from './store/batch-streams.ts';

/**
 * Ends an incomplete batch. If a stream still sends lines, it ends with an error at its next chunk. An ended batch does not
 * change. Throws ProblemError `not_found`.
 */
export async function closeBatch(deps: BatchDependencies, tenant: string, batchId: string): Promise<BatchProgress> {
  const batch = await getBatch(deps, tenant, batchId);
  if (!batch.incomplete) return batch;
  await closeStream(deps.database, batchId);
  return getBatch(deps, tenant, batchId);
}
