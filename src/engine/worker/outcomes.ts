/**
 * Handles each ended call in a worker until its outcome is written. It decides how soon `settler.ts` writes the
 * outcome, when the slot is free, and whether a claim follows. It decides nothing about the job.
 *
 * For example, a successful GET frees its slot at once, and its outcome may wait up to 100 ms to share a write with
 * others. A 429 is written at once and keeps its slot until then, because the database gives out more jobs until it has
 * that outcome. After the write, the claim loop is woken if the outcome can let another job start.
 *
 * The worker calls `ended` after each call. The settler then calls `written`, or `refused` if the write fails.
 */
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import { bodyBytesOf, returnUnstarted, type SettleRow } from '../decisions/outcome/settle-row.ts';
import { questionOf } from '../decisions/outcome/step-result.ts';
import { jobRowsOf } from '../decisions/packs/job-rows.ts';
import type { Reaction } from '../decisions/targets/controller.ts';
import type { WorkJournal } from '../io/journal/work-journal.ts';
import type { Tickets } from '../io/live/tickets.ts';
import { beatMs } from './beat.ts';
import type { ClaimLoop } from './claim-loop.ts';
import { type ClaimedCall, type ClaimedCalls, leaseOf } from './claimed-calls.ts';
import { type ClosedTargets, stopsOthers } from './closures.ts';
import { maxUnwritten } from './next-claim.ts';
import type { PrefetchMeter } from './prefetch-meter.ts';
import { SeenResponses } from './seen-responses.ts';
import { manyRows, type Settler } from './settler.ts';

/**
 * Limits the jobs in progress until earlier outcomes are known. `sluice run` sends its first call alone in this way.
 */
export interface JobCap {
  /** The most jobs that the worker may have claimed and not settled. Infinity: there is no cap. */
  readonly maxJobs: number;
  /** Called with outcomes after they were written. */
  settled(rows: readonly SettleRow[]): void;
}

export interface OutcomesParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly journal: WorkJournal;
  readonly jobCap?: JobCap | undefined;
  readonly notifyWorkers?: (() => void) | undefined;
  readonly calls: ClaimedCalls;
  readonly closures: ClosedTargets;
  readonly meter: PrefetchMeter;
  readonly claims: ClaimLoop;
  readonly settler: Settler;
  readonly tickets: Tickets;
}

/** If at least 2 calls are unfinished, an outcome waits 12 ms, so that it can share a write with their outcomes. */
const gather = { calls: 2, ms: 12 };
/** Each write has an overhead that equals dozens of outcomes. So while few outcomes wait, writes are this far apart. */
const writeGapMs = 100;
/** A noted outcome waits for the end of its run, but no longer than this. */
const notedMs = 250;

export class Outcomes {
  readonly #parts: OutcomesParts;
  readonly #responses: SeenResponses;
  /** Outcomes of calls under a limit on concurrent calls (`job.counted`). Their write can let another job start. */
  readonly #awaited = new WeakSet<SettleRow>();

  constructor(parts: OutcomesParts) {
    this.#parts = parts;
    this.#responses = new SeenResponses(parts.clock);
  }

  /**
   * Returns the row that will be written.
   * @param isNoted the job's lease has a note of this outcome (`fifo-runs.ts`), so a crash cannot lose it
   */
  ended(call: ClaimedCall, outcome: SettleRow, isNoted = false): SettleRow {
    const { calls, closures, settler, journal, logger } = this.#parts;
    const { job, permit } = call;
    // Adds to the outcome what the worker knows: the call's times, this API's earlier responses, and its OAuth token.
    const seen = this.#responses.note(call.target, job, permit.checkTimes(outcome));
    let row = job.token === undefined ? seen : { ...seen, tokenVersion: job.token.version };
    if (row.permitUnused && permit.hasRunOut) {
      journal.permitsExpired(1);
      // The call did not leave within its permit. The outcome records this miss, unless the job was prefetched and only
      // waited too long for a slot.
      if (!job.prefetched) row = asMissed(row);
    }
    journal.callEnded(job, row);
    if (job.counted) this.#awaited.add(row);
    // A call keeps its slot until the write if it is unsafe to repeat, so that a crash leaves few such jobs. So does a
    // call whose outcome stops other calls, such as a 429.
    const keepsSlot = (call.isUnsafe && !isNoted) || stopsOthers(row);
    const isUrgent = keepsSlot || job.counted || job.isOrdered === true;
    const waitMs = isNoted ? notedMs : this.#mayWaitMs(call, row, isUrgent);
    if (waitMs > 0) settler.defer(row, waitMs, isUrgent);
    else settler.add(row, isUrgent);
    if (logger.isLevelEnabled('debug')) this.#logAttempt(call, row);
    if (keepsSlot) calls.keepUntilWritten(call);
    else calls.remove(call);
    // After a 429 or 401, this keeps the affected calls that the worker has already claimed from starting.
    if (stopsOthers(row)) closures.read(call, row);
    return row;
  }

  /** Returns claimed jobs that got no slot to their queue. `late`: they have waited too long for one. */
  unstarted(calls: readonly ClaimedCall[], late: boolean): void {
    if (late) this.#parts.journal.permitsExpired(calls.length);
    for (const { job } of calls) this.#parts.settler.add(returnUnstarted(job));
  }

