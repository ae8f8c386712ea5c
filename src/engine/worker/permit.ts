/**
 * Says whether a claimed call may leave now.
 *
 * A rate limit counts a call when its job is claimed. If the call left a second later, it could exceed the limit at the
 * API. So the claim gives it a *permit* for a short time, such as 40 ms, and perhaps a booked start time. `untilStart`
 * waits for that start. `maySend` is the last check before the first byte: the permit, the worker's lease and the OAuth
 * token must still be valid. Otherwise, the job returns to its queue and spends no attempt.
 *
 * The worker can also withdraw a permit, with `recall` or `abort`. So the permit serves as the call's abort signal too,
 * because an AbortSignal for each call is slow.
 */
import type { Clock } from '../../system/clock.ts';
import type { SettleRow } from '../decisions/outcome/settle-row.ts';
import type { ClaimedJob } from '../model/jobs/job.ts';
import { maxBookingMs } from './beat.ts';
import type { DatabaseTime } from './database-time.ts';
import type { LastWrites } from './last-writes.ts';

/** The wall clock counts whole milliseconds, so a span differs by this much from the monotonic clock without a suspension. */
const wallClockErrorMs = 2;

/** What the permits of one claim share. */
export interface Admission {
  readonly clock: Clock;
  readonly databaseTime: DatabaseTime;
  readonly lastWrites: LastWrites;
  readonly heartbeat: { hasLeaseSince(monotonicMs: number): boolean };
  /** Before the claim was sent, by both clocks. */
  readonly startedAtMs: number;
  readonly startedWallMs: number;
  /** When its result arrived. */
  readonly arrivedAtMs: number;
}

type PermitTimes = Pick<ClaimedJob, 'permitMs' | 'startsAtMs' | 'writeGapMs' | 'token'>;

/** `maySend` reports here whether the permit had run out, and how long a permit the call would have needed. */
type OnCheck = (hasRunOut: boolean, neededMs: number) => void;

export class Permit {
  /** The call must not leave before this time of the monotonic clock. */
  readonly startsAtMs: number;
  /** `maySend` has found that the call is too late. It stays false for a permit that was withdrawn. */
  hasRunOut = false;
  readonly #times: PermitTimes;
  readonly #admission: Admission;
  /** The upstream or account that the call goes to, as a key of `lastWrites`. */
  readonly #target: string;
  readonly #onCheck: OnCheck | undefined;
  #state: 'granted' | 'recalled' | 'aborted' = 'granted';
  #endWait: (() => void) | undefined;

  constructor(times: PermitTimes, admission: Admission, target: string, onCheck?: OnCheck) {
    this.#onCheck = onCheck;
    this.#times = times;
    this.#admission = admission;
    this.#target = target;
    const { databaseTime, arrivedAtMs } = admission;
    const bookedMs = times.startsAtMs === null ? arrivedAtMs : databaseTime.latestMs(times.startsAtMs);
    // The start is at most `maxBookingMs` away. A later one means that the database's clock was set back during the
    // claim.
    this.startsAtMs = Math.min(Math.max(arrivedAtMs, bookedMs), arrivedAtMs + maxBookingMs);
  }

  get isBooked(): boolean {
    return this.#times.startsAtMs !== null;
  }

  get bookedWaitMs(): number {
    return this.startsAtMs - this.#admission.arrivedAtMs;
  }

  get claimedAtMs(): number {
    return this.#admission.startedAtMs;
  }

  get aborted(): boolean {
    return this.#state === 'aborted';
  }

  get isWithdrawn(): boolean {
    return this.#state !== 'granted';
  }

