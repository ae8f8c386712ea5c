/** The route that gives the last hour or day, for charts. */
import type { FastifyInstance } from 'fastify';
import type { Database } from '../../db/database.ts';
import { ProblemError } from '../../system/errors.ts';
import { readHistory } from './read-history.ts';
import { historyParameters, historySchema } from './schemas.ts';

export async function historyPlugin(
  app: FastifyInstance,
  { database }: { readonly database: Database },
): Promise<void> {
  app.get(
    '/admin/history',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'getHistory',
        summary: 'Read the calls, the latency and the backlog of the last hour or day',
        description:
          'Over all tenants and replicas. Each worker adds its calls every 5 s, so a worker that crashes loses its last counts. A period in which no process wrote a figure has null, not 0.',
        tags: ['fleet'],
        querystring: historyParameters,
        response: { 200: historySchema.describe('The periods') },
        errors: ['not_found'],
      },
    },
    async ({ query: { range, upstream = null } }) => {
      const history = await readHistory(database, { range, upstream });
      if (history === undefined) throw new ProblemError('not_found', 'there is no upstream with this name');
      return history;
    },
  );
}
