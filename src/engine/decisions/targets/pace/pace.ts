/**
 * If an API keeps refusing calls, Sluice learns a pace for them. A refusal is a throttle such as a 429, or a 503 while
 * other calls succeed. Each target has its own pace.
 *
 * `adjustPace` runs when the outcomes of calls are written. It reads the pace from the target's row, passes each call
 * to the state machine (`pace-rule.ts`), and writes the pace back. If a 503 turns out to be a limiter's refusal, it
 * also changes the job's outcome, so that the job spends no attempt.
 */

import { backoffMs } from '../../outcome/refusal-backoff.ts';
import type { SettleRow } from '../../outcome/settle-row.ts';
import { amend } from '../../packs/job-rows.ts';
import { isOwnRefusal, isSuccess } from '../blame.ts';
import type { Call, Target } from '../state.ts';
import { forgetStatusWithoutMargin } from './pace-jitter.ts';
import { pauseUntilS } from './pace-outage.ts';
import { nextPace } from './pace-rule.ts';
import { hasMetLimit, isLearned, type Pace, type PaceEvent, type StatedRates } from './pace-state.ts';
import { hasExpired, readPace, writePace } from './pace-stored.ts';

/** The wait before the first paced call, because calls from before the pace may still be on their way. */
const unpacedMs = 50;
/** If a call seems to be claimed further in the future than this, the clock was set back, and its times are ignored. */
const aheadMs = 2_000;
const manyThrottles = 5;

/**
 * Updates the target's pace, and the outcomes of refused calls. Returns whether a refusal has begun or lowered the
 * pace.
 */
export function adjustPace(target: Target, calls: readonly Call[]): boolean {
  const { nowMs, lane } = calls[0]!;
  // 1. Turn the calls into events for the state machine, in the order in which the upstream saw them.
  const rates = ratesOfLimits(calls);
  const seenSuccessS = lastSuccessS(calls, nowMs);
  // Calls were paused since a call's claim if one of these calls was throttled, or if the target's last pause ends
  // (`until`) after that claim (`admittedMs`).
  const isThrottled = calls.some(({ row }) => row.throttle !== null);
  const wasPausedSince = (call: Call) => isThrottled || target.until > call.admittedMs;
  const events = calls
    .flatMap((call) => eventOf(call, { ...rates, seenSuccessS, hasCooldown: wasPausedSince(call) }))
    .sort((one, other) => one.sentS - other.sentS);
  if (lane.paceMode === 'off' || events.length === 0) return false;
  // The usual case: the target has no pace, and nothing was refused.
  if (target.pace_until === null && events.every(({ kind }) => kind === 'accepted')) return false;
  // 2. Run the state machine, and correct the outcomes of the 503s that it counts as refusals.
  const before = readPace(target, lane.paceMode === 'even', rates, nowMs);
  let pace = before;
  const refused503s: typeof events = [];
  for (const event of events) {
    // `isOwnRefusal`: the job itself seems to be the cause, and not the rate.
    const step = nextPace(pace, event, isOwnRefusal(target, event.call, pace));
    pace = step.pace;
    // Jitter: the call was refused only because it arrived too soon after a delayed one. The pause after it then has a
    // backoff of its own (../cooldown.ts).
    event.call.isJitter = step.verdict === 'jitter';
    if (step.verdict !== 'no_refusal' && event.kind === 'unavailable') refused503s.push(event);
  }
  for (const { call } of refused503s) if (spendsThrottle(pace, call)) amend(call, (row) => asRefusal(row, call));

  // 3. Delay the next call where needed. That call starts one gap after `last_start_at`.
  if (pace.state.is !== 'unpaced') {
    if (before.state.is === 'unpaced') target.last_start_at = nowMs + unpacedMs;
    const pauseS = refused503s.length === 0 ? null : pauseUntilS(pace, refused503s.at(-1)!);
    if (pauseS !== null) target.last_start_at = Math.max(target.last_start_at ?? 0, pauseS * 1000);
    followLateCalls(target, calls, 1000 / pace.state.rate);
  }

  // 4. Write the pace back. It is *learned* if refusals have set it. With `"pace": "even"`, the user asks for spaced
  // calls even without refusals.
  if (hasExpired(target, nowMs)) target.pace_since = null;
  pace = { ...pace, bareThrottles: isLearned(pace.state) ? countBareThrottles(pace.bareThrottles, target, calls) : 0 };
  // An even pace stops counting as learned once it is back at its full rate, so that reports stop naming a refusal.
  if (lane.paceMode === 'even') pace = forgetStatusWithoutMargin(pace, events.at(-1)!);
  Object.assign(target, writePace(target, pace, nowMs));
  if (!isLearned(pace.state)) return false;
  // Each lowering of the pace begins a new `round`.
  return before.state.is === 'unpaced' || pace.state.round.beganS > before.state.round.beganS;
}

/** The fastest and the slowest pace that follow from the user's rate limits. Infinity: they state no rate. */
function ratesOfLimits(calls: readonly Call[]): StatedRates {
  const stated = calls.map((call) => call.lane.statedPace).find((pace) => pace?.fastest);
  return { statedRate: stated?.fastest ?? Infinity, slowestStatedRate: stated?.slowest ?? Infinity };
}

/**
 * When this worker last saw the API accept a call; -Infinity: unknown. A 503 just after a success suggests a limiter,
 * and not an outage. So the outcome of a 503 that may be a refusal (`ifRefused` is set) says how long ago that was.
 */
