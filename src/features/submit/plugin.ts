/**
 * Batches: submit one. The body of a submission is taken as text, because parsing it changes numbers; its
 * items are checked one by one by `read-submission.ts`, so the schema here is for the OpenAPI document.
 */

import { isUtf8 } from 'node:buffer';
import type { Readable } from 'node:stream';
import type { FastifyInstance, FastifyRequest, FastifySerializerCompiler } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { forTenant } from '../../db/database.ts';
import { keyFromHeader, keyIssue, needsRetry } from '../../engine/decisions/items/idempotency.ts';
import type { BatchVerdict, ItemVerdict, Submission } from '../../engine/decisions/items/submission.ts';
import { closingSignal } from '../../http/closing-signal.ts';
import { validatorButForBody } from '../../http/request-validation.ts';
import { answerSerializer } from '../../http/response-serializer.ts';
import { ProblemError } from '../../system/errors.ts';
import { FairTurns } from '../../system/fair-turns.ts';
import { isCompleted } from '../batches/batches.ts';
import { showEta, showProgress } from '../batches/show-batch.ts';
import { type DryRun, dryRunBatch } from './dry-run.ts';
import { keyWarnings, showWarnings } from './key-warnings.ts';
import { OpenStreams } from './ndjson/open-streams.ts';
import { refuseStreamParameters, streamParameters } from './ndjson/stream-parameters.ts';
import { type AnswerStreamDependencies, answerStream, ndjson, type StreamAnswer } from './ndjson/verdict-stream.ts';
import type { ReadingThreads } from './reading-threads.ts';
import {
  type BatchAnswer,
  batchAnswerSchema,
  batchSchema,
  type DryRunAnswer,
  dryRunAnswerSchema,
  dryRunParameter,
  streamAnswerSchema,
  streamLineSchema,
} from './schemas.ts';
import { GroupCommits } from './store/group-commits.ts';
import { SubmissionReader } from './submission-reader.ts';
import { type SubmitDependencies, submitBatch } from './submit-batch.ts';

export { ReadingThreads } from './reading-threads.ts';

/** The largest JSON batch: 16 MiB. */
export const largestBatchBytes = 16 * 1_048_576;

/** Chunks of streams that are stored at once: each takes some 10 MB, and the database takes about as many. */
const maxChunks = 16;

const path = '/v1/batches';
const tags = ['batches'];

type BatchRouteDependencies = SubmitDependencies &
  Omit<AnswerStreamDependencies, 'chunkTurns' | 'reader'> & { readonly threads: ReadingThreads };

