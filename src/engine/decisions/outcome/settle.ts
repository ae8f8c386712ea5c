/**
 * Decides what a response, or its absence, means for a job: where the job goes, what the call has spent, and how long to
 * wait. The search for a job's record is decided in `reconcile.ts`.
 *
 * Invariants:
 * - A throttle never spends an attempt.
 * - The outcome of a call that surely never left is not unknown.
 * - Nothing is sent again after the upstream may have forgotten the key, unless it carries a whole new value.
 */

import type { Upstream } from '../../model/definitions/definitions.ts';
import { callbackAttempts, callbackDelayMs, isCallback } from '../../model/jobs/callback.ts';
import type { ClaimedJob, EndedState, Ledger, NewOperation } from '../../model/jobs/job.ts';
import {
  type CallResult,
  type Charge,
  cancelledCode,
  missingSecretCode,
  type OutcomeClass,
} from '../../model/jobs/outcome.ts';
import { type Effect, effectOfError, isNeverRepeated, isUnsafeMethod, keyLeftMs, keyMayBeForgotten } from './effect.ts';
import { attemptsSpent, givesUp, isTimeUp, outlastsThrottle, overtimePauseMs, tryForMs } from './give-up.ts';
import { findLookup, type JobRequest } from './lookup.ts';
import { type Reading, readAnswer, requestedDelayMs } from './meaning.ts';
import { mayFollowEffect, redirectError, unknownRedirectMessage } from './redirect.ts';
import type { RetryAfter } from './retry-after.ts';
import { backoffMs } from './retry-policy.ts';

/** Where the job goes. */
export type Next =
  | {
      readonly kind: 'done';
      readonly state: EndedState;
      readonly reason: string | null;
      readonly evidence: 'response' | 'receipt' | 'reconciled' | null;
    }
  /** Ready at once, in its old position. */
  | { readonly kind: 'ready' }
  | {
      readonly kind: 'scheduled';
      /** It starts when the settlement is written. */
      readonly delayMs: number;
      readonly reason: string | null;
      /** Only `for_s` keeps the job from failing. */
      readonly isOvertime?: true;
      /** If the quota is scarce, the job waits for its turn, up to this time (sql/settle/repeats.sql). */
      readonly longestMs?: number;
    }
  | { readonly kind: 'held'; readonly reason: string }
  /** No call of the lane would succeed, so the lane stops, and the job waits in it. Without `probeSeconds`, it waits for a person. */
  | { readonly kind: 'stopped'; readonly probeSeconds?: number };

/** The first wait after a plain 401. APIs also answer 401 while their own authentication is down. */
const firstProbeSeconds = 60;

/** A throttle, as the cooldown needs it. */
export interface Throttle {
  /** null: neither Retry-After nor the definition has a time, so the pause doubles with each throttle. */
  readonly delayMs: number | null;
  /** The value of the header; null: there was none. */
  readonly header: string | null;
}

/**
 * The result of a reconcile call. `applied`: the earlier call had its effect; `absent`: it had none; others: still unknown.
 * Only a poll can find that its operation is `working` or has `ended`.
 */
export type ReconcileVerdict = 'applied' | 'absent' | 'throttled' | 'unclear' | 'working' | 'ended';

/**
 * `stop_probe`: the call was the probe of a stopped lane, so its refusal never counts against the job.
 * `unavailable`: a rule says that the API is down, and has not handled the call.
 * `judged_refusal`: a new judgement says that the API refused the call, although it holds the job.
 * `not_applied`: the response to a pack says that the API has not applied the job's element.
 * `unlisted`: the lists in the response to a pack have no element for the job, so the job has no answer.
 * `accepted`: a `follow` rule has matched, so the response does not say what became of the work.
 */
export type AttemptCode = 'stop_probe' | 'unavailable' | 'judged_refusal' | 'not_applied' | 'unlisted' | 'accepted';

