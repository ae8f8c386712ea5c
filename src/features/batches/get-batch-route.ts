/**
 * GET /v1/batches/{batch_id}: poll a batch, or wait for its end. Clients that poll the same batch share one call of
 * `getBatch` (batch-counts.ts), and clients that wait share one watch (batch-watches.ts).
 */
import type { FastifyInstance, FastifyReply } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { integerParameter } from '../../http/list-schemas.ts';
import { preferredWait } from '../../http/prefer.ts';
import { batchParameter } from '../../http/schemas.ts';
import { untilGone } from '../../http/send-stream.ts';
import type { BatchCounts } from './batch-counts.ts';
import type { BatchWatches } from './batch-watches.ts';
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
    .describe('`wait=30` works like the query parameter, which takes precedence. Unknown preferences are ignored'),
});

const description = [
  'Poll until `status` is not `processing` or `waits_for_person` is true. With `?wait=30`, each request waits up to ' +
    '30 seconds for the end. The status `completed` only means that no job is left, so read `condition`:',
  '',
  '- `condition.state` is `completed`: nothing has failed, and no item was refused.',
  '- It is `completed_with_failures`: `GET /v1/batches/{batch_id}/failures` groups the failed jobs and the refused ' +
    'items by cause. Submit a corrected call under a new key, with the old key in `replaces`. ' +
    'A rejected item has no job, so it can keep its key.',
  '- `waits_for_person` is true: `condition.cause` says why, and `/failures` lists the held jobs. ' +
    '**The call of a held job may have taken effect.** Look for its record at the API before you retry it.',
  '',
  '`GET /v1/batches/{batch_id}/answers` returns what the API responded to each call.',
].join('\n');

export function getBatchRoute(app: FastifyInstance, { counts, watches, closing }: ProgressReaders): void {
  app.withTypeProvider<ZodTypeProvider>().get(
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
