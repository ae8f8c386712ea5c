/**
 * The errors of a call: `SluiceError` for an error response, and `SluiceConnectionError` if there was none. An aborted call
 * rejects with the signal's reason. Wrong arguments throw a TypeError or RangeError.
 */
import type { Problem } from './api-types.ts';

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
  const text = typeof body === 'string' ? body : JSON.stringify(body ?? '');
  const detail = text.length > excerptLength ? `${text.slice(0, excerptLength)}…` : text;
  return {
    type: 'about:blank',
    title: `HTTP ${status}`,
    status,
    detail: detail === '' ? 'an answer without a body' : detail,
    code: `http_${status}`,
    errors: [],
    request_id: '',
  };
}
