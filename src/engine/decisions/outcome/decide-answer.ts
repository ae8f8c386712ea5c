/**
 * Decides what a response does to its job. Unless the upstream's rules say otherwise (`meaning.ts`):
 *
 * - A 2xx is a success.
 * - After a 429, the job goes again after the pause, and spends no attempt.
 * - A 5xx or 408 is retried if that is safe. A POST without an idempotency key may have taken effect, so it is held.
 * - A 401 stops the job's lane.
 * - Most other statuses fail the job.
 *
 * `decideAnswer` is the entry. `decideReading` chooses among the cases, whose functions follow. The result has the
 * job's `next` state, what the call has spent (`charge`), and whether it may have changed something at the API
 * (`effect`).
 */

import { isServerFailure } from '../../../system/job-values.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { allowedThrottles } from '../../model/definitions/retry-time.ts';
import { isCallback } from '../../model/jobs/callback.ts';
import type { CallResult, OutcomeClass } from '../../model/jobs/outcome.ts';
import { waitAfterServerError, waitAfterUnknown } from './doubts/earlier-call.ts';
import { effectOfError, isNeverRepeated, isUnsafeCall, keyMayBeForgotten } from './doubts/effect.ts';
import { decideStoredError, isStoredError } from './doubts/stored-error.ts';
import { outcomeUnknown } from './doubts/unknown-outcome.ts';
import { hasTime, isBoundByAttempts, longestPauseMs, outlastsThrottle } from './give-up.ts';
import { type Reading, readAnswer, requestedDelayMs } from './meaning.ts';
import { afterForgottenKey, afterSpentThrottles, backoff, retryOrEnd } from './next-call.ts';
import { isFailurePage, isGatewayFailure } from './outages/gateway-failure.ts';
import { mayFollowEffect, redirectError, unknownRedirectMessage } from './redirect.ts';
import { backoffMs } from './refusal-backoff.ts';
import type { RetryAfter } from './retry-after.ts';
import {
  heldUnknown,
  type Next,
  type SettleContext,
  type SettledJob,
  type Settlement,
  succeeded,
  type Throttle,
  withoutAnswer,
} from './settlement.ts';

export function decideAnswer(
  job: SettledJob,
  upstream: Upstream,
  result: Answered,
  context: SettleContext,
): Settlement {
  const read = readAnswer(result.answer, upstream, context.nowWallMs);
  const isReplay = isStoredError(result.answer) && reliesOnKey(job, upstream);
  // No reset of a quota lifts a stored 403, so it ends its job as a stored 429 does.
  const isOfQuota = read.meaning === 'unavailable' && read.rule === null;
  const reading: Reading = isReplay && isOfQuota ? { ...read, meaning: 'throttle' } : read;
  const isOfGateway = isGatewayFailure(result, requestedDelayMs(reading.retryAfter) !== null);
  const decide = (judged: SettledJob): Settlement =>
    decideReading({ job: judged, upstream, result, reading, context, isOfGateway });
  // Only if the API replays an error that it has stored for this idempotency key: no repeat can succeed, so `decide`
  // gets the job as if it had no attempts left.
  return isReplay ? decideStoredError(job, upstream, reading, decide) : decide(job);
}

function decideReading(call: AnsweredCall): Settlement {
  const { meaning, rule, unmet } = call.reading;
  // The 2xx lacks the value that `sluice run --expect` asks for. A POST may still have taken effect, so hold its job.
  if (unmet !== undefined && isUnsafeCall(call.job, call.upstream)) return held(call);
  switch (meaning) {
    case 'success':
      return brokenOff(call) ?? succeeded(rule, call.result.bodyError ?? null);
    case 'throttle':
      return throttled(call);
    case 'retry':
      return refusedInDoubt(call) ?? markGatewayError(call, retried(call));
    case 'fail':
      return (rule === null ? (refusedInDoubt(call) ?? collided(call)) : null) ?? markGatewayError(call, failed(call));
    case 'stop':
      return { ...attempt(call, 'rejected'), next: stoppedBy(call.upstream, rule), charge: 'none' };
    case 'unavailable':
      return unavailable(call);
    case 'hold':
      return held(call);
  }
}

type Answered = Extract<CallResult, { kind: 'answered' }>;

interface AnsweredCall {
  readonly job: SettledJob;
  readonly upstream: Upstream;
  readonly result: Answered;
  readonly reading: Reading;
  readonly context: SettleContext;
  /** A 503 that a proxy before the API may have sent after the API did the work (`outages/gateway-failure.ts`). */
  readonly isOfGateway: boolean;
}

/**
 * The job is ready again, and spends no attempt. It still waits, because ../targets/cooldown.ts pauses the calls to its
 * API. After `max_throttles` throttles, it fails unless `retry.for_s` gives it more time.
 */
