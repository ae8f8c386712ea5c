/**
 * Decides when a job whose calls keep failing gives up. A job has a number of attempts, `retry.max_attempts`, and a
 * time, `retry.for_s`. It fails only when both are spent. By default, that is five attempts and one day: a GET that
 * always gets a 500 goes on after its fifth call, with pauses that grow to 15 minutes. If each repeat of a call could
 * create another record, the default day does not apply (`isBoundByAttempts`).
 *
 * It does not matter here whether the job or the API causes the failures. An outage (../targets/outages/outage.ts) only
 * gives attempts back, and slows the calls down.
 */
import {
  allowedAttempts,
  boundsDoubts,
  hasUsualDayWithoutKeys,
  type RetrySettings,
  retryForSeconds,
} from '../../model/definitions/retry-time.ts';
import type { CallOptions, Ledger } from '../../model/jobs/job.ts';
import { type Call, isAtResendPath, isUnsafeCall } from './doubts/effect.ts';

export type FailingJob = Pick<Ledger, 'attemptsUsed' | 'failingAgeMs'> & Pick<CallOptions, 'maxAttempts'>;

/** A day of failures then costs under 200 calls. */
export const longestPauseMs = 900_000;

/**
 * Whether the job fails instead of making another call.
 * @param spent attempts that it has spent since its claim
 * @param nextInMs from the start of its claimed call to the start of the next one
 * @param mayHaveActed the API may have handled its last call
 */
export function givesUp(
  job: FailingJob,
  upstream: RetrySettings,
  {
    spent,
    nextInMs,
    mayHaveActed,
  }: { readonly spent: number; readonly nextInMs: number; readonly mayHaveActed: boolean },
): boolean {
  if (!attemptsSpent(job, upstream, spent)) return false;
  // One attempt means at most one call that may take effect.
  if (mayHaveActed && upstream.retry.max_attempts === 1) return true;
  return !hasTime(job, upstream, nextInMs);
}

/**
 * Whether only `max_attempts` limits the repeats, because each of them could take effect. That is so if the definition
 * repeats a POST to an API without idempotency keys, and does not set `for_s`.
 */
export function isBoundByAttempts(call: Call, upstream: RetrySettings): boolean {
  if (call.supersede === true) return false;
  if (hasUsualDayWithoutKeys(upstream) && isAtResendPath(call, upstream)) return true;
  return (upstream.boundsDoubts ?? boundsDoubts(upstream)) && isUnsafeCall(call, upstream);
}

/**
 * The job as it is judged after a call that may have taken effect. If `isBoundByAttempts`, it gets its own
 * `maxAttempts`, which turns `for_s` off. So with `"on_unknown": "resend"`, a POST fails at its fifth 500. It still
 * outlasts hours without a connection, because those calls have no effect.
 */
export function afterDoubt<J extends FailingJob & Call>(job: J, upstream: RetrySettings): J {
  if (!isBoundByAttempts(job, upstream)) return job;
  return { ...job, maxAttempts: job.maxAttempts ?? allowedAttempts(upstream) };
}

/** Whether the job has no attempt left after `more` attempts. */
export function attemptsSpent(job: FailingJob, upstream: RetrySettings, more = 0): boolean {
  return job.attemptsUsed + more >= (job.maxAttempts ?? allowedAttempts(upstream));
}

/** Whether `for_s` allows a call that starts `inMs` after the claimed one. */
export function hasTime(job: FailingJob, upstream: RetrySettings, inMs = 0): boolean {
  const forMs = tryForMs(job, upstream);
  return forMs > 0 && (job.failingAgeMs ?? 0) + inMs <= forMs;
}

/**
 * Whether a job goes on until `for_s` is up, although it has been throttled (as by a 429) `max_throttles` times. By
 * default, it does. A stated `max_throttles` ends the job, with two exceptions: many APIs
 * announce maintenance with a 503 and Retry-After, and an outage can use up the throttles of a job that is failing.
 */
export function outlastsThrottle(job: FailingJob, upstream: RetrySettings, status: number, inMs = 0): boolean {
  const isStated = upstream.retry.max_throttles !== null;
  return (!isStated || status === 503 || job.failingAgeMs != null) && hasTime(job, upstream, inMs);
}

/** Whether `for_s` applies to the job, and is up `inMs` after the start of the claimed call. */
export function isTimeUp(job: FailingJob, upstream: RetrySettings, inMs = 0): boolean {
  return tryForMs(job, upstream) > 0 && !hasTime(job, upstream, inMs);
}

/** The job's `for_s` in milliseconds. 0: only attempts count, as for an item that states its own `max_attempts`. */
export function tryForMs({ maxAttempts }: Pick<FailingJob, 'maxAttempts'>, upstream: RetrySettings): number {
  return maxAttempts === null ? retryForSeconds(upstream) * 1000 : 0;
}

/** The shortest pause of a job that has only time left: a twentieth to a tenth of the time for which it has been failing. */
export function overtimePauseMs(failingForMs: number, random01: number): number {
  return Math.min(longestPauseMs, Math.round((failingForMs * (1 + random01)) / 20));
}
