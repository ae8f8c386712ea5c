/** Follow a batch: read it, wait for its end, list or export its items, and listen to what happens. */

import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { prefersNdjson } from '../../http/accept.ts';
import { closingSignal } from '../../http/closing-signal.ts';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { preferredWait } from '../../http/prefer.ts';
import { problemLine } from '../../http/problem-line.ts';
import { batchParameter } from '../../http/schemas.ts';
import { sendStream, untilGone } from '../../http/send-stream.ts';
import { ProblemError } from '../../system/errors.ts';
import type { Logger } from '../../system/logger.ts';
import { addBatchAnswers } from '../answers/plugin.ts';
import { ndjson } from '../submit/ndjson/verdict-stream.ts';
import type { ReadingThreads } from '../submit/reading-threads.ts';
import { BatchCounts } from './batch-counts.ts';
import { type BatchEvent, followBatch } from './batch-events.ts';
import { BatchWatches, isDone, type WatchDependencies } from './batch-watches.ts';
import { type BatchDependencies, exportBatchItems, listBatchItems, requireBatch } from './batches.ts';
import { type EventPosition, parseEventId, startPosition } from './event-position.ts';
import { eventStreamSchema, type JobEventData, jobEventSchema } from './event-schemas.ts';
import { batchOperationRoutes } from './operation-routes.ts';
import type { StoredItem } from './read-batches.ts';
import {
  batchItemSchema,
  batchProgressSchema,
  exportLineSchema,
  itemFilters,
  maxWaitSeconds,
  waitParameter,
} from './schemas.ts';
import { showProgress } from './show-batch.ts';

const path = '/v1/batches/:batch_id';
const tags = ['batches'];
const eventStream = 'text/event-stream';
/** Proxies close idle connections after 30 to 60 seconds. */
const heartbeatMs = 15_000;
/** How long a client that was cut off waits before it comes back. */
const retryMs = 2_000;

export type BatchReadDependencies = BatchDependencies &
  WatchDependencies & { readonly logger: Logger; readonly threads: ReadingThreads };

export async function batchesPlugin(app: FastifyInstance, deps: BatchReadDependencies): Promise<void> {
  const counts = new BatchCounts(deps);
  const watches = new BatchWatches(deps, counts);
  const closing = closingSignal(app);
  addBatch(app, counts, watches, closing);
  addItems(app, deps);
  addEvents(app, deps, counts, watches, closing);
  addBatchAnswers(app, deps, watches, closing);
  batchOperationRoutes(app, deps);
}

function addBatch(app: FastifyInstance, counts: BatchCounts, watches: BatchWatches, closing: AbortSignal): void {
  app.withTypeProvider<ZodTypeProvider>().get(
    path,
    {
      config: { scope: 'read', sharesReads: true },
      schema: {
        operationId: 'getBatch',
        summary: 'Read a batch',
        description: `Returns the progress and the expected end of the batch. With \`wait\` (or the header \`Prefer: wait=30\`, RFC 7240, at most ${maxWaitSeconds}; the answer then has \`Preference-Applied\`) it answers when the batch is done or the time is up, whichever is first. The response is 200 in both cases, so check \`status\`.`,
        tags,
        params: batchParameter,
        headers: z.looseObject({
          prefer: z
            .string()
            .optional()
            .describe(
              '`wait=30` works like the query parameter, which takes precedence. Unknown preferences are ignored',
            ),
        }),
        querystring: z.strictObject(waitParameter),
        response: { 200: batchProgressSchema.describe('The current state') },
      },
    },
    async (request, reply) => {
      const { wait } = request.query;
      const preferred = wait === undefined ? preferredWait(request.headers.prefer, maxWaitSeconds) : undefined;
      const seconds = wait ?? preferred ?? 0;
      const name = { tenant: request.principal.tenant, batchId: request.params.batch_id };
      const { signal, release } = untilGone(reply, closing);
      const reading =
        seconds > 0 ? watches.waitForEnd(name, seconds * 1000, signal) : counts.read(name.tenant, name.batchId);
      const batch = await reading.finally(release);
      if (preferred !== undefined) reply.header('preference-applied', `wait=${preferred}`);
      return showProgress(batch);
    },
  );
}

