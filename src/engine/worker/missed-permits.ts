/**
 * Adapts the next claims after a call has missed its permit.
 *
 * Suppose that a permit lasts 40 ms, but the call needs 100 ms to connect. The call is not sent, and its job returns
 * without spending an attempt. So it could miss for ever, unless the next try differs:
 * - The worker asks for 1.5 times the needed time, here 150 ms. The claim grants half of the limit's period at most.
 *   Longer permits let a token bucket send larger bursts, so a bucket gets them only after a second miss in a row.
 * - If the claim grants less than that, and large bodies use up the permit, the next claims take fewer bytes.
 *
 * The worker remembers the 150 ms for the job's lane and group. Such an entry is a *trace*. It ends when calls of that
 * lane or group are quick again.
 */
import type { LongerPermits, PermitsById } from '../io/claim/claim-jobs.ts';
import type { ClaimedJob } from '../model/jobs/job.ts';

/** The next call may be slower than the measured one. */
const headroom = 1.5;
/** A miss counts as needing at most this time or twice its permit, because a process may just have been frozen once. */
const maxFirstNeedMs = 1_000;
/**
 * A group's trace follows the slowest call of the current span and of the one before. A span lasts at least this long.
 */
const spanMs = 1_000;
/** Each claim sends all traces, so their number is limited. A lane that loses its trace still has that of its group. */
const maxTraces = 256;
/**
 * Two misses of a lane count as "in a row" within this time. A lane keeps its turn after a first miss, so its next try
 * comes sooner, even if its calls are spaced far apart.
 */
const inRowMs = 120_000;
/** Bounds the lanes whose first miss is remembered. It is more than a worker has slots. */
const maxFirstMisses = 10_000;
/**
 * Every rate limit can grant a permit this long: half of the shortest period. A permit at the end of a fixed window is
 * shorter, but the next window grants a full one.
 */
const lowestCapMs = 500;
/** Fewer bytes would not make a claim faster. */
const smallClaimBytes = 64 * 1024;
/** Claims get their usual size back if the group that needs small ones has had no job for this time. */
const keepSizeMs = 60_000;

type Job = Pick<ClaimedJob, 'groupId' | 'laneId' | 'permitMs'>;

interface GroupTrace {
  readonly sinceMs: number;
  /** The permit for the slowest call since then, and for that of the span before. */
  readonly currentMs: number;
  readonly previousMs: number;
}

interface ClaimSize {
  readonly bytes: number;
  /** How long the bodies of a claim may take. */
  readonly budgetMs: number;
  /** The group whose permits need this, and the time of its last job. */
  readonly groupId: number;
  readonly neededAtMs: number;
}

export class MissedPermits {
  readonly #all = new Traces();
  /** Only the misses that followed an earlier miss of their lane. Token buckets use these traces. */
  readonly #repeated = new Traces();
  /** By lane: the time of its first miss since its last call. */
  readonly #firstMissAtMs = new Map<number, number>();
  /** The reduced size of claims, if any. It applies to all lanes, because the jobs of a claim arrive together. */
  #size: ClaimSize | undefined;
  /** The part of a claim's time that fewer bytes cannot save, such as the way to the database. */
  #smallClaimMs = 0;

