/**
 * Remembers when this worker last sent an evenly spaced call to each target.
 *
 * Suppose that calls are due every 100 ms, and one leaves 30 ms late. If the next one left on time, the API would see a
 * gap of only 70 ms, and might refuse it. So `permit.ts` counts the gap from the real write to the socket, which this
 * class keeps by the monotonic clock.
 */

/** The map is cleared at this size. That loses little, because an entry matters only until the next call is due. */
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
