/**
 * An API has accepted a call, and does the work later. This file finds the path at which Sluice polls that operation.
 * The upstream's `follow` rule has a template for the path in `get`:
 *
 * - `/tasks/{/taskUid}` and the response `{"taskUid": 7}` give `/tasks/7`.
 * - `{header:location}` takes a whole URL from that header. The URL must lie under `base_url`.
 *
 * Invariant: the result is a path that an item could have. It is appended to `base_url`, so no response can lead a poll
 * elsewhere.
 */
import { asKey, jsonAt } from '../../../system/json/json-spans.ts';
import { pathProblem } from '../../../system/request/request-rules.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { isOnlyValue, valuePattern } from '../../model/definitions/follow.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { UpstreamAnswer } from '../../model/jobs/outcome.ts';
import { redactedPathPattern } from '../credentials/path-secrets.ts';
import { answerUtf8, contentTypeOf } from '../outcome/answers/answer-text.ts';
import { firstCharacters } from '../outcome/errors/upstream-message.ts';
import { targetUrl } from '../requests/target-url.ts';

/** `refused`: the address that is not allowed, without the parts that may be secret. */
export type Address = { readonly path: string } | { readonly problem: string; readonly refused?: string };
type Accepting = Pick<UpstreamAnswer, 'headers' | 'body' | 'uncut'>;
export type Caller = Pick<ClaimedJob, 'path' | 'account'>;

/** Azure signs its addresses, which then have thousands of characters. */
const longestAddress = 16_384;
const longestShown = 300;

/** @param upstream as the job's account sees it */
export function findAddress(get: string, answer: Accepting, job: Caller, upstream: Upstream): Address {
  const values = new Map([...get.matchAll(valuePattern)].map(([whole, name]) => [whole, valueIn(answer, name!)]));
  const missing = [...values.keys()].find((name) => values.get(name) === null);
  if (missing !== undefined) return { problem: `the response has no usable value for ${missing}` };
  const path = isOnlyValue(get)
    ? pathUnderBase(values.get(get)!, job, upstream)
    : get.replace(valuePattern, (name) => values.get(name)!.split('/').map(encodeURIComponent).join('/'));
  if (path === null)
    return { problem: `the address in ${get} does not lie under base_url`, refused: toShow(values.get(get)!) };
  const problem = pathProblem(path);
  return problem === null ? { path } : { problem: `the path of the operation ${problem}`, refused: toShow(path) };
}

/** Without a query and a user's name and password. */
function toShow(address: string): string {
  return firstCharacters(address.replace(/[?#].*/s, '').replace(/(?<=[/\\]{2})[^/]*@/, ''), longestShown);
}

function valueIn(answer: Accepting, name: string): string | null {
  const value = name.startsWith('/') ? valueInBody(answer, name) : valueOfHeader(answer, name.slice('header:'.length));
  // With a value of only dots or slashes, the path would name the list of all operations instead of one.
  return value === null || value.length > longestAddress || /^[\s./]*$|\p{Surrogate}/u.test(value) ? null : value;
}

/** A number keeps its digits. */
function valueInBody(answer: Accepting, pointer: string): string | null {
  const body = answerUtf8(answer.uncut ?? answer.body, contentTypeOf(answer));
  return body && asKey(jsonAt(body, [pointer])?.[0]);
}

function valueOfHeader({ headers }: Accepting, name: string): string | null {
  const [value, other] = new Set([headers[name.toLowerCase()]].flat());
  return typeof value === 'string' && other === undefined ? value : null;
}

/** Resolves a URL from the response, and returns its part after `base_url`. null: it does not lie under `base_url`. */
function pathUnderBase(reference: string, { path, account }: Caller, upstream: Upstream): string | null {
  const call = targetUrl(upstream, account?.baseUrl, path).href;
  if (!URL.canParse(reference, call)) return null;
  const url = new URL(reference, call);
  const base = targetUrl(upstream, account?.baseUrl, '/');
  const written = base.pathname.slice(0, -1);
  // The path of `base_url` can have a secret, as in `/bot${TOKEN}`. Sluice has replaced it with asterisks in the
  // response, so asterisks match it. Other text does not, because the URL could then name another resource.
  const hasSecret = account?.baseUrl === undefined && upstream.base_url.includes('${');
  const basePath = (hasSecret && redactedPathPattern(written).exec(url.pathname)?.[0]) || written;
  // Comparing the text also rules out a user name and other schemes.
  if (!url.href.startsWith(`${base.origin}${basePath}/`)) return null;
  // Each call gets the query of `base_url` anyway.
  const own = base.search.slice(1).split('&');
  const query = url.search
    .slice(1)
    .split('&')
    .filter((part) => !own.includes(part))
    .join('&');
  return url.pathname.slice(basePath.length) + (query && `?${query}`);
}
