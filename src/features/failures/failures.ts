/**
 * Groups failures by cause, and retries or dismisses them in bulk. Each transaction has some hundred jobs. After an interrupted
 * request, the same request does the rest.
 */

import { requireBatch } from '../batches/get-batch.ts';
import { getJob, type JobDependencies, type JobView } from '../jobs/jobs.ts';
import { markCancelledDoubts } from './cancelled-doubts.ts';
import { dismissJobs } from './dismiss-jobs.ts';
import { keepingOrder } from './keep-order.ts';
import {
  type FailureGroup,
  readFailureGroups,
  readFailureStates,
  readSuspectGroups,
  type SuspectGroup,
} from './queries.ts';
import { notAllowed, retryable } from './retry.ts';
import { type RetryableState, retryJobs } from './retry-jobs.ts';
import { type FailurePages, type FailureSelection, selectFailures, statesOf } from './select-failures.ts';

export type FailureAction = { readonly kind: 'retry'; readonly freshKey: boolean } | { readonly kind: 'dismiss' };

export interface FailuresDone {
  readonly done: number;
  /** Selected jobs whose state does not allow the action. */
  readonly skipped: number;
}

/** The jobs of a retry or a dry run, by the state that they had. */
type ByState = Partial<Record<RetryableState, number>>;

export interface Groups {
  readonly failures: readonly FailureGroup[];
  readonly suspects: readonly SuspectGroup[];
}

/** The number of jobs in one transaction. */
const stepSize = 200;

/** The largest groups of a batch, or of all dead letters if it is null. Throws a ProblemError `not_found`. */
export async function groupFailures(
  { database }: JobDependencies,
  tenant: string,
  batchId: string | null,
): Promise<Groups> {
  if (batchId !== null) await requireBatch(database, tenant, batchId);
  return {
    failures: await markCancelledDoubts(database, batchId, await readFailureGroups(database, tenant, batchId)),
    suspects: await readSuspectGroups(database, tenant, batchId),
  };
}

/** @param dryRun only counts. Throws a ProblemError `not_found` for an unknown batch or `likeJob` */
export async function actOnFailures(
  { database, notifyWorkers }: JobDependencies,
  tenant: string,
  selection: FailureSelection,
  action: FailureAction,
  dryRun: boolean,
): Promise<FailuresDone & { readonly byState: ByState; readonly overtaken?: number }> {
  if ('batchId' in selection) await requireBatch(database, tenant, selection.batchId);
  const from = statesOf(selection);
  const pages = await selectFailures(database, tenant, selection);
  const sends = action.kind === 'retry' && !dryRun;
  let done = 0;
  let seen = 0;
  let overtaken = 0;
  const byState: ByState = {};
  for await (const jobIds of sends ? keepingOrder(database, tenant, pages, stepsOf) : stepsOf(pages)) {
    seen += jobIds.length;
    if (action.kind === 'retry') {
      const request = { tenant, jobIds, from, freshKey: action.freshKey, dismissed: false, dryRun };
      for (const outcome of await retryJobs(database, request)) {
        if (outcome.kind === 'overtaken') overtaken += 1;
        if (outcome.kind !== 'retried') continue;
        done += 1;
        byState[outcome.from] = (byState[outcome.from] ?? 0) + 1;
      }
    } else if (dryRun) done += (await readFailureStates(database, tenant, jobIds, from)).length;
    else done += await dismissJobs(database, tenant, jobIds, from);
    if (!dryRun) notifyWorkers?.();
  }
  return { done, skipped: seen - done, byState, ...(overtaken > 0 && { overtaken }) };
}

/** Dismisses one job. Repeating it is safe. Throws ProblemError `not_found`, and `conflict` with the job's state. */
export async function dismissJob(
  deps: JobDependencies,
  tenant: string,
  jobId: string,
  dryRun: boolean,
): Promise<FailuresDone & { readonly job: JobView }> {
  await getJob(deps, tenant, jobId);
  const done = dryRun
    ? (await readFailureStates(deps.database, tenant, [jobId], retryable)).length
    : await dismissJobs(deps.database, tenant, [jobId], retryable);
  const job = await getJob(deps, tenant, jobId);
  if (job.orderingKey !== null) deps.notifyWorkers?.();
  if (done === 0 && job.dismissedAt === null)
    throw notAllowed(job.state, `only jobs that are ${retryable.join(', ')} can be dismissed`);
  return { job, done, skipped: 1 - done };
}

async function* stepsOf(pages: FailurePages): AsyncGenerator<readonly string[]> {
  for await (const jobIds of pages()) {
    for (let from = 0; from < jobIds.length; from += stepSize) yield jobIds.slice(from, from + stepSize);
  }
}
