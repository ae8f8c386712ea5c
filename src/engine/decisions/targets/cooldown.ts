/**
 * Closes a target, and lets its calls return. When a cooldown is over, one call goes out as a probe. Each response that is no
 * refusal doubles the calls that may be in flight, up to the full rate. After a throttle, time doubles them too
 * (`fn.calls_left` in sql/targets/calls-left.sql). Only a person can shorten a Retry-After.
 */
import { amend, canHalve, halved } from '../packs/riders.ts';
import { isOwnThrottle, noteThrottle } from './blame.ts';
import { type Phase, phaseOf } from './phase.ts';
import { type Call, recordOf, type Target } from './state.ts';

/** Beyond this many calls in flight, the ramp is over. */
const widestRamp = 128;
/** If a smaller share of the calls in flight was throttled, the API can take half of them at once. */
const rareShare = 0.2;
/** A job that is to blame waits at most this much longer than Retry-After. */
const maxAloneMs = 3_600_000;
/** A claim reads past so many jobs that are to blame. */
const maxBlamed = 32;
/** The next probe comes about four seconds after the throttle. */
const earlyProbes = 3;

/** What jobs wait for in each phase. Live calls and some new jobs may pass an outage, but nothing passes a cooldown. */
const waits = {
  open: 'nothing',
  cooling: 'cooldown',
  probing: 'nothing',
  down: 'outage',
  down_probing: 'nothing',
  ramping: 'nothing',
} as const satisfies Record<Phase, string>;

export function waitAt(target: Target, atMs: number): (typeof waits)[Phase] {
  return waits[phaseOf(target, atMs)];
}

/** An `early` call was admitted before the end of the last wait. Usually, it was in flight when the target closed. */
function roleOf({ admittedMs }: Call, target: Target): 'early' | 'probe' | 'ordinary' {
  switch (phaseOf(target, admittedMs)) {
    case 'cooling':
    case 'down':
      return 'early';
    case 'probing':
    case 'down_probing':
      return 'probe';
    case 'ramping':
    case 'open':
      return 'ordinary';
  }
}

/** 250 ms, doubled by each refusal in a row up to 60 s, plus jitter of up to half this time. */
export function backoffMs(inRow: number, random01: number): number {
  return Math.min(60_000, 250 * 2 ** (inRow - 1)) * (1 + random01 / 2);
}

/** The limiter only missed one gap, so the first cooldown need not last longer. */
function backoffAfterJitter(gapMs: number): typeof backoffMs {
  return (inRow, random01) => Math.min(inRow === 1 ? gapMs : Infinity, backoffMs(inRow, random01));
}

/**
 * A throttle closes the target and the limits that share its cooldowns. A job that is to blame also waits by itself. It closes
 * nothing only if the API has named no time.
 */
export function throttle(target: Target, sharing: readonly Target[], call: Call): void {
  const { row, nowMs } = call;
  const { delayMs, header } = row.throttle!;
  const isOwn = isOwnThrottle(target, call);
  const isOfPack = canHalve(row);
  // An API may limit the number of open operations, which smaller packs would only raise.
  if (isOfPack && !call.hasOpenOperations && (isOwn || isPatientProbe(target, call))) amend(call, halved);
  if (isOwn && row.next.kind === 'ready') {
    const next = { kind: 'scheduled', reason: 'throttled', delayMs: aloneMs(call) } as const;
    amend(call, (each) => (each.next.kind === 'ready' ? { ...each, next } : each));
  }
  // A time without a header is the `cooldown_s` of the definition.
  if (isOwn && (delayMs === null || header === null)) return;
  const wasBlamed = forgetBlame(target, call);
  if ((isOwn || wasBlamed) && row.next.kind !== 'done' && row.step !== 'live') rememberBlame(target, call);
  noteThrottle(target, call, isOwn);
  const backoff = call.isJitter ? backoffAfterJitter(1000 / target.per_second!) : backoffMs;
  for (const each of [target, ...sharing]) {
    const wave = roleOf(call, each) === 'early' ? each.memory.wave : undefined;
    const { throttled = 0, answered = 0 } = wave ?? {};
    // The API answers again. Live calls pass the pause of an outage, so the throttle takes its place.
    if (waitAt(each, nowMs) === 'outage') each.until = nowMs;
    close(each, call, { reason: 'throttled', header, delayMs, backoff });
    const tookMs = (row.endedAfterMs ?? 0) - (row.sentAfterMs ?? 0);
    each.memory.wave = { throttled: throttled + 1, answered, tookMs, ...(isOfPack && { isOfPack }) };
  }
}

