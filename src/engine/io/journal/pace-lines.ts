/**
 * Keeps the log short while Sluice searches for the pace that an API accepts.
 *
 * For example, 429s lower a pace to 30 calls a second, and that first change is logged at once. The search then makes
 * many adjustments. A later one is logged only at the periodic `flush`, and only if it differs from the last line by a
 * factor of 1.5: 25 a second is not logged, but 18 is. A changed limit on the calls in flight is logged at once.
 */
import type { LoweredPace } from '../../model/windows/pace-in-force.ts';

/** The number of remembered upstreams and partitions. The oldest one is removed first. */
const maxRemembered = 1_000;
/** Smaller changes are the usual probing around the rate. */
const notableFactor = 1.5;
/** After this time without a refusal, the next one is news again. */
const forgetAfterMs = 3_600_000;

export class PaceLines {
  readonly #paces = new Map<string, { latest: LoweredPace; loggedPerSecond: number; atMs: number }>();

  /** Returns whether to log it now. */
  note(pace: LoweredPace, nowMs: number): boolean {
    // The jobs without a partition key have a single space as their key, which `trim` removes.
    const key = `${pace.upstream}/${pace.partition_key.trim()}`;
    const known = this.#paces.get(key);
    if (known === undefined && this.#paces.size >= maxRemembered) this.#paces.delete(this.#paces.keys().next().value!);
    this.#paces.set(key, { latest: pace, loggedPerSecond: known?.loggedPerSecond ?? pace.per_second, atMs: nowMs });
    return known === undefined || known.latest.max_in_flight !== pace.max_in_flight;
  }

  /** Whether this process has lately lowered a pace that covers the job. */
  covers({ upstream, partitionKey }: { readonly upstream: string; readonly partitionKey: string | null }): boolean {
    return this.#paces.has(`${upstream}/`) || this.#paces.has(`${upstream}/${partitionKey ?? ''}`);
  }

  /** Returns the paces to log now. */
  flush(nowMs: number): LoweredPace[] {
    const changed: LoweredPace[] = [];
    for (const [key, known] of this.#paces) {
      const ratio = known.latest.per_second / known.loggedPerSecond;
      if (Math.max(ratio, 1 / ratio) >= notableFactor) {
        known.loggedPerSecond = known.latest.per_second;
        changed.push(known.latest);
      }
      if (nowMs - known.atMs >= forgetAfterMs) this.#paces.delete(key);
    }
    return changed;
  }
}
