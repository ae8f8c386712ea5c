/**
 * What `retry.for_s` means if a definition leaves it out. Each write of an upstream stores the result in the column
 * `retry_for_s`, so SQL has no rule of its own.
 */
import type { Upstream } from './definitions.ts';
import { usualAttempts } from './retry-policy.ts';

/** Longer than nearly any outage. */
const usualSeconds = 86_400;

export type RetryTerms = Pick<Upstream, 'retry'> &
  Partial<Pick<Upstream, 'idempotency_header' | 'on_unknown' | 'retry_statuses'>>;

/** For how long a failing job is tried. 0: only its attempts count. */
export function retryForSeconds({ retry, idempotency_header, on_unknown, retry_statuses }: RetryTerms): number {
  if (retry.for_s !== null) return retry.for_s;
  if (retry.max_attempts !== usualAttempts) return 0;
  // A day has about 150 calls, and each of them could take effect.
  const repeatsDoubts = on_unknown === 'resend' || retry_statuses?.some((status) => status >= 500);
  return idempotency_header === null && repeatsDoubts ? 0 : usualSeconds;
}