export async function submitPlugin(app: FastifyInstance, deps: BatchRouteDependencies): Promise<void> {
  app.removeContentTypeParser('application/json');
  app.addContentTypeParser('application/json', { parseAs: 'buffer' }, async (_request: unknown, body: Buffer) => body);
  app.addContentTypeParser(ndjson, (_request: unknown, body: unknown, done: (error: null, body: unknown) => void) =>
    done(null, body),
  );
  const reader = new SubmissionReader(deps.threads);
  const shared = { ...deps, chunkTurns: new FairTurns(maxChunks, maxChunks - 1), commits: new GroupCommits(), reader };
  const streams = new OpenStreams();
  const closing = closingSignal(
    app,
    new ProblemError('shutting_down', 'this process is shutting down; send the stream again to resume it'),
  );

  app.withTypeProvider<ZodTypeProvider>().post(
    path,
    {
      config: { scope: 'submit' },
      bodyLimit: largestBatchBytes,
      validatorCompiler: validatorButForBody,
      serializerCompiler: uncheckedAnswer,
      schema: {
        operationId: 'submitBatch',
        summary: 'Submit a batch',
        description:
          'Every item gets its own verdict, in input order. An invalid item does not affect the others. Accepted items are durable before Sluice responds.\n\n**JSON.** A JSON batch is stored completely or not at all. It can have up to 10,000 items and 16 MiB. If the response is lost, send the batch again: stored items are then `duplicate`. With the same `Idempotency-Key`, the first response is returned again.\n\n**Stream.** With `application/x-ndjson`, the request has one item per line and any number of lines. Query parameters take the place of `defaults` and `callback`. Each line is stored and answered with one line. `Location` and `Sluice-Batch-Id` are sent at once. The client can read while it sends, or afterwards. A line that is not an item or is longer than 16 MiB is `rejected`, and the stream continues. If the connection breaks, the batch is `incomplete`. To resume it, send all lines again with the same `Idempotency-Key`. A line that differs from the stored one ends the stream with `resume_mismatch`. A second stream with the same key gets a 409 `stream_in_progress`.\n\n**Dry run.** With `dry_run=true`, the response has the expected verdicts and the expected end of a JSON batch. Nothing is stored. An item has a `job_id` only if its job exists already.\n\n**Equal requests.** The fingerprint of an item is the SHA-256 of the RFC 8785 form of `{upstream, method, path, headers, body | body_text | body_base64}`, after `defaults` are applied. A number that would lose digits as a double keeps them. Header names are in lower case, and missing members are left out. Missing headers equal empty ones. A member named `__proto__` is refused, except inside a `body`.',
        tags,
        headers: z.looseObject({
          'idempotency-key': z
            .string()
            .optional()
            .describe(
              'The key of the whole request, bare or quoted. Repeating the key with the same body returns the first response with `replayed: true`. A different body gets a 422',
            ),
        }),
        querystring: z.strictObject({ ...streamParameters, ...dryRunParameter }),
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
    async (request, reply) => {
      const { dry_run: asked, ...query } = request.query;
      const { tenant } = request.principal;
      const own = forTenant(shared, tenant);
      const isDryRun = asked === 'true';
      if (request.mediaType === ndjson) {
        if (isDryRun) throw noDryStream();
        streams.add(tenant, reply.raw);
        const key = requestKey(request.headers['idempotency-key']);
        const body = (request.body ?? undefined) as unknown as Readable | undefined;
        const traceparent = traceparentOf(request);
        const shown = { showVerdict, showSummary: showProgress, traceparent } satisfies Partial<StreamAnswer>;
        return answerStream(own, request, reply, { key, query, body, closing, ...shown });
      }
      refuseStreamParameters(query);
      const body = (request.body as unknown as Buffer | undefined) ?? Buffer.alloc(0);
      const header = request.headers['idempotency-key'];
      const sent = { tenant, bytes: body, hasKey: header !== undefined };
      return reader.read(sent, async ({ submission, fingerprint }) => {
        const name = requestKey(header);
        const key = name === null ? null : { key: name, ...fingerprint() };
        if (isDryRun)
          return reply.code(200).send(showDryRun(await dryRunBatch(own, tenant, submission, key), submission));
        const { batch, replayed } = await submitBatch(own, tenant, submission, key, traceparentOf(request));
        reply.code(202).header('location', `${path}/${batch.batchId}`);
        return showAnswer(batch, submission, replayed);
      });
    },
  );
}

/** The response to a batch is large and written member by member. Its schema is only used for the OpenAPI document. */
const uncheckedAnswer: FastifySerializerCompiler<unknown> = (part) =>
  part.httpStatus === '202' ? (answer) => JSON.stringify(answer) : answerSerializer(part);

/** The trace context of a request (W3C); undefined: it has none, or not a legal one. */
function traceparentOf({ headers: { traceparent } }: FastifyRequest): string | undefined {
  return typeof traceparent === 'string' && /^00-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}$/.test(traceparent)
    ? traceparent
    : undefined;
}

/** The header's key; null: there is none. Throws ProblemError for one that is not legal. */
function requestKey(header: string | undefined): string | null {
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

function noDryStream(): ProblemError {
  const message = 'is for JSON batches; a stream (application/x-ndjson) has no dry run';
  return new ProblemError('invalid_request', `the query parameters: dry_run ${message}`, {
    errors: [{ pointer: '/query/dry_run', code: 'invalid', message }],
  });
}

function showAnswer(
  { batchId, createdAt, correlationId, items }: BatchVerdict,
  sent: Submission,
  replayed: boolean,
): BatchAnswer {
  return {
    batch_id: batchId,
    status: isCompleted(items) ? 'completed' : 'processing',
    created_at: createdAt.toISOString(),
    correlation_id: correlationId,
    replayed,
    counts: countVerdicts(items),
    ...showWarnings(keyWarnings(sent.items, items)),
    items: items.map(showVerdict),
  };
}

function showDryRun({ at, correlationId, items, eta, packing }: DryRun, sent: Submission): DryRunAnswer {
  return {
    dry_run: true,
    batch_id: null,
    status: isCompleted(items) ? 'completed' : 'processing',
    created_at: at.toISOString(),
    correlation_id: correlationId,
    replayed: false,
    counts: countVerdicts(items),
    ...showWarnings(keyWarnings(sent.items, items)),
    eta: showEta(eta),
    ...(packing && { packing }),
    items: items.map((item) => ({
      ...showVerdict(item),
      ...(item.verdict !== 'rejected' && item.jobId === null ? { job_id: null } : {}),
    })),
  };
}

function countVerdicts(items: readonly ItemVerdict[]): BatchAnswer['counts'] {
  const counts = { total: items.length, accepted: 0, duplicate: 0, conflict: 0, rejected: 0 };
  for (const { verdict } of items) counts[verdict] += 1;
  return counts;
}

/** JSON omits undefined members. Adding members conditionally would be several times slower. */
function showVerdict({ index, key, keySource, verdict, jobId, jobState, isUnretryable, ignored, issues }: ItemVerdict) {
  return {
    index,
    idempotency_key: key,
    key_source: keySource ?? undefined,
    verdict,
    job_id: jobId ?? undefined,
    job_state: jobState ?? undefined,
    needs_retry: needsRetry(verdict, jobState) && !isUnretryable ? (true as const) : undefined,
    ignored: ignored === null ? undefined : [...ignored],
    errors: issues.length === 0 ? undefined : [...issues],
  };
}
