/**
 * Many rate limiters, such as nginx's, refuse a call with a 503 instead of a 429. Such a refusal should cost the job no
 * attempt. But one worker cannot tell it from an outage, because that depends on whether the other calls succeed.
 * ../../targets/pace/pace.ts decides that later, for all workers.
 *
 * This file prepares what happens to the job if its 503 turns out to be a refusal. Usually, the job goes again, and the
 * 503 counts against `retry.max_throttles` as a 429 would.
 */

import type { Upstream } from '../../../model/definitions/definitions.ts';
import { allowedThrottles } from '../../../model/definitions/retry-time.ts';
import { isCallback } from '../../../model/jobs/callback.ts';
import { hasTime } from '../give-up.ts';
import type { SettledJob, Settlement } from '../settlement.ts';

/**
 * What happens to the job if its 503 is a refusal:
 * - `repeat`: it goes again, and spends a throttle instead of an attempt.
 * - `end`: it fails, because it has no throttle left.
 * - `keep`: the worker's decision stays, as after any other 5xx.
 */
export type IfRefused = 'repeat' | 'end' | 'keep';

/** null: the response cannot be a refusal. */
export function ifRefused(
  job: SettledJob,
  upstream: Upstream,
  { outcome, rule, mayBeLost, asksFirst, isNoRefusal, isFailurePage }: Settlement,
  status: number | null,
): IfRefused | null {
  const isError = outcome === 'error' || (outcome === 'unknown' && mayBeLost);
  if (status !== 503 || !isError || rule !== null || isFailurePage) return null;
  if (isNoRefusal || isCallback(job) || (job.maxAttempts ?? upstream.retry.max_attempts) === 1) return 'keep';
  if (job.throttles < allowedThrottles(upstream) || hasTime(job, upstream)) return 'repeat';
  // `asksFirst`: the job will search the API for its record, in case the call took effect. It must not fail before
  // that.
  return asksFirst ? 'keep' : 'end';
}
