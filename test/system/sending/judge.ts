/** Judges a lane by the times at which its calls reached the API, in milliseconds since its jobs could start. Pure. */
import type { Case } from './cases.ts';

/** What the machine may add. */
export interface Tolerance {
  /** To the wait for a call that has quota. */
  readonly waitMs: number;
  /** To the time between the start of a call and its entry in the log. */
  readonly travelMs: number;
}

/** @param waitingAtMs the present time, if jobs still wait */
export function findStandstill(
  each: Case,
  arrivals: readonly number[],
  { waitMs }: Tolerance,
  waitingAtMs?: number,
): string | undefined {
  const { limit, per } = each.changedTo ?? each;
  // Sluice does not promise the last tenth of a quota.
  const periodMs = 1100 * per;
  const gapMs = each.pace === 'even' ? periodMs / limit : 0;
  const times = waitingAtMs === undefined ? arrivals : [...arrivals, waitingAtMs];
  for (const [nth, atMs] of times.entries()) {
    const dueMs = Math.max(nth < 1 ? 0 : times[nth - 1]! + gapMs, nth < limit ? 0 : times[nth - limit]! + periodMs);
    if (atMs > dueMs + waitMs) return `standstill: call ${nth + 1} had quota for ${Math.round(atMs - dueMs)} ms`;
    if (atMs > 2 * ((nth * periodMs) / limit + waitMs)) return `less than half of the quota, up to call ${nth + 1}`;
  }
  return undefined;
}

export function findExcess(each: Case, arrivals: readonly number[], { travelMs }: Tolerance): string | undefined {
  for (const [first, firstMs] of arrivals.entries()) {
    for (let last = first + 1; last < arrivals.length; last++) {
      const spanMs = arrivals[last]! - Math.max(0, firstMs - travelMs);
      const bound = boundOf(each, spanMs) + (each.changedTo ? boundOf({ ...each, ...each.changedTo }, spanMs) : 0);
      if (last - first + 1 > bound)
        return `broken bound: calls ${first + 1} to ${last + 1} in ${Math.round(spanMs)} ms`;
    }
  }
  return undefined;
}

/** The promise of docs/reference/guarantees.md, with a burst of `limit` and a permit of half a period. */
function boundOf({ algorithm, limit, per }: Case, spanMs: number): number {
  const periods = spanMs / (1000 * per);
  if (algorithm === 'token_bucket') return limit * (1.5 + periods);
  return limit * (Math.ceil(periods) + (algorithm === 'fixed_window' ? 1 : 0));
}
