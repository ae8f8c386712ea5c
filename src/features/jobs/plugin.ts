/** Jobs: read, list and explain them. The routes that change a job are in ../interventions. */

import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { integerParameter, listOf, listParameters, shortPages } from '../../http/list-schemas.ts';
import { jobParameter } from '../../http/schemas.ts';
import { explainRoute } from './explain-route.ts';
import { jobFilters, likeJob, toJobFilter } from './filter-schemas.ts';
import { getJob, type JobDependencies } from './jobs.ts';
import { listJobs } from './lists.ts';
import { jobSchema, jobSummarySchema } from './schemas.ts';
import { showJob, showSummary } from './show-job.ts';

export async function jobsPlugin(app: FastifyInstance, deps: JobDependencies): Promise<void> {
  app.get(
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

  app.get(
    '/v1/jobs',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'listJobs',
        summary: 'List jobs',
        description: `Newest first. ${shortPages}`,
        tags: ['jobs'],
        querystring: z.strictObject({ ...listParameters, ...jobFilters, like_job: likeJob }),
        response: { 200: listOf(jobSummarySchema).describe('A page of jobs') },
      },
    },
    async (request) => {
      const { limit } = request.query;
      const filter = toJobFilter(request.query);
      const before = (await request.openCursor(z.uuid())) ?? null;
      const walk = { tenant: request.principal.tenant, filter, before, limit };
      const { items, next } = await listJobs(deps, walk, request.query.like_job);
      return { items: items.map(showSummary), next_cursor: await request.sealCursor(next) };
    },
  );
  explainRoute(app, deps);
}
