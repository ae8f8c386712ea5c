/** The rules for the path and the headers of a call. The service applies them to items, and the reader of files to rows. */
import { hasParentSegment } from './path-segments.ts';

/** The longest path, and the longest value of a header, in characters. */
export const maxFieldLength = 8192;
/** The most code points in an idempotency key. */
export const maxKeyLength = 255;

/** A secret in the template of a header: `${NAME}`. */
export const secretPattern = /\$\{([A-Za-z_][A-Za-z0-9_]*)\}/g;

/** Stands for a secret in the stored query of a run. */
export const secretMark = (number: number): string => `$(secret${number})`;
export const secretMarkPattern = /\$\(secret(\d+)\)/g;

export function splitQuery(path: string): [pathname: string, query: string] {
  const at = path.indexOf('?');
  return at === -1 ? [path, ''] : [path.slice(0, at), path.slice(at + 1)];
}

/** null: the path can be sent. */
export function pathProblem(path: string): string | null {
  if (!path.startsWith('/')) return 'must start with / (it is appended to the base_url of its upstream)';
  if (path.startsWith('//')) return 'must not start with //, which would name a host';
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the check looks for them
  if (/[\x00-\x1f\x7f-\x9f]/.test(path)) return 'must not have control characters';
  if (path.includes('\\')) return 'must not have a backslash';
  if (path.includes('#')) return 'must not have a fragment; write # as %23';
  if (/\p{Surrogate}/u.test(path)) return 'must not have lone surrogates';
  if (hasParentSegment(splitQuery(path)[0])) return 'must not have .. as a segment, in any spelling';
  return null;
}

const tokenPattern = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;
/** Visible ASCII, space and tab (RFC 9110, 5.5, without obs-text). */
const headerValuePattern = /^[\t\x20-\x7e]*$/;

/**
 * Headers that only the sender may set, because they control the connection (RFC 9110, 7.6.1; RFC 9113, 8.2.2) or the
 * message.
 */
const connectionHeaders: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'expect',
  'host',
  'http2-settings',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authorization',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);

/** @param name in any case */
export function isConnectionHeader(name: string): boolean {
  return connectionHeaders.has(name.toLowerCase());
}

/**
 * Why this header cannot be set by an item or an upstream; null: it can.
 * @param seen names of the headers before it. This one is added
 */
export function headerIssue(
  name: string,
  value: string,
  idempotencyHeader: string | null,
  seen: Set<string>,
): [code: 'invalid_header' | 'forbidden_header', problem: string] | null {
  const lowerName = name.toLowerCase();
  const isRepeated = seen.has(lowerName);
  seen.add(lowerName);
  if (!tokenPattern.test(name)) return ['invalid_header', 'is not a header name (RFC 9110 token)'];
  if (isRepeated) return ['invalid_header', 'is given twice (case does not count)'];
  if (isConnectionHeader(name)) return ['forbidden_header', 'belongs to the connection and cannot be set'];
  if (lowerName.startsWith('sluice-')) return ['forbidden_header', 'cannot be set: Sluice-* is set by the service'];
  if (lowerName === idempotencyHeader?.toLowerCase()) {
    return ['forbidden_header', 'cannot be set: it carries the idempotency key'];
  }
  if (headerValuePattern.test(value)) return null;
  return ['invalid_header', 'has a value with characters other than visible ASCII, space and tab'];
}
