/**
 * Some APIs never refuse a call, but queue what they cannot handle, until calls time out. This file judges whether one
 * ended call has waited in such a queue. Suppose that the timeout is 15 s. A success after 6 s is `long`, because it
 * took over a quarter of that time. But if a later call was answered in 1 s meanwhile, there is no queue, and this call
 * was slow by itself.
 *
 * `timingOf` measures a call, `judgeTiming` compares it with recent successes, and `withSuccess` remembers a success.
 * Each worker compares with its own recent successes, so a healthy call needs no stored state.
 * ../../targets/overload/overload-rule.ts uses the results of all workers to limit the calls in flight.
 */
import { isGatewayTimeout } from '../../../../system/job-values.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../../model/jobs/job.ts';
import type { CallResult } from '../../../model/jobs/outcome.ts';
import { hasOwnShortTimeout } from './outage.ts';

export interface CallTiming {
  /**
   * - `usual`, `long`: a success. Only `judgeTiming` finds it `long`.
   * - `timeout`: no complete response came in time.
   * - `gateway`, `unavailable`: a gateway's timeout such as a 504, and a 503. `judgeTiming` turns these into `timeout`,
   *   or drops them.
   */
  readonly is: 'usual' | 'long' | 'timeout' | 'gateway' | 'unavailable';
  readonly tookMs: number;
  readonly timeoutMs: number;
  /** The upstream has `"pace": "even"`, so Sluice may limit its calls in flight before any call has timed out. */
  readonly isEven: boolean;
  /** Of a long call: the length of its worker's quickest recent success, if it has had one. */
  readonly quickestMs?: number | undefined;
  /** Of a timeout: the successes before it did not slow down as they would in a growing queue (`hasGrownTo`). */
  readonly isSudden?: boolean;
  /** Of a timeout: a gateway has given up, and not Sluice. */
  readonly isOfGateway?: true;
}

/** What a worker remembers of its recent successes at one API. `atMs` is the start of a call. */
export interface Successes {
  readonly quickest: { readonly tookMs: number; readonly atMs: number };
  /** The success that started last. */
  readonly lastToLeave: { readonly tookMs: number; readonly atMs: number };
  /** The longest success. It shrinks by 2% with each further one. */
  readonly longestMs: number;
  /** When the last success ended that a call with a clearly later start had passed. */
  readonly overtakenAtMs: number;
}

/** Calls that take a smaller share of their timeout are in no danger. */
export const longShare = 1 / 4;
/** Healthy calls of one kind rarely differ by this factor. */
const slowerFactor = 1.5;
const quickestMemoryMs = 600_000;
/** One long success counts in `longestMs` for a few dozen calls. */
const fade = 0.98;
/** Successes that take this many times as long as the quickest one have probably waited in a queue. */
const queuedFactor = 2;
/** No gateway gives up sooner, so a quicker error has another cause. */
const minGatewayMs = 250;

/** undefined: the call says nothing about the API's load. */
export function timingOf(
  job: ClaimedJob,
  upstream: Upstream,
  result: CallResult | null,
  endedAfterMs: number | null,
  isThrottle: boolean,
): CallTiming | undefined {
  // Ignored: upstreams that Sluice may not slow down, requests through its gateway, and jobs with a short timeout.
  if (upstream.pace === 'off' || job.step === 'live' || hasOwnShortTimeout(job, upstream)) return undefined;
  if (endedAfterMs === null || (result?.kind !== 'answered' && result?.kind !== 'no_answer')) return undefined;
  // A job's own timeout applies to its call or bulk call, but not to a poll or a search for its record.
  const isOwnCall = job.step === 'call' || job.step === 'pack';
  const timeoutMs = (isOwnCall ? job.timeoutMs : null) ?? upstream.timeout_ms;
  const call = { tookMs: endedAfterMs - result.sentAfterMs, timeoutMs, isEven: upstream.pace === 'even' };
  if (result.kind === 'no_answer') return result.reason === 'timeout' ? { is: 'timeout', ...call } : undefined;
  if (result.bodyTimedOut) return { is: 'timeout', ...call };
  const { status } = result.answer;
  if (status === 503) return isThrottle ? undefined : { is: 'unavailable', ...call };
  if (isGatewayTimeout(status)) return { is: 'gateway', ...call };
  return status < 300 ? { is: 'usual', ...call } : undefined;
}

