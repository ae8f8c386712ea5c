/** Resumes stopped or paused calls at a person's request. */

import { resumeRestored } from '../../engine/io/definitions/restored.ts';
import { resumeLanesOfBatch, resumeUpstreamNow, wasHeldByFuse } from '../../engine/io/jobs/stopped-lanes.ts';
import { type BatchDependencies, type BatchProgress, getBatch, requireBatch } from '../batches/get-batch.ts';
import { actOnFailures } from '../failures/failures.ts';
import { retryAction } from '../failures/retry-action.ts';
import { type DefinitionDependencies, getDefinition, setPaused } from './manage-definitions.ts';

/**
 * Opens the stopped lanes in which jobs of the batch wait. Retries jobs that a previous version has held with the reason `fuse`.
 * Throws ProblemError `not_found`.
 */
export async function resumeBatch(deps: BatchDependencies, tenant: string, batchId: string): Promise<BatchProgress> {
  const { database } = deps;
  await requireBatch(database, tenant, batchId);
  await resumeLanesOfBatch(database, batchId);
  deps.notifyWorkers?.();
  if (await wasHeldByFuse(database, batchId)) {
    const filter = { states: ['held'], reason: 'fuse', batchId } as const;
    await actOnFailures(deps, tenant, filter, retryAction({}), false);
  }
  return getBatch(deps, tenant, batchId);
}

/**
 * Ends the pause, the cooldowns and the stops of an upstream, and sends one call at once. If only one partition is resumed, a
 * pause stays, because it applies to the whole upstream. Throws ProblemError `not_found`.
 * @param partitionKey null: all partitions
 */
export async function resumeUpstream(deps: DefinitionDependencies, name: string, partitionKey: string | null) {
  const stored =
    partitionKey === null
      ? await setPaused(deps, 'upstreams', name, false)
      : await getDefinition(deps, 'upstreams', name);
  await resumeUpstreamNow(deps.database, name, partitionKey);
  deps.notifyWorkers?.();
  return stored;
}

/** Allows calls again after the database was restored from a backup. Other pauses stay. */
export async function resumeService({ database, notifyWorkers }: DefinitionDependencies): Promise<void> {
  await resumeRestored(database);
  notifyWorkers?.();
}
