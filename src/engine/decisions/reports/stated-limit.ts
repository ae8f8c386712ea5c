/** The rule for a 4xx that has failed a job or stopped a lane, although it states a rate limit or asks for a wait. Pure. */
import type { Rule } from '../../model/definitions/rule.ts';
import { findRateLimit } from '../outcome/says-rate-limit.ts';

/** A 4xx that no rule has decided, and that was no throttle (`fn.plain_refusal`). */
export interface PlainRefusal {
  readonly status: number;
  readonly excerpt: string | null;
  readonly has_retry_after: boolean;
}

/**
 * A timeout, an earlier call that still runs, a failed dependency, or a connection that a proxy has closed. The API may have worked
 * on the call, so a throttle could double it.
 */
export const mayHaveWorked: ReadonlySet<number> = new Set([408, 409, 424, 444, 460, 499]);

/** It matches only responses with the same sign, because others with this status blame the request. null: there is no sign. */
export function statedLimitRule(refusal: PlainRefusal | null | undefined): Rule | null {
  if (refusal == null || mayHaveWorked.has(refusal.status)) return null;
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

/** Comes before the advice to resume or retry. */
export function statedLimitAdvice(upstream: string, rule: object): string {
  return `The response looks like a rate limit. If it is one, add ${JSON.stringify(rule)} to the rules of ${upstream}.`;
}
