/**
 * Keeps the caller's Sluice key from the API. Some SDKs repeat their key, as Slack's does in every form. Such a header, parameter
 * or form field is dropped, and all other bytes stay. Cutting the key out of anything else would change what the request means, so
 * that request is refused. This guards against accidents: a caller that wants to give its key away can always encode it.
 */

import { longestEscape } from '../../engine/decisions/credentials/redact-secrets.ts';
import type { LiveRequest } from '../../engine/io/live/exchange.ts';
import { codingsOf, withoutCodings } from '../../engine/io/outbound/content-coding.ts';
import { memoryIsFull } from '../../http/memory-is-full.ts';
import { keysIn, type SentKey } from '../../http/sdk-keys.ts';
import { ProblemError } from '../../system/errors.ts';
import type { MemoryShare } from '../../system/memory-budget.ts';
import { splitQuery } from '../../system/request/request-rules.ts';

/** A shorter key, such as `test`, occurs in requests by chance. */
const shortestSearchedKey = 16;
/** A long body is never copied as a whole for the search. */
const pieceBytes = 64 * 1024;
/** The search ends here, because a few compressed bytes can stand for gigabytes. */
const maxDecodedBytes = 256 * 1_048_576;

interface Search {
  /** Matches the key, also with the escapes of URLs and JSON. */
  readonly pattern: RegExp;
  readonly longestMatch: number;
  readonly memory: MemoryShare;
}

/** Rejects with a ProblemError. May overwrite the given body. @param key null: Sluice has accepted the call without one */
export async function removeKey(request: LiveRequest, key: SentKey | null, memory: MemoryShare): Promise<LiveRequest> {
  if (key === null) return request;
  const rest = withoutPlace(request, key);
  if (key.text.length < shortestSearchedKey) return rest;
  const pattern = patternOf(key.text);
  const path = changeQuery(rest.path, (query) => withoutPairs(query, pattern));
  if (pattern.test(path)) throw containsKey('URL');
  const headers = Object.entries(rest.headers).filter(
    ([name, value]) => !pattern.test(`${name} ${value}`) && !keysIn(value).includes(key.text),
  );
  const body = await cleanBody(rest, { pattern, longestMatch: key.text.length * longestEscape, memory });
  return { ...rest, path, headers: Object.fromEntries(headers), body };
}

function withoutPlace(request: LiveRequest, key: SentKey): LiveRequest {
  if (key.in === 'header') {
    const { [key.name]: _key, ...headers } = request.headers;
    return { ...request, headers };
  }
  const isOther = (pair: string) => !keysIn(new URLSearchParams(pair).get(key.name) ?? '').includes(key.text);
  return { ...request, path: changeQuery(request.path, (query) => query.split('&').filter(isOther).join('&')) };
}

function changeQuery(path: string, change: (query: string) => string): string {
  const [pathname, query] = splitQuery(path);
  const changed = change(query);
  if (changed === query) return path;
  return changed === '' ? pathname : `${pathname}?${changed}`;
}

/** @param key in ASCII */
function patternOf(key: string): RegExp {
  const characters = Array.from(key, (character) => {
    const hex = character.charCodeAt(0).toString(16);
    return `(?:\\\\?\\x${hex}|(?:%|\\\\u00)(?:${hex[0]}[${hex[1]}${hex[1]!.toUpperCase()}]))`;
  });
  return new RegExp(characters.join(''));
}

function withoutPairs(pairs: string, { source }: RegExp): string {
  const pair = new RegExp(`&[^&=]*=(?:Bearer(?:\\+|%20))?${source}(?=&|$)`, 'g');
  return `&${pairs}`.replace(pair, '').slice(1);
}

async function cleanBody({ body, headers }: LiveRequest, search: Search): Promise<Buffer | null> {
  const { 'content-type': type = '', 'content-encoding': coding = '' } = headers;
  if (body === null) return null;
  if (await hasCodedKey(body, codingsOf(coding), search)) throw containsKey('body');
  if (!(await hasKey(piecesOf(body), search))) return body;
  const text = body.toString('latin1');
  const isUrlEncoded = /^application\/x-www-form-urlencoded\b/i.test(type);
  const rest = isUrlEncoded ? withoutPairs(text, search.pattern) : withoutParts(text, type, search.pattern);
  if (search.pattern.test(rest)) throw containsKey('body');
  // In place, because the memory of only one body is reserved.
  return body.subarray(0, body.write(rest, 'latin1'));
}

async function hasCodedKey(body: Buffer, codings: readonly string[], search: Search): Promise<boolean> {
  if (codings.length === 0) return false;
  const reserve = async (bytes: number) => {
    if (!search.memory.tryTake(bytes)) throw memoryIsFull();
  };
  try {
    const decoded = withoutCodings(piecesOf(body), codings, { maxCodedBytes: maxDecodedBytes, reserve });
    return await hasKey(decoded, search, maxDecodedBytes);
  } catch (error) {
    if (error instanceof ProblemError) throw error;
    // The API judges a corrupt body.
    return false;
  }
}

async function hasKey(pieces: AsyncIterable<Buffer>, search: Search, maxBytes = Infinity): Promise<boolean> {
  let text = '';
  let bytes = 0;
  for await (const piece of pieces) {
    text = `${text.slice(-search.longestMatch)}${piece.toString('latin1')}`;
    if (search.pattern.test(text)) return true;
    bytes += piece.length;
    if (bytes > maxBytes) break;
  }
  return false;
}

async function* piecesOf(body: Buffer): AsyncGenerator<Buffer> {
  for (let at = 0; at < body.length; at += pieceBytes) yield body.subarray(at, at + pieceBytes);
}

/** Drops the fields of a multipart form (RFC 7578) whose value is the key. A file is no field. */
function withoutParts(body: string, type: string, { source }: RegExp): string {
  const [, quoted, boundary = quoted] =
    /^multipart\/form-data\b.*?\bboundary=(?:"([^"]{1,70})"|([^\s;]{1,70}))/i.exec(type) ?? [];
  if (boundary === undefined) return body;
  const delimiter = `\r\n--${RegExp.escape(boundary)}`;
  const part = new RegExp(`${delimiter}\r\n(?:[^\r\n]{1,256}\r\n){1,4}\r\n${source}(?=${delimiter})`, 'g');
  return `\r\n${body}`.replace(part, (found) => (/;\s*filename\*?=/i.test(found) ? found : '')).slice(2);
}

function containsKey(part: 'URL' | 'body'): ProblemError {
  const detail = `the ${part} contains your API key for Sluice, which must not reach the API; remove it there. The upstream or account supplies the API's credentials`;
  return new ProblemError('invalid_request', detail);
}
