/**
 * The loop in which a worker claims jobs, one statement at a time.
 *
 * It does not poll at a fixed rate. It claims when a call has ended and so freed one of the worker's slots
 * (`slotFreed`), after a notification of new jobs (`wake`), and at the time that the last claim has named: for example
 * in 200 ms, when a rate limit has room again. If a notification is lost, `duty-loop.ts` finds the jobs and calls
 * `poll`.
 *
 * Only after a failed claim: the database may have leased jobs that this worker does not know. For 40 s, the worker
 * then compares its jobs with its leases about once a second, and returns the unknown ones.
 */

import { commitsHangSince, type Database, DatabaseUnavailableError } from '../../db/database.ts';
import { commitsHangMessage } from '../../db/silence-watch.ts';
import { type Clock, endOfTurn } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import { WakeSignal } from '../../system/wake-signal.ts';
import { type Claim, type ClaimRequest, claimJobs } from '../io/claim/claim-jobs.ts';
import { noTick, tickAfter } from './beat.ts';
import { waitsForWrite } from './next-claim.ts';
import { nextWakeUpMs } from './next-wake-up.ts';

/** An idle loop claims this often. No job depends on it, but the process notices if its claims fail. */
const pollMs = 60_000;
/** `poll` does nothing for this long after a claim, because that claim has said when to claim next. */
const recentMs = 900;
/** The longest pause after a failure. */
const longestBackOffMs = 1_000;
/** A claim that takes longer counts as failing, for example behind a lock. */
const slowClaimMs = 5_000;
/** The server cancels every statement before this time, so a lost claim cannot lease jobs later. */
const lostClaimMs = 40_000;
/** Between two comparisons of leases while a lost claim may still lease jobs. */
const recheckMs = 1_000;

/** A claim, and when its statement was sent. */
export interface TimedClaim extends Claim {
  readonly startedAtMs: number;
  readonly startedWallMs: number;
}

export interface ClaimLoopOptions {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  /** What to ask of the next claim; null: the worker can take nothing now. `kept`: see `#keptSlots`. */
  readonly demand: (kept: number) => ClaimRequest | null;
  /** The slots of ended calls that become free as soon as their outcomes are written. */
  readonly settlingSlots: () => number;
  /** Starts the jobs without waiting for them. */
  readonly onClaim: (claim: TimedClaim) => void;
  readonly onLeaseLost: () => void;
  /** Returns jobs that are leased to this worker, and that it does not know. */
  readonly recheckLeases: () => Promise<void>;
}

export class ClaimLoop {
  readonly #options: ClaimLoopOptions;
  readonly #wake: WakeSignal;
  #stopped = false;
  #failures = 0;
  #failingSinceMs: number | null = null;
  /** Jobs may be waiting for a slot of this worker. */
  #wantsMore = true;
  /** A slot became free after the last claim was sent. */
  #hasFreedSlot = false;
  #willCheckSlots = false;
  /**
   * Free slots that the last claim did not use although jobs wait. One group may not take all slots, so these are kept
   * for other groups.
   */
  #keptSlots = 0;
  /** Only for calls that wait for a rate limit: workers then claim every 100 ms. The state of that rhythm (beat.ts). */
  #tick = noTick;
  #claimedAtMs = -Infinity;
  /** When the claim in progress began. */
  #claimingSinceMs: number | null = null;
  /** When to compare leases next, and until when a lost claim may still lease jobs; null: no claim was lost. */
  #recheck: { atMs: number; untilMs: number } | null = null;
  #loop: Promise<void> | undefined;

  constructor(options: ClaimLoopOptions) {
    this.#options = options;
    this.#wake = new WakeSignal(options.clock);
  }

  start(): void {
    this.#loop = this.#run();
  }

  async #run(): Promise<void> {
    while (!this.#stopped) {
      const pauseMs = await this.#tryToClaim();
      if (pauseMs === 0 || this.#stopped) continue;
      await this.#wake.wait(pauseMs);
      // Other groups may have jobs by now.
      this.#keptSlots = 0;
    }
  }

