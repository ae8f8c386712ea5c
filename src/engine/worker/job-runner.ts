/**
 * Runs the call of a claimed job that has a slot: waits for its start time, makes the attempt, and passes on the
 * outcome. The entry is `run`. A call's `permit` says whether it may still start. After `permit.recall()`, the job goes
 * back to its queue without a call.
 *
 * A prefetched or booked job waits in the worker first. Suppose that the worker crashes in that wait, and the job is a
 * POST without an idempotency key (`isUnsafe`). It would be held for a person, although it never left. So the database
 * can mark such jobs as "not called", and this class releases a job before its call starts (`claim/leases.ts`).
 * `CallState` in `claimed-calls.ts` lists the states through which a call goes.
 */
import type { Database } from '../../db/database.ts';
import type { Logger } from '../../system/logger.ts';
import { returnUnstarted, type SettleRow } from '../decisions/outcome/settle-row.ts';
import type { AttemptOptions } from '../io/attempt/run-attempt.ts';
import { markUncalled, releaseJob, releasePrefetched, releasePrefetchedExcept } from '../io/claim/leases.ts';
import type { SpareConnections } from '../io/outbound/spare-connections.ts';
import type { Upstream } from '../model/definitions/definitions.ts';
import type { ClaimedJob } from '../model/jobs/job.ts';
import type { AnswerMemory } from './answer-memory.ts';
import type { ClaimedCall, ClaimedCalls, Mark } from './claimed-calls.ts';
import type { ConnectAhead } from './connect-ahead.ts';
import type { FifoRuns } from './fifo-runs.ts';
import type { Outcomes } from './outcomes.ts';
import type { PrefetchCost, PrefetchMeter } from './prefetch-meter.ts';
import type { SlotShares } from './slot-shares.ts';

/**
 * Delays a job whose upstream has a definition that this version cannot read, so that a newer replica can claim it.
 * Without the delay, this worker would claim the job again and again.
 */
const forOtherReplicas = { kind: 'scheduled', delayMs: 10_000, reason: 'unreadable_definition' } as const;

export interface JobRunnerParts {
  readonly database: Database;
  readonly logger: Logger;
  readonly workerId: string;
  readonly calls: ClaimedCalls;
  /** Measures the speed of calls, which decides how many jobs are prefetched. */
  readonly meter: PrefetchMeter;
  /** Counts who uses the worker's slots. */
  readonly shares: SlotShares;
  readonly answers: AnswerMemory;
  readonly connectAhead: ConnectAhead;
  readonly outcomes: Outcomes;
  readonly runs: FifoRuns;
  readonly runAttempt: (job: ClaimedJob, upstream: Upstream, options: AttemptOptions) => Promise<SettleRow>;
}

export class JobRunner {
  readonly #parts: JobRunnerParts;

  constructor(parts: JobRunnerParts) {
    this.#parts = parts;
  }