  /** undefined: the usual permits suffice. */
  get permits(): LongerPermits | undefined {
    if (!this.#repeated.isEmpty) return { ...this.#all.permits, buckets: this.#repeated.permits };
    return this.#all.isEmpty ? undefined : this.#all.permits;
  }

  /** For the bodies of one claim. undefined: as usual. */
  get maxBytes(): number | undefined {
    return this.#size?.bytes;
  }

  /** @param neededMs the permit with which the call would have left */
  missed(job: Job, neededMs: number, nowMs: number): void {
    this.#all.missed(job, neededMs, nowMs);
    if (job.permitMs === null) return;
    const firstAtMs = this.#firstMissAtMs.get(job.laneId) ?? -Infinity;
    if (nowMs - firstAtMs > inRowMs) remember(this.#firstMissAtMs, job.laneId, nowMs, maxFirstMisses);
    // One stall makes many calls miss. So a miss counts as the second only if its call was claimed after the first
    // miss.
    else if (nowMs - neededMs >= firstAtMs) this.#repeated.missed(job, neededMs, nowMs);
  }

  /** A call has left in time. @param usualMs the permit that the worker asks for without a trace */
  sent(job: Job, neededMs: number, nowMs: number, usualMs: number): void {
    this.#firstMissAtMs.delete(job.laneId);
    this.#all.sent(job, neededMs, nowMs, usualMs);
    this.#repeated.sent(job, neededMs, nowMs, usualMs);
  }

  /** Adjusts the size of the next claims, after a claim has brought these jobs with `bytes` of bodies in `tookMs`. */
  claimed(jobs: readonly Job[], bytes: number, tookMs: number, nowMs: number): void {
    // A claim with few bytes shows the fixed part of a claim's time. The rest of `tookMs` is due to the bodies.
    if (bytes < smallClaimBytes / 2) this.#smallClaimMs = tookMs;
    // A very high value may come from one slow claim. Drop it, because another small claim may never come to correct
    // it.
    else if (this.#smallClaimMs >= lowestCapMs) this.#smallClaimMs = 0;
    const bodiesMs = tookMs - this.#smallClaimMs;
    // The bytes that would arrive in this time at the speed of this claim, but at most twice as many as it had.
    const bytesWithin = (budgetMs: number) =>
      Math.max(smallClaimBytes, Math.floor(bytes * Math.min(2, budgetMs / Math.max(1, bodiesMs))));
    const cramped = bodiesMs > 0 ? jobs.find((job) => this.#needsSmallerClaims(job, bodiesMs)) : undefined;
    if (cramped !== undefined) {
      // Shrink the claims, so that their bodies take a quarter of the time that the permit leaves.
      const budgetMs = this.#msForBodies(cramped) / 4;
      this.#size = { bytes: bytesWithin(budgetMs), budgetMs, groupId: cramped.groupId, neededAtMs: nowMs };
    } else if (this.#size !== undefined) {
      // Let the claims grow again, and lift the bound once its group has no more jobs.
      const size = this.#size;
      const neededAtMs = jobs.some(({ groupId }) => groupId === size.groupId) ? nowMs : size.neededAtMs;
      const grown = { ...size, bytes: Math.max(size.bytes, bytesWithin(size.budgetMs)), neededAtMs };
      this.#size = nowMs - neededAtMs < keepSizeMs ? grown : undefined;
    }
  }

  /**
   * Whether the job got a shorter permit than the worker asked for, and the bodies used over half of the time that it
   * leaves.
   */
  #needsSmallerClaims(job: Job, bodiesMs: number): boolean {
    if (job.permitMs === null || job.permitMs >= this.#all.wantedMs(job)) return false;
    return bodiesMs > this.#msForBodies(job) / 2;
  }

  #msForBodies({ permitMs }: Job): number {
    return Math.max(lowestCapMs, permitMs ?? 0) - this.#smallClaimMs;
  }
}

/** The longer permits that some misses ask for. */
class Traces {
  /** New lanes of a group probably have the same delay. */
  readonly #groups = new Map<number, GroupTrace>();
  /** Until a lane's next call leaves, because its next turn may come after many calls of other lanes. */
  readonly #lanes = new Map<number, number>();

  get isEmpty(): boolean {
    return this.#groups.size + this.#lanes.size === 0;
  }

  get permits(): PermitsById {
    const groups = [...this.#groups].map(([id, trace]) => [id, permitOf(trace)]);
    return { groups: Object.fromEntries(groups), lanes: Object.fromEntries(this.#lanes) };
  }

  wantedMs({ groupId, laneId }: Job): number {
    return Math.max(permitOf(this.#groups.get(groupId)), this.#lanes.get(laneId) ?? 0);
  }

  missed({ groupId, laneId, permitMs }: Job, neededMs: number, nowMs: number): void {
    if (permitMs === null) return;
    const wantedMs = Math.ceil(headroom * Math.min(neededMs, Math.max(maxFirstNeedMs, 2 * permitMs)));
    const currentMs = Math.max(wantedMs, permitOf(this.#groups.get(groupId)));
    remember(this.#groups, groupId, { sinceMs: nowMs, currentMs, previousMs: 0 });
    remember(this.#lanes, laneId, currentMs);
  }

  sent({ groupId, laneId }: Job, neededMs: number, nowMs: number, usualMs: number): void {
    this.#lanes.delete(laneId);
    const last = this.#groups.get(groupId);
    if (last === undefined) return;
    const wantedMs = Math.ceil(headroom * neededMs);
    const trace =
      nowMs - last.sinceMs < spanMs
        ? { ...last, currentMs: Math.max(last.currentMs, wantedMs) }
        : { sinceMs: nowMs, currentMs: wantedMs, previousMs: last.currentMs };
    if (permitOf(trace) > usualMs) this.#groups.set(groupId, trace);
    else this.#groups.delete(groupId);
  }
}

function permitOf(trace: GroupTrace | undefined): number {
  return trace === undefined ? 0 : Math.max(trace.currentMs, trace.previousMs);
}

/** Drops the trace with the oldest miss if there are too many. */
function remember<Trace>(traces: Map<number, Trace>, id: number, trace: Trace, max = maxTraces): void {
  traces.delete(id);
  traces.set(id, trace);
  if (traces.size > max) traces.delete(traces.keys().next().value!);
}