function addItems(app: FastifyInstance, deps: BatchReadDependencies): void {
  app.withTypeProvider<ZodTypeProvider>().get(
    `${path}/items`,
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'listBatchItems',
        summary: 'List the items of a batch',
        description:
          'Lists the items in order, page by page. With `Accept: application/x-ndjson`, streams all items, one per line, so that you can compare them with the receiver\'s records. Filters apply to both; `cursor` and `limit` are for pages. An export that cannot be finished ends with a line `{"error": …}`.',
        tags,
        params: batchParameter,
        querystring: z.strictObject({ ...listParameters, ...itemFilters }),
        response: {
          200: {
            description: 'A page of items, or all of them',
            content: {
              'application/json': { schema: listOf(batchItemSchema) },
              [ndjson]: { schema: exportLineSchema },
            },
          },
        },
      },
    },
    async (request, reply) => {
      const { verdict = null, state = null, failed, cursor, limit } = request.query;
      const filter = { verdict, state, failed: failed === 'true' };
      const { tenant } = request.principal;
      const batchId = request.params.batch_id;
      reply.header('vary', 'accept');
      if (prefersNdjson(request.headers.accept)) {
        if (cursor !== undefined) throw noCursor();
        const pages = await exportBatchItems(deps, tenant, batchId, filter);
        return sendLines(deps, request, reply, pages);
      }
      const after = (await request.openCursor(z.int32().min(0))) ?? -1;
      const { items, next } = await listBatchItems(deps, tenant, batchId, { ...filter, after, limit });
      return { items: items.map(showItem), next_cursor: await request.sealCursor(next) };
    },
  );
}

function noCursor(): ProblemError {
  const message = 'is for pages; an export (application/x-ndjson) has all items';
  return new ProblemError('invalid_request', `the query parameters: cursor ${message}`, {
    errors: [{ pointer: '/query/cursor', code: 'invalid', message }],
  });
}

function showItem(item: StoredItem): z.output<typeof batchItemSchema> {
  return {
    index: item.index,
    idempotency_key: item.key,
    key_source: item.keySource,
    label: item.label,
    verdict: item.verdict,
    job_id: item.jobId,
    job_state: item.jobState,
    response_status: item.responseStatus,
    message: item.message,
    ...(item.ignored !== null && { ignored: [...item.ignored] }),
    errors: [...item.issues],
  };
}

function sendLines(
  { logger }: BatchReadDependencies,
  request: FastifyRequest,
  reply: FastifyReply,
  pages: AsyncIterable<readonly StoredItem[]>,
): never {
  const lines = async function* (): AsyncGenerator<string> {
    let count = 0;
    try {
      for await (const page of pages) {
        count += page.length;
        if (page.length > 0) yield page.map((item) => `${JSON.stringify(showItem(item))}\n`).join('');
      }
    } catch (error) {
      yield problemLine(logger, request, error);
    }
    request.facts.lines = count;
  };
  return sendStream(request, reply.type(ndjson), lines());
}

