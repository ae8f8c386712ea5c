/**
 * Converts times of the database to this process's monotonic clock. A claim begins after it was sent, and ends before its result
 * arrives. So each claim bounds the offset of the clocks from both sides, and the least delayed claims give the best bounds.
 */

/** Clocks that NTP corrects drift by a millisecond at most in this time. */
const recentMs = 2_000;

export interface ClaimTimes {
  /** By the monotonic clock. */
  readonly sentAtMs: number;
  readonly arrivedAtMs: number;
  /** By the database's clock. */
  readonly beganAtMs: number;
  readonly endedAtMs: number;
}

interface Bound {
  readonly offsetMs: number;
  readonly atMs: number;
}

export class DatabaseTime {
  /** In both lists, the first bound is the oldest and the best. */
  #lower: Bound[] = [];
  #upper: Bound[] = [];

  claimed({ sentAtMs, arrivedAtMs, beganAtMs, endedAtMs }: ClaimTimes): void {
    const [lowerMs, upperMs] = [endedAtMs - arrivedAtMs, beganAtMs - sentAtMs];
    // A bound outside the new ones is either worse, or wrong since a clock has jumped.
    const isUseful = ({ offsetMs, atMs }: Bound) =>
      arrivedAtMs - atMs < recentMs && lowerMs < offsetMs && offsetMs < upperMs;
    this.#lower = [...this.#lower.filter(isUseful), { offsetMs: lowerMs, atMs: arrivedAtMs }];
    this.#upper = [...this.#upper.filter(isUseful), { offsetMs: upperMs, atMs: arrivedAtMs }];
  }

  /** For a start: from then on, the database's clock has surely reached this time. */
  latestMs(databaseMs: number): number {
    return databaseMs - (this.#lower[0]?.offsetMs ?? -Infinity);
  }

  /** For an end: until then, the database's clock has surely not reached this time. */
  earliestMs(databaseMs: number): number {
    return databaseMs - (this.#upper[0]?.offsetMs ?? Infinity);
  }
}
