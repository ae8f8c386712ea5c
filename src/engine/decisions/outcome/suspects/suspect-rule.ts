/**
 * A job has succeeded with a 200, but its body looks like an error: `{"ok": false, "error": "ratelimited"}`. This file
 * finds the API's own words for the error, and proposes a rule that the user can add to the upstream:
 * `{"status": "2xx", "body": {"/ok": false, "/error": "ratelimited"}, "then": "throttle"}`. Its input is the signs of
 * failure (`suspect-signs.ts`).
 *
 * A rule names only what similar responses share, because reports group the jobs by their proposed rule. A rule that
 * throttles or stops also names the cause, so that it does not match the API's other errors. Such a rule repeats calls,
 * so it must not match a response that has results.
 *
 * The entry is `proposeRule`. A sign's `holder` is the object that has the member, and its `kind` is the form of the
 * member: `flag` for `"ok": false`, or `errors` for a list of errors. `suspect-forms.ts` has all kinds.
 */
import { valueAt } from '../../../../system/json/json-pointer.ts';
import { jsonPointer } from '../../../../system/json/schema-issues.ts';
import { storable } from '../../../../system/storable-text.ts';
import type { Rule } from '../../../model/definitions/rule.ts';
import { isEmpty } from '../conditions.ts';
import { messageNames } from '../errors/message-names.ts';
import { credentialWords, isWhole, names, rateWords, textOf } from '../errors/suspect-forms.ts';
import type { Path, Sign } from './suspect-signs.ts';

type Conditions = NonNullable<Rule['body']>;

/** A text, number or boolean in an error or beside it. */
interface Detail {
  readonly path: Path;
  /** For an element of a list, the name of the list. */
  readonly name: string;
  readonly value: unknown;
}

/** The condition that a member has any value. */
const filled = { empty: false };
/** A longer name or code is rather a value that varies. */
const longestName = 64;
/** The cause of an error is named early in its message. */
const searchedCharacters = 200;
const maxDetails = 100;
/** A rule has at most 20 conditions. */
const maxResultLists = 10;
const codeNames = names('(?:err(?:or)?_|status_)?(?:code|type|status|name)|cod|errno|reason|errors?|result');
const waitNames = names('retry_(?:after|in)(?:_seconds)?');
const remarkNames = names('warnings?|messages?|notices?|links');

/** @param signs not empty; the first one decides */
export function proposeRule(signs: readonly Sign[], status: number): Rule {
  const sign = signs[0]!;
  // With `status`, the rule leaves a 429 or a 503 that has the same body to its usual meaning.
  const rule = (then: Rule['then'], body: Conditions): Rule => ({ status: '2xx', body, then });
  const body = conditionOf(sign);
  // The call may have worked in part, so a person must decide.
  if (status === 207 || signs.some(isAboutOnePart)) return rule('hold', body);
  const results = sign.kind === 'errors' ? resultsBeside(sign) : [];
  if (results.some(hasContent)) return rule('hold', body);
  // Look for a known cause: a rate limit or bad credentials. Both repeat the call, so it must not have taken effect.
  const details = detailsOf(signs);
  const throttle = causeIn(details, rateWords, '429');
  const stop = causeIn(details, credentialWords, '401');
  if ((throttle ?? stop) !== null && mayFollowEffect(sign)) return rule('hold', body);
  const refusal = { ...body, ...noResultsBeside(sign) };
  if (throttle !== null) {
    const wait = details.find(({ name }) => waitNames.test(name));
    return { ...rule('throttle', { ...refusal, ...throttle }), ...(wait && { retry_after: patternOf(wait.path) }) };
  }
  if (stop !== null) return rule('stop', { ...refusal, ...stop });
  // Any other error fails the job. But at a bulk endpoint, the rule would also match a later call that works in part,
  // so it holds the job.
  return rule(results.some(Array.isArray) ? 'hold' : 'fail', body);
}

/** The API's own text about the error, such as its `message`. null: the response has none. */
export function wordsOfError(signs: readonly Sign[]): string | null {
  const details = detailsOf(signs).filter(({ value }) => typeof value === 'string' && /[^\s\d]/.test(value));
  const named = messageNames.flatMap((names) => details.filter(({ name }) => names.test(name)));
  const inError = details.filter(({ path }) => signs.some((sign) => startsWith(path, sign.path)));
  return ([...named, ...inError][0]?.value as string | undefined) ?? null;
}

/** The JSON pointer for a rule. Indexes, and names that look like ids, become `*`: `/errors/3` gives `/errors/*`. */
function patternOf(path: Path): string {
  const isFixed = (key: Path[number]) =>
    typeof key === 'string' && key.length <= longestName && /^[a-z_$@][a-z_$:. -]*(?:V\d[a-z]*)?$/i.test(key);
  return jsonPointer(path.map((key) => (isFixed(key) ? key : '*')));
}

/**
 * The condition that recognises a sign: `{"/ok": false}`, or for a text that varies, `{"/error": {"empty": false}}`.
 */
function conditionOf({ kind, path, value }: Sign): Conditions {
  if (kind === 'errors' && !Array.isArray(value) && typeof value === 'object') {
    // Some APIs send the object with every response, and fill in the message only for an error.
    const [name] =
      Object.entries(value!).find(([name, text]) => messageNames[0]!.test(name) && textOf(text) !== '') ?? [];
    if (name !== undefined) return { [patternOf([...path, name])]: filled };
  }
  // A code or a count is compared exactly, because the 0 of a healthy response is not empty.
  const varies = kind === 'errors' || kind === 'text' || kind === 'notice' || !isExact(value);
  return { [patternOf(path)]: varies ? filled : value };
}

