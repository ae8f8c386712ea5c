/** GET /admin/rate-windows: list the windows of all limits. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { Database } from '../../db/database.ts';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { listRateWindows } from './get-windows.ts';
import { rateWindowSchema } from './schemas.ts';

const cursorSchema = z.tuple([z.string(), z.string()]);

export function listWindowsRoute(app: FastifyInstance, database: Database): void {
  app.get(
    '/admin/rate-windows',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'listRateWindows',
        summary: 'List rate windows',
        description:
          'Ordered by limit and partition key. ' +
          'For a partitioned limit, lists the windows that have been used, or one idle window without a key.',
        tags: ['rate windows'],
        querystring: z.strictObject(listParameters),
        response: { 200: listOf(rateWindowSchema).describe('Live state') },
      },
    },
    (request) => listPage(database, request, null, request.query.limit),
  );
}

/** The page after the request's cursor. @param only the name of one limit; null: all limits */
export async function listPage(database: Database, request: FastifyRequest, only: string | null, pageSize: number) {
  const [limit, partitionKey] = (await request.openCursor(cursorSchema)) ?? ['', ''];
  const page = { only, after: { limit, partitionKey }, limit: pageSize };
  const { items, next } = await listRateWindows(database, request.principal.tenant, page);
  return { items, next_cursor: await request.sealCursor(next && [next.limit, next.partitionKey]) };
}
