/**
 * Builds a lookup, and reads its response. Suppose that an entry of the upstream's `lookups` has `"key": "/reference"`
 * and `"get": "/orders?reference={key}"`. For a job with the body `{"reference": "A-17"}`, `findLookup` builds the path
 * `/orders?reference=A-17`. `findRecord` then reads the response: one record with that reference means `applied`, and
 * an empty list means `absent`.
 *
 * A wrong `applied` loses a call, and a wrong `absent` doubles one. So any response that leaves room for a mistake is
 * `unclear`. `decide-lookup.ts` decides what follows for the job.
 *
 * No response reveals a search that reads a log. MediaWiki, for example, adds a page to its recent changes after it has
 * saved the page. After a crash in between, a search of these changes says `absent` for ever.
 */
import { parseJson } from '../../../../system/json/json-pointer.ts';
import { asKey, jsonAt, jsonElements } from '../../../../system/json/json-spans.ts';
import { matchPath } from '../../../../system/request/match-path.ts';
import { splitQuery } from '../../../../system/request/request-rules.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import { type Lookup, placeholderPattern, queryPrefix } from '../../../model/definitions/lookup.ts';
import type { JobRequest } from '../../../model/jobs/job.ts';
import type { UpstreamAnswer } from '../../../model/jobs/outcome.ts';
import { answerUtf8, contentTypeOf } from '../answers/answer-text.ts';
import { matchesBody } from '../conditions.ts';
import { hasSearchFailed } from './failed-search.ts';
import { hasFurtherPage } from './further-page.ts';

export type Finding =
  | { readonly verdict: 'applied'; readonly record: Buffer }
  | { readonly verdict: 'absent' }
  /** Several records have the job's reference. */
  | { readonly verdict: 'several' }
  /** `why` continues the sentence "the lookup was answered 200". */
  | { readonly verdict: 'unclear'; readonly why: string };

export interface JobLookup {
  readonly entry: Lookup;
  /** The value at `key`. */
  readonly reference: string;
  /** `get`, filled in. */
  readonly path: string;
  /** A value with a slash stands in that path. Many proxies decode it, so the lookup may reach no route. */
  readonly mayMissRoute: boolean;
}

/**
 * References that cannot go into the GET. One that has only dots would lead to another path, a quote could end a text
 * in the API's query language, and a lone surrogate cannot be encoded.
 */
const unusableReference = /^\.*$|["'\\]|\p{Surrogate}/u;

/** null: no entry applies, or the job lacks a value that the GET needs. The job then gets no lookup. */
export function findLookup(
  { method, path, body, bodyIsText }: JobRequest,
  { lookups }: Pick<Upstream, 'lookups'>,
): JobLookup | null {
  if (lookups === undefined || body === null || bodyIsText) return null;
  for (const entry of lookups) {
    const stars = entry.method === method ? matchPath(entry.path, path) : null;
    if (stars === null || (entry.body !== undefined && !matchesBody(entry.body, parseJson(body)))) continue;
    const reference = asKey(jsonAt(Buffer.from(body), [entry.key])?.[0]);
    if (reference === null || unusableReference.test(reference)) return null;
    const filled = fillPath(entry.get, reference, stars, splitQuery(path)[1]);
    return filled && { entry, reference, ...filled };
  }
  return null;
}

/**
 * Fills the placeholders of `get`: with the reference, with a parameter of the job's query, or, as `{1}`, with the text
 * that a `*` of the entry's path has matched. null: the job's query lacks a parameter.
 */
function fillPath(
  get: string,
  reference: string,
  stars: readonly string[],
  query: string,
): Pick<JobLookup, 'path' | 'mayMissRoute'> | null {
  let isComplete = true;
  let mayMissRoute = false;
  const path = get.replace(placeholderPattern, (_, name: string, at: number) => {
    const isInPath = get.lastIndexOf('?', at) === -1;
    const star = stars[Number(name) - 1];
    // The text of a `*` is already encoded for a path. In a query, `&+;=` have a meaning, and need encoding too.
    if (star !== undefined) return isInPath ? star : star.replace(/[&+;=]/g, encodeURIComponent);
    const value = name === 'key' ? reference : parameterOf(query, name.slice(queryPrefix.length));
    isComplete &&= value !== null && !(isInPath && value === '');
    mayMissRoute ||= isInPath && value?.includes('/') === true;
    return encodeURIComponent(value ?? '');
  });
  return isComplete ? { path, mayMissRoute } : null;
}

/** null: the parameter is missing, has several values, or is not UTF-8. */
function parameterOf(query: string, name: string): string | null {
  const [value = null, other] = new Set(new URLSearchParams(query).getAll(name));
  return other === undefined && !value?.includes('\uFFFD') ? value : null;
}

/** @param status the status that the response counts as */
export function findRecord(
  { entry, reference, mayMissRoute }: JobLookup,
  answer: UpstreamAnswer,
  status: number,
  rules: Upstream['rules'] = [],
): Finding {
  const { list, key, record_key = key } = entry;
  if (status === 404 && list === undefined) {
    return mayMissRoute ? unclear(', which proves nothing for a value with a slash in the path') : absent;
  }
  if (status < 200 || status > 299) return unclear('');
  if (!answer.complete) return unclear(', but its body is too long or broke off');
  const text = answerUtf8(answer.body, contentTypeOf(answer));
  const json = text && jsonAt(text, [''])?.[0];
  if (!json) return unclear(', but not with JSON');
  const hint = list !== '' && json.toString('latin1', 0, 1) === '[' ? '; a bare array needs "list": ""' : '';
  const records = list === undefined ? [json] : recordsAt(json, list);
  if (records === null) return unclear(`, but has no array at "${list}"${hint}`);
  if (records.length === 0) {
    if (hasSearchFailed(answer, rules)) return unclear(' with an empty list beside an error');
    return hasFurtherPage(answer) ? unclear(' with an empty page, which is not the whole result') : absent;
  }
  const [record, second] = records.filter((each) => asKey(jsonAt(each, [record_key])?.[0]) === reference);
  if (record === undefined)
    return unclear(`, but no record in it has the job's reference at "${record_key}" (record_key)${hint}`);
  return second === undefined ? { verdict: 'applied', record } : { verdict: 'several' };
}

const absent: Finding = { verdict: 'absent' };

/** More than a page of any known API has. It bounds the memory for one response. */
const maxRecords = 50_000;

/** Some APIs leave an empty array out, as in `{ "QueryResponse": {} }`. A bare `{}` could be any response. */
function recordsAt(json: Buffer, list: string): Buffer[] | null {
  const parentPointer = list.slice(0, Math.max(0, list.lastIndexOf('/')));
  const [array, parent] = jsonAt(json, [list, parentPointer])!;
  if (array !== undefined) return jsonElements(array, maxRecords);
  return parentPointer !== '' && /^\{\s*\}$/.test(parent?.toString() ?? '') ? [] : null;
}

function unclear(why: string): Finding {
  return { verdict: 'unclear', why };
}
