/**
 * Stores what an API's response headers say about its own quota (`rate_headers`), so that all workers obey it. After
 * `X-RateLimit-Remaining: 12` and `X-RateLimit-Reset: 30`, at most 12 more calls start in the next 30 s. If 0 remain,
 * all calls wait for the reset. Responses arrive in any order, so an older *report* must not replace a newer one.
 *
 * The report goes into the row of the target. `Target` in state.ts describes each column. quota-window.ts finds the
 * time of the reset, and `callsAfterReset` how many calls may follow it. sql/targets/quota.sql derives from the row how
 * many calls may start now.
 */
import type { QuotaLeft } from '../../outcome/quotas/rate-headers.ts';
import { type Call, type QuotaMemory, startOf, type Target, type TokensLeft } from '../state.ts';
import { guessedEndMs, type QuotaWindow, type Report, windowAfter } from './quota-window.ts';

/**
 * A call leaves at most this long after its admission. So two calls that were admitted within this time can reach the
 * API in either order.
 */
const maxPermitMs = 1_000;
/**
 * The workers can lease this many jobs beyond their slots, because they claim jobs ahead and write their outcomes late.
 */
const maxCallsBeyondSlots = 2_000;

/** What is left of the quota. Some APIs, as for language models, also report how many tokens are left. */
interface Amounts {
  readonly calls: number;
  readonly tokens: readonly TokensLeft[];
}

/** A call measures the refill only if it starts this soon after the reset. Later, a token bucket has gained more. */
const promptMs = 250;
/** A faster call can go alone after each reset, and wastes little of a window. */
const slowCallMs = 150;
/** A reset counts as full from this share on, because tokens are converted into calls of different costs. */
const fullShare = 0.9;
/**
 * After a reset that was not full, or a 429 for an empty quota, no full reset is expected for this long. A wrong guess
 * costs many refusals, and a sliding window can look full at one reset and not at the next.
 */
const unconfirmedMs = 600_000;
/** The largest value of the column `quota_size`. */
const maxCalls = 2 ** 31 - 1;

/**
 * The entry: changes `target` after a call.
 * @param host the row of the server that several targets share
 * @param fleetSlots how many calls all workers together can have in flight
 */
export function noteQuota(target: Target, host: Target, call: Call, fleetSlots: number): void {
  const { quota, throttle, status } = call.row;
  const mayBeFromProxy = throttle !== null || status === null || status >= 500;
  if (quota === null && mayBeFromProxy) return;
  // A new upstream waits for its first response, which may report a quota. For that, `fn.expect_quota` has put a
  // placeholder quota into the host's row. This response ends the wait.
  forgetQuota(host);
  // If a person resumes the upstream or changes its address, `quota_until` is cleared, and other columns may stay.
  if (target.quota_until === null) forgetQuota(target);
  const isAfterReset = target.quota_until !== null && startOf(call) >= target.quota_until;
  if (quota !== null) noteReport(target, toReport(call, quota), call, fleetSlots);
  else if (isAfterReset) forgetQuota(target);
}

/**
 * A report with plenty of calls left is not worth storing. With 5,000 left, the workers could exceed the quota only if
 * they had more than 3,000 slots. This returns that number.
 */
export function slotsToOverrun({ calls }: QuotaLeft): number {
  return calls - maxCallsBeyondSlots;
}

function toReport(call: Call, quota: QuotaLeft): Report {
  const { row, admittedMs, nowMs } = call;
  const endedMs = row.endedAfterMs === null ? nowMs : Math.min(nowMs, Math.ceil(admittedMs + row.endedAfterMs));
  return { quota, startMs: startOf(call), endedMs, isThrottled: row.throttle !== null };
}

