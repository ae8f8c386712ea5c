/** What ended calls tell the pace of their target (`pace-rule.ts`). A refusal is a throttle, or a 503 while other calls succeed. */

import type { SettleRow } from '../outcome/settle-row.ts';
import { amend } from '../packs/riders.ts';
import { backoffMs } from './backoff.ts';
import { countBareThrottles } from './bare-throttles.ts';
import { isOwnRefusal, isSuccess } from './blame.ts';
import { needsNoMargin } from './pace-jitter.ts';
import { pauseUntilS } from './pace-refusal.ts';
import { stepPace } from './pace-rule.ts';
import { nothingLearned, type Pace, type PaceEvent } from './pace-state.ts';
import type { Call, Target } from './state.ts';

/** Calls that were admitted before a pace began may be on their way for this time. */
const unpacedMs = 50;
/** An admission that lies further ahead is from before the clock was set back, so its times do not fit the pace. */
const aheadMs = 2_000;

/** Changes the 503s that count as refusals. Returns whether a refusal has begun or lowered the pace. */
export function adjustPace(target: Target, calls: readonly Call[]): boolean {
  const { nowMs, lane } = calls[0]!;
  const stated = calls.map((call) => call.lane.statedPace).find((pace) => pace?.fastest);
  const rates = { statedRate: stated?.fastest ?? Infinity, slowestStatedRate: stated?.slowest ?? Infinity };
  const seenSuccessS =
    (nowMs - Math.min(...calls.map(({ row }) => (row.ifRefused && row.acceptedAgoMs) ?? Infinity))) / 1000;
  const isThrottled = calls.some(({ row }) => row.throttle !== null);
  // In the order in which the upstream saw the calls.
  const events = calls
    .flatMap((call) =>
      eventOf(call, { ...rates, seenSuccessS, hasCooldown: isThrottled || target.until > call.admittedMs }),
    )
    .sort((one, other) => one.sentS - other.sentS);
  if (lane.paceMode === 'off' || events.length === 0) return false;
  if (target.pace_until === null && events.every(({ kind }) => kind === 'accepted')) return false;
  const before = paceOf(target, lane.paceMode === 'even', rates.statedRate, nowMs);
  const p = { ...before };
  const refused: typeof events = [];
  for (const event of events) {
    const verdict = stepPace(p, event, isOwnRefusal(target, event.call, p));
    event.call.isJitter = verdict === 'jitter';
    if (verdict !== 'no_refusal' && event.kind === 'unavailable') refused.push(event);
  }
  if (p.accepted_s !== null && (p.status !== null || p.noise > 0)) {
    // Before a call is accepted under the pace, an outage may be beginning. It must not end a job that has attempts left.
    const isSure = p.status !== null && (p.accepted > 0 || p.round_calls > 0);
    for (const { call } of refused)
      if (isSure || call.row.ifRefused !== 'end') amend(call, (row) => asRefusal(row, call));
  }
  if (before.per_second === null && p.per_second !== null) target.last_start_at = nowMs + unpacedMs;
  const pauseS = refused.length === 0 ? null : pauseUntilS(p, refused.at(-1)!);
  if (pauseS !== null) target.last_start_at = Math.max(target.last_start_at ?? 0, pauseS * 1000);
  if (p.per_second !== null) followLateCalls(target, calls, 1000 / p.per_second);
  p.bare_throttles = p.status === null ? 0 : countBareThrottles(p.bare_throttles, target, calls);
  if (lane.paceMode === 'even' && needsNoMargin(p, events.at(-1)!)) p.status = null;
  keepPace(target, p, nowMs);
  return p.status !== null && p.lowered_s > before.lowered_s;
}

/** Only its own worker knows that a call has left late. If the next start is not booked yet, other workers can keep that gap too. */
function followLateCalls(target: Target, calls: readonly Call[], spacingMs: number): void {
  for (const { bookedMs, row, nowMs } of calls) {
    if (bookedMs == null || row.pacedWrite === undefined || bookedMs > nowMs + aheadMs) continue;
    // The pace may have risen during the call.
    const gapEndsMs = bookedMs + row.pacedWrite.lateMs + Math.min(row.pacedWrite.gapMs, spacingMs);
    target.last_start_at = Math.max(target.last_start_at ?? 0, gapEndsMs - spacingMs);
  }
}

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

/** Under today's definitions. `fn.pace_of` in sql/targets/pace.sql reads the same rate for a claim. */
export function paceOf(target: Target, isEven: boolean, statedRate: number, nowMs: number): Pace {
  const isKnown = (target.pace_until ?? 0) > nowMs;
  const status = isKnown ? target.pace_status : null;
  const evenRate = isEven && statedRate < Infinity ? statedRate : null;
  if (!isKnown) target.pace_since = null;
  // Earlier releases have stored other fields too.
  const stored: Record<string, unknown> = (isKnown && target.memory.pace) || {};
  const learned = Object.entries(nothingLearned).map(([key, initial]) => [key, stored[key] ?? initial]);
  return {
    ...(Object.fromEntries(learned) as typeof nothingLearned),
    per_second: status === null ? evenRate : Math.min(target.per_second!, statedRate),
    max_in_flight: status === null ? null : target.pace_in_flight,
    status,
    until_s: Math.max(nowMs, target.pace_until ?? 0) / 1000,
  };
}

function keepPace(target: Target, p: Pace, nowMs: number): void {
  const { per_second, max_in_flight, status, until_s, ...learned } = p;
  const hasLearned = p.debt !== 0 || p.noise > 0 || p.longest_gap_s > 0;
  const isForgotten = per_second === null && (!hasLearned || until_s <= nowMs / 1000);
  target.per_second = per_second;
  target.pace_in_flight = max_in_flight;
  target.pace_status = status;
  target.pace_since = per_second === null ? null : (target.pace_since ?? nowMs);
  target.pace_until = isForgotten ? null : until_s * 1000;
  target.memory.pace = isForgotten ? undefined : learned;
}

/** Such a 503 spends a throttle instead of an attempt, and is no sign of an outage. */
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
