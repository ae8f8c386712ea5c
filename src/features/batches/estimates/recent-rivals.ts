/**
 * Shares the busy lanes that one estimate has read with the next estimates of its tenant. Beside 1,000 lanes, that read costs
 * PostgreSQL as much as the rest of a poll, and all small batches get nearly the same result.
 * An estimate is as old as the lanes that it uses, so poll-memory.ts still bounds its age.
 */

/** When a read began, by the database's clock, and the version of the definitions then. */
export interface Moment {
  readonly at: Date;
  readonly version: number;
}

export interface Rivals<Lane> extends Moment {
  readonly lanes: readonly Lane[];
}

/** An estimate loses up to this much of the time in which polls may reuse it. */
const maxAgeMs = 1_000;

export class RecentRivals<Lane> {
  /** By tenant, the oldest first. */
  readonly #reads = new Map<string, Rivals<Lane>>();

  recall(tenant: string, now: Moment): Rivals<Lane> | undefined {
    const read = this.#reads.get(tenant);
    return read !== undefined && isStillTrue(read, now) ? read : undefined;
  }

  remember(tenant: string, read: Rivals<Lane>): void {
    this.#reads.delete(tenant);
    for (const [other, old] of this.#reads) {
      if (isStillTrue(old, read)) break;
      this.#reads.delete(other);
    }
    this.#reads.set(tenant, read);
  }
}

function isStillTrue(read: Moment, now: Moment): boolean {
  return read.version === now.version && read.at <= now.at && now.at.getTime() - read.at.getTime() < maxAgeMs;
}
