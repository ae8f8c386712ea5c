/** Reads the facts for `advice.ts`. Each read has a condition, so that a healthy batch does not pay for it. */

import type { Database } from '../../db/database.ts';
import { type Obstacle, traitsOf } from '../../engine/decisions/reports/obstacle.ts';
import { adviseOnBatch, pollAgain } from '../advice/advise.ts';
import { type Finding, outlookOfSuspects } from '../advice/outlook.ts';
import { withReplacements } from '../advice/replacements.ts';
import type { Words } from '../advice/say.ts';
import { adviseOnSuspectsOf } from '../advice/suspects.ts';
import { type CountedBatch, countActive, withCounts } from './batch-status.ts';
import { goesOnByItself } from './conclusion.ts';
import {
  countBatchJobs,
  findBatchOfJob,
  findRefusedPoll,
  findSendingBatch,
  findThrottledAlone,
  isStuck,
  type JobCount,
  type RefusedPoll,
  type Warnings,
} from './count-batch-jobs.ts';
import { readDoublesWarning } from './doubles-warning.ts';

export interface AdviceFacts {
  /** The last poll of a job that waits for an operation, if the API has refused it. */
  readonly refusedPoll?: RefusedPoll | null;
  /** The same for the last lookup of a job in doubt. */
  readonly failedLookup?: RefusedPoll | null;
  /** For a job whose repeats may each store another record. */
  readonly doublesWarning?: Words | null;
  /** A job that gets only 429s while other calls succeed. */
  readonly throttledAlone?: string | null;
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
interface PolledBatch extends CountedBatch {
  readonly obstacles: readonly Obstacle[];
  readonly following: number;
  readonly waitsForPerson: boolean;
  readonly superseded: number;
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
  const outlivesCancel = batch.cancelledAt !== null && countActive(batch) > 0;
  const ofJobs = await readJobAdvice(database, batch, counts, batch.superseded);
  const restsOnReplacements = ofJobs !== null && ofJobs.outlook !== 'open_step' && !goesOnByItself(batch);
  return {
    failedLookup: warnings?.failedLookup ?? null,
    doublesWarning: warnings?.riskyJob ? await readDoublesWarning(database, warnings.riskyJob) : null,
    refusedPoll: following === 0 ? null : await findRefusedPoll(database, batchId),
    throttledAlone: mayBeThrottled ? await findThrottledAlone(database, batchId) : null,
    jobAdvice: restsOnReplacements ? await withReplacements(database, tenant, batchId, ofJobs) : ofJobs,
    suspectAdvice: suspects > 0 ? await readSuspectAdvice(database, tenant, batch) : null,
    sendingBatch: outlivesCancel ? await findSendingBatch(database, batchId) : null,
    areDuplicatesStuck: outlivesCancel && (await isStuck(database, batch)),
    blockingBatch: blocker ? await findBatchOfJob(database, tenant, blocker) : null,
  };
}

/** Reads nothing for a healthy batch. */
async function readJobAdvice(
  database: Database,
  batch: CountedBatch,
  counts: readonly JobCount[],
  superseded: number,
): Promise<Finding | null> {
  const { batchId, jobs } = batch;
  const unsuccessful = jobs.failed + jobs.held + jobs.expired + jobs.cancelled - superseded;
  if (unsuccessful === 0 && !counts.some(({ state, uncalled = 0 }) => state === null || uncalled > 0)) return null;
  const advice = await adviseOnBatch(database, batchId, countActive(batch) > 0);
  if (advice !== null || unsuccessful === 0 || batch.status !== 'completed') return advice;
  // A retry since the count must not look like a success.
  return withCounts(batch, await countBatchJobs(database, batchId)).status === 'completed' ? null : pollAgain(batchId);
}

async function readSuspectAdvice(database: Database, tenant: string, batch: PolledBatch): Promise<Finding> {
  const { batchId, suspects } = batch;
  const advice = await adviseOnSuspectsOf(database, tenant, batchId, suspects);
  const outlook = goesOnByItself(batch) ? 'goes_on' : await outlookOfSuspects(database, batchId, suspects, advice);
  return { ...advice, outlook };
}