export interface Settlement {
  readonly next: Next;
  /** null: no attempt is recorded. */
  readonly outcome: OutcomeClass | null;
  readonly charge: Charge;
  readonly throttle: Throttle | null;
  /** The rule of the upstream that decided, by its index in the list; null: a built-in one. */
  readonly rule: number | null;
  /** The wait that the response asked for, whether or not it was used; null: none that can be read. */
  readonly retryAfterMs: number | null;
  readonly retryAfterCapped: boolean;
  /** A response came that was not a throttle, so after a cooldown, more calls may start. */
  readonly answeredWithoutThrottle: boolean;
  /** Of this call. */
  readonly effect: Effect;
  /** Whether the outcome of some call of the job is unknown from now on. */
  readonly outcomeUnknown: boolean;
  /** For a reconcile call: its result. Otherwise null. */
  readonly reconciliation: ReconcileVerdict | null;
  /** For a lookup or a poll: how the API took it. `refused`: with a throttle or a stop. */
  readonly lookup?: 'answered' | 'refused' | 'failed';
  /** The search brings the job no nearer to a hold. */
  readonly isUncounted?: boolean;
  /** The JSON text that a lookup has found. It is the job's answer. */
  readonly record?: Buffer;
  /** The new value in the job's ledger. Absent: as before. */
  readonly asksFirst?: boolean;
  /** The API has accepted the call, and does the work later. */
  readonly operation?: NewOperation;
  /** For the poll that has ended an operation: the outcome that the accepted call has from now on. */
  readonly concludes?: OutcomeClass;
  /** For a GET of `outage.probe_path`: its result. */
  readonly pathProbe?: 'failed' | 'passed' | 'throttled';
  /** What went wrong, in words and without secrets of the upstream; null: nothing. */
  readonly error: string | null;
  /** Stored with the attempt, for later decisions. They read this code, and not the words of `error`. */
  readonly code?: AttemptCode;
  /** The response is a 5xx, or counts as one. */
  readonly serverError?: boolean;
  /** A rule or `--expect` wants a person to look. */
  readonly isHeldByRule?: boolean;
  /** Why the response fails the `--expect` of a run. */
  readonly unmet?: string;
}

/** How long after the end of a call with an unknown outcome the upstream may still work on it. */
const longestConflictMs = 600_000;

/** With the default `cap_ms`, the job waits ten minutes for an operator. */
const maxCallsWithoutSecret = 20;

/** What a decision needs of a job. */
export type SettledJob = Ledger &
  JobRequest &
  Pick<ClaimedJob, 'maxAttempts' | 'timeoutMs' | 'keySource' | 'idempotencyKey' | 'supersede'>;

/** How a call ended, or that its worker has lost the lease. The call was probably sent then. */
export type SettledCall = CallResult | { readonly kind: 'lease_expired' };

export interface SettleContext {
  /** Uniform in [0, 1). */
  readonly random01: number;
  /** The time of day of this process, for an HTTP-date in a response without Date. */
  readonly nowWallMs: number;
  /** How long the call took. Default: 0. */
  readonly tookMs?: number;
}

/** @param job as it was claimed: `attemptsUsed`, `throttles` and `firstSentAgeMs` do not include this call */
export function decideSettlement(
  job: SettledJob,
  upstream: Upstream,
  result: SettledCall,
  context: SettleContext,
): Settlement {
  if (isCallback(job)) return decideCallback(job, upstream, result, context);
  return askInsteadOfHolding(job, upstream, decideCall(job, upstream, result, context), context);
}

/** A lookup takes the place of a hold for an unknown outcome, unless a rule has asked for that hold. */
export function askInsteadOfHolding<S extends Settlement>(
  job: SettledJob,
  upstream: Upstream,
  decided: S,
  context: SettleContext,
): S {
  const { next, isHeldByRule, retryAfterMs } = decided;
  if (next !== heldUnknown || isHeldByRule || findLookup(job, upstream) === null) return decided;
  const delayMs = pauseAfterAttempt(job, upstream, context, retryAfterMs || backoff(job, upstream, context));
  return { ...decided, next: inTurn(job, upstream, context, delayMs), asksFirst: true };
}

