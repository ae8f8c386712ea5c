/**
 * A rule such as `{"body": {"/ok": false}, "then": "fail"}` needs the value at a JSON pointer in a response. This file
 * returns a function that gives such values, or says why there are none.
 *
 * A body of up to 4 MiB is parsed. A longer one is only scanned for the pointers of the rules, because parsed JSON can
 * take thirty times the memory of its text. One scan serves all rules, because each scan copies the body.
 */
import { valuesAt } from '../../../../system/json/json-pointer.ts';
import { type Search, searchJson } from '../../../../system/json/json-search.ts';
import type { Rule } from '../../../model/definitions/rule.ts';
import type { UpstreamAnswer } from '../../../model/jobs/outcome.ts';
import { matchesValue } from '../conditions.ts';
import { answerJson } from './answer-json.ts';
import { answerText, answerUtf8, contentTypeOf } from './answer-text.ts';
import { excerptBytes } from './excerpt.ts';

/** Returns at least the values at a pointer that can decide one of the rules. */
export type ValuesAt = (pointer: string) => readonly unknown[];

/** `unread`: the body may be JSON, but it is too long, or nests too deeply for a scan. */
export type BodyValues = ValuesAt | 'not_json' | 'unread';

type Asking = Pick<Rule, 'body' | 'retry_after' | 'retry_after_ms'>;
type Body = Pick<UpstreamAnswer, 'headers' | 'body' | 'uncut' | 'overlong'>;

/**
 * A rule's `retry_after` points to a wait in the body. With `*`, it can match any number of values, so only this many
 * are read.
 */
export const maxWaits = 20;
/** Only this many bytes are decoded to see whether a body may be JSON, because it may be a large picture. */
const leadingBytes = 1024;

const scans = new WeakMap<Buffer, Map<readonly Asking[], BodyValues>>();

export function bodyValues(answer: Body, rules: readonly Asking[]): BodyValues {
  const bytes = answer.uncut ?? answer.body;
  if (answer.overlong) return mayBeJson(bytes, contentTypeOf(answer)) ? 'unread' : 'not_json';
  const json = answerJson(answer);
  if (json !== undefined) return (pointer) => valuesAt(json, pointer);
  if (bytes.length <= excerptBytes || !mayBeJson(bytes, contentTypeOf(answer))) return 'not_json';
  const byRules = scans.getOrInsertComputed(bytes, () => new Map());
  return byRules.getOrInsertComputed(rules, () => scan(answerUtf8(bytes, contentTypeOf(answer)) ?? bytes, rules));
}

export function isWait(value: unknown): value is string | number {
  return typeof value === 'string' || typeof value === 'number';
}

function mayBeJson(bytes: Buffer, contentType: string): boolean {
  return /^\s*(?:[[{"]|$)/.test(answerText(bytes.subarray(0, leadingBytes), contentType));
}

function scan(json: Buffer, rules: readonly Asking[]): BodyValues {
  const searches = rules.flatMap(searchesOf);
  const found = searchJson(json, searches);
  if (found === 'too_deep') return 'unread';
  if (found === 'not_json') return found;
  return (pointer) => searches.flatMap((search) => (search.pointer === pointer ? found.get(search)! : []));
}

function searchesOf({ body = {}, retry_after, retry_after_ms }: Asking): Search[] {
  const conditions = Object.entries(body).map(
    ([pointer, wanted]): Search => ({ pointer, accepts: (value) => matchesValue(wanted, value), max: 1 }),
  );
  const waits = [retry_after, retry_after_ms].filter((wait) => typeof wait === 'string');
  return [...waits.map((pointer) => ({ pointer, accepts: isWait, max: maxWaits })), ...conditions];
}
