/**
 * GET /v1/batches/{batch_id}: poll a batch, or wait for its end. Clients that poll the same batch share one call of
 * `pollBatch` (batch-counts.ts), and clients that wait share one watch (batch-watches.ts).
 */
import type { FastifyInstance, FastifyReply } from 'fastify';
import { z } from 'zod';
import { integerParameter } from '../../http/list-schemas.ts';
import { preferredWait } from '../../http/prefer.ts';
import { batchParameter } from '../../http/schemas.ts';
import { untilGone } from '../../http/send-stream.ts';
import type { BatchCounts } from './batch-counts.ts';
import type { BatchWatches } from './events/batch-watches.ts';
import { batchProgressSchema } from './schemas.ts';
import { showProgress } from './show-batch.ts';

export interface ProgressReaders {
  readonly counts: BatchCounts;
  readonly watches: BatchWatches;
  readonly closing: AbortSignal;
}

/** The longest `wait`, in seconds. Most proxies close a connection that is idle for longer. */
const maxWaitSeconds = 60;

const querystring = z.strictObject({
  wait: integerParameter(0, maxWaitSeconds)
    .optional()
    .describe(
      'Seconds to wait for the end of the batch: ' +
        'answers when it is `completed` or `cancelled`, or the time is up, with the batch as it stands then',
    ),
});

const headers = z.looseObject({
  prefer: z
    .string()
    .optional()
    .describe('`wait=10` works like the query parameter, which takes precedence. Unknown preferences are ignored'),
});

const description = [
  '`conclusion` says what to do next:',
  '',
  '- null: pause for a second, and poll again. With `?wait=10`, each request waits up to 10 seconds for the end.',
  '- `success`: all went well. The status `completed` only means that no job is left.',
  '- `action_required`: take the step in `advice`, and poll again. A program reads `advised_requests`. ' +
    '**The call of a held job may have taken effect,** so retry only as the advice says.',
  '- `failure`: stop polling. Some calls may have taken effect, and `advice` or `condition` says what was not done.',
  '',
  '`GET /v1/batches/{batch_id}/failures` groups the failed jobs and the refused items by cause.',
  '',
  '`GET /v1/batches/{batch_id}/answers` returns what the API responded to each call.',
].join('\n');

export function getBatchRoute(app: FastifyInstance, { counts, watches, closing }: ProgressReaders): void {
  app.get(
    '/v1/batches/:batch_id',
    {
      config: { scope: 'read', sharesReads: true },
      schema: {
        operationId: 'getBatch',
        summary: 'Read a batch',
        description,
        tags: ['batches'],
        params: batchParameter,
        headers,
        querystring,
        response: { 200: batchProgressSchema.describe('The current state') },
      },
    },
    async (request, reply) => {
      const { wait } = request.query;
      const preferred = wait === undefined ? preferredWait(request.headers.prefer, maxWaitSeconds) : undefined;
      const seconds = wait ?? preferred ?? 0;
      const name = { tenant: request.principal.tenant, batchId: request.params.batch_id };
      const batch = seconds > 0 ? await waitForEnd(name, seconds, reply) : await counts.read(name.tenant, name.batchId);
      if (seconds > 0) await request.recheckKey();
      if (preferred !== undefined) reply.header('preference-applied', `wait=${preferred}`);
      return showProgress(batch);
    },
  );

  /** Also stops waiting when the client disconnects or the server closes. */
  function waitForEnd(name: { tenant: string; batchId: string }, seconds: number, reply: FastifyReply) {
    const { signal, release } = untilGone(reply, closing);
    return watches.waitForEnd(name, seconds * 1000, signal).finally(release);
  }
}
