/**
 * Retries one job at a person's request. It gets new budgets, and keeps its key unless the person asks for a fresh one. For many
 * jobs, see retry-action.ts.
 */

import type { JobState } from '../../engine/model/jobs/job.ts';
import { ProblemError } from '../../system/errors.ts';
import type { JobFilter } from '../jobs/job-filter.ts';
import { getJob, type JobDependencies, type JobView } from '../jobs/jobs.ts';
import { type RetryableState, type RetryOutcome, type RetryRequest, retryJobs } from './retry-jobs.ts';
import { howToRetryPack, lookOnlyRule } from './retry-warnings.ts';
import { findWholePacks } from './whole-packs.ts';

export const retryable: readonly RetryableState[] = ['failed', 'cancelled', 'expired', 'held'];

export function retryableIn({ states }: JobFilter): RetryableState[] {
  return retryable.filter((state) => states?.includes(state));
}

/**
 * Makes an ended or held job ready again. Throws ProblemError `not_found`, and `conflict` with its state if a retry is
 * impossible:
 * - The job has succeeded, is still active or was erased.
 * - A fresh key is requested, but the outcome of a call is unknown, and the API has not replayed a stored error.
 * - The job is held with a pack that can go again under its key.
 * - `lookOnly` is requested, but no lookup can decide the job.
 * - The upstream is deleted, or excludes the tenant.
 * - The key was forgotten, and another job has it now.
 *
 * Throws `overtaken` if the call could overwrite a newer one.
 */
export async function retryJob(
  deps: JobDependencies,
  tenant: string,
  jobId: string,
  options: Pick<RetryRequest, 'freshKey' | 'lookOnly'>,
): Promise<JobView> {
  await getJob(deps, tenant, jobId);
  const [packId] = options.lookOnly ? [] : await findWholePacks(deps.database, [jobId]);
  if (packId !== undefined) throw notAllowed('held', `so is the rest of its pack. ${howToRetryPack(packId)}`);
  const request = { tenant, jobIds: [jobId], from: retryable, ...options, escapesStoredError: true, dismissed: true };
  const [outcome] = await retryJobs(deps.database, request);
  deps.notifyWorkers?.();
  const job = await getJob(deps, tenant, jobId);
  if (outcome!.kind === 'retried') return job;
  if (outcome!.kind === 'overtaken') {
    const detail =
      'a later job of its ordering key is running or may have taken effect; submit the current value as a new item';
    throw new ProblemError('overtaken', detail, { state: job.state });
  }
  throw notAllowed(job.state, whyNot(outcome!));
}

/** A 409 with the state of the job. */
export function notAllowed(state: JobState, why: string): ProblemError {
  return new ProblemError('conflict', `the job is ${state}: ${why}`, { state });
}

function whyNot(outcome: Exclude<RetryOutcome, { kind: 'retried' | 'overtaken' }>): string {
  switch (outcome.kind) {
    case 'elsewhere':
      return `only jobs that are ${retryable.join(', ')} can be retried`;
    case 'outcome_unknown':
      return 'the outcome of a call is unknown, so a fresh key could do its work twice. Check at the API whether the call has taken effect, then put a receipt or retry it with its own key. If the API marks its error as a replay, fresh_key is then allowed. If the error stays without that mark, submit the item under a new key with "replaces", and retry the new job if it is held';
    case 'no_lookup':
      return `${lookOnlyRule}. The explanation of the job has its next step`;
    case 'undefined':
      return `the queue "${outcome.queue}" or the upstream "${outcome.upstream}" is not defined any more`;
    case 'excluded':
      return outcome.why;
    case 'repeated':
    case 'key_taken':
      return 'its key was forgotten after its retention, and has been taken by another job since';
    case 'erased':
      return 'it was erased. If the records of the API show that its call had no effect, submit it again under a new key';
    case 'replaced':
      return `the job ${outcome.by} was submitted in its place`;
  }
}
