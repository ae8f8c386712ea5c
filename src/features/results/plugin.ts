/** One feed with the results of all batches of a tenant. */
import type { FastifyInstance, FastifyReply } from 'fastify';
import { closingSignal } from '../../http/closing-signal.ts';
import { untilGone } from '../../http/send-stream.ts';
import { Feed, type FeedDependencies } from './feed.ts';
import { resultPageSchema, resultParameters } from './schemas.ts';

export async function resultsPlugin(app: FastifyInstance, deps: FeedDependencies): Promise<void> {
  const feed = new Feed(deps);
  const closing = closingSignal(app);
  app.get(
    '/v1/results',
    {
      config: { scope: 'read', sharesReads: true },
      schema: {
        operationId: 'listResults',
        summary: 'Read the results of all batches',
        description:
          'The feed gains an entry each time a job ends or becomes held. A reader that passes on `next_cursor` misses nothing, except a result that a retry or a newer result of its job has outdated. A page may have fewer items than `limit`.',
        tags: ['answers'],
        querystring: resultParameters,
        errors: ['cursor_gone'],
        response: { 200: resultPageSchema.describe('The next results') },
      },
    },
    async (request, reply) => {
      const { wait = 0, ...query } = request.query;
      const { signal, release } = untilGone(reply as unknown as FastifyReply, closing);
      const asked = { ...query, tenant: request.principal.tenant, waitMs: wait * 1000 };
      const page = await feed.read(asked, request.reading, signal).finally(release);
      await request.recheckKey();
      return reply.type('application/json; charset=utf-8').send(page as never);
    },
  );
}
