/**
 * Groups failures by cause, and retries or dismisses them in bulk. Each transaction has some hundred jobs. After an interrupted
 * request, the same request does the rest.
 */

import type { Database } from '../../db/database.ts';
import { readClock } from '../../db/read-clock.ts';
import { withoutOvertaken } from '../../engine/jobs/ordering-keys.ts';
import { ProblemError } from '../../system/errors.ts';
import { requireBatch } from '../batches/batches.ts';
import { getJob, type JobDependencies, type JobView } from '../jobs/jobs.ts';
import { jobIdsInSteps } from '../jobs/lists.ts';
import { type DeadLetterFilter, deadStates, jobFilterOf } from './dead-letters.ts';
import { dismissJobs } from './dismiss-jobs.ts';
import {
  type FailureGroup,
  readBatchFailures,
  readCauses,
  readFailureGroups,
  readFailureStates,
  readSuspectGroups,
  type SuspectGroup,
} from './queries.ts';
import { notAllowed, retryable } from './retry.ts';
import { type RetryableState, retryJobs } from './retry-jobs.ts';

/** Filters for the failures of a batch. null: any. */
export interface BatchFailureFilter {
  readonly state: RetryableState | null;
  readonly reason: string | null;
  readonly upstream: string | null;
}

/** Filters for the values that the groups show. undefined: any. */
interface CauseFilter {
  /** HTTP status of the last response. */
  readonly status?: number | undefined;
  /** Only failures in the same group as this job. */
  readonly likeJob?: string | undefined;
}

export type FailureSelection =
  | { readonly filter: DeadLetterFilter & CauseFilter }
  | { readonly jobIds: readonly string[] }
  | { readonly batchId: string; readonly filter: BatchFailureFilter & CauseFilter };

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
    failures: await readFailureGroups(database, tenant, batchId),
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
): Promise<FailuresDone & { readonly byState: ByState }> {
  const ofBatch = 'batchId' in selection;
  if (ofBatch) await requireBatch(database, tenant, selection.batchId);
  const from = ofBatch ? retryable : deadStates;
  let done = 0;
  let seen = 0;
  const byState: ByState = {};
  const count = (state: RetryableState) => {
    done += 1;
    byState[state] = (byState[state] ?? 0) + 1;
  };
  for await (const selected of stepsOf(database, tenant, selection)) {
    const jobIds = dryRun && action.kind === 'retry' ? await withoutOvertaken(database, selected) : selected;
    seen += selected.length;
    if (dryRun) (await readFailureStates(database, tenant, jobIds, from)).forEach(count);
    else if (action.kind === 'dismiss') done += await dismissJobs(database, tenant, jobIds, from);
    else {
      const outcomes = await retryJobs(database, { tenant, jobIds, from, freshKey: action.freshKey, dismissed: false });
      for (const outcome of outcomes) if (outcome.kind === 'retried') count(outcome.from);
    }
    if (!dryRun) notifyWorkers?.();
  }
  return { done, skipped: seen - done, byState };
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

async function* stepsOf(database: Database, tenant: string, selection: FailureSelection): AsyncGenerator<string[]> {
  if ('jobIds' in selection) return yield* givenJobs(selection.jobIds);
  const steps =
    'batchId' in selection
      ? failuresOfBatch(database, selection.batchId, selection.filter)
      : jobIdsInSteps(database, { tenant, filter: jobFilterOf(selection.filter), limit: stepSize });
  const { status, likeJob } = selection.filter;
  if (status === undefined && likeJob === undefined) return yield* steps;
  // Read the cause only once, because one of the steps changes the example itself.
  const cause = likeJob === undefined ? undefined : await causeOf(database, tenant, likeJob);
  for await (const jobIds of steps) {
    const selected = (await readCauses(database, tenant, jobIds)).filter(
      (job) => (status === undefined || job.status === status) && (cause === undefined || job.cause === cause),
    );
    if (selected.length > 0) yield selected.map(({ jobId }) => jobId);
  }
}

async function causeOf(database: Database, tenant: string, jobId: string): Promise<string> {
  const [failure] = await readCauses(database, tenant, [jobId]);
  if (failure !== undefined) return failure.cause;
  throw new ProblemError(
    'not_found',
    `job ${jobId} is not among the failures; list them again, and use the job of a group`,
  );
}

async function* givenJobs(jobIds: readonly string[]): AsyncGenerator<string[]> {
  const all = [...new Set(jobIds)];
  for (let from = 0; from < all.length; from += stepSize) yield all.slice(from, from + stepSize);
}

async function* failuresOfBatch(
  database: Database,
  batchId: string,
  { state, reason, upstream }: BatchFailureFilter,
): AsyncGenerator<string[]> {
  // Skip jobs that fail again after this time.
  const beganMs = (await readClock(database)) / 1_000;
  for (const each of state === null ? retryable : [state]) {
    for (let after: string | null = null; ; ) {
      const page = await readBatchFailures(database, batchId, each, { after, limit: stepSize });
      const selected = page.filter(
        (job) =>
          (reason === null || job.reason === reason) &&
          (upstream === null || job.upstream === upstream) &&
          (job.at === null || job.at.getTime() <= beganMs),
      );
      if (selected.length > 0) yield selected.map(({ jobId }) => jobId);
      if (page.length < stepSize) break;
      after = page.at(-1)!.jobId;
    }
  }
}