/**
 * Whether the call was slow because of a queue at the API. undefined: its failure probably has another cause.
 * @param recent without this call
 */
export function judgeTiming(call: CallTiming, recent: Successes | undefined, nowMs: number): CallTiming | undefined {
  const { is, tookMs, timeoutMs } = call;
  // A call that started later was answered in under half the time. In a queue, it would have waited too.
  const wasOvertaken =
    recent !== undefined && recent.lastToLeave.atMs > nowMs - tookMs && recent.lastToLeave.tookMs < tookMs / 2;
  if (is === 'usual') {
    const isLong = tookMs >= longShare * timeoutMs && !wasOvertaken;
    return isLong ? { ...call, is: 'long', quickestMs: recent?.quickest.tookMs } : call;
  }
  if (wasOvertaken) return undefined;
  const isSudden = recent === undefined || !hasGrownTo(recent, tookMs);
  if (is === 'timeout') return { ...call, isSudden };
  // Left are a gateway's timeout and a 503. A 503 can be a timeout too, as at Heroku. But it can also be a plain
  // refusal, so it counts only if it took long, or if the successes show a queue.
  const hasQueue = !isSudden && recent.longestMs >= queuedFactor * recent.quickest.tookMs;
  if (is === 'unavailable' && tookMs < longShare * timeoutMs && !hasQueue) return undefined;
  // The error counts as a gateway's timeout only if it took longer than all recent successes.
  return tookMs > Math.max(minGatewayMs, recent?.longestMs ?? 0)
    ? { ...call, is: 'timeout', timeoutMs: tookMs, isSudden, isOfGateway: true }
    : undefined;
}

/**
 * Whether a timeout after `tookMs` looks like the result of a growing queue. Recent successes must have taken half as
 * long, or be getting slower. And none may have been overtaken lately, because a queue keeps its order.
 */
function hasGrownTo({ quickest, longestMs, lastToLeave, overtakenAtMs }: Successes, tookMs: number): boolean {
  const halfMs = tookMs / 2;
  // After an outage, the calls in flight can quadruple between two successes, and so can the length of a call.
  const isGrowing =
    lastToLeave.atMs >= quickest.atMs + quickest.tookMs &&
    lastToLeave.tookMs >= Math.max(longShare * tookMs, slowerFactor * quickest.tookMs);
  return (longestMs >= halfMs || isGrowing) && overtakenAtMs < lastToLeave.atMs + lastToLeave.tookMs - halfMs;
}

export function withSuccess(recent: Successes | undefined, tookMs: number, nowMs: number): Successes {
  const call = { tookMs, atMs: nowMs - tookMs };
  const { quickest = call, lastToLeave = call, longestMs = 0, overtakenAtMs = -Infinity } = recent ?? {};
  // Calls that leave together reach a queue in any order.
  const wasOvertaken = lastToLeave.atMs > call.atMs + tookMs / 4;
  return {
    quickest: tookMs < quickest.tookMs || call.atMs > quickest.atMs + quickestMemoryMs ? call : quickest,
    lastToLeave: call.atMs > lastToLeave.atMs ? call : lastToLeave,
    longestMs: Math.max(tookMs, fade * longestMs),
    overtakenAtMs: wasOvertaken ? nowMs : overtakenAtMs,
  };
}

/**
 * Whether this call may begin a limit on the calls in flight, so that the overload rule must see it even for a healthy
 * API.
 */
export function mayBeginOverload(call: CallTiming | undefined): boolean {
  return call !== undefined && (call.is === 'timeout' || (call.isEven && isSlower(call, call.quickestMs ?? 0)));
}

export function isSlower({ is, tookMs }: CallTiming, quickestMs: number): boolean {
  return is === 'long' && tookMs >= slowerFactor * quickestMs;
}