function noteReport(target: Target, report: Report, call: Call, fleetSlots: number): void {
  const order = orderOf(report, target);
  if (order === 'older') return;
  let amounts = reportedAmounts(report);
  if (order === 'overlapping') {
    // A quota only falls within its window, so the lower amount is the newer one.
    const stored = storedAmounts(target);
    if (!isAnyLower(amounts, stored)) return;
    amounts = lowestAmounts(amounts, stored);
  }
  const { quota } = report;
  const window = windowAfter(target.memory.quota?.window, quota, report);
  const isWorthKeeping = fleetSlots > slotsToOverrun(quota) || window.followsEmpty;
  if (!isWorthKeeping) {
    forgetQuota(target);
    return;
  }
  const memory = { window, ...learnRefill(target, report), header: quota.header, status: call.row.status };
  storeQuota(target, amounts, memory, report, call);
  // A 429 already pauses the calls (cooldown.ts).
  if (quota.calls === 0 && !report.isThrottled) closeUntilReset(target, report, call);
}

/**
 * Updates the size of the quota and its refill from one response's headers.
 *
 * Suppose that the headers say that a quota of 100 calls is empty, and resets in 30 s. No header says how much comes
 * back: a fixed window returns all 100, and a token bucket only a few. So one call usually goes alone, and its response
 * measures that *refill*: 99 calls left show a full reset.
 * @param target the stored row, which still has the previous report
 */
function learnRefill(target: Target, report: Report): Pick<QuotaMemory, 'size' | 'refill' | 'doubtUntilMs'> {
  const { quota, isThrottled, endedMs } = report;
  const known = target.memory.quota ?? { size: 0, refill: null, doubtUntilMs: 0 };
  const leftBeforeCall = quota.calls + 1;
  const size = quota.size ?? Math.max(known.size, leftBeforeCall);
  const isFull = leftBeforeCall >= fullShare * size;
  // Calls that were left before the reset would be mistaken for a refill. So the quota must have been empty, or have
  // gone from mostly used to full.
  const showsRefill = wasEmpty(target, report) || (isFull && wasMostlyUsed(target, size));
  let { refill, doubtUntilMs: unconfirmedUntilMs } = known;
  if (isThrottled) {
    if (quota.calls === 0) unconfirmedUntilMs = endedMs + unconfirmedMs;
  } else if (wentAloneAtReset(target, report) && showsRefill) {
    refill = leftBeforeCall;
    if (!isFull) unconfirmedUntilMs = endedMs + unconfirmedMs;
  }
  return { size, refill, doubtUntilMs: unconfirmedUntilMs };
}

/**
 * How many calls may start together at the next reset: the whole refill, or one. If calls take 150 ms or more, a single
 * call wastes much of a short window. Once a reset has proved to be full, such calls therefore start together.
 */
function callsAfterReset(memory: QuotaMemory, { startMs, endedMs }: Report, resetAtMs: number): number {
  const { window, size, refill, doubtUntilMs: unconfirmedUntilMs } = memory;
  const wasFull = refill !== null && refill >= fullShare * size;
  // In a trial, the next call only tests a guess at the time of the reset (quota-window.ts).
  const isConfirmed = unconfirmedUntilMs < resetAtMs && !window.isTrial;
  const isSlow = endedMs - startMs >= slowCallMs;
  return wasFull && isConfirmed && isSlow ? Math.min(refill, size, maxCalls) : 1;
}

function wentAloneAtReset({ quota_until: resetAtMs, quota_size: allowedCalls }: Target, { startMs }: Report): boolean {
  if (resetAtMs === null || allowedCalls !== 1) return false;
  return startMs >= resetAtMs && startMs - resetAtMs < promptMs;
}

function wasEmpty({ memory }: Target, { quota }: Report): boolean {
  // Some APIs also count tokens, as language models do. A rest that is too small for one call is reported as one call.
  const callsIfEmpty = quota.tokens === undefined ? 0 : 1;
  return memory.quota !== undefined && memory.quota.window.calls <= callsIfEmpty;
}

function wasMostlyUsed({ memory }: Target, size: number): boolean {
  return memory.quota !== undefined && memory.quota.window.calls < size / 2;
}

/**
 * Whether the API wrote this report before or after the stored one. `overlapping`: the times of the calls do not say.
 */
