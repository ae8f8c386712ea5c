/**
 * Takes a worker through a run of a FIFO lane (sql/claim/4-visit/fifo-run.sql). The first job starts at once, and its
 * followers wait in `claimed-calls.ts`.
 *
 * Suppose that a run has the jobs A, B and C. A succeeds, so one small write notes that success and releases B. B gets
 * a 500, so the run ends: one settle stores the outcomes of A and B, and returns C unspent. The run also ends if the
 * database refuses the release, as after a pause, or if the followers have gone back, as at a shutdown.
 */
import type { Database } from '../../db/database.ts';
import type { Logger } from '../../system/logger.ts';
import type { SettleRow } from '../decisions/outcome/settle-row.ts';
import { slotsToOverrun } from '../decisions/targets/quota/quota.ts';
import { releaseFollower } from '../io/settle/noted-outcomes.ts';
import type { ClaimedCall, ClaimedCalls } from './claimed-calls.ts';
import type { Outcomes } from './outcomes.ts';

/** A claim and a settle cost about as much as five fast calls, so a longer run would gain little. */
const maxJobs = 100;
/** How long a follower may wait if no rate limit gives it a permit: three times the longest planned run. */
export const followerWaitMs = 600;

export interface FifoRunsParts {
  readonly database: Database;
  readonly logger: Logger;
  readonly calls: ClaimedCalls;
  readonly outcomes: Outcomes;
}

export class FifoRuns {
  readonly #parts: FifoRunsParts;
  /** The lane of the last call that counted as in flight, and how many of its calls have succeeded in a row. */
  #streak = { laneId: 0, successes: 0 };

  constructor(parts: FifoRunsParts) {
    this.#parts = parts;
  }

  /** The longest run that the next claim may bring, by lane. A lane that often fails would only return followers. */
  get sizes(): Record<number, number> | undefined {
    const { laneId, successes } = this.#streak;
    return successes === 0 ? undefined : { [laneId]: Math.min(maxJobs, 2 * successes) };
  }

  /** Passes on the outcome of a call that counts as in flight, and starts or returns its followers. */
  async ended(call: ClaimedCall, row: SettleRow): Promise<void> {
    const { database, calls, outcomes } = this.#parts;
    const { job, follower } = call;
    const before = job.laneId === this.#streak.laneId ? this.#streak.successes : 0;
    this.#streak = { laneId: job.laneId, successes: isPlainSuccess(row) ? before + 1 : 0 };
    const noted = follower && isPlainSuccess(row) ? await this.#note(call, row, follower) : null;
    if (noted !== null) {
      calls.releaseFollower(follower!);
      outcomes.ended(call, noted, true);
      return;
    }
    if (follower || job.isFollower) await database.faultPoints.pass('run.ended');
    outcomes.ended(call, row);
    if (follower) calls.recall((other) => other.job.isFollower === true && other.job.laneId === job.laneId);
  }

  async #note({ permit }: ClaimedCall, row: SettleRow, follower: ClaimedCall): Promise<SettleRow | null> {
    const { database, calls, logger } = this.#parts;
    if (calls.get(follower.lease) === undefined) return null;
    return releaseFollower(database, permit.checkTimes(row), follower.job).catch((err: unknown) => {
      logger.warn({ err }, 'prefetched jobs could not be released; they go back unstarted');
      return null;
    });
  }
}

/** Whether the job has succeeded, and its response says nothing that the next call must obey. */
function isPlainSuccess({ step, outcome, next, response, costs, quota }: SettleRow): boolean {
  const hasSucceeded = step === 'call' && outcome === 'success' && next.kind === 'done' && response !== null;
  return hasSucceeded && costs === null && (quota === null || slotsToOverrun(quota) > 0);
}