function throttled({ job, upstream, context, reading: { rule, retryAfter, status } }: AnsweredCall): Settlement {
  const throttle = throttleOf(retryAfter, upstream);
  let next: Next = { kind: 'ready' };
  const areSpent = job.throttles >= allowedThrottles(upstream);
  if (areSpent && !outlastsThrottle(job, upstream, status, throttle.delayMs ?? 0)) {
    next = { kind: 'done', state: 'failed', reason: 'throttled_too_long', evidence: null };
  } else if (keyMayBeForgotten(job, upstream, throttle.delayMs ?? 0)) {
    // After the pause, the API may no longer know the idempotency key, so a repeat could take effect twice.
    next = afterForgottenKey(job, upstream, throttle.delayMs ?? 0);
  } else if (areSpent && status !== 503) {
    // The job has time left, but its pauses grow from now on.
    next = afterSpentThrottles(job, upstream, context, throttle.delayMs ?? 0);
  }
  return {
    next,
    outcome: 'throttled',
    charge: 'throttle',
    throttle,
    rule,
    ...waitAsked(retryAfter),
    answeredWithoutThrottle: false,
    effect: 'none',
    outcomeUnknown: job.outcomeUnknown,
    error: null,
    ...(areSpent && { beginsPeriod: true }),
  };
}

function retried(call: AnsweredCall): Settlement {
  const effect = effectOfError(call.reading.status, call.isOfGateway);
  const next = retryOrEnd(call.job, call.upstream, call.context, effect, pauseMs(call));
  return { ...attempt(call, 'error'), next, effect };
}

function failed(call: AnsweredCall): Settlement {
  const next: Next = { kind: 'done', state: 'failed', reason: 'rejected_by_upstream', evidence: 'response' };
  const error = call.result.bodyError ?? redirectError(call.result.answer);
  return { ...attempt(call, 'rejected'), next, effect: 'refused', error };
}

/** A collision is over soon. The bounds are low, because some limiters add Retry-After to "already exists" too. */
const collision = { maxRepeats: 5, longestWaitMs: 60_000 };

/**
 * A 409 with Retry-After says that the call has collided with another, so this job alone waits and goes again. The call
 * stays a refusal: it leaves no doubt, and a pack of several jobs may still be partly stored. null: the job fails.
 */
function collided(call: AnsweredCall): Settlement | null {
  const { job, upstream, context, reading, result } = call;
  const { status, retryAfter } = reading;
  if (status !== 409 || retryAfter.kind !== 'delay' || upstream.retry_statuses !== null) return null;
  if (retryAfter.ms > collision.longestWaitMs || job.attemptsUsed >= collision.maxRepeats) return null;
  // The API only replays its verdict, or the job has already waited for an earlier call under its key.
  if (reliesOnKey(job, upstream) && (isStoredError(result.answer) || job.lastServerError)) return null;
  // The backoff's jitter keeps jobs that have collided from returning together.
  const next = retryOrEnd(job, upstream, context, 'refused', retryAfter.ms + backoff(job, upstream, context));
  return next.kind === 'scheduled' ? { ...failed(call), next } : null;
}

/**
 * The API has not handled the call: a rule says that it is down, or a 403 that a quota is spent. This counts like a
 * failed connection.
 */
function unavailable(call: AnsweredCall): Settlement {
  const { job, upstream, context, reading } = call;
  const refused = { ...attempt(call, 'error'), code: 'unavailable', answeredWithoutThrottle: false } as const;
  if (reading.rule !== null || hasTime(job, upstream, longestPauseMs))
    return { ...refused, next: retryOrEnd(job, upstream, context, 'none', pauseMs(call)) };
  // Five attempts last seconds, and a spent quota hours. So a job without time, as in `sluice run`, spends throttles.
  const { next } = throttled(call);
  const later = { kind: 'scheduled', reason: null, delayMs: backoffMs(job.throttles + 1, context.random01) } as const;
  return { ...refused, charge: 'throttle', next: next.kind === 'ready' ? later : next };
}

function held(call: AnsweredCall): Settlement {
  return {
    ...attempt(call, 'unknown'),
    next: heldUnknown,
    effect: 'in_doubt',
    outcomeUnknown: true,
    isHeldByRule: true,
  };
}

/** The status says success, but the body is incomplete, and the client needs it. null: that is not so. */
function brokenOff(call: AnsweredCall): Settlement | null {
  const { job, upstream, context, result } = call;
  if (!result.bodyTimedOut && (result.bodyError === undefined || !needsBody(upstream))) return null;
  const seen = attempt(call, result.bodyTimedOut ? 'timeout' : 'unknown');
  return outcomeUnknown(job, upstream, context, pauseMs(call), seen);
}

/**
 * Handles two errors that leave the outcome open. After a 5xx or a redirect, this call may have taken effect. A 409 can
 * mean that an earlier call with the same idempotency key still runs, so the job waits. null: it is a plain error.
 */
