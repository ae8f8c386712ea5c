/**
 * Proposes a rule for a 4xx that has failed or stopped jobs, although waiting would have helped. Suppose that an API
 * answers 400 with `{"error": "Rate limit exceeded"}`. Sluice fails the job, as after any 400. The report then advises
 * the user to add this rule to the upstream:
 * `{"status": 400, "body": {"/error": "Rate limit exceeded*"}, "then": "throttle"}`
 *
 * A 4xx with Retry-After gets a similar rule. So does a rate limit that a rule for all errors has failed, also in a 200.
 * A bot filter's 4xx gets a rule that stops the calls, and a router's 404 gets one that waits for the API. Pure.
 */
import type { Method } from '../../../system/job-values.ts';
import type { Rule } from '../../model/definitions/rule.ts';
import { findChallenge } from '../outcome/errors/bot-challenge.ts';
import { findRateLimit, findSpentQuota, saysRateLimit } from '../outcome/errors/says-rate-limit.ts';
import { rateWords } from '../outcome/errors/suspect-forms.ts';
import { findRuling, matchesMethod } from '../outcome/rules.ts';
import { findSuspect } from '../outcome/suspects/suspect.ts';

/** A 4xx, or a 2xx that a rule has called an error. It was no throttle (`fn.plain_refusal`). */
export interface PlainRefusal {
  readonly status: number;
  readonly excerpt: string | null;
  readonly has_retry_after: boolean;
  /** JSON text of the headers that an answer keeps. */
  readonly headers?: string | null;
  /** null: JSON. */
  readonly content_type?: string | null;
  readonly method?: Method;
  /** The upstream's present rules. null: no rule has decided the response. */
  readonly rules?: readonly Rule[] | null;
  /** The same, also if no rule has decided the response. */
  readonly present_rules?: readonly Rule[] | null;
  /** It is one of many 404 pages in a row, after successes (sql/reports/router-pages.sql). */
  readonly outage?: { readonly has_own_pages: boolean } | null;
}

/**
 * A timeout, an earlier call that still runs, a failed dependency, or a connection that a proxy has closed. The API may have worked
 * on the call, so a throttle could double it.
 */
export const mayHaveWorked: ReadonlySet<number> = new Set([408, 409, 424, 444, 460, 499]);

/** The values by which a rule matches every error, as in `"/ok": false` or `"/status": "error"`. */
const anyError = /^(?:\*|true|false|0|err(?:or)?|fail(?:ed|ure)?)$/i;

/**
 * Proposes a `throttle` rule if the response has words about a rate limit, or a Retry-After. The rule requires the same
 * words or header, because other responses with this status mean a bad request. null: the response has neither.
 */
export function statedLimitRule(refusal: PlainRefusal | null | undefined): Rule | null {
  if (refusal == null || mayHaveWorked.has(refusal.status)) return null;
  const rule = refusal.status < 300 ? findSuspect(answerOf(refusal))?.rule : ruleForSign(refusal);
  if (rule?.then !== 'throttle' || !mayOverrule(refusal)) return null;
  if (!waitsAlone(refusal)) return unlessAdded(rule, refusal);
  return refusal.rules == null ? null : unlessAdded({ ...rule, then: 'unavailable' }, refusal);
}

/** Without a rule, a 403 for a spent quota delays only its job. A `throttle` rule would pause all jobs. */
export function waitsAlone({ status, excerpt, has_retry_after }: PlainRefusal): boolean {
  if (status !== 403 || has_retry_after || excerpt === null) return false;
  return findSpentQuota(excerpt) !== null && !saysRateLimit(excerpt);
}

/** null: no bot filter has refused the call. */
export function challengeRule(refusal: PlainRefusal | null | undefined): Rule | null {
  if (refusal == null || refusal.rules != null || mayHaveWorked.has(refusal.status)) return null;
  return unlessAdded(findChallenge(answerOf(refusal))?.rule, refusal);
}

/** If the API's own errors are pages too, a router's rule would make its bad records wait as in an outage. */
export function isRouterPage(refusal: PlainRefusal | null | undefined): boolean {
  return refusal?.outage?.has_own_pages === false;
}

export function routerRule(refusal: PlainRefusal | null | undefined): Rule | null {
  if (refusal == null || !isRouterPage(refusal)) return null;
  return unlessAdded({ status: 404, header: { 'content-type': 'text/*' }, then: 'unavailable' }, refusal);
}

function unlessAdded(rule: Rule | undefined, refusal: PlainRefusal): Rule | null {
  return rule === undefined || decidingRule(refusal.present_rules ?? [], refusal)?.then === rule.then ? null : rule;
}

function decidingRule(all: readonly Rule[], refusal: PlainRefusal): Rule | undefined {
  const rules = all.filter((rule) => matchesMethod(rule, refusal.method!));
  return rules[findRuling(rules, answerOf(refusal))?.rule ?? -1];
}

function answerOf({ status, headers, content_type, excerpt }: PlainRefusal) {
  const type = { 'content-type': content_type ?? 'application/json' };
  return { status, headers: { ...type, ...JSON.parse(headers ?? '{}') }, body: Buffer.from(excerpt ?? '') };
}

function ruleForSign({ status, excerpt, has_retry_after }: PlainRefusal): Rule | null {
  const sign = wordsIn(excerpt ?? '', status) ?? (has_retry_after ? { header: { 'retry-after': '*' } } : null);
  return sign && { status, ...sign, then: 'throttle' };
}

/**
 * A rule for any `/error` meets a rate limit by accident. A rule that names the cause was written for this response: a
 * preset fails "Request too large", although its code is `rate_limit_exceeded`, because no wait would help.
 */
function mayOverrule(refusal: PlainRefusal): boolean {
  if (refusal.rules == null) return true;
  const deciding = decidingRule(refusal.rules, refusal);
  if (deciding === undefined || !['fail', 'hold', 'retry'].includes(deciding.then)) return false;
  if (deciding.status === 429 || deciding.contains !== undefined || deciding.header !== undefined) return false;
  return Object.values(deciding.body ?? {}).every((value) => typeof value === 'object' || anyError.test(String(value)));
}

/** The text around the words may change with each call. A pointer is safer than `contains`, because a body can repeat the job's data. */
function wordsIn(excerpt: string, status: number): Pick<Rule, 'body' | 'contains'> | null {
  const found =
    findRateLimit(excerpt) ?? (status === 403 ? findSpentQuota(excerpt) : findRateLimit(excerpt, rateWords));
  if (found === null) return null;
  const { pointer, text, words } = found;
  if (pointer !== '' && text.startsWith(words)) return { body: { [pointer]: `${words}*` } };
  return excerpt.includes(words) ? { contains: words } : null;
}
