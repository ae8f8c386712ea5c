/**
 * The errors of a call: `SluiceError` for an error response, and `SluiceConnectionError` if there was none. An aborted call
 * rejects with the signal's reason. Wrong arguments throw a TypeError or RangeError.
 */
import type { Problem } from './generated/api-types.ts';

/** The service responded with an error (RFC 9457). */
export class SluiceError extends Error {
  /** The HTTP status, or the status of the problem if a stream failed. */
  readonly status: number;
  /** A stable code for programs: `idempotency_key_reused`, `not_found`, … `http_502` means that a proxy responded. */
  readonly code: string;
  /** The complete response: each error with its JSON pointer, and the request id for the log. */
  readonly problem: Problem;
  /** Retry-After in milliseconds. undefined: the response has none. */
  readonly retryAfterMs: number | undefined;

  constructor(request: string, problem: Problem, retryAfterMs?: number) {
    const issues = problem.errors.map(({ pointer, message }) => `\n  ${pointer ?? ''} ${message}`).join('');
    super(`${request} was answered ${problem.status}: ${problem.detail}${issues}`);
    this.name = 'SluiceError';
    this.status = problem.status;
    this.code = problem.code;
    this.problem = problem;
    this.retryAfterMs = retryAfterMs;
  }
}

/** No response arrived, or it was cut off: the service is not running, the connection broke, or the server is not Sluice. */
export class SluiceConnectionError extends Error {
  constructor(message: string, options: { cause?: unknown } = {}) {
    super(message, options);
    this.name = 'SluiceConnectionError';
  }
}

export const bodyLimitAdvice = "Raise the proxy's limit on bodies (in nginx: client_max_body_size).";

/** How a web page begins. */
export const pageStart = /^\s*<(?:!doctype html|!--|html|head|body|title|h1)/i;

/** The maximum length of a quoted response in a message, in characters. */
const excerptLength = 200;

/** Returns the problem in a body. If another program responded, it creates one from the status. */
export function asProblem(status: number, body: unknown): Problem {
  if (typeof body === 'object' && body !== null) {
    const { type, title, detail, code, errors, request_id, ...others } = body as Partial<Problem>;
    if (typeof code === 'string') {
      return {
        ...others,
        type: type ?? 'about:blank',
        title: title ?? code,
        status,
        detail: detail ?? title ?? code,
        code,
        errors: Array.isArray(errors) ? errors : [],
        request_id: request_id ?? '',
      };
    }
  }
  const detail = foreignDetail(status, typeof body === 'string' ? body : JSON.stringify(body ?? ''));
  return {
    type: 'about:blank',
    title: `HTTP ${status}`,
    status,
    detail,
    code: `http_${status}`,
    errors: [],
    request_id: '',
  };
}

/** What another program has responded, in one line. */
function foreignDetail(status: number, body: string): string {
  if (status === 413) return `a proxy in front of Sluice has refused the request as too large. ${bodyLimitAdvice}`;
  const isPage = pageStart.test(body);
  const text = isPage ? (/<(?:title|h1)\b[^<>]*>([^<]*)/i.exec(body)?.[1] ?? '') : body;
  const line = text.replace(/[\s\p{Cc}]+/gu, ' ').trim();
  const excerpt = line.length > excerptLength ? `${line.slice(0, excerptLength)}…` : line;
  if (isPage) return `a web page from a proxy or another server${excerpt === '' ? '' : ` (${excerpt})`}`;
  return excerpt === '' ? 'an answer without a body' : excerpt;
}
