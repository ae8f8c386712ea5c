/** Judges a rate by the times at which calls have reached an API. */
import type { Test } from 'tap';

type Calls = ReadonlyArray<{ readonly arrivedMs: number }>;

/** Counts from the start, because a busy machine can only delay arrivals, and so crowd a later second. */
export function assertNoCallAhead(t: Test, calls: Calls, beganMs: number, perSecond: number): void {
  const arrivals = calls.map(({ arrivedMs }) => arrivedMs - beganMs);
  const early = arrivals.sort((a, b) => a - b).filter((ms, at) => ms < Math.floor(at / perSecond) * 1000);
  t.strictSame(early, [], `none of ${arrivals.length} calls arrives before the limit admits it`);
}
