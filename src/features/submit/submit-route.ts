/**
 * POST /v1/batches: submit a batch. This file declares the route, handles a JSON batch and a dry run, and passes
 * a stream on. The body stays unparsed, because parsing changes numbers and each item gets its own verdict. So the schemas
 * of the body serve only the OpenAPI document here.
 */

import type { FastifyInstance, FastifyReply, FastifySerializerCompiler } from 'fastify';
import { forTenant } from '../../db/database.ts';
import { ndjson } from '../../http/accept.ts';
import { validatorButForBody } from '../../http/request-validation.ts';
import { answerSerializer } from '../../http/response-serializer.ts';
import { dryRunBatch } from './dry-run.ts';
import { refuseStreamParameters } from './ndjson/stream-parameters.ts';
import { handleStream, type StreamHandlerDependencies } from './ndjson/verdict-stream.ts';
import { checkHeaders } from './overridden-headers.ts';
import { batchAnswerSchema, dryRunAnswerSchema, streamAnswerSchema } from './response-schemas.ts';
import { batchSchema, streamLineSchema } from './schemas.ts';
import { showVerdicts } from './show-verdicts.ts';
import type { GroupCommits } from './store/group-commits.ts';
import type { BatchToInsert } from './store/insert-batch.ts';
import type { SubmissionReader } from './submission-reader.ts';
import { type SubmitDependencies, submitBatch } from './submit-batch.ts';
import { headersSchema, querySchema, readRequestKey, readTraceparent, type SubmitRequest } from './submit-request.ts';

const maxJsonBytes = 16 * 1_048_576;

const description = [
  'Each item is one call, and its `idempotency_key` is your name for that call. If you submit an item again, it is a ' +
    '`duplicate` and is not sent twice. So if the response is lost, repeat the request.',
  '**Check `counts`:** the response is a 202 even if items are `rejected` or in `conflict`, and those are never sent. ' +
    'Then poll `GET /v1/batches/{batch_id}`.',
  'A batch can have 10,000 items and 16 MiB. Send more as a stream: `application/x-ndjson`, with one item per line. ' +
    'A JSON batch needs no parameter. See docs/reference/streams.md for streams, ' +
    'docs/reference/batches.md#submit-a-batch for dry runs, and docs/reference/batches.md#idempotency-keys for equal requests.',
].join('\n\n');

interface JsonHandlerDependencies extends SubmitDependencies {
  readonly reader: SubmissionReader;
  readonly commits: GroupCommits;
}

export function submitRoute(app: FastifyInstance, deps: JsonHandlerDependencies & StreamHandlerDependencies): void {
  app.post(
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
          // Many generators take the type of the result from the lowest status alone, so this one covers the 202 too.
          200: dryRunAnswerSchema
            .or(batchAnswerSchema)
            .describe('For a dry run: the expected result, always a `DryRunAnswer`. Nothing is stored'),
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

function handleBatch(deps: JsonHandlerDependencies, request: SubmitRequest, reply: FastifyReply) {
  return withBatch(deps.reader, request, async (sent) => {
    const warn = await checkHeaders(deps, sent.items);
    const { batch, replayed } = await submitBatch(deps, sent);
    reply.code(202).header('location', `/v1/batches/${batch.batchId}`);
    return { batch_id: batch.batchId, ...showVerdicts(batch, replayed, warn(batch.items)) };
  });
}

function handleDryRun(deps: JsonHandlerDependencies, request: SubmitRequest, reply: FastifyReply) {
  return withBatch(deps.reader, request, async (sent) => reply.send(await dryRunBatch(deps, sent)));
}

/** Reads the batch of a request. `use` runs within the tenant's turn, which limits the batches in memory. */
async function withBatch<T>(
  reader: SubmissionReader,
  request: SubmitRequest,
  use: (sent: BatchToInsert) => Promise<T>,
): Promise<T> {
  refuseStreamParameters(request.query);
  const { tenant, key: apiKeyId } = request.principal;
  const bytes = (request.body as Buffer | undefined) ?? Buffer.alloc(0);
  const hasKey = request.headers['idempotency-key'] !== undefined;
  return reader.read({ tenant, bytes, hasKey }, ({ submission, fingerprint }) => {
    const key = readRequestKey(request);
    const requestKey = key === null ? null : { key, ...fingerprint() };
    return use({ ...submission, tenant, apiKeyId, requestKey, traceparent: readTraceparent(request) });
  });
}