/** A receiver that is down or misconfigured for hours must still hear of the batch. It recognises repeats by `webhook-id`. */
function decideCallback(job: SettledJob, upstream: Upstream, result: SettledCall, context: SettleContext): Settlement {
  const receiver = { ...upstream, rules: [], success_statuses: null, reconcile: null };
  const settlement = decideCall(job, receiver, result, context);
  const { outcome, retryAfterMs } = settlement;
  const status = result.kind === 'answered' ? result.answer.status : null;
  if (outcome === null || outcome === 'success' || status === 410) return settlement;
  const next: Next =
    job.attemptsUsed + 1 >= callbackAttempts
      ? exhausted
      : laterOrNow(Math.max(retryAfterMs ?? 0, callbackDelayMs(job.attemptsUsed)));
  return { ...settlement, next, charge: 'attempt' };
}

function decideCall(job: SettledJob, upstream: Upstream, result: SettledCall, context: SettleContext): Settlement {
  switch (result.kind) {
    case 'permit_expired':
      return spendNothing(job, null);
    case 'not_sent':
      // Cancelled by the worker, because of a shutdown or a lost lease.
      if (result.code === cancelledCode) return spendNothing(job, result.error);
      if (result.code === missingSecretCode) return waitForSecret(job, upstream, result.error);
      return {
        ...withoutAnswer(job, 'not_sent', result.error),
        next: retryOrEnd(job, upstream, context, 'none', backoff(job, upstream, context)),
      };
    case 'no_answer': {
      // Ended by a shutdown: another worker can take the job at once.
      const delayMs = result.reason === 'aborted' ? null : backoff(job, upstream, context);
      return outcomeUnknown(job, upstream, context, delayMs, withoutAnswer(job, 'unknown', result.error));
    }
    case 'lease_expired':
      return outcomeUnknown(job, upstream, context, null, withoutAnswer(job, 'unknown', 'the worker lost its lease'));
    case 'answered':
      return decideAnswer(job, upstream, result, context);
  }
}

/** For a claimed job without a question. Its key may have expired, or its lookup may be gone. null: the job may be sent. */
export function refuseLateResend(job: SettledJob, upstream: Upstream): Settlement | null {
  if (job.asksFirst) {
    return { ...spendNothing(job, null), asksFirst: false, ...(!job.lastCall?.isRetried && { next: heldUnknown }) };
  }
  if (!keyMayBeForgotten(job, upstream) || isCallback(job)) return null;
  const next = afterForgottenKey(job, upstream, 0);
  const canAsk = next === heldUnknown && findLookup(job, upstream) !== null;
  return { ...spendNothing(job, null), ...(canAsk ? { asksFirst: true } : { next }) };
}

export type AskingJob = Pick<
  SettledJob,
  'method' | 'asksFirst' | 'outcomeUnknown' | 'firstSentAgeMs' | 'supersede' | 'keySource' | 'idempotencyKey'
>;

/** Whether a search for the job's record comes before its next call. `reconcile` also searches if a repeat would be safe. */
export function asksFirst(job: AskingJob, upstream: Upstream): boolean {
  if (job.asksFirst) return true;
  return upstream.reconcile !== null && (job.outcomeUnknown || keyMayBeForgotten(job, upstream)) && !isCallback(job);
}

/** A job whose time is up would not be sent again anyway, so it needs no person. */
function afterForgottenKey(job: SettledJob, upstream: Upstream, inMs: number): Next {
  return isTimeUp(job, upstream, inMs) ? exhausted : heldUnknown;
}

