/**
 * Quotas that an upstream reports in the headers of its responses (`rate_headers`).
 *
 * A response says how many more calls the upstream takes. It may not include calls that started after the one that it answers.
 * So at most that many later calls may be in flight. If nothing is left, the target is closed until its quota is full again.
 */
import type { Call, Target } from './state.ts';

/** The order of the calls can differ from the order of their admission, by the length of a permit. */
const longestPermitMs = 1_000;
const largestInteger = 2 ** 31 - 1;

/** @param slots of the fleet. A larger quota holds no call back. */
export function noteQuota(target: Target, host: Target, { row, nowMs, admittedMs, jobId }: Call, slots: number): void {
  const { calls, size, resetMs, header } = row.quota!;
  // The wait for the first response (`fn.expect_quota`) also ends with a success that reports no quota.
  host.quota_until = null;
  if (resetMs === 0) return;
  if (target.quota_until === null && calls >= slots) return;
  // The upstream may have processed this call before the call that reported less quota.
  const isOlder = (target.quota_until ?? 0) > nowMs && admittedMs < (target.quota_at ?? 0);
  if (isOlder && calls >= (target.quota_left ?? Infinity)) return;
  target.quota_left = calls;
  target.quota_size = size ?? Math.max(target.quota_size ?? 0, Math.min(calls + 1, largestInteger));
  target.quota_until = calls < slots ? nowMs + resetMs : null;
  target.quota_at = nowMs;
  target.quota_from = admittedMs - longestPermitMs;
  if (calls > 0 || target.until >= nowMs + resetMs) return;
  Object.assign(target, {
    until: nowMs + resetMs,
    reason: 'quota_used',
    status: row.status,
    header,
    job_id: jobId,
    at: nowMs,
  });
}
