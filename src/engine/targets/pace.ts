/** What ended calls tell the pace of their target (`pace-rule.ts`). A refusal is a throttle, or a 503 while other calls succeed. */
import { isSuccess } from './blame.ts';
import { backoffMs } from './cooldown.ts';
import { debtToAct, firstPace, type Pace, type PaceEvent, saysNothingOfRate, stepPace } from './pace-rule.ts';
import type { Call, Target } from './state.ts';

/** Calls that were admitted before a pace began may be on their way for this time. */
const unpacedMs = 50;

/** Changes the 503s that count as refusals. Returns whether a refusal has begun or lowered the pace. */
export function adjustPace(target: Target, calls: readonly Call[]): boolean {
  const { nowMs, lane } = calls[0]!;
  // In the order in which the upstream saw the calls.
  const events = calls.flatMap(eventOf).sort((one, other) => one.sentS - other.sentS);
  if (lane.paceMode === 'off' || events.length === 0) return false;
  if (target.pace_until === null && events.every(({ kind }) => kind === 'accepted')) return false;
  const stated = calls.find((call) => call.lane.statedRate !== null)?.lane.statedRate ?? null;
  const before = paceOf(target, lane.paceMode === 'even', stated, nowMs);
  // Without a row, only the worker remembers the last success.
  const acceptedAgoMs = Math.min(...calls.map(({ row }) => row.acceptedAgoMs ?? Infinity));
  const p = { ...before };
  if (acceptedAgoMs < Infinity) p.accepted_s ??= (nowMs - acceptedAgoMs) / 1000;
  const refused: Call[] = [];
  for (const event of events) {
    if (event.kind === 'unavailable' && !saysNothingOfRate(p, event)) refused.push(event.call);
    stepPace(p, event, stated);
  }
  if (p.status !== null && (p.noise === 0 || p.debt > debtToAct)) {
    // Before a call is accepted under the pace, an outage may be beginning. It must not end a job that has attempts left.
    const isSure = p.accepted > 0 || p.refused_rate !== undefined;
    for (const call of refused) if (isSure || call.row.ifRefused !== 'end') takeAsRefusal(call);
  }
  if (before.per_second === null && p.per_second !== null) target.last_start_at = nowMs + unpacedMs;
  keepPace(target, p, nowMs);
  return p.status !== null && p.lowered_s > before.lowered_s;
}

function eventOf(call: Call): (PaceEvent & { readonly call: Call })[] {
  const { row, jobId, admittedMs, spent, nowMs } = call;
  const isAccepted = isSuccess(row) || row.outcome === 'rejected';
  const kind = row.throttle !== null ? 'throttled' : row.ifRefused !== null ? 'unavailable' : isAccepted && 'accepted';
  if (kind === false) return [];
  const times = {
    admittedS: admittedMs / 1000,
    sentS: (admittedMs + (row.sentAfterMs ?? 0)) / 1000,
    nowS: nowMs / 1000,
  };
  return [{ call, kind, jobId, earlierCalls: spent, status: row.status, ...times }];
}

/** Under today's definitions. `fn.pace_of` in sql/pace.sql reads the same rate for a claim. */
function paceOf(target: Target, isEven: boolean, stated: number | null, nowMs: number): Pace {
  const isKnown = (target.pace_until ?? 0) > nowMs;
  const status = isKnown ? target.pace_status : null;
  const per_second = status !== null ? Math.min(target.per_second!, stated ?? Infinity) : isEven ? stated : null;
  const until_s = Math.max(nowMs, target.pace_until ?? 0) / 1000;
  if (!isKnown) target.pace_since = null;
  return { ...firstPace, ...(isKnown && target.memory.pace), per_second, status, until_s };
}

function keepPace(target: Target, p: Pace, nowMs: number): void {
  const { per_second, status, until_s, pause_until_s, ...learned } = p;
  const isForgotten = per_second === null && p.debt === 0 && p.noise === 0 && p.longest_gap_s === undefined;
  target.per_second = per_second;
  target.pace_status = status;
  target.pace_since = per_second === null ? null : (target.pace_since ?? nowMs);
  target.pace_until = isForgotten ? null : until_s * 1000;
  target.memory.pace = isForgotten ? undefined : learned;
  if (pause_until_s !== undefined) target.last_start_at = Math.max(target.last_start_at ?? 0, pause_until_s * 1000);
}

/** Such a 503 spends a throttle instead of an attempt, and is no sign of an outage. */
function takeAsRefusal(call: Call): void {
  const { row } = call;
  call.row = { ...row, outage: null };
  if (row.ifRefused === 'keep') return;
  // The backoff grows, so that other jobs get their turn if this one is the cause.
  const delayMs = Math.max(row.next.kind === 'scheduled' ? row.next.delayMs : 0, backoffMs(call.spent, call.random01));
  const later = row.next.kind === 'held' ? row.next : ({ kind: 'scheduled', reason: null, delayMs } as const);
  const next =
    row.ifRefused === 'end'
      ? ({ kind: 'done', state: 'failed', reason: 'throttled_too_long', evidence: null } as const)
      : later;
  call.row = { ...call.row, charge: 'throttle', next };
}
