/** Reads the facts for `advice.ts`. Each read has a condition, so that a healthy batch does not pay for it. */

import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { findStop } from '../../engine/decisions/reports/obstacle.ts';
import { traitsOf } from '../../engine/decisions/reports/traits.ts';
import type { AdviceFacts, Example, PolledBatch, Warnings } from '../advice/batch-facts.ts';
import { findProblems } from '../advice/batch-problems.ts';
import { adviseOnFailing, type FailingFacts } from '../advice/failing.ts';
import { adviseOnBatch, failureStates } from '../advice/job-problems.ts';
import type { Outlook, Problem } from '../advice/problem.ts';
import { arrange } from '../advice/problem-list.ts';
import { findRefusedProblems } from '../advice/refused.ts';
import type { Words } from '../advice/say.ts';
import { adviseOnSuspectsOf } from '../advice/suspects.ts';
import { withWaitingJobs } from '../advice/waiting-jobs.ts';
import { activeStates, type CountedBatch, countActive } from './batch-status.ts';
import { goesOnByItself } from './conclusion.ts';
import {
  findBatchOfJob,
  findPossiblyBadJob,
  findRefusedPoll,
  findSendingBatch,
  findThrottledAlone,
  isStuck,
  type JobCount,
} from './count-batch-jobs.ts';

/** A poll counts no more failing jobs than these, so that its cost is bounded. */
const maxCounted = 200;

export interface BatchAdvice extends Pick<AdviceFacts, 'refusal' | 'onlyFailing'> {
  /** undefined: the batch needs nothing. */
  readonly advice: { readonly step: Words; readonly outlook: Outlook } | undefined;
  readonly problems: readonly Problem[];
}

export async function readAdvice(
  database: Database,
  tenant: string,
  batch: CountedBatch & PolledBatch & { readonly following: number },
  counts: readonly JobCount[],
  warnings: Warnings | null,
): Promise<BatchAdvice> {
  const { batchId, jobs, suspects, obstacles, following, waitsForPerson } = batch;
  const blocker =
    (waitsForPerson || findStop(obstacles)) &&
    (
      obstacles.find((each) => each.is === 'order' && each.head === 'held') ??
      obstacles.find((each) => each.is === 'order' && traitsOf(each).ends === 'person')
    )?.job_id;
  const mayBeThrottled =
    jobs.scheduled > following || obstacles.some(({ is }) => is === 'cooldown' || is === 'probing');
  const failed = obstacles.flatMap(({ is, job_id }) => (['stop', 'outage', 'failing'].includes(is) && job_id) || []);
  const outlivesCancel = batch.cancelledAt !== null && countActive(batch) > 0;
  const refusal = warnings?.refusal ?? null;
  // A pause, a stop or a refusal has a step of its own, which may end the failures. A stream may bring more jobs.
  const hasOtherReason = waitsForPerson || refusal?.keepsAll || batch.status === 'incomplete';
  const onlyFailing = hasOtherReason ? null : (warnings?.onlyFailing ?? null);
  const named = onlyFailing ?? warnings?.failingJob;
  const tries = {
    refusal,
    onlyFailing,
    failingJob: warnings?.failingJob ?? null,
    failedLookup: warnings?.failedLookup ?? null,
    doubles: warnings?.riskyJob ? await readDoublesWarning(database, batchId, warnings.riskyJob, named) : null,
    refusedPoll: following === 0 ? null : await findRefusedPoll(database, batchId),
    throttledAlone: mayBeThrottled ? await findThrottledAlone(database, batchId) : null,
    possiblyBadJob: failed.length > 0 ? await findPossiblyBadJob(database, tenant, failed) : null,
  };
  const goesOn = goesOnByItself({ ...batch, refusal, onlyFailing });
  const ofJobs = {
    tenant,
    batchId,
    jobs,
    duplicates: batch.counts.duplicate,
    minFailures: countKnownFailures(counts),
    hasSeveralUpstreams: batch.upstreams.length > 1,
    mayFailMore: countActive(batch) > 0,
    goesOn,
  };
  const found = findProblems({
    ...batch,
    ...tries,
    examples: await readExamples(database, batchId, Object.values(tries)),
    jobAdvice: mayNeedJobAdvice(counts) ? await adviseOnBatch(database, ofJobs) : null,
    suspectAdvice: suspects > 0 ? await adviseOnSuspectsOf(database, tenant, batchId, suspects) : null,
    refusedItems: await findRefusedProblems(database, batch),
    sendingBatch: outlivesCancel ? await findSendingBatch(database, batchId) : null,
    areDuplicatesStuck: outlivesCancel && (refusal?.keepsAll || (await isStuck(database, batch))),
    blockingBatch: blocker ? await findBatchOfJob(database, tenant, blocker) : null,
  });
  if (found === null) return { refusal, onlyFailing, problems: [], advice: undefined };
  const { problems, step } = arrange(await withWaitingJobs(database, batch, found.problems), batchId);
  return { refusal, onlyFailing, problems, advice: { step, outlook: found.outlook } };
}

