/** The routes with which a client records a result table, and later finds out which calls wrote one. */
import type { FastifyInstance, FastifyReply } from 'fastify';
import type { Database } from '../../db/database.ts';
import { sendStream } from '../../http/send-stream.ts';
import { listRuns, maxRecords, recordRun } from './queries.ts';
import { runRecordSchema, runRecordsSchema } from './schemas.ts';

const tags = ['batches'];

export async function runsPlugin(app: FastifyInstance, { database }: { readonly database: Database }): Promise<void> {
  app.get(
    '/v1/runs',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'listRuns',
        summary: 'List the records of result tables',
        description: 'For finding out which calls wrote a result that is used as input.',
        tags,
        response: { 200: runRecordsSchema.describe('All records of the tenant') },
      },
    },
    async (request, reply) => {
      const groups = await listRuns(database, request.principal.tenant);
      reply.type('application/json; charset=utf-8');
      return sendStream(request, reply as unknown as FastifyReply, showRuns(groups));
    },
  );
  app.post(
    '/v1/runs',
    {
      config: { scope: 'submit' },
      schema: {
        operationId: 'recordRun',
        summary: 'Record which calls wrote a result table',
        description: `\`sluice run\` and the dashboard call this. An equal record is stored once. A tenant keeps ${maxRecords} records, of any age.`,
        tags,
        body: runRecordSchema,
        response: { 200: runRecordSchema.describe('The record is stored') },
      },
    },
    async ({ principal, body }) => {
      await recordRun(database, principal.tenant, body);
      return body;
    },
  );
}

async function* showRuns(groups: AsyncIterable<readonly string[]>): AsyncGenerator<string> {
  yield '{"runs":[';
  let separator = '';
  for await (const group of groups) {
    yield separator + group.join(',');
    separator = ',';
  }
  yield ']}';
}
