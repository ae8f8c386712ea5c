/**
 * POST /v1/batches: submit a batch. This file declares the route and picks the handler for a JSON batch, a dry run or
 * a stream. The body stays unparsed, because parsing changes numbers and each item gets its own verdict. So the schemas
 * of the body serve only the OpenAPI document here.
 */

import type { FastifyInstance, FastifySerializerCompiler } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { forTenant } from '../../db/database.ts';
import { validatorButForBody } from '../../http/request-validation.ts';
import { answerSerializer } from '../../http/response-serializer.ts';
import { handleBatch, handleDryRun, type JsonHandlerDependencies } from './json-handlers.ts';
import { handleStream, ndjson, type StreamHandlerDependencies } from './ndjson/verdict-stream.ts';
import { batchAnswerSchema, dryRunAnswerSchema, streamAnswerSchema } from './response-schemas.ts';
import { batchSchema, streamLineSchema } from './schemas.ts';
import { headersSchema, querySchema } from './submit-request.ts';

const maxJsonBytes = 16 * 1_048_576;

const description = [
  'Every item gets its own verdict, in input order. An invalid item does not affect the others. ' +
    'Accepted items are durable before Sluice responds.',
  '**JSON.** A JSON batch is stored completely or not at all. It can have up to 10,000 items and 16 MiB. If the ' +
    'response is lost, send the batch again: stored items are then `duplicate`. With the same `Idempotency-Key`, the ' +
    'first response is returned again.',
  '**Stream.** With `application/x-ndjson`, the request has one item per line and any number of lines. Query ' +
    'parameters take the place of `defaults` and `callback`. Each line is stored and answered with one line. ' +
    '`Location` and `Sluice-Batch-Id` are sent at once. The client can read while it sends, or afterwards. A line ' +
    'that is not an item or is longer than 16 MiB is `rejected`, and the stream continues. If the connection breaks, ' +
    'the batch is `incomplete`. To resume it, send all lines again with the same `Idempotency-Key`. A line that ' +
    'differs from the stored one ends the stream with `resume_mismatch`. A second stream with the same key gets a ' +
    '409 `stream_in_progress`.',
  '**Dry run.** With `dry_run=true`, the response has the expected verdicts and the expected end of a JSON batch. ' +
    'Nothing is stored. An item has a `job_id` only if its job exists already.',
  '**Equal requests.** The fingerprint of an item is the SHA-256 of the RFC 8785 form of `{upstream, method, path, ' +
    'headers, body | body_text | body_base64}`, after `defaults` are applied. A number that would lose digits as a ' +
    'double keeps them. Header names are in lower case, and missing members are left out. Missing headers equal ' +
    'empty ones. A member named `__proto__` is refused, except inside a `body`.',
].join('\n\n');

export function submitRoute(app: FastifyInstance, deps: JsonHandlerDependencies & StreamHandlerDependencies): void {
  app.withTypeProvider<ZodTypeProvider>().post(
    '/v1/batches',
    {
      config: { scope: 'submit' },
      bodyLimit: maxJsonBytes,
      validatorCompiler: validatorButForBody,
      serializerCompiler,
      schema: {
        operationId: 'submitBatch',
        summary: 'Submit a batch',
        description,
        tags: ['batches'],
        headers: headersSchema,
        querystring: querySchema,
        body: { content: { 'application/json': { schema: batchSchema }, [ndjson]: { schema: streamLineSchema } } },
        errors: [
          'conflict',
          'stream_in_progress',
          'too_many_items',
          'idempotency_key_reused',
          'empty_batch',
          'callback_secret_missing',
          'too_many_requests',
          'not_ready',
        ],
        response: {
          200: dryRunAnswerSchema.describe('For a dry run: the expected result. Nothing is stored'),
          202: {
            description: 'The batch is stored, even if items were rejected. `Location` names the batch',
            content: { 'application/json': { schema: batchAnswerSchema }, [ndjson]: { schema: streamAnswerSchema } },
          },
        },
      },
    },
    (request, reply) => {
      const tenantDeps = forTenant(deps, request.principal.tenant);
      if (request.mediaType === ndjson) return handleStream(tenantDeps, request, reply);
      if (request.query.dry_run === 'true') return handleDryRun(tenantDeps, request, reply);
      return handleBatch(tenantDeps, request, reply);
    },
  );
}

/** A 202 can have 10,000 verdicts, so it is not checked against its schema. */
const serializerCompiler: FastifySerializerCompiler<unknown> = (part) =>
  part.httpStatus === '202' ? (response) => JSON.stringify(response) : answerSerializer(part);
