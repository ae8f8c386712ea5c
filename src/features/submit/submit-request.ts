/** The query parameters and the headers of a submission, which its three modes share. */
import { isUtf8 } from 'node:buffer';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { keyFromHeader, keyIssue } from '../../engine/decisions/items/idempotency.ts';
import { ProblemError } from '../../system/errors.ts';
import { streamParameters } from './ndjson/stream-parameters.ts';

export const querySchema = z.strictObject({
  ...streamParameters,
  dry_run: z
    .enum(['true', 'false'])
    .optional()
    .describe('true: return the expected verdicts, and store nothing. For JSON batches'),
});

export const headersSchema = z.looseObject({
  'idempotency-key': z
    .string()
    .optional()
    .describe(
      'The key of the whole request, bare or quoted. Repeating the key with the same body returns the first ' +
        'response with `replayed: true`. A different body gets a 422',
    ),
  prefer: z
    .string()
    .optional()
    .describe(
      'For streams: with `respond-after-request`, the response begins only when the request has ended, so that no proxy ' +
        'drops a line. `Content-Length` or a header of a proxy has the same effect. Unknown preferences are ignored',
    ),
});

export type SubmitRequest = FastifyRequest<{
  Querystring: z.output<typeof querySchema>;
  Headers: { 'idempotency-key'?: string | undefined };
}>;

/** The trace context of a request (W3C); undefined: it has none, or an invalid one. */
export function readTraceparent({ headers: { traceparent } }: SubmitRequest): string | undefined {
  return typeof traceparent === 'string' && /^00-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}$/.test(traceparent)
    ? traceparent
    : undefined;
}

/** The request's Idempotency-Key; null: it has none. Throws a ProblemError if the key is invalid. */
export function readRequestKey(request: SubmitRequest): string | null {
  const header = request.headers['idempotency-key'];
  if (header === undefined) return null;
  // Node reads header bytes as Latin-1.
  const bytes = Buffer.from(header, 'latin1');
  const key = keyFromHeader(isUtf8(bytes) ? bytes.toString('utf8') : header);
  const message = keyIssue(key);
  if (message === null) return key;
  throw new ProblemError('invalid_request', `the Idempotency-Key ${message}`, {
    errors: [{ pointer: '/headers/idempotency-key', code: 'invalid_key', message }],
  });
}
