/**
 * A 429 usually means that calls come too fast, so all calls to the API pause. This file handles the two other causes:
 *
 * - One job gets a 429 again while others succeed, perhaps because its recipient has a limit of its own. That job is to
 *   blame (`blame.ts`). It waits by itself, longer each time, and pauses the others only if the response has a
 *   Retry-After.
 * - A pack is throttled even after the pause. The API may count elements, so the jobs go again in packs of half the
 *   size.
 *
 * `cooldown.ts` calls these functions for each throttle.
 */

import { backoffMs } from '../outcome/refusal-backoff.ts';
import type { Next } from '../outcome/settlement.ts';
import { amend, canHalve, halved } from '../packs/job-rows.ts';
import { isOwnThrottle, noteThrottle } from './blame.ts';
import { roleOf } from './phase.ts';
import { type Call, recordOf, type Target } from './state.ts';

/** A job that is to blame waits at most this much longer than Retry-After. */
const maxAloneMs = 3_600_000;
/** After a pause, workers skip the blamed jobs and try others first. The target remembers at most this many. */
const maxBlamed = 32;
/**
 * Without Retry-After, this many probes probably just come too early. The next one comes about four seconds after the
 * first 429.
 */
const earlyProbes = 3;

interface ThrottleBlame {
  /** All calls to the target pause. */
  readonly closesTarget: boolean;
  /** The job is to blame. */
  readonly isOwn: boolean;
  readonly isPackTooLarge: boolean;
}

/** Finds the cause of a 429. Call it before the target is paused for that 429. */
export function judgeThrottle(target: Target, call: Call): ThrottleBlame {
  const { delayMs, header } = call.row.throttle!;
  const isOwn = isOwnThrottle(target, call);
  // A delay without a header comes from the `cooldown_s` of the upstream's definition, and not from the API.
  const hasRetryAfter = delayMs !== null && header !== null;
  // If the API is still working on requests that it has accepted earlier, it may be limiting their number. Smaller
  // packs would only add to them.
  const isPackTooLarge = canHalve(call.row) && !call.hasOpenOperations && (isOwn || isPatientProbe(target, call));
  return { closesTarget: hasRetryAfter || !isOwn, isOwn, isPackTooLarge };
}

/** Keeps the evidence for later throttles. */
export function recordThrottle(target: Target, call: Call, { isOwn }: ThrottleBlame): void {
  const wasBlamed = forgetBlame(target, call);
  const goesAgain = call.row.next.kind !== 'done' && call.row.step !== 'live';
  if ((isOwn || wasBlamed) && goesAgain) rememberBlame(target, call);
  noteThrottle(target, call, isOwn);
}

export function shrinkThrottledPack(call: Call, { isPackTooLarge }: ThrottleBlame): void {
  if (isPackTooLarge) amend(call, halved);
}

/** A job that is to blame also waits by itself. */
export function delayBlamedJob(call: Call, { isOwn }: ThrottleBlame): void {
  if (!isOwn || ownPauseMs(call.row.next) === Infinity) return;
  const next = { kind: 'scheduled', reason: 'throttled', delayMs: aloneMs(call) } as const;
  amend(call, (each) => (ownPauseMs(each.next) <= next.delayMs ? { ...each, next } : each));
}

/**
 * How long the job already has to wait before it is sent again. Infinity: its next step is another, such as to fail.
 */
function ownPauseMs(next: Next): number {
  if (next.kind === 'ready') return 0;
  return next.kind === 'scheduled' && next.reason === 'throttled' ? next.delayMs : Infinity;
}

/** Whether this call is a probe that has waited long enough. If even that pack gets a 429, it may be too large. */
function isPatientProbe(target: Target, call: Call): boolean {
  const hasWaitedEnough = call.row.throttle!.delayMs !== null || target.in_row > earlyProbes;
  return roleOf(call, target) === 'probe' && hasWaitedEnough;
}

function rememberBlame({ memory }: Target, call: Call): void {
  const own = { jobId: call.jobId, record: recordOf(call), atMs: call.nowMs };
  memory.blamed = [...(memory.blamed ?? []), own].slice(-maxBlamed);
}

/**
 * Removes this job from the blamed jobs, and returns whether it was among them. Jobs with the same ordering key count
 * as one (`recordOf`). It also removes jobs that should have returned long ago, and so were probably cancelled.
 */
export function forgetBlame({ memory, until }: Target, call: Call): boolean {
  const { blamed } = memory;
  if (blamed === undefined) return false;
  const isOverdue = (atMs: number) => call.nowMs > Math.max(atMs + 2 * maxAloneMs, until + maxAloneMs);
  const left = blamed.filter(({ record, atMs }) => record !== recordOf(call) && !isOverdue(atMs));
  memory.blamed = left.length > 0 ? left : undefined;
  return blamed.some(({ record }) => record === recordOf(call));
}

/** The wait of a job that is to blame. It doubles with each of the job's 429s, starting from Retry-After. */
function aloneMs({ row, throttles, random01, nowMs, firstRefusals }: Call): number {
  const { delayMs } = row.throttle!;
  if (delayMs === null) return backoffMs(throttles + 1, random01);
  // Some of the job's earlier 429s may have been due to the API's limit. So the wait is at most twice the last one.
  const waitedMs = Math.max(delayMs, nowMs - firstRefusals!.throttle!.lastEndedMs);
  return Math.min(delayMs * 2 ** throttles, 2 * waitedMs, delayMs + maxAloneMs);
}
