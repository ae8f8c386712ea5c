/** Jobs: read and list them. What a person does with a job is in operation-routes.ts. */

import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { integerParameter, listOf, listParameters, shortPages } from '../../http/list-schemas.ts';
import { jobParameter } from '../../http/schemas.ts';
import { getJob, type JobDependencies } from './jobs.ts';
import { listJobs } from './lists.ts';
import { jobOperationRoutes } from './operation-routes.ts';
import { jobFilters, jobSchema, jobSummarySchema } from './schemas.ts';
import { showJob, showSummary } from './show-job.ts';

export async function jobsPlugin(app: FastifyInstance, deps: JobDependencies): Promise<void> {
  app.withTypeProvider<ZodTypeProvider>().get(
    '/v1/jobs/:job_id',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'getJob',
        summary: 'Read a job',
        description: 'With the calls made for it so far.',
        tags: ['jobs'],
        params: jobParameter,
        querystring: z.strictObject({
          last_attempts: integerParameter(1, 1000)
            .optional()
            .describe('Only so many `attempts`, the last ones. Default: all'),
        }),
        response: { 200: jobSchema.describe('The current state') },
      },
    },
    async ({ principal, params, query }) =>
      showJob(await getJob(deps, principal.tenant, params.job_id, { lastAttempts: query.last_attempts })),
  );

  app.withTypeProvider<ZodTypeProvider>().get(
    '/v1/jobs',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'listJobs',
        summary: 'List jobs',
        description: `Newest first. ${shortPages}`,
        tags: ['jobs'],
        querystring: z.strictObject({ ...listParameters, ...jobFilters }),
        response: { 200: listOf(jobSummarySchema).describe('A page of jobs') },
      },
    },
    async (request) => {
      const { state, queue, upstream, batch_id, idempotency_key, correlation_id, short_id, limit } = request.query;
      const { status, partition_key, path_contains, ordering_key, pack_id, since, until } = request.query;
      const filter = {
        states: state === undefined ? null : [state],
        reason: null,
        queue: queue ?? null,
        upstream: upstream ?? null,
        batchId: batch_id ?? null,
        key: idempotency_key ?? null,
        correlationId: correlation_id ?? null,
        shortId: short_id?.slice(-8).toLowerCase(),
        lastCallStatus: status,
        partitionKey: partition_key,
        pathContains: path_contains,
        orderingKey: ordering_key,
        packId: pack_id,
        since: since === undefined ? undefined : new Date(since),
        until: until === undefined ? undefined : new Date(until),
      };
      const before = (await request.openCursor(z.uuid())) ?? null;
      const { items, next } = await listJobs(deps, { tenant: request.principal.tenant, filter, before, limit });
      return { items: items.map(showSummary), next_cursor: await request.sealCursor(next) };
    },
  );
  jobOperationRoutes(app, deps);
}
