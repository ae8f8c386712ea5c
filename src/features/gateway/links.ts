/**
 * Makes the links of a response lead to the gateway. A caller that followed one to the API would leave the quota, and would take
 * its Sluice key along. No header of the result describes other bytes than the caller gets.
 * Secrets are redacted first, so a link is not recognised if `base_url` contains the value of a secret.
 */
import type { LiveResponse } from '../../engine/io/live/exchange.ts';
import { codingsOf } from '../../engine/io/outbound/content-coding.ts';
import { replaceJsonUrls } from './json-urls.ts';
import { type CallRoute, rewriteUrl } from './urls.ts';

/** A URL in a `Link` header, or a quoted parameter, which may contain `<` (RFC 8288). */
const linkPart = /"(?:[^"\\]|\\.)*"|<([^<>]*)>/g;
const urlInHeader = /https?:\/\/[^ \t"<>]+/gi;
const wholeUrl = /^https?:\/\/\S+$/i;
/** `application/vnd.github.raw+json` is the content of any file. */
const jsonType = /^\w+\/([\w.-]+(?<!\.raw)\+)?json\s*(;|$)/i;
// cspell:ignore repr
const describesBytes = /^(content-(length|md5)|((content|repr)-)?digest|x-goog-hash|x-amz-(crc32|checksum-.*))$/;

export function rewriteHeaderLinks(response: LiveResponse, route: CallRoute): LiveResponse {
  const headers = Object.entries(response.headers).map(([name, value]) => {
    const rewrite = (line: string) => rewriteHeader(name, line, (url) => rewriteUrl(url, route));
    return [name, typeof value === 'string' ? rewrite(value) : value?.map(rewrite)];
  });
  return { ...response, headers: Object.fromEntries(headers) };
}

function rewriteHeader(name: string, value: string, rewrite: (url: string) => string): string {
  switch (name) {
    case 'location':
    case 'content-location':
      return rewrite(value);
    case 'link':
      return value.replace(linkPart, (part, url?: string) => (url === undefined ? part : `<${rewrite(url)}>`));
    // The API must recognize it when it comes back.
    case 'etag':
      return value;
    default:
      return value.replace(urlInHeader, rewrite);
  }
}

/** `ETag` stays strong: equal bodies are rewritten equally, and a weak tag would fail every `If-Match`. */
export function rewriteBodyLinks(response: LiveResponse, route: CallRoute): LiveResponse {
  const { status, headers, body } = response;
  const isCoded = codingsOf(headers['content-encoding'] ?? '').length > 0;
  if (isCoded || !jsonType.test(String(headers['content-type']))) return response;
  // A range counts the API's bytes. Without validators, no cache joins it to a rewritten body (RFC 9111, 3.4).
  if (status === 206) return { ...response, headers: without(headers, /^(etag|last-modified)$/) };
  return {
    ...response,
    headers: { ...without(headers, describesBytes), ...(headers['accept-ranges'] && { 'accept-ranges': 'none' }) },
    body: replaceJsonUrls(body, (text) => (wholeUrl.test(text) ? rewriteUrl(text, route) : text)),
  };
}

function without(headers: LiveResponse['headers'], names: RegExp): LiveResponse['headers'] {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !names.test(name)));
}
