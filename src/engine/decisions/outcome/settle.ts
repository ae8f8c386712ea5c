/**
 * Decides what the end of a call means for its job: where the job goes, what it has spent, and how long it waits. This
 * file has the cases without a response. After a failure to connect, the job spends an attempt and goes again. After a
 * timeout or a crashed worker, the outcome is unknown, so the job goes again only if that is safe. Otherwise, it
 * searches the API for its record (`decide-lookup.ts`), or is held. `decide-answer.ts` has the cases with a response.
 *
 * Invariants:
 * - A throttle, such as a 429, spends no attempt, except for a batch's callback.
 * - The outcome of a call that surely never left is not unknown.
 * - Nothing is sent again after the API may have forgotten its idempotency key, unless the job has `supersede`, and so
 *   carries a whole new value.
 */

import type { Upstream } from '../../model/definitions/definitions.ts';
import { callbackAttempts, callbackDelayMs, isCallback } from '../../model/jobs/callback.ts';
import { cancelledCode, missingSecretCode, unfitBodyCode } from '../../model/jobs/outcome.ts';
import { hold } from './accounts/refuse-access.ts';
import { decideAnswer } from './decide-answer.ts';
import { keyMayBeForgotten } from './doubts/effect.ts';
import { outcomeUnknown } from './doubts/unknown-outcome.ts';
import { findLookup } from './lookups/lookup.ts';
import { afterForgottenKey, backoff, retryOrEnd, scheduleLookup } from './next-call.ts';
import {
  exhausted,
  heldUnknown,
  laterOrNow,
  type Next,
  type SettleContext,
  type SettledCall,
  type SettledJob,
  type Settlement,
  spendNothing,
  withoutAnswer,
} from './settlement.ts';

/**
 * A job whose secret is not set tries this often. With the default `cap_ms`, an operator has ten minutes to set the
 * secret.
 */
const maxCallsWithoutSecret = 20;

/**
 * The entry: decides what the end of a call means for its job.
 * @param job as it was claimed: `attemptsUsed`, `throttles` and `firstSentAgeMs` do not include this call
 */
export function decideSettlement(
  job: SettledJob,
  upstream: Upstream,
  result: SettledCall,
  context: SettleContext,
): Settlement {
  if (isCallback(job)) return decideCallback(job, upstream, result, context);
  return lookFirst(job, upstream, decideCall(job, upstream, result, context), context);
}

function decideCall(job: SettledJob, upstream: Upstream, result: SettledCall, context: SettleContext): Settlement {
  switch (result.kind) {
    // The worker has missed the moment in which the rate limit allowed the call, and has not sent it.
    case 'permit_expired':
      return spendNothing(job, null);
    case 'not_sent':
      // Cancelled by the worker, because of a shutdown or a lost lease.
      if (result.code === cancelledCode) return spendNothing(job, result.error);
      if (result.code === missingSecretCode) return waitForSecret(job, upstream, result.error);
      if (result.code === unfitBodyCode) return hold(job, unfitBodyCode, result.error);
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

/**
 * If the upstream defines a lookup for this job, the job makes it next in two cases:
 * - The job would be held for its unknown outcome, and no rule has asked for that hold.
 * - The job got a 5xx that a gateway may have sent after the API had done the work (`mayBeLost`).
 */
export function lookFirst<S extends Settlement>(
  job: SettledJob,
  upstream: Upstream,
  decided: S,
  context: SettleContext,
): S {
  const { next, isHeldByRule, mayBeLost, outcome, retryAfterMs } = decided;
  const isHeld = next === heldUnknown && !isHeldByRule;
  const lookup = isHeld || mayBeLost ? findLookup(job, upstream) : null;
  if (lookup === null) return decided;
  const delayMs = retryAfterMs || backoff(job, upstream, context);
  const asking = { ...decided, next: scheduleLookup(job, upstream, context, delayMs), asksFirst: true };
  if (!mayBeLost) return asking;
  // After the gateway's 5xx: `absent_after_s` is the time after which a search without the record proves that the call
  // had no effect. If the lookup has that setting, the outcome is unknown until then. Otherwise the 5xx stays the
  // outcome, and the lookup only checks for a record before the repeat.
  if (lookup.entry.absent_after_s !== undefined)
    return { ...asking, outcome: 'unknown', effect: 'in_doubt', outcomeUnknown: true };
  return outcome === 'rejected' ? decided : { ...asking, effect: 'in_doubt', code: 'unconfirmed' };
}

/**
 * The receiver of a callback may be down or misconfigured for hours, so every failure except a 410 is retried. The
 * receiver recognises repeats by `webhook-id`.
 */
function decideCallback(job: SettledJob, upstream: Upstream, result: SettledCall, context: SettleContext): Settlement {
  const receiver = { ...upstream, rules: [], success_statuses: null };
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

/**
 * Runs before a job is sent again. If the API may have forgotten the idempotency key, the repeat could take effect
 * twice. So the job is kept back, and searches for its record if it can. null: the job may be sent.
 */
export function refuseLateResend(job: SettledJob, upstream: Upstream): Settlement | null {
  if (!keyMayBeForgotten(job, upstream) || isCallback(job)) return null;
  const next = afterForgottenKey(job, upstream, 0);
  const canAsk = next === heldUnknown && findLookup(job, upstream) !== null;
  return { ...spendNothing(job, null), ...(canAsk ? { asksFirst: true } : { next }) };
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
