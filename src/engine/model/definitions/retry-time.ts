/**
 * Decides how often and for how long a failing job is tried, where `retry` says null. By default, a job goes on trying
 * for a day, so that it outlasts an outage. If `max_attempts` is stated, only the attempts count. The day also does not
 * apply where each repeat could act twice (`boundsDoubts`).
 *
 * Each write of an upstream stores the results in its row, so SQL has no rule of its own.
 */
import type { Upstream } from './definitions.ts';
import type { Rule } from './rule.ts';
import { coversServerError, isServerError } from './server-errors.ts';

/** Longer than nearly any outage. */
const usualSeconds = 86_400;
const usualAttempts = 5;
export const usualThrottles = 100;

export type RetrySettings = Pick<Upstream, 'retry'> &
  Partial<
    Pick<Upstream, 'idempotency_header' | 'on_unknown' | 'retry_statuses' | 'rules' | 'lookups' | 'resend_paths'>
  > & {
    /**
     * The result of `boundsDoubts` for the stored definition. The response to a bulk call is judged with a copy of the
     * upstream that has other `rules`. This field keeps the original result in that copy.
     */
    readonly boundsDoubts?: boolean;
  };

export function allowedAttempts({ retry }: RetrySettings): number {
  return retry.max_attempts ?? usualAttempts;
}

export function allowedThrottles({ retry }: RetrySettings): number {
  return retry.max_throttles ?? usualThrottles;
}

/** For how long a failing job is tried. 0: only its attempts count. */
export function retryForSeconds({ retry }: RetrySettings): number {
  return retry.for_s ?? (retry.max_attempts === null ? usualSeconds : 0);
}

/**
 * Whether only the attempts count, and not the default day, after a call that may have taken effect. For example, with
 * `"on_unknown": "resend"` and no idempotency header, Sluice repeats a POST after a 500. A day has about 150 such
 * calls, and each could create a record.
 */
export function boundsDoubts(upstream: RetrySettings): boolean {
  const { on_unknown, retry_statuses, rules = [] } = upstream;
  if (!hasUsualDayWithoutKeys(upstream)) return false;
  return on_unknown === 'resend' || retry_statuses?.some(isServerError) || rules.some(repeatsServerErrors);
}

export function hasUsualDayWithoutKeys({ retry, idempotency_header }: RetrySettings): boolean {
  return retry.for_s === null && retry.max_attempts === null && idempotency_header === null;
}

function repeatsServerErrors(rule: Rule): boolean {
  return rule.then === 'retry' && (coversServerError(rule, 'POST') || coversServerError(rule, 'PATCH'));
}