  async run(call: ClaimedCall): Promise<void> {
    const { meter, shares, answers, outcomes } = this.#parts;
    const { job, permit } = call;
    shares.taken(job);
    const mark = call.state.is === 'waiting' ? call.state.mark : null;
    if (call.state.is === 'prefetched' && call.isUnsafe && !job.isFollower) {
      call.state = { is: 'releasing' };
      if (!(await this.#release(job))) permit.recall();
    }
    if (permit.isBooked) call.state = { is: 'booked', mark };
    else this.#begin(call);
    const row = await this.#attempt(call);
    answers.end(call);
    if (call.state.is === 'calling') meter.ended(job.groupId, !row.permitUnused);
    shares.ended(job, row, permit.bookedWaitMs);
    if (job.counted) await this.#parts.runs.ended(call, row);
    else outcomes.ended(call, row);
  }

  /**
   * Releases the prefetched jobs of a claim. If that write fails, they never start, and later go back to their queues.
   */
  async releasePrefetched(claimId: string, claimed: readonly ClaimedCall[]): Promise<void> {
    const { database, workerId, calls } = this.#parts;
    // Jobs that are unsafe to repeat keep their mark until they have a slot. `run` then releases each one.
    const unsafe = claimed.filter(({ prefetchId, isUnsafe }) => prefetchId !== null && isUnsafe).map(({ job }) => job);
    const release =
      unsafe.length === 0
        ? releasePrefetched(database, workerId, claimId)
        : releasePrefetchedExcept(database, workerId, claimId, unsafe);
    if (await this.#isWritten(release)) calls.release(claimId);
  }

  /**
   * Marks booked jobs that are unsafe to repeat as "not called", so that a crash during their wait does not hold them.
   * It skips jobs whose wait is too short to write the mark and remove it again. Must precede `calls.add`.
   */
  markBooked(claimed: readonly ClaimedCall[]): void {
    const { database, workerId, meter } = this.#parts;
    const { permitMs } = meter;
    const booked = claimed.filter(
      ({ state, isUnsafe, permit }) => isUnsafe && state.is === 'waiting' && permit.bookedWaitMs > permitMs,
    );
    if (booked.length === 0) return;
    const jobs = booked.map(({ job }) => job);
    const mark = this.#isWritten(markUncalled(database, workerId, jobs).then(() => true));
    for (const call of booked) call.state = { is: 'waiting', mark };
  }

  #attempt(call: ClaimedCall): Promise<SettleRow> {
    const { answers, connectAhead, runAttempt } = this.#parts;
    const { job, upstream, permit } = call;
    if (upstream === undefined || permit.isWithdrawn) return Promise.resolve(returnUnstarted(job));
    if (upstream.unreadable !== undefined) return Promise.resolve(returnUnstarted(job, forOtherReplicas));
    const options = {
      startedAtMs: permit.claimedAtMs,
      mayStillSend: () => permit.maySend(),
      signal: permit,
      booking: permit.isBooked ? { waitMs: permit.bookedWaitMs, untilStart: () => this.#untilStart(call) } : undefined,
      mayGrow: (bytes: number, readOn: () => void) => answers.grow(call, bytes, readOn),
      onRoute: (spares: SpareConnections) => connectAhead.called(job, spares),
    };
    return runAttempt(job, upstream, options);
  }

  /** Waits for a booked start, and opens the connection meanwhile. false: the call must not start. */
  async #untilStart(call: ClaimedCall): Promise<boolean> {
    const mark = call.state.is === 'booked' ? call.state.mark : null;
    if (mark !== null) call.state = { is: 'booked', mark: null };
    const isDue = mark === null ? call.permit.untilStart() : this.#releaseInTime(call, mark);
    const starts = await this.#parts.connectAhead.during(call.job, call.upstream!, isDue);
    if (starts && call.state.is === 'booked') this.#begin(call);
    return starts;
  }

  /** Waits for the start of a marked job. If the mark cannot be written or removed, the job goes back. */
  async #releaseInTime({ job, permit }: ClaimedCall, mark: Mark): Promise<boolean> {
    // Remove the mark shortly before the start, so that it covers most of the wait. `meter.permitMs` is the time of two
    // claims with a margin, and a quarter is left for this write.
    if (await permit.until(permit.startsAtMs - this.#parts.meter.permitMs / 4)) {
      if (!(await mark) || !(await this.#release(job))) permit.recall();
    }
    return permit.untilStart();
  }

  #release(job: ClaimedJob): Promise<boolean> {
    const { database, workerId } = this.#parts;
    return this.#isWritten(releaseJob(database, workerId, job));
  }

  /** The speed of calls counts from here, so a booked wait does not make them look slow. */
  #begin(call: ClaimedCall): void {
    call.state = { is: 'calling' };
    const { meter } = this.#parts;
    meter.started(call.job.groupId, prefetchCostOf(call, meter));
  }

  #isWritten(write: Promise<boolean>): Promise<boolean> {
    return write.catch((err: unknown) => {
      this.#parts.logger.warn({ err }, 'prefetched jobs could not be released; they go back unstarted');
      return false;
    });
  }
}

function prefetchCostOf({ job, isUnsafe }: ClaimedCall, meter: PrefetchMeter): PrefetchCost {
  if (isUnsafe) return 'unsafe';
  return job.permitMs === null || meter.isLong(job.permitMs) ? 'cheap' : 'reserves_quota';
}
