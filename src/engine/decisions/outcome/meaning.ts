/**
 * Classifies a response as one `Meaning`, such as `success`, `retry`, `throttle` (slow down), `stop` (all calls would
 * be refused) or `fail`, and reads its Retry-After. The first matching rule of the upstream decides. For example,
 * `{"status": 400, "contains": "rate limit", "then": "throttle"}` makes such a 400 a throttle.
 *
 * Without a rule, the status decides: a 2xx is a success, a 429 a throttle, a 401 a stop, a 5xx a retry, and most
 * others a failure. `decide-answer.ts` decides what the meaning does to the job.
 */
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { Meaning } from '../../model/definitions/rule.ts';
import type { RunSettings } from '../../model/definitions/run-settings.ts';
import type { UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { findSpentQuota, saysRateLimit } from './errors/says-rate-limit.ts';
import { unmetExpectation } from './expectation.ts';
import { isFailurePage } from './outages/gateway-failure.ts';
import { repeatsReset } from './quotas/rate-headers.ts';
import { parseRetryAfter, type RetryAfter, waitsInHeaders } from './retry-after.ts';
import { findRuling } from './rules.ts';

export interface Reading {
  readonly meaning: Meaning;
  /** The rule of the upstream that decided, by its index in the list; null: none did. */
  readonly rule: number | null;
  readonly retryAfter: RetryAfter;
  /** The status that the response counts as. */
  readonly status: number;
  /** The upstream's definition names this response, by a rule or in `retry_statuses`. */
  readonly declared: boolean;
  /** Why the response fails the `--expect` of a run. */
  readonly unmet?: string;
}

const absent: RetryAfter = { kind: 'absent' };

/** @param nowWallMs the time of day of this process, for an HTTP-date in a response without Date */
export function readAnswer(answer: UpstreamAnswer, upstream: Upstream & RunSettings, nowWallMs: number): Reading {
  const reading = readByDefinition(answer, upstream, nowWallMs);
  if (upstream.expectation === undefined || reading.meaning !== 'success') return reading;
  const unmet = unmetExpectation(answer, upstream.expectation, reading.rule);
  return unmet === null ? reading : { ...reading, meaning: 'fail', rule: null, unmet };
}

function readByDefinition(answer: UpstreamAnswer, upstream: Upstream, nowWallMs: number): Reading {
  const status = countedStatus(answer);
  const ruling = upstream.rules.length === 0 ? null : findRuling(upstream.rules, answer, status);
  // Most responses end here.
  if (ruling === null && status !== 429 && isSuccess(status, upstream)) {
    return { meaning: 'success', rule: null, retryAfter: absent, status, declared: false };
  }
  const retryAfter = readRetryAfter(answer, upstream, nowWallMs, ruling?.waits);
  const meaning = ruling?.meaning ?? usualMeaning(status, answer, upstream, retryAfter);
  // If a limit has refused the call, the reset of a quota is a true wait.
  const isOverLimit = status < 500 && (meaning === 'throttle' || meaning === 'unavailable');
  return {
    meaning,
    rule: ruling?.rule ?? null,
    retryAfter: isOverLimit ? readRetryAfter(answer, upstream, nowWallMs, ruling?.waits, true) : retryAfter,
    status,
    declared: ruling !== null || upstream.retry_statuses?.includes(status) === true,
  };
}

/** The longest wait of all headers, and of a rule. A header that only repeats a quota's reset needs `countsReset`. */
export function readRetryAfter(
  answer: UpstreamAnswer,
  { retry }: Upstream,
  nowMs: number,
  ofRule: readonly string[] = [],
  countsReset = false,
): RetryAfter {
  const capMs = retry.retry_after_cap_s * 1000;
  const ofHeaders = countsReset || !repeatsReset(answer, nowMs) ? waitsInHeaders(answer.headers) : [];
  return parseRetryAfter([...ofRule, ...ofHeaders], { responseDate: answer.headers.date, nowMs, capMs });
}

/** A stream sends its status before the work is done, so it reports a failure as an event. */
export function countedStatus({ status, events }: UpstreamAnswer): number {
  return events !== undefined && events.errorData !== null && status >= 200 && status <= 299 ? 500 : status;
}

/** The wait that the response asks for, in milliseconds; null: none, or 0. */
export function requestedDelayMs(retryAfter: RetryAfter): number | null {
  return retryAfter.kind === 'delay' && retryAfter.ms > 0 ? retryAfter.ms : null;
}

function isSuccess(status: number, { success_statuses }: Upstream): boolean {
  return success_statuses === null ? status >= 200 && status <= 299 : success_statuses.includes(status);
}

/** The meaning of a response that is not a success. */
function usualMeaning(
  status: number,
  answer: UpstreamAnswer,
  { retry_statuses }: Upstream,
  retryAfter: RetryAfter,
): Meaning {
  if (status === 429) return 'throttle';
  // A 503 with Retry-After is a throttle, which pauses all calls. But Varnish also adds that header when its server has
  // failed, perhaps on one bad record, so its page only means a retry.
  if (status === 503 && requestedDelayMs(retryAfter) !== null) return isFailurePage(answer) ? 'retry' : 'throttle';
  if (retry_statuses?.includes(status) === true) return 'retry';
  if (status === 403 && (requestedDelayMs(retryAfter) !== null || saysRateLimit(answer.excerpt))) return 'throttle';
  // The quota may concern only some calls, so only this job waits. If all calls get the 403, an outage pauses them.
  if (status === 403 && findSpentQuota(answer.excerpt) !== null) return 'unavailable';
  // Unauthorized (RFC 9110, 15.5.2): every call with these credentials would be refused.
  if (status === 401) return 'stop';
  if (retry_statuses !== null) return 'fail';
  // A request that is too large (413) may succeed later only if there is a Retry-After (RFC 9110, 15.5.14).
  const mayPass = status === 408 || status === 425 || (status === 413 && retryAfter.kind === 'delay');
  return mayPass || (status >= 500 && status <= 599) ? 'retry' : 'fail';
}