  /** Withdraws the permit: the call must not start, but goes on if it has. */
  recall(): void {
    if (this.#state === 'granted') this.#state = 'recalled';
    this.#endWait?.();
  }

  /** Ends the call, also if it has started. */
  abort(): void {
    this.#state = 'aborted';
    this.#endWait?.();
  }

  /** Resolves with true when the call is due, or with false as soon as the permit is withdrawn. */
  async untilStart(): Promise<boolean> {
    if (!(await this.until(this.startsAtMs))) return false;
    // The rest is only for evenly spaced calls. If the previous call left late, this one must not follow too closely,
    // so it waits until `writeGapMs` after that write. It waits only once, so that delays cannot add up. If another
    // call leaves meanwhile, `maySend` gives this job back.
    const gapEndsAtMs = this.#gapEndsAtMs;
    const { permitMs, writeGapMs } = this.#times;
    const outlastsPermit = gapEndsAtMs >= this.claimedAtMs + (permitMs ?? Infinity);
    // If the permit ends before the gap, the call cannot leave, and there are two ways to give the job back. Take a gap
    // of 100 ms. With 70 ms to wait, it is recalled at once, which wastes its booked start and so a whole gap. With 30
    // ms to wait, that would cost too much. So it waits and lets the permit run out, after which the start can be
    // booked again.
    if (outlastsPermit && gapEndsAtMs - this.startsAtMs > (writeGapMs ?? 0) / 2) this.recall();
    return this.until(gapEndsAtMs);
  }

  /** Resolves with true at this time of the monotonic clock, or with false as soon as the permit is withdrawn. */
  async until(atMs: number): Promise<boolean> {
    const { clock } = this.#admission;
    while (!this.isWithdrawn) {
      const waitMs = atMs - clock.monotonicMs();
      if (waitMs <= 0) return true;
      await new Promise<void>((resolve) => {
        this.#endWait = resolve;
        void clock.sleep(waitMs).then(resolve);
      });
    }
    return false;
  }

  /** The last check before the write to the socket. If it returns true, the call counts as sent. */
  maySend(): boolean {
    const { clock, lastWrites } = this.#admission;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#gapEndsAtMs) this.recall();
    if (this.isWithdrawn) return false;
    this.hasRunOut = !this.#isValidAt(nowMs);
    this.#onCheck?.(this.hasRunOut, nowMs - this.claimedAtMs - this.bookedWaitMs);
    if (this.hasRunOut) return false;
    if (this.#times.writeGapMs !== null) {
      lastWrites.note(this.#target, nowMs);
      // Note the time again after the write, which follows in this tick. The process can lose the CPU before it.
      queueMicrotask(() => lastWrites.note(this.#target, clock.monotonicMs()));
    }
    return true;
  }

  get #gapEndsAtMs(): number {
    const { writeGapMs } = this.#times;
    return writeGapMs === null ? -Infinity : this.#admission.lastWrites.atMs(this.#target) + writeGapMs;
  }

  #isValidAt(nowMs: number): boolean {
    const { clock, databaseTime, heartbeat, startedAtMs, startedWallMs } = this.#admission;
    const { permitMs, token } = this.#times;
    if (!heartbeat.hasLeaseSince(startedAtMs) || nowMs < this.startsAtMs) return false;
    if (token?.usableUntilMs != null && nowMs >= databaseTime.earliestMs(token.usableUntilMs)) return false;
    // The longer time counts: the monotonic clock stops while a machine is suspended, and the wall clock can be set back.
    return permitMs === null || Math.max(nowMs - startedAtMs, clock.wallMs() - startedWallMs) < permitMs;
  }

  /**
   * Returns the call's outcome as it is to be stored. The database uses `sentAfterMs` to return room to a rate limit
   * early. If the machine was suspended, the monotonic clock has stood still and that time is too low. It then becomes
   * 0, which means "not measured". Otherwise, an evenly spaced call also reports how late it left.
   */
  checkTimes(row: SettleRow): SettleRow {
    const { permitMs, writeGapMs } = this.#times;
    if (permitMs === null || row.sentAfterMs === null) return row;
    const { clock, startedAtMs, startedWallMs } = this.#admission;
    const suspendedMs = clock.wallMs() - startedWallMs - (clock.monotonicMs() - startedAtMs);
    if (suspendedMs > wallClockErrorMs) return { ...row, sentAfterMs: 0 };
    const lateMs = startedAtMs + row.sentAfterMs - this.startsAtMs;
    return writeGapMs === null ? row : { ...row, pacedWrite: { lateMs, gapMs: writeGapMs } };
  }
}