  /** The database refuses this outcome, maybe for a long time. Only an unsafe job keeps its slot. */
  refused(row: SettleRow): void {
    const { calls, closures } = this.#parts;
    const call = calls.get(leaseOf(row));
    if (call === undefined) return;
    if (stopsOthers(row)) closures.written(call);
    if (!call.isUnsafe) calls.remove(call);
  }

  /**
   * @param stale outcomes that were dropped, because another worker has taken their jobs over
   * @param reaction set if the outcomes have affected other jobs, as by a pause. Its `rows` are the outcomes as written
   */
  written(rows: readonly SettleRow[], stale: readonly SettleRow[], reaction?: Reaction): void {
    const { calls, claims, settler, tickets, jobCap, notifyWorkers } = this.#parts;
    const decided = reaction?.rows ?? rows;
    const written = [...rows, ...stale];
    // One bulk call has the outcomes of several jobs.
    const jobRows = jobRowsOf(decided);
    this.#report(jobRows, stale, reaction);
    tickets.settled(stale.length === 0 ? decided : [...decided, ...stale]);
    if (jobCap !== undefined && jobCap.maxJobs !== Infinity) {
      jobCap.settled(jobRowsOf(rows));
      claims.wake();
    }
    for (const row of written) if (stopsOthers(row)) this.#stopOrPauseWritten(row, reaction);
    calls.written(written);
    // Claims may have waited for this write, or for the memory of these responses.
    if (settler.unwritten + written.length >= maxUnwritten || rows.some(bodyBytesOf)) claims.slotFreed();
    if (rows.some((row) => this.#awaited.has(row))) claims.wake();
    // All workers may have work now: a job is back in its queue, a reported cost has corrected a rate limit's count, or
    // a stop (as after a 401) has ended.
    if (jobRows.some((row) => row.next.kind !== 'done' || row.costs !== null) || reaction?.stops.length) {
      claims.wake();
      notifyWorkers?.();
    }
  }

  /** How long the outcome may wait to share a write with others. 0: it is written at once. */
  #mayWaitMs({ job, permit }: ClaimedCall, row: SettleRow, isUrgent: boolean): number {
    const { jobCap, calls, meter, settler } = this.#parts;
    const { next, costs, outage } = row;
    const isUncapped = (jobCap?.maxJobs ?? Infinity) === Infinity;
    // Others need these outcomes at once: a request at Sluice's gateway, a job that is not done, a cost that the API
    // has reported, a possible outage, and any outcome under a `JobCap`.
    if (job.step === 'live' || next.kind !== 'done' || costs !== null || outage !== null || !isUncapped) return 0;
    // Of the urgent outcomes, only those under a limit on concurrent calls may wait briefly for others of their queue.
    if (isUrgent) return job.counted && !stopsOthers(row) ? meter.gatherMs(job.groupId) : 0;
    // Calls with a set start time are claimed every `beatMs`, and a write follows each of these claims.
    if (permit.isBooked) return beatMs;
    const gatherMs = calls.unfinished >= gather.calls ? gather.ms : 0;
    return settler.unwritten < manyRows ? Math.max(gatherMs, writeGapMs - settler.sinceWriteMs) : gatherMs;
  }

  #stopOrPauseWritten(row: SettleRow, reaction: Reaction | undefined): void {
    const { calls, closures, journal } = this.#parts;
    const call = calls.get(leaseOf(row));
    if (call === undefined) return;
    closures.written(call);
    const stop = reaction?.stops.find(({ lane }) => lane.id === row.laneId)?.stop;
    if (row.tokenVersion !== undefined && row.next.kind === 'stopped' && stop && stop.state !== 'resumed')
      journal.tokenRefused(call.job, row);
  }

  #report(decided: readonly SettleRow[], stale: readonly SettleRow[], reaction: Reaction | undefined): void {
    const { journal, logger } = this.#parts;
    journal.settled(decided);
    for (const { name, partition_key, per_second, pace_status, pace_in_flight } of reaction?.slowed ?? []) {
      const rate = { per_second: per_second!, status: pace_status, max_in_flight: pace_in_flight ?? undefined };
      journal.paceLowered({ upstream: name, partition_key, ...rate });
    }
    // A job that was never sent has no result, such as a cancelled follower of a FIFO run.
    const jobs = stale.filter((row) => !row.permitUnused).map((row) => row.jobId);
    if (jobs.length > 0) logger.warn({ jobs }, 'results of jobs that were taken over were dropped');
  }

  #logAttempt({ job, permit }: ClaimedCall, row: SettleRow): void {
    this.#parts.logger.debug(
      {
        job_id: job.jobId,
        batch_id: job.batchId,
        queue: job.queue,
        upstream: job.upstream,
        attempt: job.calls + 1,
        epoch: job.epoch,
        step: row.step,
        outcome: row.outcome,
        reconciliation: questionOf(row)?.verdict ?? null,
        status: row.status,
        next: row.next,
        slot_wait_ms: Math.round(job.slotWaitMs),
        sent_after_ms: row.sentAfterMs,
        took_ms: Math.round(this.#parts.clock.monotonicMs() - permit.claimedAtMs),
      },
      'attempt',
    );
  }
}

function asMissed(row: SettleRow): SettleRow {
  return { ...row, missedPermit: true, ...(row.jobRows && { jobRows: row.jobRows.map(asMissed) }) };
}
