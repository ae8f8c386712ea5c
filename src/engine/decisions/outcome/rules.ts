/**
 * Finds the first rule that matches a response. Users write rules for an API that does not follow the usual meaning of
 * a status. For example, `{"status": 200, "body": {"/ok": false}, "then": "fail"}` fails a job whose 200 has
 * `"ok": false`.
 *
 * The usual entry is `findRuling`. It builds on `applyRules`, which other files also use to judge a part of a response,
 * such as one element of a bulk response. If a body is too long to be read whole, a match can be *unsure*. The last
 * functions read how long a rule says to wait before a retry.
 */
import { valuesAt } from '../../../system/json/json-pointer.ts';
import type { Conditions } from '../../model/definitions/conditions.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { Meaning, Rule } from '../../model/definitions/rule.ts';
import type { RunSettings } from '../../model/definitions/run-settings.ts';
import type { UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { parsePart } from './answers/answer-json.ts';
import { type BodyValues, bodyValues, isWait, maxWaits, type ValuesAt } from './answers/body-values.ts';
import { matchesBody, matchesContains, matchesHeaders, matchesStatus, matchesValues } from './conditions.ts';
import { durationMs } from './duration.ts';
import { msAsRetryAfter, plainNumber } from './retry-after.ts';

/** In characters. The text of a wait is stored, so it is cut to this length. A date or a useful number is shorter. */
const longestWait = 100;

export interface Ruling {
  /** Index of the rule in the list. */
  readonly rule: number;
  readonly meaning: Meaning;
  /** The waits that the rule names or finds in the response, as a Retry-After header would say them. */
  readonly waits: readonly string[];
}

type Judged = Pick<UpstreamAnswer, 'status' | 'headers' | 'body' | 'uncut' | 'overlong' | 'events'>;

type AnyRule = Conditions & { readonly then: string };

export interface Match<R> {
  readonly rule: R;
  /** Its index in the list. */
  readonly at: number;
  /** false: the body is too long to tell. */
  readonly isSure: boolean;
}

interface RuleSettings<R> {
  /** A second status that the rules can name. A 200 whose event stream reports an error also counts as a 500. */
  readonly countsAs?: number;
  readonly skips?: (rule: R) => boolean;
  /**
   * Only for work that the API accepts and does later, as after a 202: selects the rules about it. If such a rule names
   * no `status`, it matches only a 2xx.
   */
  readonly isOfOperation?: (rule: R) => boolean;
  /** Whether the search ends at this rule if its match is unsure. Otherwise the search goes on with the next rule. */
  readonly stopsIfUnsure?: (rule: R) => boolean;
}

/** The first rule that matches; null: none does. */
export function applyRules<R extends AnyRule>(
  rules: readonly R[],
  answer: Judged,
  { countsAs = answer.status, skips, isOfOperation, stopsIfUnsure = isOfOperation }: RuleSettings<R> = {},
): Match<R> | null {
  for (const [at, rule] of rules.entries()) {
    if (skips?.(rule)) continue;
    const status = rule.status ?? (isOfOperation?.(rule) ? '2xx' : undefined);
    if (!matchesStatus(status, answer.status) && !matchesStatus(status, countsAs)) continue;
    if (!matchesHeaders(rule.header, answer.headers)) continue;
    const verdict = judgeBody(rules, at, answer);
    if (verdict === 'matches') return { rule, at, isSure: true };
    if (verdict === 'unsure' && stopsIfUnsure?.(rule)) return { rule, at, isSure: false };
  }
  return null;
}

function judgeBody(rules: readonly AnyRule[], at: number, answer: Judged): 'matches' | 'differs' | 'unsure' {
  const { body, contains } = rules[at]!;
  // `overlong`: only a part of the body was read, so a text that was not found may be in the rest.
  const hasText = matchesContains(contains, answer);
  if (!hasText && !answer.overlong) return 'differs';
  const values = body === undefined ? noValues : valuesFor(rules, at, answer);
  if (values === 'unread') return 'unsure';
  if (!matchesValues(body ?? {}, values === 'not_json' ? noValues : values)) return 'differs';
  return hasText ? 'matches' : 'unsure';
}

/** A part of a response, for rules that read only a body. */
export function asJudged(json: Buffer): Judged {
  return { status: 200, headers: { 'content-type': 'application/json' }, body: json };
}

/**
 * The first rule of the upstream that matches; null: the built-in rules decide. It skips the `follow` rules, which mean
 * that the API has only accepted the work, and that Sluice must poll for the result (`findFollowRule`).
 */
export function findRuling(rules: readonly Rule[], answer: Judged, countsAs = answer.status): Ruling | null {
  // If a `success` rule cannot read the whole body of a 2xx, no later rule decides. It could repeat or fail a call that
  // has succeeded.
  const stopsIfUnsure = ({ then }: Rule): boolean => then === 'success' && matchesStatus('2xx', countsAs);
  const match = applyRules(rules, answer, { countsAs, skips: saysFollow, stopsIfUnsure });
  if (match === null || !match.isSure) return null;
  const { rule, at } = match;
  const values = pointsToWait(rule) ? valuesFor(rules, at, answer) : noValues;
  return {
    rule: at,
    meaning: rule.then as Meaning,
    waits: waitsOf(rule, typeof values === 'string' ? noValues : values),
  };
}

/** The first rule that could have decided if it had read the whole body; null: there is none. */
export function findUnsureRule<R extends AnyRule>(rules: readonly R[], answer: Judged): Match<R> | null {
  const match = applyRules(rules, answer, { skips: saysFollow, stopsIfUnsure: () => true });
  return match?.isSure === false ? match : null;
}

/**
 * The index of the first rule that matches, if it says `follow`. An unsure match counts too, because the job must not
 * succeed while the API may only have accepted its work.
 */
export function findFollowRule(rules: readonly Rule[], answer: Judged, countsAs: number): number | null {
  if (!rules.some(saysFollow)) return null;
  const match = applyRules(rules, answer, { countsAs, isOfOperation: saysFollow });
  return match?.rule.follow ? match.at : null;
}

function saysFollow({ then }: AnyRule): boolean {
  return then === 'follow';
}

/** A body in which no JSON pointer finds a value. */
const noValues: ValuesAt = () => [];

function valuesFor(rules: readonly AnyRule[], at: number, answer: Judged): BodyValues {
  if (answer.events === undefined) return bodyValues(answer, rules);
  // The response is a stream of events. For each rule, the first event that has what the rule looks for was kept.
  const data = answer.events.dataByRule.get(at);
  if (data === undefined) return answer.overlong ? 'unread' : noValues;
  const json = parsePart(data);
  return (pointer) => valuesAt(json, pointer);
}

export function matchesMethod(rule: Rule, method: string): boolean {
  return rule.method === undefined || [rule.method].flat().some((each) => each === method);
}

const matchesNothing: Rule = { status: [], then: 'fail' };

/**
 * The upstream with only the rules for this HTTP method. `applyRules` ignores a rule's `method`, so callers filter here
 * first. A rule for another method is replaced by one that never matches, because attempts record the index of their
 * rule.
 * @param ofCall the method of the job's own call, which selects the `follow` rules
 * @param ofRequest the method that was sent, such as the GET of a poll, which selects all other rules
 */
export function forMethod<U extends Upstream>(upstream: U, ofCall: string, ofRequest = ofCall): U {
  const applies = (rule: Rule): boolean => matchesMethod(rule, saysFollow(rule) ? ofCall : ofRequest);
  if (upstream.rules.every(applies)) return upstream;
  return { ...upstream, rules: upstream.rules.map((rule) => (applies(rule) ? rule : matchesNothing)) };
}

/** The upstream with these rules in place of its own. */
export function withRules<U extends Upstream & RunSettings>(upstream: U, rules: readonly Rule[]): U {
  // Only for `sluice run --expect`: the upstream's own rules are gone, so their count is 0.
  const expectation = upstream.expectation && { ...upstream.expectation, ownRules: 0 };
  return { ...upstream, rules, expectation };
}

export function readsBody(rule: Rule): boolean {
  return rule.contains !== undefined || rule.follow !== undefined || readsJson(rule);
}

export function readsJson(rule: Rule): boolean {
  return rule.body !== undefined || pointsToWait(rule);
}

/** Whether one event of a stream meets the rule's conditions on the body. A rule without any looks only for its wait. */
export function findsInEvent({ body, retry_after, retry_after_ms }: Rule, json: unknown): boolean {
  if (body !== undefined) return matchesBody(body, json);
  return [retry_after, retry_after_ms].some((wait) => typeof wait === 'string' && valuesAt(json, wait).some(isWait));
}

/** Whether the rule reads its wait from the body, by a JSON pointer such as `/retry_in`, instead of giving a number. */
function pointsToWait({ retry_after, retry_after_ms }: Rule): boolean {
  return typeof retry_after === 'string' || typeof retry_after_ms === 'string';
}

function waitsOf({ retry_after, retry_after_ms }: Rule, at: ValuesAt): string[] {
  const inMs = findWaits(retry_after_ms, at).flatMap((wait) => millisecondsOf(wait) ?? []);
  return inMs.length > 0 ? inMs.map(msAsRetryAfter) : findWaits(retry_after, at).map(asRetryAfter);
}

/** @param wait a number, or a pointer */
function findWaits(wait: Rule['retry_after'], at: ValuesAt): Array<string | number> {
  return (typeof wait === 'string' ? at(wait) : [wait]).filter(isWait).slice(0, maxWaits);
}

/** null: it is no wait. */
function millisecondsOf(wait: string | number): number | null {
  if (typeof wait === 'number') return wait >= 0 ? wait : null;
  const text = wait.slice(0, longestWait).trim();
  return plainNumber.test(text) ? Number(text) : durationMs(text);
}

function asRetryAfter(wait: string | number): string {
  const text = String(wait).slice(0, longestWait);
  const ms = durationMs(text);
  return ms === null ? text : String(ms / 1000);
}