/** If such a probe is throttled, the API may count elements. Without a stated time, the first probes just come too early. */
function isPatientProbe(target: Target, call: Call): boolean {
  const hasWaitedEnough = call.row.throttle!.delayMs !== null || target.in_row > earlyProbes;
  return roleOf(call, target) === 'probe' && hasWaitedEnough;
}

function rememberBlame({ memory }: Target, call: Call): void {
  const own = { jobId: call.jobId, record: recordOf(call), atMs: call.nowMs };
  memory.blamed = [...(memory.blamed ?? []), own].slice(-maxBlamed);
}

/** Forgets the record of this call, and the records that are overdue because they were cancelled. Returns whether it was blamed. */
export function forgetBlame({ memory, until }: Target, call: Call): boolean {
  const { blamed } = memory;
  if (blamed === undefined) return false;
  const isOverdue = (atMs: number) => call.nowMs > Math.max(atMs + 2 * maxAloneMs, until + maxAloneMs);
  const left = blamed.filter(({ record, atMs }) => record !== recordOf(call) && !isOverdue(atMs));
  memory.blamed = left.length > 0 ? left : undefined;
  return blamed.some(({ record }) => record === recordOf(call));
}

function aloneMs({ row, throttles, random01, nowMs, firstRefusals }: Call): number {
  const { delayMs } = row.throttle!;
  if (delayMs === null) return backoffMs(throttles + 1, random01);
  // Not all its earlier throttles need have been its own, so its wait at most doubles.
  const waitedMs = Math.max(delayMs, nowMs - firstRefusals!.throttle!.lastEndedMs);
  return Math.min(delayMs * 2 ** throttles, 2 * waitedMs, delayMs + maxAloneMs);
}

interface Cause {
  readonly reason: string;
  readonly header: string | null;
  /** null: the backoff. */
  readonly delayMs: number | null;
  readonly longestMs?: number;
  readonly backoff?: typeof backoffMs;
}

/** Enters the phase `down` for an outage, and otherwise `cooling`. A wait that ends later stays, with its phase. */
export function close(target: Target, call: Call, cause: Cause): void {
  const { reason, header, delayMs, longestMs = Infinity, backoff = backoffMs } = cause;
  const { nowMs, jobId, row } = call;
  if (target.in_row === 0 || roleOf(call, target) !== 'early') target.in_row += 1;
  target.ramp = 1;
  target.memory.wave = undefined;
  const until = nowMs + Math.min(longestMs, delayMs ?? backoff(target.in_row, call.random01));
  if (until > target.until)
    Object.assign(target, { until, reason, status: row.status, header, job_id: jobId, at: nowMs });
}

/** Leads from a probe through `ramping` to `open`, after a response that is no throttle and no part of an outage. */
export function grow(target: Target, call: Call): void {
  const { memory, until } = target;
  target.in_row = 0;
  if (target.ramp !== null) {
    if (roleOf(call, target) !== 'early') target.ramp *= 2;
    else if (memory.wave) memory.wave = { ...memory.wave, answered: memory.wave.answered + 1 };
    const { throttled = 0, answered = 0 } = memory.wave ?? {};
    const calls = throttled + answered;
    const wereThrottlesRare = throttled < rareShare * calls;
    // The probe goes alone in any case.
    if (call.nowMs > until && wereThrottlesRare) target.ramp = Math.max(target.ramp, Math.floor(calls / 2));
    if (target.ramp > widestRamp) target.ramp = null;
  }
  if (target.ramp === null) memory.wave = undefined;
}