function refusedInDoubt(call: AnsweredCall): Settlement | null {
  const { job, upstream, context, reading, result } = call;
  const askedMs = requestedDelayMs(reading.retryAfter);
  const isConflict = reading.status === 409;
  if (isConflict && job.outcomeUnknown) return waiting(call, waitAfterUnknown(job, upstream, askedMs, context));
  if (hidesEffect(call)) {
    const error = result.bodyError ?? (mayFollowEffect(reading.status) ? unknownRedirectMessage(result.answer) : null);
    return outcomeUnknown(job, upstream, context, pauseMs(call), { ...attempt(call, 'unknown'), error });
  }
  if (!isConflict || !reliesOnKey(job, upstream)) return null;
  const next = waitAfterServerError(job, upstream, askedMs, context);
  return next && { ...waiting(call, next), code: 'still_running' };
}

function waiting(call: AnsweredCall, next: Next): Settlement {
  return { ...attempt(call, 'error'), next, charge: 'none', effect: 'in_doubt' };
}

/** Notes that a call which is unsafe to repeat may have taken effect: a proxy may send a 5xx after the API's work. */
function markGatewayError({ job, upstream, reading }: AnsweredCall, decided: Settlement): Settlement {
  const mayBeLost = isServerFailure(reading.status) && reading.rule === null && isNeverRepeated(job, upstream);
  return mayBeLost ? { ...decided, mayBeLost } : decided;
}

/** The fields of the result that all cases share, apart from a success and a throttle. The call spends an attempt. */
function attempt(
  { job, upstream, result, reading, isOfGateway }: AnsweredCall,
  outcome: OutcomeClass,
): Omit<Settlement, 'next'> {
  const { meaning, rule, retryAfter, status, unmet } = reading;
  return {
    ...withoutAnswer(job, outcome, result.bodyError ?? null),
    answeredWithoutThrottle: true,
    rule,
    ...waitAsked(retryAfter),
    ...(isServerFailure(status) && { serverError: true }),
    ...(isOfGateway && { code: 'of_gateway', isFailurePage: isFailurePage(result.answer) }),
    ...(isOfGateway && meaning !== 'unavailable' && isBoundByAttempts(job, upstream) && { isNoRefusal: true }),
    ...(unmet !== undefined && { unmet }),
  };
}

function pauseMs({ job, upstream, context, reading }: AnsweredCall): number {
  return requestedDelayMs(reading.retryAfter) ?? backoff(job, upstream, context);
}

/** Whether an idempotency key guards a repeat. A callback to a client is repeated whatever its receiver answers. */
function reliesOnKey(job: SettledJob, upstream: Upstream): boolean {
  return upstream.idempotency_header !== null && !isCallback(job);
}

/** Whether the whole body is stored for the client, or a `follow` rule reads it to see if the work has only begun. */
function needsBody({ answers, rules }: Upstream): boolean {
  return answers.keep === 'full' || rules.some(({ follow, body, contains }) => follow && (body ?? contains));
}

/**
 * After a plain 401, a stopped lane tries one call after this time. APIs also answer 401 while their own authentication
 * is down.
 */
const firstProbeSeconds = 60;

/**
 * Stops the job's lane. `probeSeconds`: when it tries one call again.
 * @param rule the index of the upstream's rule that has matched. null: a plain 401
 */
function stoppedBy({ rules }: Upstream, rule: number | null): Next {
  const probeSeconds = rule === null ? firstProbeSeconds : rules[rule]?.probe_s;
  return { kind: 'stopped', ...(probeSeconds !== undefined && { probeSeconds }) };
}

/** Whether a call may have had its effect although the response is an error, and must not simply be repeated. */
function hidesEffect({ job, upstream, reading: { status, declared }, isOfGateway }: AnsweredCall): boolean {
  // The upstream's definition says what this response means (`declared`), or a repeat is safe anyway.
  if (declared || !isNeverRepeated(job, upstream)) return false;
  // Some redirects are sent after the work is done.
  if (mayFollowEffect(status)) return isUnsafeCall(job, upstream) && !isCallback(job);
  return isServerFailure(status) && effectOfError(status, isOfGateway) === 'in_doubt';
}

/** For the record of the attempt. */
function waitAsked(retryAfter: RetryAfter): Pick<Settlement, 'retryAfterMs' | 'retryAfterCapped'> {
  if (retryAfter.kind !== 'delay') return { retryAfterMs: null, retryAfterCapped: false };
  return { retryAfterMs: retryAfter.ms, retryAfterCapped: retryAfter.capped };
}

export function throttleOf(retryAfter: RetryAfter, { cooldown_s }: Upstream): Throttle {
  return {
    delayMs: requestedDelayMs(retryAfter) ?? (cooldown_s === null ? null : cooldown_s * 1000),
    header: retryAfter.kind === 'absent' ? null : retryAfter.raw,
  };
}
