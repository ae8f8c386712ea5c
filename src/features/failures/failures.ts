/** Groups failures by cause, and selects them by batch or by group for a retry or a dismissal. */

import type { Database } from '../../db/database.ts';
import { challengeRule, routerRule } from '../../engine/decisions/reports/stated-limit.ts';
import { readDefinitions } from '../../engine/io/definitions/stored-definitions.ts';
import type { Rule } from '../../engine/model/definitions/rule.ts';
import { type ActionResult, actOnJobs, idsOf, type JobAction, withIds } from '../actions/act-on-jobs.ts';
import { type Advice, adviseOnGroups } from '../advice/advise.ts';
import { readRefusedGroups } from '../advice/refused.ts';
import type { Words } from '../advice/say.ts';
import { adviseOnSuspects } from '../advice/suspects.ts';
import { requireBatch } from '../batches/get-batch.ts';
import type { JobFilter } from '../jobs/job-filter.ts';
import { getJob, type JobDependencies, type JobView } from '../jobs/jobs.ts';
import { selectSameCause } from '../jobs/same-cause.ts';
import { markCancelledDoubts } from './cancelled-doubts.ts';
import { throttleRuleFor } from './disguised-refusal.ts';
import { dismissJobs } from './dismiss-jobs.ts';
import { type Failing, readFailing } from './failing-jobs.ts';
import { maxGroups } from './max-groups.ts';
import { type FailureGroup, findFailures, readFailureGroups, readSuspectGroups, type SuspectGroup } from './queries.ts';
import type { RefusedGroup } from './refused-items.ts';
import { notAllowed, retryable } from './retry.ts';
import type { Narrow } from './retry-action.ts';
import { retrySafely } from './safe-retries.ts';

export interface FailuresDone {
  readonly done: number;
  /** Selected jobs whose state does not allow the action. */
  readonly skipped: number;
}

export type FailureFilter = JobFilter & {
  /** Only failures in the same group as this job. */
  readonly likeJob?: string | undefined;
  readonly safeToRetry?: boolean | undefined;
};

export interface Groups {
  /** Only a batch has them. */
  readonly refused?: RefusedGroup[];
  readonly failing?: Failing;
  readonly failures: readonly (FailureGroup &
    Advice['example'] & { readonly advice: Advice; readonly rule: Rule | null })[];
  readonly suspects: readonly (SuspectGroup & { readonly advice: Words })[];
}

/** Each item costs the parsing of its errors. */
const maxRefused = { items: 100_000, conflicts: 100_000, groups: maxGroups };

/** The largest groups of a batch, or of all dead letters if it is null. Throws a ProblemError `not_found`. */
export async function groupFailures(
  { database, mayIgnoreKeys = false }: Pick<JobDependencies, 'database' | 'mayIgnoreKeys'>,
  tenant: string,
  batchId: string | null,
  onlyHeld = false,
): Promise<Groups> {
  const batch = batchId === null ? null : await requireBatch(database, tenant, batchId);
  const groups = await markCancelledDoubts(
    database,
    batchId,
    await readFailureGroups(database, tenant, batchId, onlyHeld),
  );
  const advice = await adviseOnGroups(database, batchId, groups);
  const apis = await readDefinitions(database, 'upstreams', [...new Set(groups.map(({ upstream }) => upstream))]);
  const ruleFor = (group: FailureGroup) => {
    const api = apis.get(group.upstream);
    const { response } = group;
    return challengeRule(response) ?? routerRule(response) ?? throttleRuleFor(group, api && { ...api, mayIgnoreKeys });
  };
  return {
    ...(batch !== null && { failing: await readFailing(database, batch.batchId) }),
    ...(batch !== null && { refused: await readRefusedGroups(database, batch, maxRefused) }),
    failures: groups.flatMap((group, at) =>
      advice[at] ? { ...group, ...advice[at].example, advice: advice[at], rule: ruleFor(group) } : [],
    ),
    suspects: await adviseOnSuspects(database, tenant, batchId, await readSuspectGroups(database, tenant, batchId)),
  };
}

/** @param dryRun only counts. Throws a ProblemError `not_found` for an unknown batch or `likeJob` */
export async function actOnFailures(
  deps: JobDependencies,
  tenant: string,
  { likeJob, safeToRetry, ...filter }: FailureFilter,
  action: JobAction,
  dryRun: boolean,
  options: { onStep?: (soFar: ActionResult) => void } = {},
): Promise<ActionResult> {
  const { database } = deps;
  if (filter.withDuplicates) await requireBatch(database, tenant, filter.batchId!);
  const request = { tenant, filter: { ...filter, notDismissed: true }, dryRun };
  const keepRequestedGroup = await narrowToGroup(database, tenant, likeJob);
  const act = (narrow: Narrow) => actOnJobs(deps, action, { ...request, narrow }, options);
  return safeToRetry ? retrySafely({ ...request, database, keepRequestedGroup }, act) : act(keepRequestedGroup);
}

async function narrowToGroup(database: Database, tenant: string, likeJob: string | undefined): Promise<Narrow> {
  if (likeJob === undefined) return async (jobs) => jobs;
  const keepAlike = await selectSameCause(database, tenant, likeJob);
  return async (jobs) => withIds(jobs, await keepAlike(idsOf(jobs)));
}

/** Dismisses one job. Repeating it is safe. Throws ProblemError `not_found`, and `conflict` with the job's state. */
export async function dismissJob(
  deps: JobDependencies,
  tenant: string,
  jobId: string,
  dryRun: boolean,
): Promise<FailuresDone & { readonly job: JobView }> {
  await getJob(deps, tenant, jobId);
  const done = (await (dryRun ? findFailures : dismissJobs)(deps.database, tenant, [jobId], retryable)).length;
  const job = await getJob(deps, tenant, jobId);
  if (job.orderingKey !== null) deps.notifyWorkers?.();
  if (done === 0 && job.dismissedAt === null)
    throw notAllowed(job.state, `only jobs that are ${retryable.join(', ')} can be dismissed`);
  return { job, done, skipped: 1 - done };
}
