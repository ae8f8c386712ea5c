/**
 * A worker that also reports how its lanes use its slots, prefetches the jobs of fast groups, and may have little memory.
 * A prefetched job starts at once and needs no slot, and every call counts as a success. That is enough to vary the requests.
 */
import type { Database } from '../../../../src/db/database.ts';
import type { Claim, ClaimRequest } from '../../../../src/engine/io/claim/claim-jobs.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import type { ClaimedCall } from '../../../../src/engine/worker/claimed-calls.ts';
import { SlotShares } from '../../../../src/engine/worker/slot-shares.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { settleRow } from '../../../support/claims.ts';
import { Worker } from '../worker.ts';

const fastMs = 100;

interface Traits {
  nowMs(): number;
  /** For each group whose last call was fast. */
  readonly prefetchSize: number;
  readonly bytes: number;
}

export class SharingWorker extends Worker {
  readonly #traits: Traits;
  readonly #shares: SlotShares;
  readonly #startsAtMs = new Map<ClaimedJob, number>();
  readonly #prefetching = new Set<number>();

  constructor(id: string, slots: number, listens: boolean, traits: Traits) {
    super(id, slots, listens);
    this.#traits = traits;
    this.#shares = new SlotShares({ ...systemClock, monotonicMs: traits.nowMs }, slots);
  }

  override get hasFreeSlot(): boolean {
    return this.#inSlots.length < this.slots;
  }

  override async claim(database: Database, nowUs: number): Promise<Claim> {
    const claim = await super.claim(database, nowUs);
    for (const job of claim.jobs.filter((each) => this.held.has(each))) {
      const aheadMs = job.startsAtMs === null ? 0 : (Math.round(job.startsAtMs * 1000) - nowUs) / 1000;
      this.#startsAtMs.set(job, this.#traits.nowMs() + aheadMs);
      this.#shares.taken(job);
    }
    return claim;
  }

  override release(job: ClaimedJob): void {
    const ms = this.#traits.nowMs() - (this.#startsAtMs.get(job) ?? Number.POSITIVE_INFINITY);
    super.release(job);
    // A live call, or one that was recalled before its start.
    if (ms < 0) return;
    this.#shares.ended(job, settleRow(job, { sentAfterMs: 0, endedAfterMs: ms }), 0);
    this.#prefetching[ms < fastMs && this.#traits.prefetchSize > 0 ? 'add' : 'delete'](job.groupId);
  }

  protected override hasDemand(): boolean {
    return super.hasDemand() || [...this.#prefetching].some((groupId) => this.#prefetchOf(groupId) > 0);
  }

  protected override request(): ClaimRequest {
    const used = this.#inSlots.map(({ groupId }) => groupId);
    const groups = [...new Set([...used, ...this.#prefetching])].map((groupId) => ({
      groupId,
      slots: used.filter((id) => id === groupId).length,
      prefetch: this.#prefetchOf(groupId),
    }));
    const calls = [...this.held].map(
      (job) => ({ job, permit: { startsAtMs: this.#startsAtMs.get(job)! } }) as ClaimedCall,
    );
    return {
      ...super.request(),
      slots: Math.max(0, this.slots - used.length),
      groups,
      bytes: this.#traits.bytes,
      shares: () => this.#shares.describe([...this.#prefetching], calls),
    };
  }

  get #inSlots(): ClaimedJob[] {
    return [...this.held].filter(({ prefetched }) => !prefetched);
  }

  #prefetchOf(groupId: number): number {
    if (!this.#prefetching.has(groupId)) return 0;
    const waiting = [...this.held].filter((job) => job.prefetched && job.groupId === groupId).length;
    return Math.max(0, this.#traits.prefetchSize - waiting);
  }
}
