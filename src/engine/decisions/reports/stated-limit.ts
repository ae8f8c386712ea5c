/** The rule for a 4xx that has failed a job or stopped a lane, although it states a rate limit or asks for a wait. Pure. */
import type { Rule } from '../../model/definitions/rule.ts';
import { findRateLimit } from '../outcome/says-rate-limit.ts';

/** A 4xx that no rule has decided, and that was no throttle (`fn.plain_refusal`). */
export interface PlainRefusal {
  readonly status: number;
  readonly excerpt: string | null;
  readonly has_retry_after: boolean;
}

/** It matches only responses with the same sign, because others with this status blame the request. null: there is no sign. */
export function statedLimitRule(refusal: PlainRefusal | null | undefined): Rule | null {
  // A 409 can mean that an earlier call of the job still runs.
  if (refusal == null || refusal.status === 409) return null;
  const sign = wordsIn(refusal.excerpt ?? '') ?? (refusal.has_retry_after ? { header: { 'retry-after': '*' } } : null);
  return sign && { status: refusal.status, ...sign, then: 'throttle' };
}

/** The text around the words may change with each call. A pointer is safer than `contains`, because a body can repeat the job's data. */
function wordsIn(excerpt: string): Pick<Rule, 'body' | 'contains'> | null {
  const found = findRateLimit(excerpt);
  if (found === null) return null;
  const { pointer, text, words } = found;
  if (pointer !== '' && text.startsWith(words)) return { body: { [pointer]: `${words}*` } };
  return excerpt.includes(words) ? { contains: words } : null;
}

/** Comes before the advice to resume. */
export function statedLimitAdvice(upstream: string, rule: object): string {
  return `The response looks like a rate limit. If it is one, add ${JSON.stringify(rule)} to the rules of ${upstream}.`;
}
