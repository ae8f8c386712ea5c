/**
 * Quotas that an upstream reports in the headers of its responses (`rate_headers`). The target keeps the newest report for all
 * replicas: how much is left, and until when. sql/targets/quota.sql derives from it how many calls may start.
 *
 * Responses arrive in any order. If two calls overlapped, the lower report is the newer one.
 */
import type { QuotaLeft } from '../outcome/rate-headers.ts';
import { type CallTimes, guessedEndMs, windowAfter } from './quota-window.ts';
import { type Call, type QuotaMemory, startOf, type Target, type TokensLeft } from './state.ts';

/** The order of the calls can differ from the order of their admission, by the length of a permit. */
const maxPermitMs = 1_000;
/** A fleet leases jobs beyond its slots: it claims them ahead, and writes their outcomes late. */
const maxCallsBeyondSlots = 2_000;
/** A later call than this after a reset also sees what a bucket has gained since. */
const promptMs = 250;
/** A faster call can ask after each reset, and costs little of a window. */
const slowCallMs = 150;
/** A reset counts as full from this share on, because tokens are converted into calls of different costs. */
const fullShare = 0.9;
/** To expect a full reset wrongly costs many refusals. A sliding window can look full at one reset, and not at the next. */
const doubtMs = 600_000;

/** The fleet can overrun this quota only if it has more slots than this. With fewer, the target needs no row. */
export function slotsToOverrun({ calls }: QuotaLeft): number {
  return calls - maxCallsBeyondSlots;
}

/** @param slots of the fleet */
export function noteQuota(target: Target, host: Target, call: Call, slots: number): void {
  const { row, admittedMs, nowMs } = call;
  const startMs = startOf(call);
  // Errors often come from a proxy, so their lack of a report says nothing.
  if (row.quota === null && (row.throttle !== null || (row.status ?? 500) >= 500)) return;
  // The first call has asked (`fn.expect_quota`).
  forget(host);
  // A resume or a new address has ended the quota, or the call that asked after the reset got no report.
  if (target.quota_until === null || (row.quota === null && startMs >= target.quota_until)) forget(target);
  if (row.quota === null) return;
  const times = { startMs, endedMs: Math.min(nowMs, Math.ceil(admittedMs + (row.endedAfterMs ?? Infinity))) };
  const amounts = newestAmounts(target, row.quota, times);
  if (amounts === null) return;
  const memory = memoryAfter(target, call, times);
  if (slots > slotsToOverrun(row.quota) || memory.window.followsEmpty) keep(target, amounts, memory, call, times);
  else forget(target);
}

function forget(target: Target): void {
  Object.assign(target, { quota_left: null, quota_size: null, quota_tokens: null });
  Object.assign(target, { quota_until: null, quota_at: null, quota_from: null });
  target.memory.quota = undefined;
}

interface Amounts {
  readonly left: number;
  readonly tokens: readonly TokensLeft[];
}

/** null: the target has a newer report. */
function newestAmounts(target: Target, quota: QuotaLeft, { startMs, endedMs }: CallTimes): Amounts | null {
  const left = quota.requests ?? quota.calls;
  const tokens = (quota.tokens ?? []).map(({ resetMs, ...amount }) => ({ ...amount, untilMs: endedMs + resetMs }));
  const { quota_from: fromMs, quota_at: atMs, quota_left, quota_tokens, memory } = target;
  if (fromMs === null || startMs >= Math.min(atMs!, fromMs + 2 * maxPermitMs)) return { left, tokens };
  const isOfEarlierWindow = (quota.rounded?.atMs ?? Infinity) < (memory.quota?.window.atMs ?? 0);
  if (startMs < fromMs || isOfEarlierWindow) return null;
  // The call that a trial saves is left too.
  const known = quota_left! + (memory.quota?.window.isTrial ? 1 : 0);
  const lowest = tokens.map(
    (one) => quota_tokens?.find((old) => old.limit === one.limit && old.left <= one.left) ?? one,
  );
  const isLower = left < known || lowest.some((each) => tokens.includes(each));
  return isLower ? { left: Math.min(left, known), tokens: lowest } : null;
}

function memoryAfter(
  { memory: { quota: old }, quota_until, quota_size }: Target,
  { row }: Call,
  times: CallTimes,
): QuotaMemory {
  const quota = row.quota!;
  const { calls, header } = quota;
  const size = quota.size ?? Math.max(old?.size ?? 0, calls + 1);
  const sinceResetMs = times.startMs - (quota_until ?? Infinity);
  // Tokens for less than one call count as one call.
  const wasEmpty = old !== undefined && old.window.calls <= (quota.tokens === undefined ? 0 : 1);
  const hasAsked = quota_size === 1 && sinceResetMs >= 0 && sinceResetMs < promptMs;
  const isFull = calls + 1 >= fullShare * size;
  const hasFilled = isFull && old !== undefined && old.window.calls < size / 2;
  const showsRefill = (wasEmpty || hasFilled) && hasAsked && row.throttle === null;
  const refill = showsRefill ? calls + 1 : (old?.refill ?? null);
  const raisesDoubt = showsRefill ? !isFull : calls === 0 && row.throttle !== null;
  const doubtUntilMs = raisesDoubt ? times.endedMs + doubtMs : (old?.doubtUntilMs ?? 0);
  return { window: windowAfter(old?.window, quota, times), size, refill, doubtUntilMs, header, status: row.status };
}

function keep(target: Target, { left, tokens }: Amounts, memory: QuotaMemory, call: Call, times: CallTimes): void {
  const { window, size, refill, doubtUntilMs, header, status } = memory;
  const { row, jobId } = call;
  // Retry-After takes precedence over the reset.
  const latestMs = times.endedMs + (row.throttle?.delayMs ?? Infinity);
  const until = Math.min(window.endsByMs, guessedEndMs(window), latestMs);
  target.memory.quota = memory;
  target.quota_left = window.isTrial ? Math.max(0, left - 1) : left;
  target.quota_tokens =
    tokens.length === 0 ? null : tokens.map((each) => ({ ...each, untilMs: Math.min(each.untilMs, latestMs) }));
  const expectsFull = refill !== null && refill >= fullShare * size && doubtUntilMs < until && !window.isTrial;
  const isSlow = times.endedMs - times.startMs >= slowCallMs;
  target.quota_size = expectsFull && isSlow ? Math.min(refill, size, 2 ** 31 - 1) : 1;
  target.quota_until = until;
  target.quota_at = Math.max(target.quota_at ?? 0, times.endedMs);
  target.quota_from = call.admittedMs - maxPermitMs;
  if (window.calls > 0 || row.throttle !== null || Math.max(target.until, call.nowMs) >= until) return;
  Object.assign(target, { until, reason: 'quota_used', status, header, job_id: jobId, at: times.endedMs });
}
