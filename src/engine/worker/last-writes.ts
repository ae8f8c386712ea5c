/**
 * When this worker last wrote a paced call to each target, by the monotonic clock. A limiter sees real writes, and not booked
 * starts. So after a late call, the next one waits too (`permit.ts`).
 */

/** A write matters for one gap, and few targets have one in that time. */
const maxTargets = 10_000;

export class LastWrites {
  readonly #atMs = new Map<string, number>();

  atMs(target: string): number {
    return this.#atMs.get(target) ?? -Infinity;
  }

  note(target: string, nowMs: number): void {
    if (this.#atMs.size >= maxTargets) this.#atMs.clear();
    this.#atMs.set(target, nowMs);
  }
}
