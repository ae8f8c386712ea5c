/** GET /v1/batches/{batch_id}/items: list the items of a batch, or export them all. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { ndjson, prefersNdjson } from '../../../http/accept.ts';
import { invalidParameter } from '../../../http/invalid-parameter.ts';
import { listOf, listParameters } from '../../../http/list-schemas.ts';
import { problemLine } from '../../../http/problem-line.ts';
import { batchParameter } from '../../../http/schemas.ts';
import { sendStream } from '../../../http/send-stream.ts';
import type { Logger } from '../../../system/logger.ts';
import type { BatchDependencies } from '../get-batch.ts';
import { batchItemSchema, exportLineSchema, itemFilters } from '../schemas.ts';
import { exportBatchItems, listBatchItems } from './list-items.ts';
import type { BatchItem } from './read-items.ts';

export function itemsRoute(app: FastifyInstance, deps: BatchDependencies & { readonly logger: Logger }): void {
  app.get(
    '/v1/batches/:batch_id/items',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'listBatchItems',
        summary: 'List the items of a batch',
        description:
          'Lists the items in order, page by page. With `Accept: application/x-ndjson`, streams all items, one per ' +
          "line, so that you can compare them with the receiver's records. Filters apply to both; `cursor` and " +
          '`limit` are for pages. An export that cannot be finished ends with a line `{"error": …}`.',
        tags: ['batches'],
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
      const { verdict = null, state = null, like_item: likeItem = null, failed, cursor, limit } = request.query;
      const filter = { verdict, state, likeItem, failed: failed === 'true' };
      const { tenant } = request.principal;
      const batchId = request.params.batch_id;
      reply.header('vary', 'accept');
      if (prefersNdjson(request.headers.accept)) {
        if (cursor !== undefined)
          throw invalidParameter('cursor', 'is for pages; an export (application/x-ndjson) has all items');
        const pages = await exportBatchItems(deps, tenant, batchId, filter);
        return sendLines(deps.logger, request, reply, pages);
      }
      const after = (await request.openCursor(z.int32().min(0))) ?? -1;
      const { items, next } = await listBatchItems(deps, tenant, batchId, { ...filter, after, limit });
      return { items, next_cursor: await request.sealCursor(next) };
    },
  );
}

function sendLines(
  logger: Logger,
  request: FastifyRequest,
  reply: FastifyReply,
  pages: AsyncIterable<readonly BatchItem[]>,
): never {
  const lines = async function* (): AsyncGenerator<string> {
    let count = 0;
    try {
      for await (const page of pages) {
        count += page.length;
        if (page.length > 0) yield page.map((item) => `${JSON.stringify(item)}\n`).join('');
      }
    } catch (error) {
      yield problemLine(logger, request, error);
    }
    request.facts.lines = count;
  };
  return sendStream(request, reply.type(ndjson), lines());
}