/** Whether a rule can compare the value literally. */
function isExact(value: unknown): value is string | number | boolean {
  if (typeof value === 'string') return value.length <= longestName && storable(value) === value;
  return typeof value === 'boolean' || Number.isFinite(value);
}

/** Whether the sign is about one part of a call that can have several. */
function isAboutOnePart({ kind, path, value, isOneOfMany }: Sign): boolean {
  return (
    kind === 'rest' ||
    isOneOfMany ||
    path.some((key) => typeof key === 'number') ||
    (kind === 'status' && /partial/i.test(textOf(value)))
  );
}

/** The results that stand beside a list of errors: `data` in GraphQL, or the lists of a bulk call. */
function resultsBeside({ holder, value }: Sign): unknown[] {
  if (!Array.isArray(value)) return [];
  return Object.entries(holder)
    .filter(
      ([name, other]) => other !== value && (name === 'data' || (Array.isArray(other) && !remarkNames.test(name))),
    )
    .map(([, other]) => other);
}

/**
 * Whether the API may have done the work before the error. That is so if the error stands beside the id of a record.
 * The `id` of JSON-RPC does not count, because it identifies the call. It is also so if GraphQL has begun to run the
 * call, which it shows by members in `data` (https://spec.graphql.org/October2021/#sec-Data).
 */
function mayFollowEffect({ kind, holder, value }: Sign): boolean {
  if (kind === 'flag' || kind === 'status') return false;
  const isRpc = 'jsonrpc' in holder || Number(valueAt(holder, '/error/code')) < 0;
  const hasId = !isRpc && ['/id', '/data/id'].some((pointer) => !isEmpty(valueAt(holder, pointer)));
  return hasId || (Array.isArray(value) && !isEmpty(holder.data));
}

/**
 * Conditions that `data` and the other lists beside a list of errors are empty. Without them, the rule would also
 * repeat a call that has worked in part.
 */
function noResultsBeside({ kind, holder, path, value }: Sign): Conditions {
  if (kind !== 'errors' || !Array.isArray(value)) return {};
  const lists = Object.keys(holder).filter((name) => Array.isArray(holder[name]) && !remarkNames.test(name));
  const names = ['data', ...lists.slice(0, maxResultLists)].filter((name) => isEmpty(holder[name]));
  return Object.fromEntries(names.map((name) => [patternOf([...path.slice(0, -1), name]), { empty: true }]));
}

function hasContent(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.values(value).some((inner) => inner !== null);
}

/**
 * Collects the plain values in the errors, and then the values beside them. Of a list, it reads only the first element.
 */
function detailsOf(signs: readonly Sign[]): Detail[] {
  const details: Detail[] = [];
  const add = (value: unknown, path: Path, levels: number): void => {
    if (value === null || details.length === maxDetails) return;
    if (typeof value !== 'object')
      details.push({ path, name: String(path.findLast((key) => typeof key === 'string')), value });
    else if (levels === 0) return;
    else if (Array.isArray(value)) add(value[0] ?? null, [...path, 0], levels - 1);
    else
      for (const [name, inner] of Object.entries(value).slice(0, maxDetails)) add(inner, [...path, name], levels - 1);
  };
  // Use only the signs of the first sign's object, and of one object inside it. Other results of a bulk call have other
  // errors.
  const first = signs[0]!;
  const inner = signs.find(({ holder }) => holder !== first.holder);
  const isInside = inner !== undefined && startsWith(inner.path, first.path.slice(0, -1));
  const own = signs.filter(({ holder }) => holder === first.holder || (isInside && holder === inner.holder));
  // Read three levels into each error, then its direct neighbours, and last two members in which APIs put details.
  for (const { value, path } of own) add(value, path, 3);
  for (const { holder, path } of own) add(holder, path.slice(0, -1), 1);
  for (const { holder, path } of own.slice(0, 1)) {
    for (const name of ['parameters', 'messages']) add(holder[name] ?? null, [...path.slice(0, -1), name], 2);
  }
  return details;
}

function startsWith(path: Path, start: Path): boolean {
  return start.every((key, at) => path[at] === key);
}

/**
 * Searches the details for one cause, such as a rate limit, and returns a condition that matches it. It prefers a code,
 * as in `{"/code": 429}`, to the start of a message, as in `{"/message": "Rate limit*"}`. null: the error has another
 * cause.
 */
function causeIn(details: readonly Detail[], words: RegExp, httpStatus: string): Conditions | null {
  for (const { path, name, value } of details) {
    if (!codeNames.test(name) || !isExact(value) || /\s/.test(String(value))) continue;
    if (isWhole(value) ? String(value) === httpStatus : words.test(String(value))) return { [patternOf(path)]: value };
  }
  for (const { path, name, value } of details) {
    if (!codeNames.test(name) && !messageNames.some((names) => names.test(name))) continue;
    const found = words.exec(textOf(value).slice(0, searchedCharacters));
    const start = found?.input.slice(0, found.index + found[0].length);
    if (start !== undefined && storable(start) === start) return { [patternOf(path)]: `${start}*` };
  }
  return null;
}
