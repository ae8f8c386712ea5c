/**
 * Cancels a job or a batch. Waiting jobs end as cancelled. A call in progress continues, because its effect would be unknown
 * if it were interrupted. No other job of the batch starts once the cancel is recorded. If the request then breaks off, a worker
 * finishes the cancel.
 */

import {
  cancelInBatch,
  cancelJobs,
  endCancel,
  extendCancel,
  markBatchCancelled,
  maxLooks,
  takeOverCancel,
} from '../../engine/io/jobs/cancel-jobs.ts';
import { isEnded } from '../../engine/model/jobs/state-machine.ts';
import { ProblemError } from '../../system/errors.ts';
import { actOnJobs, idsOf, type JobAction, withIds } from '../actions/act-on-jobs.ts';
import { cancelAction } from '../actions/cancel-action.ts';
import { type BatchDependencies, type BatchProgress, getBatch } from '../batches/get-batch.ts';
import { getJob, type JobDependencies, type JobView } from '../jobs/jobs.ts';

/** Throws ProblemError `not_found`, and `conflict` with the state of a job that runs or has ended. */
export async function cancelJob(deps: JobDependencies, tenant: string, jobId: string): Promise<JobView> {
  for (let looks = 1; ; looks += 1) {
    const job = await getJob(deps, tenant, jobId, { lastAttempts: 1 });
    // A running job may be a follower in a FIFO run, whose call has not left.
    if (isEnded(job.state)) throw notNow(job);
    const cancelled = await cancelJobs(deps.database, [jobId]);
    if (cancelled.length > 0) {
      // Other jobs may have waited for this one.
      deps.notifyWorkers?.();
      return getJob(deps, tenant, jobId);
    }
    if (looks === maxLooks) throw notNow(await getJob(deps, tenant, jobId));
  }
}

function notNow({ state, replacedBy }: JobView): ProblemError {
  const successor =
    replacedBy === null ? '' : `. The job ${replacedBy} has taken its place; cancel that one to stop the call`;
  const why =
    state === 'running' ? 'its call is under way and cannot be cancelled' : 'a job that has ended cannot be cancelled';
  return new ProblemError('conflict', `the job is ${state}: ${why}${successor}`, { state });
}

/**
 * Cancels the waiting jobs that the batch created, in steps. Calls and operations in progress end by themselves.
 * Repeating the request is safe and continues an interrupted one.
 * Throws ProblemError `not_found`, or `conflict` if the whole batch has ended.
 */
export async function cancelBatch(
  { database, notifyWorkers }: BatchDependencies,
  tenant: string,
  batchId: string,
): Promise<BatchProgress> {
  const batch = await getBatch({ database }, tenant, batchId);
  if (batch.status === 'completed') {
    throw new ProblemError('conflict', 'the batch is completed: everything in it has ended', { state: batch.status });
  }
  if (batch.status === 'cancelled' || !(await markBatchCancelled(database, tenant, batchId))) return batch;
  await cancelWaitingJobs({ database, notifyWorkers }, tenant, batchId);
  return getBatch({ database }, tenant, batchId);
}

/** Finishes one cancel whose request has broken off. If `signal` aborts, it leaves the rest to another process. */
export async function finishAbandonedCancel(deps: JobDependencies, signal: AbortSignal): Promise<void> {
  const taken = await takeOverCancel(deps.database);
  if (taken !== undefined) await cancelWaitingJobs(deps, taken.tenant, taken.batchId, signal);
}

async function cancelWaitingJobs(
  deps: JobDependencies,
  tenant: string,
  batchId: string,
  signal?: AbortSignal,
): Promise<void> {
  const action: JobAction = {
    ...cancelAction,
    // Claims take the oldest jobs, so this order lets them reach the jobs of other batches soonest.
    order: 'asc',
    async beforeEachStep({ database }) {
      signal?.throwIfAborted();
      await extendCancel(database, batchId);
    },
    step: async ({ database }, jobs) => ({ changed: withIds(jobs, await cancelInBatch(database, idsOf(jobs))) }),
    finish: ({ database }) => endCancel(database, batchId),
  };
  await actOnJobs(deps, action, { tenant, filter: { batchId }, dryRun: false });
}
