/**
 * Honours Retry-After. A throttle, such as a 429, closes its target. The settle stores `until`, and no replica claims a
 * call to that target before then (sql/targets/target-gate.sql). Without Retry-After, a backoff sets the time. A later
 * response can extend this cooldown, but only a person can shorten it.
 *
 * The throttled job keeps its position, and spends no attempt. After the cooldown, one call probes the API: another
 * job's, if possible. A job that is throttled again while others succeed is to blame. It then waits longer, and closes
 * its target only by a Retry-After.
 */

import { backoffAfterJitter, backoffMs } from '../outcome/refusal-backoff.ts';
import { canHalve } from '../packs/job-rows.ts';
import { roleOf, waitAt } from './phase.ts';
import type { Call, Target } from './state.ts';
import { delayBlamedJob, judgeThrottle, recordThrottle, shrinkThrottledPack } from './throttled-job.ts';

/**
 * Closes the target for all replicas until Retry-After has passed: `coolDown` passes that time to `close`, which sets `until`.
 * @param sharing the rate limits that close with the target (`shares_cooldown`)
 */
export function throttle(target: Target, sharing: readonly Target[], call: Call): void {
  const blame = judgeThrottle(target, call);
  if (blame.closesTarget) {
    recordThrottle(target, call, blame);
    const backoff = call.isJitter ? backoffAfterJitter(1000 / target.per_second!) : backoffMs;
    for (const each of [target, ...sharing]) coolDown(each, call, backoff);
  }
  shrinkThrottledPack(call, blame);
  delayBlamedJob(call, blame);
}

/** Sets `until`, for `coolDown` or for an outage. `delayMs` is the Retry-After. A wait that ends later stays, with its reason. */
export function close(target: Target, call: Call, cause: Cause): void {
  const { reason, header, delayMs, longestMs = Infinity, backoff = backoffMs } = cause;
  const { nowMs, jobId, row } = call;
  // Calls that were in flight together count as one refusal.
  if (target.in_row === 0 || roleOf(call, target) !== 'early') target.in_row += 1;
  const until = nowMs + Math.min(longestMs, delayMs ?? backoff(target.in_row, call.random01));
  if (until > endOfWait(target, call))
    Object.assign(target, { until, reason, status: row.status, header, job_id: jobId, at: nowMs });
  // The *ramp* is the number of calls that may be in flight after the wait. It starts with the single probe.
  target.ramp = 1;
  target.memory.wave = undefined;
}

/**
 * If a stored wait began more than this far in the future, the database's clock was set back since
 * (sql/duties/clock-steps.sql).
 */
const maxAheadMs = 2_000;

/** When the stored wait ends, by the present clock. */
function endOfWait({ at, until }: Target, { nowMs, admittedMs }: Call): number {
  return at > nowMs + maxAheadMs ? nowMs + until - Math.max(at, admittedMs) : until;
}

interface Cause {
  readonly reason: string;
  readonly header: string | null;
  /** The wait that the API has asked for, already capped at `retry.retry_after_cap_s`. null: the backoff. */
  readonly delayMs: number | null;
  /** Caps the backoff of an outage. */
  readonly longestMs?: number;
  readonly backoff?: typeof backoffMs;
}

/** Closes the target, and counts the throttle in its *wave*: the calls that were in flight when it closed. */
function coolDown(target: Target, call: Call, backoff: typeof backoffMs): void {
  const { row, nowMs } = call;
  const { delayMs, header } = row.throttle!;
  const wave = roleOf(call, target) === 'early' ? target.memory.wave : undefined;
  const { throttled = 0, answered = 0 } = wave ?? {};
  // A live call, whose caller waits, can be sent during the pause of an outage. Its 429 shows that the API is back, so
  // the cooldown replaces that pause.
  if (waitAt(target, nowMs) === 'outage') target.until = nowMs;
  close(target, call, { reason: 'throttled', header, delayMs, backoff });
  const tookMs = (row.endedAfterMs ?? 0) - (row.sentAfterMs ?? 0);
  target.memory.wave = { throttled: throttled + 1, answered, tookMs, ...(canHalve(row) && { isOfPack: true }) };
}

/** Beyond this many calls in flight, the ramp is over. */
const widestRamp = 128;
/** If a smaller share of the calls in flight was throttled, the API can take half of them at once. */
const rareShare = 0.2;

/**
 * Each response that is no throttle and no part of an outage doubles the calls that may be in flight, up to the full rate. After a
 * throttle, time doubles them too (`fn.calls_left` in sql/targets/calls-left.sql).
 */
export function grow(target: Target, call: Call): void {
  const { memory, until } = target;
  target.in_row = 0;
  if (target.ramp !== null) {
    if (roleOf(call, target) !== 'early') target.ramp *= 2;
    else if (memory.wave) memory.wave = { ...memory.wave, answered: memory.wave.answered + 1 };
    const { throttled = 0, answered = 0 } = memory.wave ?? {};
    const calls = throttled + answered;
    const wereThrottlesRare = throttled < rareShare * calls;
    // If only a few calls of the wave were throttled, the ramp jumps to half of the wave. It does so only after the
    // wait, so the probe still goes alone.
    if (call.nowMs > until && wereThrottlesRare) target.ramp = Math.max(target.ramp, Math.floor(calls / 2));
    if (target.ramp > widestRamp) target.ramp = null;
  }
  if (target.ramp === null) memory.wave = undefined;
}
