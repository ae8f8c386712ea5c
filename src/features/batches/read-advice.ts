/** Reads the facts for `advice.ts`. Each read has a condition, so that a healthy batch does not pay for it. */

import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import type { Obstacle } from '../../engine/decisions/reports/obstacle.ts';
import { traitsOf } from '../../engine/decisions/reports/traits.ts';
import { adviseOnBatch } from '../advice/advise.ts';
import { adviseOnFailing, type FailingFacts } from '../advice/failing.ts';
import { type Finding, outlookOfSuspects } from '../advice/outlook.ts';
import { withReplacements } from '../advice/replacements.ts';
import type { Words } from '../advice/say.ts';
import { adviseOnSuspectsOf } from '../advice/suspects.ts';
import { activeStates, type CountedBatch, countActive } from './batch-status.ts';
import { goesOnByItself } from './conclusion.ts';
import {
  type BatchRefusal,
  findBatchOfJob,
  findPossiblyBadJob,
  findRefusedPoll,
  findSendingBatch,
  findThrottledAlone,
  isStuck,
  type JobCount,
  type RefusedPoll,
  type Warnings,
} from './count-batch-jobs.ts';

export interface AdviceFacts {
  readonly refusal?: BatchRefusal | null;
  readonly onlyFailing?: Warnings['onlyFailing'];
  /** A job that has failed five calls outside an outage. */
  readonly failingJob?: Warnings['failingJob'];
  /** The last poll of a job that waits for an operation, if the API has refused it. */
  readonly refusedPoll?: RefusedPoll | null;
  /** The same for the last lookup of a job in doubt, also if Sluice cannot read its 2xx. */
  readonly failedLookup?: Warnings['failedLookup'];
  /** For a job whose repeats may each store another record. */
  readonly doublesWarning?: Words | null;
  /** A job that gets only 429s while other calls succeed. */
  readonly throttledAlone?: string | null;
  /** A job that keeps failing while Sluice has no other job to test the API with. */
  readonly possiblyBadJob?: string | null;
  /** The next step for its held and unsuccessful jobs. */
  readonly jobAdvice?: Finding | null;
  readonly suspectAdvice?: Finding | null;
  /** Of a cancelled batch: the batch in which the jobs of its duplicates go on. */
  readonly sendingBatch?: string | null;
  /** Of a cancelled batch: the unfinished jobs of its duplicates wait for a person. */
  readonly areDuplicatesStuck?: boolean;
  /** If it waits for a person: the batch of an earlier job that is in its way. */
  readonly blockingBatch?: string | null;
}

/** What the poll has read so far. */
interface PolledBatch extends CountedBatch, Pick<AdviceFacts, 'refusal' | 'onlyFailing'> {
  readonly obstacles: readonly Obstacle[];
  readonly following: number;
  readonly waitsForPerson: boolean;
}

export async function readAdvice(
  database: Database,
  tenant: string,
  batch: PolledBatch,
  counts: readonly JobCount[],
  warnings: Warnings | null,
): Promise<AdviceFacts> {
  const { batchId, jobs, suspects, obstacles, following, waitsForPerson } = batch;
  const blocker =
    waitsForPerson && obstacles.find((each) => each.is === 'order' && traitsOf(each).ends === 'person')?.job_id;
  const mayBeThrottled =
    jobs.scheduled > following || obstacles.some(({ is }) => is === 'cooldown' || is === 'probing');
  const failed = obstacles.flatMap(({ is, job_id }) => (['stop', 'outage', 'failing'].includes(is) && job_id) || []);
  const outlivesCancel = batch.cancelledAt !== null && countActive(batch) > 0;
  const refusal = warnings?.refusal ?? null;
  // A pause, a stop or a refusal has a step of its own, which may end the failures. A stream may bring more jobs.
  const hasOtherReason = waitsForPerson || refusal?.keepsAll || batch.status === 'incomplete';
  const onlyFailing = hasOtherReason ? null : (warnings?.onlyFailing ?? null);
  const named = onlyFailing ?? warnings?.failingJob;
  return {
    refusal,
    onlyFailing,
    failingJob: warnings?.failingJob ?? null,
    failedLookup: warnings?.failedLookup ?? null,
    doublesWarning: warnings?.riskyJob ? await readDoublesWarning(database, warnings.riskyJob, named) : null,
    refusedPoll: following === 0 ? null : await findRefusedPoll(database, batchId),
    throttledAlone: mayBeThrottled ? await findThrottledAlone(database, batchId) : null,
    possiblyBadJob: failed.length > 0 ? await findPossiblyBadJob(database, tenant, failed) : null,
    jobAdvice: mayNeedJobAdvice(counts)
      ? await readJobAdvice(database, tenant, { ...batch, refusal, onlyFailing })
      : null,
    suspectAdvice: suspects > 0 ? await readSuspectAdvice(database, tenant, batch) : null,
    sendingBatch: outlivesCancel ? await findSendingBatch(database, batchId) : null,
    areDuplicatesStuck: outlivesCancel && (refusal?.keepsAll || (await isStuck(database, batch))),
    blockingBatch: blocker ? await findBatchOfJob(database, tenant, blocker) : null,
  };
}

/** The warning that `/failures` has for a job, if possible for the one that the advice names anyway. null: it no longer applies. */
async function readDoublesWarning(
  database: Database,
  riskyJob: string,
  named: Warnings['failingJob'] | undefined,
): Promise<Words | null> {
  for (const jobId of new Set([named?.otherBatch === null ? named.jobId : riskyJob, riskyJob])) {
    const [job] = await database.query<FailingFacts>(`select * from ${fn}.failing_groups($1, 1)`, [[jobId]]);
    if (job !== undefined && job.repeated_status !== null) return adviseOnFailing(job, undefined);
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

async function readJobAdvice(database: Database, tenant: string, batch: PolledBatch): Promise<Finding | null> {
  const advice = await adviseOnBatch(database, batch.batchId, countActive(batch) > 0);
  if (advice === null || advice.outlook === 'open_step' || goesOnByItself(batch)) return advice;
  return withReplacements(database, tenant, batch.batchId, advice);
}

async function readSuspectAdvice(database: Database, tenant: string, batch: PolledBatch): Promise<Finding> {
  const { batchId, suspects } = batch;
  const advice = await adviseOnSuspectsOf(database, tenant, batchId, suspects);
  const outlook = goesOnByItself(batch) ? 'goes_on' : await outlookOfSuspects(database, batchId, suspects, advice);
  return { ...advice, outlook };
}