function decideAnswer(
  job: SettledJob,
  upstream: Upstream,
  { answer, bodyError, bodyTimedOut }: Extract<CallResult, { kind: 'answered' }>,
  context: SettleContext,
): Settlement {
  const error = bodyError ?? null;
  const reading = readAnswer(answer, upstream, context.nowWallMs);
  const { rule, retryAfter, status, unmet } = reading;
  // The API has accepted the call, so it may have taken effect.
  const meaning = unmet !== undefined && isUnsafeMethod(job.method) ? 'hold' : reading.meaning;
  const brokeOff = bodyTimedOut === true || (bodyError !== undefined && needsBody(upstream));
  if (meaning === 'success' && !brokeOff) return succeeded(rule, error);
  const answered = {
    answeredWithoutThrottle: true,
    rule,
    error,
    ...waitAsked(retryAfter),
    ...(status >= 500 && { serverError: true }),
    ...(unmet !== undefined && { unmet }),
  };
  const unknown = { ...withoutAnswer(job, 'unknown', null), ...answered };
  const delayMs = requestedDelayMs(retryAfter) ?? backoff(job, upstream, context);
  const isRefusal = meaning === 'retry' || (meaning === 'fail' && rule === null);
  if (isRefusal && status === 409 && job.outcomeUnknown) {
    const next = waitForEarlierCall(job, upstream, requestedDelayMs(retryAfter), context);
    return { ...withoutAnswer(job, 'error', null), ...answered, next, charge: 'none', effect: 'in_doubt' };
  }
  if (isRefusal && hidesEffect(job, upstream, reading)) {
    const seen = mayFollowEffect(status) ? { ...unknown, error: error ?? unknownRedirectMessage(answer) } : unknown;
    return outcomeUnknown(job, upstream, context, delayMs, seen);
  }
  switch (meaning) {
    case 'success':
      // The status says success, but the body is incomplete, and the client needs it.
      return outcomeUnknown(
        job,
        upstream,
        context,
        delayMs,
        bodyTimedOut === true ? { ...unknown, outcome: 'timeout' } : unknown,
      );
    case 'throttle':
      return throttled(job, upstream, reading);
    case 'stop':
      return { ...withoutAnswer(job, 'rejected', null), ...answered, next: stoppedBy(upstream, rule), charge: 'none' };
    case 'retry': {
      const effect = effectOfError(status);
      const next = retryOrEnd(job, upstream, context, effect, delayMs);
      return { ...withoutAnswer(job, 'error', null), ...answered, next, effect };
    }
    case 'unavailable': {
      const next = retryOrEnd(job, upstream, context, 'none', delayMs);
      // As a call without a connection, it does not show that the API takes calls again.
      const down = { code: 'unavailable', answeredWithoutThrottle: false } as const;
      return { ...withoutAnswer(job, 'error', null), ...answered, ...down, next };
    }
    case 'hold':
      return { ...unknown, next: heldUnknown, effect: 'in_doubt', outcomeUnknown: true, isHeldByRule: true };
    case 'fail': {
      const next: Next = { kind: 'done', state: 'failed', reason: 'rejected_by_upstream', evidence: 'response' };
      const refused = { effect: 'refused', error: error ?? redirectError(answer) } as const;
      return { ...withoutAnswer(job, 'rejected', null), ...answered, ...refused, next };
    }
  }
}

/** The body is the job's answer, or may say that the work has only begun. */
function needsBody({ answers, rules }: Upstream): boolean {
  return answers.keep === 'full' || rules.some(({ follow, body, contains }) => follow && (body ?? contains));
}

/** @param rule null: a plain 401 */
export function stoppedBy({ rules }: Upstream, rule: number | null): Next {
  const probeSeconds = rule === null ? firstProbeSeconds : rules[rule]?.probe_s;
  return { kind: 'stopped', ...(probeSeconds !== undefined && { probeSeconds }) };
}

/** Whether a call may have had its effect although the response is an error, and must not simply be repeated. */
function hidesEffect(job: SettledJob, upstream: Upstream, { status, declared }: Reading): boolean {
  // The reconcile call may have missed an earlier call that is still running.
  if (status === 409) return upstream.reconcile !== null && job.attemptsUsed > 0;
  if (declared || !isNeverRepeated(job, upstream)) return false;
  if (mayFollowEffect(status)) return isUnsafeMethod(job.method) && !isCallback(job);
  return status >= 500 && effectOfError(status) === 'in_doubt';
}