function addEvents(
  app: FastifyInstance,
  deps: BatchReadDependencies,
  counts: BatchCounts,
  watches: BatchWatches,
  closing: AbortSignal,
): void {
  app.withTypeProvider<ZodTypeProvider>().get(
    `${path}/events`,
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'followBatch',
        summary: 'Follow a batch',
        description:
          'Server-Sent Events. `progress` comes at the start and when counts change, at most twice a second. `job` comes for each job that ends or is held; for a retried job, it comes again. `stopped` follows a `progress` when all remaining jobs wait in stopped lanes, and counts these jobs as `held`. `done` comes when the batch is completed or cancelled, and ends the stream. Every event has an `id`. Send it as `Last-Event-ID` to any replica to continue after that event, without gaps or repetitions. After a failover of the database, all events come again. A client that reconnects after `done` gets a 204, which stops an `EventSource`. A comment every 15 seconds keeps the connection alive. In a large batch, events come in groups: with 1,000,000 jobs, every few seconds.',
        tags,
        params: batchParameter,
        querystring: z.strictObject({
          jobs: z.enum(['true', 'false']).optional().describe('false: leaves out the `job` events, which saves work'),
        }),
        headers: z.looseObject({
          'last-event-id': z.string().optional().describe('The `id` of the last event that was received'),
        }),
        events: {
          progress: batchProgressSchema,
          stopped: batchProgressSchema,
          job: jobEventSchema,
          done: batchProgressSchema,
        },
        response: {
          200: { description: 'Events, as they happen', content: { [eventStream]: { schema: eventStreamSchema } } },
          204: z.null().describe('The client already has all events'),
        },
      },
    },
    async (request, reply) => {
      const position = positionOf(request.headers['last-event-id']);
      const jobs = request.query.jobs !== 'false';
      const name = { tenant: request.principal.tenant, batchId: request.params.batch_id };
      // Check only that the batch exists. The watch counts its jobs once for all clients.
      await requireBatch(deps.database, name.tenant, name.batchId);
      if (position.done && isDone(await request.reading.restUntil(counts.read(name.tenant, name.batchId))))
        return reply.code(204).send(null);
      reply.headers({
        'content-type': eventStream,
        'cache-control': 'no-cache',
        // Some proxies (nginx) would hold events back.
        'x-accel-buffering': 'no',
      });
      const show = async function* (): AsyncGenerator<string> {
        const { signal, release } = untilGone(reply, closing);
        const following = watches.follow(name, request.reading);
        let count = 0;
        try {
          yield `retry: ${retryMs}\n\n`;
          for await (const events of followBatch({ ...deps, following }, { position, heartbeatMs, jobs }, signal)) {
            count += events.length;
            yield events.length === 0 ? ': nothing new\n\n' : events.map(showEvent).join('');
          }
        } catch (error) {
          // The client reconnects and continues at its position.
          if (!signal.aborted) deps.logger.warn({ request_id: request.id, err: error }, 'a stream of events broke off');
        } finally {
          following.end();
          release();
          request.facts.events = count;
        }
      };
      return sendStream(request, reply as unknown as FastifyReply, show());
    },
  );
}

/** Throws a ProblemError `invalid_request`. */
function positionOf(header: string | undefined): EventPosition {
  if (header === undefined || header === '') return startPosition;
  const position = parseEventId(header);
  if (position !== null) return position;
  const message = 'is not an id from an event stream';
  throw new ProblemError('invalid_request', `the headers: Last-Event-ID ${message}`, {
    errors: [{ pointer: '/headers/last-event-id', code: 'invalid', message }],
  });
}

function showEvent(event: BatchEvent): string {
  const text = (name: string, data: object) => `id: ${event.id}\nevent: ${name}\ndata: ${JSON.stringify(data)}\n\n`;
  if (event.kind === 'job') return text('job', showJob(event.job));
  const batch = showProgress(event.batch);
  if (event.kind === 'done' || !event.isStopped) return text(event.kind, batch);
  // The first release held these jobs, and its command line waits until an event has only held jobs left.
  const { scheduled, ready, held } = batch.jobs;
  const jobs = { ...batch.jobs, scheduled: 0, ready: 0, held: held + scheduled + ready };
  return text('progress', batch) + text('stopped', { ...batch, jobs });
}

function showJob({
  jobId,
  index,
  key,
  state,
  reason,
  status,
  message,
}: Extract<BatchEvent, { kind: 'job' }>['job']): JobEventData {
  return { job_id: jobId, index, idempotency_key: key, state, reason, response_status: status, message };
}
