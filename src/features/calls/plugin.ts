/** The route with which a client finds the earlier calls of a table. */
import type { FastifyInstance } from 'fastify';
import { listOf, shortPages } from '../../http/list-schemas.ts';
import { type CallDependencies, listCalls } from './list-calls.ts';
import { callFilterSchema, listedCallSchema, positionSchema } from './schemas.ts';

export async function callsPlugin(app: FastifyInstance, deps: CallDependencies): Promise<void> {
  app.get(
    '/v1/calls',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'listCalls',
        summary: 'List calls by the start of their keys',
        description: `For comparing a table with what was sent. A call is listed as long as its job or its key is kept. If only the key is left, no filter but \`key_prefix\` applies to the call. ${shortPages}`,
        tags: ['jobs'],
        querystring: callFilterSchema,
        response: { 200: listOf(listedCallSchema).describe('A page of calls') },
      },
    },
    async (request) => {
      const after = await request.openCursor(positionSchema);
      const { items, next } = await listCalls(deps, request.principal.tenant, request.query, after);
      return { items, next_cursor: await request.sealCursor(next) };
    },
  );
}