  /** Returns how long to pause. */
  async #tryToClaim(): Promise<number> {
    const { database } = this.#options;
    try {
      // While commits wait for a missing synchronous standby, do not claim. The claim would lease its jobs whenever the
      // standby returns, however late that is.
      if (commitsHangSince(database) !== undefined) throw new DatabaseUnavailableError(new Error(commitsHangMessage));
      // First, because the jobs of a lost claim take slots until they are returned.
      await this.#recheckLeases();
      const request = this.#stopped ? null : this.#options.demand(this.#keptSlots);
      if (request === null) this.#wantsMore = true;
      const idleMs = this.#recheck === null ? pollMs : recheckMs;
      const pauseMs = request === null ? idleMs : await this.#claim(request);
      this.#failures = 0;
      this.#failingSinceMs = null;
      return pauseMs;
    } catch (err) {
      return this.#backOff(err);
    }
  }

  /** Runs `fn.claim`, starts its jobs, and returns how long to pause. */
  async #claim(request: ClaimRequest): Promise<number> {
    const { clock, database, onClaim, onLeaseLost } = this.#options;
    const started = this.#now();
    this.#wantsMore = false;
    this.#hasFreedSlot = false;
    this.#claimedAtMs = started.startedAtMs;
    this.#claimingSinceMs = clock.monotonicMs();
    const claim = await claimJobs(database, request).finally(() => {
      this.#claimingSinceMs = null;
    });
    if (claim.leaseLost) {
      onLeaseLost();
      return longestBackOffMs;
    }
    // `claim.short`: jobs wait for a slot. `claim.more`: another claim would return more jobs at once.
    const needsSlot = claim.short || request.slots === 0;
    this.#wantsMore ||= claim.more || needsSlot;
    onClaim({ ...claim, ...started });
    // Count the slots that the new jobs fill. A job that was claimed in advance, to wait for a slot (`prefetched`),
    // fills none. Nor does a request that passes through the gateway (`live`).
    const filled = claim.jobs.filter((job) => !job.prefetched && job.step !== 'live').length;
    this.#keptSlots = claim.short && !claim.more ? request.slots - filled : 0;
    this.#tick = tickAfter(this.#tick, claim, started.startedAtMs);
    return nextWakeUpMs({
      tick: this.#tick,
      request,
      claim,
      canTake: this.#shouldFillSlots(),
      hasFreedSlot: this.#hasFreedSlot,
      roundTripMs: clock.monotonicMs() - started.startedAtMs - claim.tookMs,
      pollMs: this.#recheck === null ? pollMs * (0.8 + 0.4 * Math.random()) : recheckMs,
      random01: Math.random(),
    });
  }

  /** New jobs may be ready. */
  wake(): void {
    this.#wantsMore = true;
    this.#wake.set();
  }

  /** A periodic check has found jobs to claim, so a notification may have been lost. */
  poll(): void {
    if (this.#options.clock.monotonicMs() - this.#claimedAtMs >= recentMs) this.wake();
  }

  /** A slot or its memory became free. This needs a claim only if jobs wait for a slot. */
  slotFreed(): void {
    this.#hasFreedSlot = true;
    if (!this.#wantsMore || this.#willCheckSlots) return;
    // Dozens of calls can end in one turn of the event loop, and one check serves them all.
    this.#willCheckSlots = true;
    void endOfTurn().then(() => {
      this.#willCheckSlots = false;
      if (this.#wantsMore && this.#shouldFillSlots()) this.#wake.set();
    });
  }

  /**
   * Whether to claim for the free slots now. If more slots will be free as soon as their outcomes are written, it can
   * be better to wait and claim for all at once. `wake` skips this check, so that new jobs start at once.
   */
  #shouldFillSlots(): boolean {
    const request = this.#options.demand(this.#keptSlots);
    return request !== null && !waitsForWrite(request, this.#options.settlingSlots());
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#wake.set();
    await this.#loop;
  }

  /** For how long all claims have failed or one is overdue, in milliseconds; null: neither. */
  get failingForMs(): number | null {
    const overdueAtMs = (this.#claimingSinceMs ?? Number.POSITIVE_INFINITY) + slowClaimMs;
    const failingMs = this.#options.clock.monotonicMs() - (this.#failingSinceMs ?? overdueAtMs);
    return failingMs < 0 ? null : failingMs;
  }

  /** Returns how long to pause after a claim that has failed. */
  #backOff(err: unknown): number {
    const { clock, logger } = this.#options;
    this.#failures += 1;
    this.#failingSinceMs ??= clock.monotonicMs();
    this.#expectUnknownLeases();
    const level = err instanceof DatabaseUnavailableError ? 'warn' : 'error';
    logger[level]({ err, failures: this.#failures }, 'a claim failed');
    return Math.min(longestBackOffMs, 20 * 2 ** Math.min(this.#failures, 8)) * (0.5 + Math.random() / 2);
  }

  #now(): Pick<TimedClaim, 'startedAtMs' | 'startedWallMs'> {
    const { clock } = this.#options;
    return { startedAtMs: clock.monotonicMs(), startedWallMs: clock.wallMs() };
  }

  /** The result of a claim is lost. */
  #expectUnknownLeases(): void {
    const now = this.#options.clock.monotonicMs();
    this.#recheck = { atMs: now, untilMs: now + lostClaimMs };
  }

  /** The last comparison follows after the time in which a lost claim can lease jobs. */
  async #recheckLeases(): Promise<void> {
    const now = this.#options.clock.monotonicMs();
    if (this.#recheck === null || now < this.#recheck.atMs) return;
    await this.#options.recheckLeases();
    this.#recheck = now < this.#recheck.untilMs ? { ...this.#recheck, atMs: now + recheckMs } : null;
  }
}
