/**
 * A worker that claims only when src/engine/worker/claim-loop.ts would. It never polls, so a poll cannot hide a lost wake-up.
 */

import type { Database } from '../../../src/db/database.ts';
import { type Claim, type ClaimRequest, claimJobs } from '../../../src/engine/claim/claim-jobs.ts';
import type { ClaimedJob } from '../../../src/engine/jobs/job.ts';

const never = Number.POSITIVE_INFINITY;

export class Worker {
  readonly id: string;
  readonly slots: number;
  readonly held = new Set<ClaimedJob>();
  /** The live calls that wait in this worker. They need no slot. */
  readonly tickets = new Set<string>();
  #claimsAtUs = 0;
  #wantsMore = true;
  #memory: Claim['memory'] | undefined;

  constructor(id: string, slots: number) {
    this.id = id;
    this.slots = slots;
  }

  get hasFreeSlot(): boolean {
    return this.held.size < this.slots;
  }

  get claimsAtUs(): number {
    return this.hasFreeSlot || this.tickets.size > 0 ? this.#claimsAtUs : never;
  }

  wake(): void {
    this.#wantsMore = true;
    this.#claimsAtUs = 0;
  }

  release(job: ClaimedJob): void {
    this.held.delete(job);
    if (this.#wantsMore) this.#claimsAtUs = 0;
  }

  async claim(database: Database, nowUs: number): Promise<Claim> {
    const claim = await this.tryClaim(database);
    this.#memory = claim.memory;
    for (const job of claim.jobs) if (!this.tickets.delete(job.jobId)) this.held.add(job);
    this.#wantsMore = claim.more || claim.short;
    const again = (claim.more && (this.hasFreeSlot || claim.jobs.length > 0)) || (claim.short && claim.jobs.length > 0);
    const pauseMs = again ? 0 : claim.busy ? 2 : Math.max(0.5, claim.nextInMs ?? never);
    this.#claimsAtUs = nowUs + Math.ceil(pauseMs * 1000);
    return claim;
  }

  /** A claim that the worker does not remember, for a transaction that is rolled back. */
  tryClaim(database: Database): Promise<Claim> {
    return claimJobs(database, this.#request);
  }

  get #request(): ClaimRequest {
    const ids = [...this.held].map(({ groupId }) => groupId);
    const groups = [...new Set(ids)].map((groupId) => ({
      groupId,
      slots: ids.filter((id) => id === groupId).length,
      prefetch: 0,
    }));
    return {
      workerId: this.id,
      slots: this.slots - this.held.size,
      groups,
      ...(this.tickets.size > 0 && { tickets: () => [...this.tickets] }),
      ...(this.#memory && { memory: this.#memory }),
    };
  }
}
