/**
 * Computes how many jobs a worker prefetches, so that a slot that becomes free need not wait for a claim.
 *
 * Suppose that a claim takes 5 ms, and the calls of a group end at 1,000 a second. With a margin of 15 ms, 20 calls can
 * end before the next claim returns. So at least 20 jobs should wait in the worker. This class measures both speeds
 * (`claimed`, `started`, `ended`), and `prefetchSize` returns the result.
 *
 * The same measurements give some time limits. A claimed call may leave only while its permit is valid, and `permitMs`
 * says how long that must be: here 40 ms.
 */
import type { Clock } from '../../system/clock.ts';

/** Extra time between a claim and its calls: a connection may have to be opened, or the event loop may be busy. */
const marginMs = 15;
const longestClaimMs = 5_000;
/** Permits follow the 80th percentile of the recent claims. Longer permits would leave quota unused. */
const recentClaims = 15;
/** Jobs that a process leases beyond its slots. */
export const maxPrefetched = 1_024;
/**
 * At thousands of calls a second, fewer and larger claims save time. So if prefetching is `cheap` (see below), the
 * worker keeps jobs for this much longer: 30 ms at 2,000 calls a second, and 80 ms at most.
 */
const extraWait = { msPerThousand: 15, longestMs: 80 };
/** The speed of calls is measured over enough calls, so that two slow calls that end together do not look like fast ones. */
const sample = { calls: 16, shortestMs: 10, longestMs: 500 };

/**
 * What it costs to prefetch a job:
 * - `cheap`: nothing, because the job has no permit or a long one.
 * - `reserves_quota`: its permit is short, and could expire while the job waits.
 * - `unsafe`: the job must not be repeated after a crash (`unsafe-to-repeat.ts`), so prefetching pauses for its group.
 */
export type PrefetchCost = 'cheap' | 'reserves_quota' | 'unsafe';

/** The recent calls of one group. */
interface Activity {
  /** In flight now. */
  calls: number;
  /** Calls that ended since the last measurement, and for how long there were calls. */
  ended: number;
  activeMs: number;
  changedAtMs: number;
  lastEndMs: number;
  /** Calls that end per millisecond while there are calls. */
  speed: number;
  /** How many of its last jobs were cheap to prefetch, in a row. */
  cheapInRow: number;
  /** How many safe jobs must start in a row before jobs are prefetched again. */
  untilPrefetch: number;
}

export class PrefetchMeter {
  readonly #clock: Clock;
  readonly #groups = new Map<number, Activity>();
  #recentMs: number[] = [];
  #claimMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param tookMs from sending a claim until its jobs arrived */
  claimed(tookMs: number): void {
    this.#recentMs = [Math.min(longestClaimMs, tookMs), ...this.#recentMs].slice(0, recentClaims);
    this.#claimMs = this.#recentMs.toSorted((a, b) => b - a)[Math.floor(this.#recentMs.length / 5)]!;
  }

  /** A call starts. */
  started(groupId: number, cost: PrefetchCost): void {
    const group = this.#activity(groupId);
    group.calls += 1;
    group.cheapInRow = cost === 'cheap' ? group.cheapInRow + 1 : 0;
    group.untilPrefetch = cost === 'unsafe' ? sample.calls : Math.max(0, group.untilPrefetch - 1);
  }

  /** A call ended. One that was never made says nothing about the speed of calls. */
  ended(groupId: number, wasMade = true): void {
    const group = this.#activity(groupId);
    group.calls -= 1;
    if (wasMade) group.ended += 1;
    group.lastEndMs = group.changedAtMs;
  }

  /**
   * How long a permit must last: for its own claim, and for a wait for a slot as long as one more claim, each with a
   * margin.
   */
  get permitMs(): number {
    return 2 * Math.min(longestClaimMs, this.#claimMs + marginMs);
  }

  /** How long a job without a rate limit may wait for its slot. It reserves no quota, so it gets twice the time. */
  unlimitedMs(groupId: number): number {
    return 2 * (this.permitMs + extraWaitMs(this.#groups.get(groupId)));
  }

  /** Whether a job with this permit can wait for its slot as long as a job without one. */
  isLong(permitMs: number): boolean {
    return permitMs >= 2 * (this.permitMs + extraWait.longestMs);
  }

  /**
   * Under `max_in_flight`, the next call can start only after an outcome is written and a claim has followed. One write
   * for several outcomes is faster than one for each. So if the group's other calls will probably end within the time
   * of a write and a claim, this returns that time for the outcome to wait. Otherwise it returns 0.
   */
  gatherMs(groupId: number): number {
    const { calls, speed } = this.#activity(groupId);
    const ms = Math.min(marginMs, 2 * this.#claimMs);
    return calls > 0 && calls <= speed * ms ? ms : 0;
  }

  /** The groups that had calls lately. While a distant database works on a claim, they may have no job. */
  get groups(): number[] {
    const now = this.#clock.monotonicMs();
    for (const [id, { calls, lastEndMs }] of this.#groups) {
      if (calls === 0 && now - lastEndMs > longestClaimMs) this.#groups.delete(id);
    }
    return [...this.#groups.keys()];
  }

  /**
   * How many jobs of a group should wait for a slot: as many as start until the next claim returns. More if that is cheap,
   * because a few large claims cost less than many small ones.
   */
  prefetchSize(groupId: number): number {
    const group = this.#activity(groupId);
    // Update the speed once the sample is large enough. The old speed weighs as much as 10 ms of new calls.
    if (group.activeMs >= (group.ended >= sample.calls ? sample.shortestMs : sample.longestMs)) {
      group.speed = (group.speed * sample.shortestMs + group.ended) / (sample.shortestMs + group.activeMs);
      group.ended = 0;
      group.activeMs = 0;
    }
    if (group.untilPrefetch > 0) return 0;
    const waitMs = (this.#claimMs + marginMs) * (isCheap(group) ? 2 : 1) + extraWaitMs(group);
    return Math.floor(Math.min(maxPrefetched / this.#groups.size, group.speed * waitMs));
  }

  /**
   * Returns the group's record, with `activeMs` brought up to date. Time without a call does not count, because calls
   * end in bursts if the database is far away.
   */
  #activity(groupId: number): Activity {
    const now = this.#clock.monotonicMs();
    const group = this.#groups.getOrInsertComputed(groupId, () => ({
      calls: 0,
      ended: 0,
      activeMs: 0,
      changedAtMs: now,
      lastEndMs: now,
      speed: 0,
      cheapInRow: 0,
      untilPrefetch: 0,
    }));
    if (group.calls > 0) group.activeMs += now - group.changedAtMs;
    group.changedAtMs = now;
    return group;
  }
}

function isCheap(group: Activity): boolean {
  return group.cheapInRow >= sample.calls;
}

function extraWaitMs(group: Activity | undefined): number {
  return group && isCheap(group) ? Math.min(extraWait.longestMs, group.speed * extraWait.msPerThousand) : 0;
}
