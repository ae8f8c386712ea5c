/**
 * What `retry.for_s` means if a definition leaves it out. Each write of an upstream stores the result in the column
 * `retry_for_s`, so SQL has no rule of its own.
 */
import type { Upstream } from './definitions.ts';
import { usualAttempts } from './retry-policy.ts';
import type { Rule } from './rule.ts';

/** Longer than nearly any outage. */
const usualSeconds = 86_400;

export type RetryTerms = Pick<Upstream, 'retry'> &
  Partial<Pick<Upstream, 'idempotency_header' | 'on_unknown' | 'retry_statuses' | 'rules'>>;

/** For how long a failing job is tried. 0: only its attempts count. */
export function retryForSeconds(terms: RetryTerms): number {
  const { retry, idempotency_header, on_unknown, retry_statuses, rules } = terms;
  if (retry.for_s !== null) return retry.for_s;
  if (retry.max_attempts !== usualAttempts) return 0;
  // A day has about 150 calls, and each of them could take effect.
  const repeatsDoubts =
    on_unknown === 'resend' || retry_statuses?.some(isServerError) || rules?.some(repeatsServerErrors);
  return idempotency_header === null && repeatsDoubts ? 0 : usualSeconds;
}

/** A rule with another condition quotes what the API says about the call. */
function repeatsServerErrors({ then, method = 'POST', status = '5xx', header, body, contains }: Rule): boolean {
  if (then !== 'retry' || (header ?? body ?? contains) !== undefined) return false;
  return [method].flat().some((each) => each === 'POST' || each === 'PATCH') && [status].flat().some(isServerError);
}

function isServerError(status: number | string): boolean {
  return String(status).startsWith('5');
}
