/** GET /admin/rate-windows/{limit}: inspect the live state of a window. */
import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import type { Database } from '../../db/database.ts';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { getRateWindow } from './get-windows.ts';
import { listPage } from './list-windows-route.ts';
import { requireLimit } from './require-limit.ts';
import { limitParameter, partitionParameter, rateWindowSchema } from './schemas.ts';

export function getWindowRoute(app: FastifyInstance, database: Database): void {
  app.withTypeProvider<ZodTypeProvider>().get(
    '/admin/rate-windows/:limit',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'getRateWindow',
        summary: 'Read the window of a limit',
        description:
          '`used` and `remaining` say how much of the limit is spent, and `condition` says what calls wait for. ' +
          'For a limit with `by_partition`, the response is a list, or one window if you set `partition_key`.',
        tags: ['rate windows'],
        params: limitParameter,
        querystring: z.strictObject({ ...listParameters, partition_key: partitionParameter }),
        response: { 200: z.union([rateWindowSchema, listOf(rateWindowSchema)]).describe('Live state') },
      },
    },
    async (request) => {
      const { limit } = request.params;
      const { partition_key: partitionKey = '', limit: pageSize } = request.query;
      const isList = partitionKey === '' && (await requireLimit(database, limit)).definition.by_partition;
      if (isList) return listPage(database, request, limit, pageSize);
      return getRateWindow(database, request.principal.tenant, { limit, partitionKey });
    },
  );
}