/** After an unknown outcome, a 409 means that the earlier call may still be running. Such a job never fails. */
function waitForEarlierCall(job: SettledJob, upstream: Upstream, askedMs: number | null, context: SettleContext): Next {
  // Not the upstream's `cap_ms`, which can be so short that ten minutes would take thousands of calls.
  const policy = { base_ms: upstream.retry.base_ms, cap_ms: 10_000 };
  const delayMs = askedMs ?? backoffMs(policy, Math.max(0, job.calls - job.attemptsUsed) + 1, context.random01);
  const isOver = (job.doubtAgeMs ?? 0) + delayMs > longestConflictMs;
  return isOver || keyMayBeForgotten(job, upstream, delayMs) ? heldUnknown : laterOrNow(delayMs);
}

export const heldUnknown: Next = { kind: 'held', reason: 'outcome_unknown' };
export const exhausted: Next = { kind: 'done', state: 'failed', reason: 'attempts_exhausted', evidence: null };
const done: Next = { kind: 'done', state: 'succeeded', reason: null, evidence: 'response' };

/** @param error why the body is incomplete */
export function succeeded(rule: number | null, error: string | null): Settlement {
  return {
    next: done,
    outcome: 'success',
    charge: 'attempt',
    throttle: null,
    rule,
    retryAfterMs: null,
    retryAfterCapped: false,
    answeredWithoutThrottle: true,
    effect: 'applied',
    outcomeUnknown: false,
    reconciliation: null,
    error,
  };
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

function throttled(job: SettledJob, upstream: Upstream, { rule, retryAfter, status }: Reading): Settlement {
  const throttle = throttleOf(retryAfter, upstream);
  let next: Next = { kind: 'ready' };
  const outlasts = outlastsThrottle(job, upstream, status, throttle.delayMs ?? 0);
  if (job.throttles + 1 > upstream.retry.max_throttles && !outlasts) {
    next = { kind: 'done', state: 'failed', reason: 'throttled_too_long', evidence: null };
  } else if (upstream.reconcile === null && keyMayBeForgotten(job, upstream, throttle.delayMs ?? 0)) {
    next = afterForgottenKey(job, upstream, throttle.delayMs ?? 0);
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
    reconciliation: null,
    error: null,
  };
}

/** For a response that does not say what the API has done with the job. */
export function decideDoubt(
  job: SettledJob,
  upstream: Upstream,
  context: SettleContext,
  why: string | null,
): Settlement {
  const seen = { ...withoutAnswer(job, 'unknown', why), answeredWithoutThrottle: true };
  return outcomeUnknown(job, upstream, context, backoff(job, upstream, context), seen);
}

/** @param delayMs null: the job is due at once, in its position */
function outcomeUnknown(
  job: SettledJob,
  upstream: Upstream,
  context: SettleContext,
  delayMs: number | null,
  seen: Omit<Settlement, 'next'>,
): Settlement {
  const doubt = { ...seen, effect: 'in_doubt', outcomeUnknown: true } as const;
  const isUnsafe = isNeverRepeated(job, upstream);
  // A reconcile call spends no attempt and has no effect, so it comes first.
  if (upstream.reconcile !== null) {
    const next = inTurn(job, upstream, context, pauseAfterAttempt(job, upstream, context, delayMs));
    return { ...doubt, next, ...(isUnsafe && { asksFirst: true }) };
  }
  return { ...doubt, next: isUnsafe ? heldUnknown : retryOrEnd(job, upstream, context, 'in_doubt', delayMs) };
}

/** Where the job goes after a call that spent an attempt. @param usualMs the pause if it has attempts left */
function retryOrEnd(
  job: SettledJob,
  upstream: Upstream,
  context: SettleContext,
  effect: Effect,
  usualMs: number | null,
): Next {
  const delayMs = pauseAfterAttempt(job, upstream, context, usualMs);
  const nextInMs = (context.tookMs ?? 0) + (delayMs ?? 0);
  if (givesUp(job, upstream, { spent: 1, nextInMs, mayHaveActed: effect !== 'none' })) return exhausted;
  const key = { ...job, firstSentAgeMs: job.firstSentAgeMs ?? (effect === 'in_doubt' ? 0 : null) };
  // With `reconcile`, a reconcile call comes before the next send.
  if (upstream.reconcile === null && keyMayBeForgotten(key, upstream, delayMs ?? 0)) {
    return afterForgottenKey(job, upstream, nextInMs);
  }
  const next = inTurn(key, upstream, context, delayMs);
  return next.kind === 'scheduled' && attemptsSpent(job, upstream, 1) ? { ...next, isOvertime: true } : next;
}

/**
 * After a call that spent an attempt. A job without attempts may wait for as long as it has been failing. Its last call comes so
 * shortly before its time or its key ends that no usual pause fits after it.
 */
function inTurn(
  job: SettledJob,
  upstream: Upstream,
  { random01, tookMs = 0 }: SettleContext,
  delayMs: number | null,
): Next {
  if (delayMs === null || !isOnlyTimeLeft(job, upstream)) return laterOrNow(delayMs);
  const ageMs = (job.failingAgeMs ?? 0) + tookMs;
  // A search makes the repeat safe, however old the key is.
  const keyMs = upstream.reconcile === null && findLookup(job, upstream) === null ? keyLeftMs(job, upstream) : Infinity;
  const leftMs = Math.min(tryForMs(job, upstream) - ageMs, keyMs - tookMs);
  // Chance parts the jobs that have failed together, so that one of them finds a recovery early.
  const longestMs = Math.round(Math.min(ageMs * (1 - random01 / 3), leftMs - delayMs / 2));
  return { kind: 'scheduled', delayMs, reason: null, longestMs };
}

function isOnlyTimeLeft(job: SettledJob, upstream: Upstream): boolean {
  return tryForMs(job, upstream) > 0 && attemptsSpent(job, upstream, 1);
}

function pauseAfterAttempt(
  job: SettledJob,
  upstream: Upstream,
  { random01, tookMs = 0 }: SettleContext,
  usualMs: number | null,
): number | null {
  if (!isOnlyTimeLeft(job, upstream)) return usualMs;
  return Math.max(usualMs ?? 0, overtimePauseMs((job.failingAgeMs ?? 0) + tookMs, random01));
}

/** @param delayMs null: at once, in its position */
export function laterOrNow(delayMs: number | null): Next {
  return delayMs === null ? { kind: 'ready' } : { kind: 'scheduled', delayMs, reason: null };
}

function backoff(job: SettledJob, upstream: Upstream, context: SettleContext): number {
  return backoffMs(upstream.retry, job.attemptsUsed + 1, context.random01);
}

/**
 * Another replica may have the secret, so the job waits, and spends no attempt. It is held after `maxCallsWithoutSecret`
 * calls, so that its list of attempts does not grow for ever.
 */
function waitForSecret(job: SettledJob, upstream: Upstream, error: string): Settlement {
  const next: Next =
    job.calls + 1 >= maxCallsWithoutSecret
      ? { kind: 'held', reason: missingSecretCode }
      : { kind: 'scheduled', delayMs: upstream.retry.cap_ms, reason: missingSecretCode };
  return { ...withoutAnswer(job, 'not_sent', error), charge: 'none', next };
}

/** The job returns to its position as if it had not been claimed. */
export function spendNothing(job: Pick<Ledger, 'outcomeUnknown'>, error: string | null): Settlement {
  return { ...withoutAnswer(job, 'not_sent', error), next: { kind: 'ready' }, outcome: null, charge: 'none' };
}

function withoutAnswer(
  job: Pick<Ledger, 'outcomeUnknown'>,
  outcome: OutcomeClass,
  error: string | null,
): Omit<Settlement, 'next'> {
  return {
    outcome,
    charge: 'attempt',
    throttle: null,
    rule: null,
    retryAfterMs: null,
    retryAfterCapped: false,
    answeredWithoutThrottle: false,
    effect: 'none',
    outcomeUnknown: job.outcomeUnknown,
    reconciliation: null,
    error,
  };
}
