/**
 * Counts the throttles in a row without Retry-After under a pace. Only reports read the count (sql/reports/remedies.sql). If one
 * endpoint has spent a quota of its own, most of its throttles close nothing, so `in_row` of the target misses them.
 */
import { isSuccess } from '../blame.ts';
import type { Call, Target } from '../state.ts';

const many = 5;

/** Calls to other endpoints succeed in between. So after many throttles, only the success of a throttled job ends the count. */
export function countBareThrottles(before: number, { until, pace_since }: Target, calls: readonly Call[]): number {
  let count = before;
  for (const { row, throttles, admittedMs } of calls) {
    if (row.throttle === null) {
      if (isSuccess(row) && (count < many || throttles > 0 || row.step === 'live')) count = 0;
    } else if (row.throttle.header !== null) count = 0;
    // A call that was already in flight says nothing new.
    else if (admittedMs >= Math.max(until, pace_since ?? Infinity)) count = Math.min(many, count + 1);
  }
  return count;
}