function lastSuccessS(calls: readonly Call[], nowMs: number): number {
  const agesMs = calls.filter(({ row }) => row.ifRefused).map(({ row }) => row.acceptedAgoMs ?? Infinity);
  return (nowMs - Math.min(...agesMs)) / 1000;
}

/** Whether a 503 counts against the job's `retry.max_throttles`, as a 429 does, and not against its attempts. */
function spendsThrottle({ state, noise, lastAcceptedS }: Pace, call: Call): boolean {
  // It does so only if the API has accepted a call, and is known to refuse some: its refusals have set a pace, or they
  // come at any rate (`noise`).
  if (lastAcceptedS === null || (!isLearned(state) && noise === null)) return false;
  // Until a call is accepted under the new pace, the 503s may still be the start of an outage. A job without a throttle
  // left would fail at once, although it may have attempts left. So for that job, the 503 counts as an attempt.
  const isSure = isLearned(state) && (state.round.accepted > 0 || hasMetLimit(state));
  const hasNoThrottleLeft = call.row.ifRefused === 'end';
  return isSure || !hasNoThrottleLeft;
}

/**
 * Suppose that calls are 100 ms apart, and one leaves 30 ms late. The next call would follow it after only 70 ms, and
 * only the late call's worker knows that. So this moves `last_start_at` on, and all workers keep the gap, unless the
 * next start is already planned. `bookedMs` is a call's planned start.
 */
function followLateCalls(target: Target, calls: readonly Call[], spacingMs: number): void {
  for (const { bookedMs, row, nowMs } of calls) {
    if (bookedMs == null || row.pacedWrite === undefined || bookedMs > nowMs + aheadMs) continue;
    // The pace may have risen during the call.
    const gapEndsMs = bookedMs + row.pacedWrite.lateMs + Math.min(row.pacedWrite.gapMs, spacingMs);
    target.last_start_at = Math.max(target.last_start_at ?? 0, gapEndsMs - spacingMs);
  }
}

/** Empty if the call says nothing about the rate, as after a timeout. */
function eventOf(
  call: Call,
  shared: Pick<PaceEvent, 'statedRate' | 'slowestStatedRate' | 'seenSuccessS' | 'hasCooldown'>,
): (PaceEvent & { readonly call: Call })[] {
  const { row, admittedMs, nowMs } = call;
  const isAccepted = isSuccess(row) || row.outcome === 'rejected';
  const kind = row.throttle !== null ? 'throttled' : row.ifRefused !== null ? 'unavailable' : isAccepted && 'accepted';
  if (kind === false || admittedMs > nowMs + aheadMs) return [];
  const delayMs = row.throttle?.delayMs ?? null;
  const times = {
    retryAfterS: delayMs === null ? null : delayMs / 1000,
    admittedS: admittedMs / 1000,
    sentS: (admittedMs + (row.sentAfterMs ?? 0)) / 1000,
    endedS: (admittedMs + (row.endedAfterMs ?? 0)) / 1000,
    nowS: nowMs / 1000,
  };
  return [{ call, kind, status: row.status, ...times, ...shared }];
}

/**
 * Rewrites the outcome of a 503 that is a refusal, so that it is no sign of an outage. `row.ifRefused` says what else
 * changes (outcome/quotas/refusal.ts):
 * - `repeat`: the job spends a throttle instead of an attempt, and goes again later.
 * - `end`: the job has no throttle left, and fails.
 * - `keep`: nothing else changes, for example because the job may have only one attempt.
 */
function asRefusal(row: SettleRow, call: Call): SettleRow {
  if (row.ifRefused === 'keep') return { ...row, outage: null };
  // The backoff grows, so that other jobs get their turn if this one is the cause.
  const delayMs = Math.max(row.next.kind === 'scheduled' ? row.next.delayMs : 0, backoffMs(call.spent, call.random01));
  const later = row.next.kind === 'held' ? row.next : ({ kind: 'scheduled', reason: null, delayMs } as const);
  const next =
    row.ifRefused === 'end'
      ? ({ kind: 'done', state: 'failed', reason: 'throttled_too_long', evidence: null } as const)
      : later;
  return { ...row, outage: null, charge: 'throttle', next };
}

/**
 * Only for reports (sql/reports/remedies.sql): counts the 429s in a row that come under a pace and have no Retry-After
 * ("bare"), up to five.
 *
 * Below five, any success resets the count. But suppose that `/search` has used up a quota of its own, while calls to
 * `/items` succeed. Those successes must not hide the 429s. So at five, a success resets the count only if its job was
 * throttled before, or if Sluice has only passed the call through as a gateway (`live`).
 *
 * The target's own count of throttles, `in_row`, cannot serve here: it misses the 429s that pause only their job.
 */
function countBareThrottles(before: number, { until, pace_since }: Target, calls: readonly Call[]): number {
  let count = before;
  for (const { row, throttles, admittedMs } of calls) {
    if (row.throttle === null) {
      if (isSuccess(row) && (count < manyThrottles || throttles > 0 || row.step === 'live')) count = 0;
    } else if (row.throttle.header !== null) count = 0;
    // A call that was claimed before the last pause ended (`until`), or before the pace began, says nothing new.
    else if (admittedMs >= Math.max(until, pace_since ?? Infinity)) count = Math.min(manyThrottles, count + 1);
  }
  return count;
}
