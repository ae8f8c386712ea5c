/** GET /v1/batches/{batch_id}/events: follow a batch with Server-Sent Events. */

import type { FastifyInstance, FastifyReply } from 'fastify';
import { z } from 'zod';
import { batchParameter, jobMessage, jobState, sample } from '../../../http/schemas.ts';
import { sendStream, untilGone } from '../../../http/send-stream.ts';
import { ProblemError } from '../../../system/errors.ts';
import type { Logger } from '../../../system/logger.ts';
import { hasEnded } from '../batch-status.ts';
import { requireBatch } from '../get-batch.ts';
import type { ProgressReaders } from '../get-batch-route.ts';
import { batchProgressSchema } from '../schemas.ts';
import { showProgress } from '../show-batch.ts';
import { type BatchEvent, followBatch } from './batch-events.ts';
import type { WatchDependencies } from './batch-watches.ts';
import { type EventPosition, parseEventId, startPosition } from './event-position.ts';
import type { JobEvent } from './read-batch-events.ts';

const eventStream = 'text/event-stream';
/** How long a client that was cut off waits before it comes back. */
const retryMs = 2_000;

declare module 'fastify' {
  interface FastifySchema {
    /** For the OpenAPI document: the data of each kind of Server-Sent Event. */
    events?: Readonly<Record<string, z.ZodType>>;
  }
}

const jobEventSchema = z
  .object({
    job_id: z.uuid().describe('Id of the job'),
    index: z.number().int().describe('Position of its item in the batch, from 0; the first where it has several'),
    idempotency_key: z.string().nullable().describe('The key that identifies the call; null: none'),
    state: jobState.describe('`succeeded`, `failed`, `cancelled` or `expired`; or `held`, which a person decides'),
    reason: z.string().nullable().describe('The reason for the state; null: none'),
    response_status: z.number().int().nullable().describe('HTTP status of the response that ended the job'),
    message: jobMessage,
  })
  .meta({
    id: 'JobEvent',
    description: 'The data of a `job` event',
    examples: [
      {
        job_id: sample.jobId,
        index: 0,
        idempotency_key: 'ord-1',
        state: 'succeeded',
        reason: null,
        response_status: 200,
        message: null,
      },
    ],
  });

type JobEventData = z.output<typeof jobEventSchema>;

/** How an event looks as text. */
const example = `retry: 2000

id: 1/7421:7421:
event: progress
data: {"batch_id":"0199a4b2-7c1e-7000-8000-2f4de8c1a001","status":"processing","progress":0.5}

id: 1/7421:7421:~1/7430:7430:~1
event: job
data: {"job_id":"0199a4b2-7c1e-7000-8000-2f4de8c1a002","index":1,"idempotency_key":"ord-2","state":"succeeded","reason":null,"response_status":200,"message":null}

`;

const eventStreamSchema = z
  .string()
  .describe(
    'Each event is a block of lines that ends with an empty one: `id`, `event` (`progress`, `job`, `stopped` or `done`) and `data`, JSON on one line. `job` carries a JobEvent, the others a BatchProgress',
  )
  .meta({ examples: [example] });

export function eventsRoute(
  app: FastifyInstance,
  deps: WatchDependencies & { readonly logger: Logger },
  { counts, watches, closing }: ProgressReaders,
): void {
  app.get(
    '/v1/batches/:batch_id/events',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'followBatch',
        summary: 'Follow a batch',
        description:
          'Server-Sent Events. `progress` comes at the start and when counts change, at most twice a second. `job` ' +
          'comes for each job that ends or is held; for a retried job, it comes again. `stopped` follows a ' +
          '`progress` when all remaining jobs wait in stopped lanes, and has the same data. `done` comes ' +
          'when the batch is completed or cancelled, and ends the stream. Every event has an `id`. Send it as ' +
          '`Last-Event-ID` to any replica to continue after that event, without gaps or repetitions. After a ' +
          'failover of the database, all events come again. A client that reconnects after `done` gets a 204, ' +
          'which stops an `EventSource`. A comment every 15 seconds keeps the connection alive. In a large batch, ' +
          'events come in groups: with 1,000,000 jobs, every few seconds.',
        tags: ['batches'],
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
      if (position.done && hasEnded((await request.reading.restUntil(counts.read(name.tenant, name.batchId))).status))
        return reply.code(204).send(null);
      reply.headers({ 'content-type': eventStream, 'cache-control': 'no-cache' });
      const show = async function* (): AsyncGenerator<string> {
        const { signal, release } = untilGone(reply, closing);
        const following = watches.follow(name, request.reading);
        let count = 0;
        try {
          yield `retry: ${retryMs}\n\n`;
          for await (const events of followBatch({ ...deps, following }, { position, jobs }, signal)) {
            count += events.length;
            yield events.map(showEvent).join('');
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
      return sendStream(request, reply as unknown as FastifyReply, show(), {
        clock: deps.clock,
        text: ': nothing new\n\n',
      });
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
  return text('progress', batch) + text('stopped', batch);
}

function showJob({ jobId, index, key, state, reason, status, message }: JobEvent): JobEventData {
  return { job_id: jobId, index, idempotency_key: key, state, reason, response_status: status, message };
}