function countKnownFailures(counts: readonly JobCount[]): number {
  return counts
    .filter(({ state }) => failureStates.some((each) => each === state))
    .reduce((sum, { jobs, dismissed }) => sum + jobs - (dismissed ?? jobs), 0);
}

async function readExamples(
  database: Database,
  batchId: string,
  named: ReadonlyArray<string | { readonly jobId: string } | null>,
): Promise<Map<string, Example>> {
  const ids = named.flatMap((each) => (typeof each === 'string' ? each : (each?.jobId ?? [])));
  if (ids.length === 0) return new Map();
  const rows = await database.query<Example>(
    `with called as materialized (
       select a.number, ${fn}.cause(j.id, null, a.status, coalesce(a.message, a.error)),
              ${fn}.keeps_failing(s.since, s.calls, ${fn}.at_us(${fn}.clock_us())),
              ${fn}.risky_status(j, a.status) is not null as is_risky
         from unnest(${fn}.called_jobs_of($2, $3)) u (id)
        cross join lateral (select * from sluice.jobs x where x.id = u.id offset 0) j
         left join lateral ${fn}.failing_state(j.id, j.lane_id, j.rank, j.seq) s on true
         left join lateral ${fn}.last_failed_call(j.id, true) a on true)
     select j.id, j.idempotency_key as key, j.upstream, a.status, m.message, to_hex(own.cause) as cause, alike.*,
            (select count(*) = $3 from called) as "hasMore"
       from sluice.jobs j left join lateral ${fn}.last_failed_call(j.id, true) a on true,
            coalesce(a.message, a.error) m (message), ${fn}.cause(j.id, null, a.status, m.message) own (cause),
            lateral (select count(*)::int as jobs, count(*) filter (where c.is_risky)::int as risky from called c
                      where c.cause = own.cause and (c.keeps_failing or c.is_risky or c.number >= a.number)) alike
      where j.id = any ($1::uuid[])`,
    [ids, batchId, maxCounted],
  );
  return new Map(rows.map((row) => [row.id, row]));
}

/** The warning that `/failures` has for a job, if possible for the one that the advice names anyway. null: it no longer applies. */
async function readDoublesWarning(
  database: Database,
  batchId: string,
  riskyJob: string,
  named: Warnings['failingJob'] | undefined,
): Promise<NonNullable<AdviceFacts['doubles']> | null> {
  for (const jobId of new Set([named?.otherBatch === null ? named.jobId : riskyJob, riskyJob])) {
    const [job] = await database.query<FailingFacts>(`select * from ${fn}.failing_groups($1, 1, $2)`, [
      [jobId],
      batchId,
    ]);
    if (job !== undefined && job.repeated_status !== null) return { jobId, warning: adviseOnFailing(job, undefined) };
  }
  return null;
}

/** False for a healthy batch. */
export function mayNeedJobAdvice(counts: readonly JobCount[]): boolean {
  return counts.some(({ state, jobs, superseded = 0, uncalled = 0 }) => {
    if (state === null || uncalled > 0) return true;
    return state !== 'succeeded' && !activeStates.has(state) && jobs > superseded;
  });
}