function orderOf({ quota, startMs }: Report, target: Target): 'newer' | 'older' | 'overlapping' {
  if (target.quota_from === null) return 'newer';
  // `quota_from` is one `maxPermitMs` before the stored report's call was admitted, and `quota_at` is when it ended. A
  // call that started after that call had surely left is newer. One that started before `quota_from` is older.
  const storedAdmittedMs = target.quota_from + maxPermitMs;
  const storedSentByMs = Math.min(target.quota_at!, storedAdmittedMs + maxPermitMs);
  if (startMs >= storedSentByMs) return 'newer';
  if (startMs < target.quota_from) return 'older';
  // In between, a report that names an earlier reset belongs to an earlier window.
  const resetAtMs = quota.rounded?.atMs;
  const storedResetAtMs = target.memory.quota?.window.atMs;
  const namesEarlierReset = resetAtMs != null && storedResetAtMs != null && resetAtMs < storedResetAtMs;
  return namesEarlierReset ? 'older' : 'overlapping';
}

function reportedAmounts({ quota, endedMs }: Report): Amounts {
  const tokens = (quota.tokens ?? []).map(({ limit, left, resetMs }) => ({ limit, left, untilMs: endedMs + resetMs }));
  // `calls` also reflects the tokens that are left, which a claim checks separately.
  return { calls: quota.requests ?? quota.calls, tokens };
}

function storedAmounts({ quota_left, quota_tokens, memory }: Target): Amounts {
  return { calls: quota_left! + callsSavedForTrial(memory.quota?.window), tokens: quota_tokens ?? [] };
}

/** A trial keeps one call back, to test whether the window ends earlier than the header says (quota-window.ts). */
function callsSavedForTrial(window: QuotaWindow | undefined): number {
  return window?.isTrial ? 1 : 0;
}

function isAnyLower(reported: Amounts, stored: Amounts): boolean {
  return reported.calls < stored.calls || reported.tokens.some((tokens) => findAsLow(stored, tokens) === undefined);
}

function lowestAmounts(reported: Amounts, stored: Amounts): Amounts {
  return {
    calls: Math.min(reported.calls, stored.calls),
    tokens: reported.tokens.map((tokens) => findAsLow(stored, tokens) ?? tokens),
  };
}

function findAsLow(stored: Amounts, reported: TokensLeft): TokensLeft | undefined {
  return stored.tokens.find(({ limit: limitName, left }) => limitName === reported.limit && left <= reported.left);
}

function storeQuota(target: Target, amounts: Amounts, memory: QuotaMemory, report: Report, call: Call): void {
  const { window } = memory;
  const retryAfterMs = call.row.throttle?.delayMs ?? null;
  const capAtRetryAfter = (atMs: number): number =>
    retryAfterMs === null ? atMs : Math.min(atMs, report.endedMs + retryAfterMs);
  const resetAtMs = capAtRetryAfter(Math.min(window.endsByMs, guessedEndMs(window)));
  const tokens = amounts.tokens.map((each) => ({ ...each, untilMs: capAtRetryAfter(each.untilMs) }));
  target.memory.quota = memory;
  target.quota_left = Math.max(0, amounts.calls - callsSavedForTrial(window));
  target.quota_tokens = tokens.length === 0 ? null : tokens;
  target.quota_size = callsAfterReset(memory, report, resetAtMs);
  target.quota_until = resetAtMs;
  target.quota_at = Math.max(target.quota_at ?? 0, report.endedMs);
  // Running calls that were admitted since then count against this report.
  target.quota_from = call.admittedMs - maxPermitMs;
}

/**
 * Pauses all calls until the reset. Unlike after a 429, no `ramp` then limits the calls in flight to 1, 2, 4 and so on.
 */
function closeUntilReset(target: Target, { quota, endedMs }: Report, { row, jobId, nowMs }: Call): void {
  const until = target.quota_until!;
  if (until <= nowMs || until <= target.until) return;
  const evidence = { status: row.status, header: quota.header, job_id: jobId, at: endedMs };
  Object.assign(target, { until, reason: 'quota_used', ...evidence });
}

function forgetQuota(target: Target): void {
  Object.assign(target, { quota_left: null, quota_size: null, quota_tokens: null });
  Object.assign(target, { quota_until: null, quota_at: null, quota_from: null });
  target.memory.quota = undefined;
}
