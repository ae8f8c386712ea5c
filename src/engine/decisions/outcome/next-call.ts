/**
 * Decides when a job calls again after a failed call, such as a 500. While the job has attempts left, it waits for its
 * backoff or for Retry-After. After that, it goes on until `retry.for_s` is up, with pauses that grow with its age: a
 * job that has failed for an hour usually waits three to six minutes.
 *
 * The job fails instead if `give-up.ts` says so. It is held for a person if the API may forget its idempotency key
 * before the next call.
 *
 * The entry is `retryOrEnd`. The other exports serve special cases, such as a job that is throttled again and again.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import { type Effect, keyLeftMs, keyMayBeForgotten } from './doubts/effect.ts';
import { afterDoubt, attemptsSpent, givesUp, isTimeUp, overtimePauseMs, tryForMs } from './give-up.ts';
import { findLookup } from './lookups/lookup.ts';
import { backoffMs } from './retry-policy.ts';
import { exhausted, heldUnknown, laterOrNow, type Next, type SettleContext, type SettledJob } from './settlement.ts';

/**
 * Where the job goes after a call that spent an attempt.
 * @param effect `in_doubt`: the call may have taken effect, as after a timeout
 * @param usualMs the pause if the job has attempts left. null: it is ready again at once, in its old position
 */
export function retryOrEnd(
  claimed: SettledJob,
  upstream: Upstream,
  context: SettleContext,
  effect: Effect,
  usualMs: number | null,
): Next {
  // If each repeat could create another record, `afterDoubt` limits the job to its attempts, without `retry.for_s`.
  const job = effect === 'in_doubt' ? afterDoubt(claimed, upstream) : claimed;
  const delayMs = pauseAfterAttempt(job, upstream, context, usualMs);
  const nextInMs = (context.tookMs ?? 0) + (delayMs ?? 0);
  if (givesUp(job, upstream, { spent: 1, nextInMs, mayHaveActed: effect !== 'none' })) return exhausted;
  // If this is the first call that the API may have handled, the lifetime of the idempotency key starts now.
  const withKeyAge = { ...job, firstSentAgeMs: job.firstSentAgeMs ?? (effect === 'in_doubt' ? 0 : null) };
  if (keyMayBeForgotten(withKeyAge, upstream, delayMs ?? 0)) return afterForgottenKey(job, upstream, nextInMs);
  const next = scheduleRepeat(withKeyAge, upstream, context, delayMs);
  return next.kind === 'scheduled' && attemptsSpent(job, upstream, 1) ? { ...next, isOvertime: true } : next;
}

/**
 * Schedules the next call after `delayMs`. sql/windows/repeats.sql may delay it further, so that failing jobs do not
 * use up a rate limit. `keyLeftMs` and `repeat` bound that delay.
 */
export function scheduleRepeat(
  job: SettledJob,
  upstream: Upstream,
  { random01, tookMs = 0 }: SettleContext,
  delayMs: number | null,
): Next {
  if (delayMs === null) return laterOrNow(delayMs); // ready at once, with no delay to bound
  // The call must come while the API still knows the idempotency key. That does not matter if a lookup first checks
  // whether the earlier call took effect.
  const keyMs = findLookup(job, upstream) === null ? keyLeftMs(job, upstream) : Infinity;
  const next = {
    kind: 'scheduled',
    delayMs,
    reason: null,
    ...(keyMs < Infinity && { keyLeftMs: keyMs - tookMs }),
  } as const;
  // Without `retry.for_s`, only attempts count, and nothing delays the call further.
  if (tryForMs(job, upstream) === 0) return next;
  const ageMs = (job.failingAgeMs ?? 0) + tookMs;
  const repeat = {
    timeLeftMs: tryForMs(job, upstream) - ageMs,
    // Under a limit that soon has room again, a job out of attempts waits at most about as long as it has been
    // failing: after 30 minutes, 20 to 30 more. The random part spreads jobs that have failed together, so that one of
    // them notices a recovery early.
    longestMs: attemptsSpent(job, upstream, 1) ? Math.round(ageMs * (1 - random01 / 3)) : null,
  };
  return { ...next, repeat };
}

/** Schedules the GET that checks whether a call has taken effect. It is sent even after the last attempt. */
export function scheduleLookup(
  claimed: SettledJob,
  upstream: Upstream,
  context: SettleContext,
  usualMs: number | null,
): Next {
  const job = afterDoubt(claimed, upstream);
  return scheduleRepeat(job, upstream, context, pauseAfterAttempt(job, upstream, context, usualMs));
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

export function backoff(job: SettledJob, upstream: Upstream, context: SettleContext): number {
  return backoffMs(upstream.retry, job.attemptsUsed + 1, context.random01);
}

/**
 * For a job that has been throttled `max_throttles` times, but has time left. Its pauses grow as after other failures.
 * Otherwise, a job that always gets `Retry-After: 1` would make 86,400 calls in its day.
 */
export function afterSpentThrottles(
  job: SettledJob,
  upstream: Upstream,
  { random01 }: SettleContext,
  cooldownMs: number,
): Next {
  const ageMs = job.failingAgeMs ?? 0;
  const leftMs = Math.min(tryForMs(job, upstream) - ageMs, keyLeftMs(job, upstream));
  const delayMs = Math.min(overtimePauseMs(ageMs, random01), Math.round(leftMs / 2));
  // After a throttle, all jobs wait for `cooldownMs` anyway. A shorter pause of this job would add nothing.
  return delayMs > cooldownMs ? { kind: 'scheduled', delayMs, reason: 'throttled' } : { kind: 'ready' };
}

/**
 * The API may forget the key before the next call, so the job is held for a person. If its time is up, it fails
 * instead, because it would not be sent again anyway.
 */
export function afterForgottenKey(job: SettledJob, upstream: Upstream, inMs: number): Next {
  return isTimeUp(job, upstream, inMs) ? exhausted : heldUnknown;
}
