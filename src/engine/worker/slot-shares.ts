/**
 * Keeps the slow calls of one account or tenant from taking the worker slots that others at the same upstream need.
 *
 * Suppose that the calls of one account take 10 s, and the calls of another take 50 ms. Each account has its own lane,
 * and the slow lane would soon fill all 32 slots. This class measures the calls, and tells each claim the share that
 * slow lanes may use (sql/claim/4-visit/slow-lanes.sql). The slow lanes get at most 24 of the 32 slots, and fewer if
 * the fast lanes need more. The worker reports its jobs with `taken` and `ended`, and each claim reads `describe`.
 */
import type { Clock } from '../../system/clock.ts';
import type { SettleRow } from '../decisions/outcome/settle-row.ts';
import type { Shares, SlowLanes } from '../io/claim/claim-jobs.ts';
import type { ClaimedJob } from '../model/jobs/job.ts';
import type { ClaimedCall } from './claimed-calls.ts';

/** A shorter call never counts as slow. `fn.slow_s` has the same value. */
const shortestSlowMs = 250;
/** Calls of one API differ in length, so only a much longer one counts as slow. */
const slowFactor = 8;
/** Lanes are counted in periods of this length. A lane counts if it had a call in the current or the last period. */
const periodMs = 15_000;
/** The use of slots is an average over about this time. */
const averageMs = 2_000;
const maxCountedLanes = 10_000;

interface Period {
  readonly beganMs: number;
  readonly fastLanes: Set<number>;
  readonly slowLanes: Set<number>;
  fastest: { readonly ms: number; readonly laneId: number } | null;
}

/** The measurements of one upstream. */
interface Use {
  periods: readonly [current: Period, last: Period];
  /** Slots that fast calls used on average, at `atMs`. */
  fastSlots: number;
  atMs: number;
}

export class SlotShares {
  readonly #clock: Clock;
  readonly #size: number;
  /** Only upstreams whose jobs have had partition keys, or several tenants. */
  readonly #uses = new Map<string, Use>();
  /** By upstream. */
  readonly #firstTenants = new Map<string, string>();

  constructor(clock: Clock, size: number) {
    this.#clock = clock;
    this.#size = size;
  }

  /** Begins to measure an upstream once its jobs have a partition key or a second tenant, and so several lanes. */
  taken({ upstream, partitionKey, tenant }: ClaimedJob): void {
    if (this.#uses.has(upstream)) return;
    const firstTenant = this.#firstTenants.getOrInsert(upstream, tenant);
    if (partitionKey === null && tenant === firstTenant) return;
    const nowMs = this.#clock.monotonicMs();
    this.#uses.set(upstream, { periods: [newPeriod(nowMs), newPeriod(nowMs)], fastSlots: 0, atMs: nowMs });
  }

  ended(
    { upstream, laneId }: ClaimedJob,
    { sentAfterMs, endedAfterMs, outcome }: SettleRow,
    bookedWaitMs: number,
  ): void {
    const use = this.#uses.get(upstream);
    if (use === undefined || endedAfterMs === null || outcome === null) return;
    const ms = endedAfterMs - (sentAfterMs ?? bookedWaitMs);
    const [period] = this.#aged(use).periods;
    // Only a success can be the fastest call, because an API refuses quickly even if its real work is slow.
    if (outcome === 'success' && ms < (period.fastest?.ms ?? Infinity)) period.fastest = { ms, laneId };
    const isSlow = ms >= slowFromMs(use);
    // A call of 100 ms has used 0.05 slots on average over 2 s.
    if (!isSlow) use.fastSlots += ms / averageMs;
    const lanes = isSlow ? period.slowLanes : period.fastLanes;
    if (lanes.size < maxCountedLanes) lanes.add(laneId);
  }

  /**
   * Tells the next claim how the lanes use this worker's slots.
   * @param prefetching the groups (queues at an upstream) whose calls are so fast that their jobs are claimed ahead
   */
  describe(prefetching: readonly number[], calls: Iterable<ClaimedCall>): Shares {
    const nowMs = this.#clock.monotonicMs();
    // Find the upstreams with slow calls, among the ended calls and the running ones.
    const hasSlowCalls = new Set<string>();
    for (const [name, use] of this.#uses) {
      if (this.#aged(use).periods.some(({ slowLanes }) => slowLanes.size > 0)) hasSlowCalls.add(name);
    }
    for (const {
      job: { step, upstream },
      permit,
    } of calls) {
      if (step === 'live' || nowMs - permit.startsAtMs < shortestSlowMs) continue;
      const use = this.#uses.get(upstream);
      if (use !== undefined && nowMs - permit.startsAtMs >= slowFromMs(use)) hasSlowCalls.add(upstream);
    }
    // Compute the share of their slow lanes.
    const slow: Shares['slow'] = {};
    for (const name of hasSlowCalls) {
      const lanes = this.#slowLanesOf(this.#uses.get(name));
      if (lanes !== null) slow[name] = lanes;
    }
    const lanes: Shares['lanes'] = {};
    // Count the jobs of each lane, and note the age of its oldest call, which comes first in `calls`.
    for (const { job, permit } of calls) {
      const { laneId, groupId, upstream } = job;
      if (job.step === 'live') continue;
      if (prefetching.includes(groupId) && !Object.hasOwn(slow, upstream)) continue;
      const { jobs = 0, seconds = Math.max(0, nowMs - permit.startsAtMs) / 1000 } = lanes[laneId] ?? {};
      lanes[laneId] = { jobs: jobs + 1, seconds };
    }
    return { prefetching: Object.fromEntries(prefetching.map((groupId) => [groupId, 1])), lanes, slow };
  }

  /** null: no call has succeeded lately, so no lane is slower than another. */
  #slowLanesOf(use: Use | undefined): SlowLanes | null {
    const fastest = use === undefined ? null : fastestOf(use);
    if (use === undefined || fastest === null) return null;
    const count = (lanes: 'fastLanes' | 'slowLanes') => Math.max(1, ...use.periods.map((period) => period[lanes].size));
    const equalShare = count('slowLanes') / (count('slowLanes') + count('fastLanes'));
    // The slow lanes leave twice what the fast ones use, so that those can grow. If fast calls use 8 of 32 slots, the
    // share is 1/2. It is at least `equalShare`, which gives each lane the same, but never above 3/4.
    const share = Math.min(3 / 4, Math.max(equalShare, 1 - (2 * use.fastSlots) / this.#size));
    return { fromS: slowFromMs(use) / 1000, fastest: fastest.laneId, share };
  }

  /** Lets the averages and periods age. */
  #aged(use: Use): Use {
    const nowMs = this.#clock.monotonicMs();
    use.fastSlots *= Math.exp((use.atMs - nowMs) / averageMs);
    use.atMs = nowMs;
    const ageMs = nowMs - use.periods[0].beganMs;
    if (ageMs >= periodMs) use.periods = [newPeriod(nowMs), ageMs < 2 * periodMs ? use.periods[0] : newPeriod(nowMs)];
    return use;
  }
}

function newPeriod(beganMs: number): Period {
  return { beganMs, fastLanes: new Set(), slowLanes: new Set(), fastest: null };
}

function fastestOf({ periods: [{ fastest: current }, { fastest: last }] }: Use): Period['fastest'] {
  return (current?.ms ?? Infinity) <= (last?.ms ?? Infinity) ? current : last;
}

function slowFromMs(use: Use): number {
  return Math.max(shortestSlowMs, slowFactor * (fastestOf(use)?.ms ?? 0));
}
