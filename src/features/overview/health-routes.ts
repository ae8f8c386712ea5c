/** For load balancers and supervisors: is the process alive, should it get traffic, and what are its metrics. */
import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { ProblemError } from '../../system/errors.ts';
import { type MetricsDependencies, metricsRoute } from './metrics-route.ts';
import { createReadinessCheck, type ReadinessOptions } from './readiness.ts';

export async function healthPlugin(app: FastifyInstance, deps: ReadinessOptions & MetricsDependencies): Promise<void> {
  const readiness = createReadinessCheck(deps);
  const typed = app.withTypeProvider<ZodTypeProvider>();

  typed.get(
    '/livez',
    {
      config: { scope: 'open' },
      schema: {
        operationId: 'getLiveness',
        summary: 'Is the process alive',
        description: 'Answers as long as the process can answer at all, whatever the database does.',
        tags: ['health'],
        response: { 200: z.object({ status: z.literal('alive').describe('Its status') }).describe('It answers') },
      },
    },
    async () => ({ status: 'alive' as const }),
  );

  typed.get(
    '/readyz',
    {
      config: { scope: 'open' },
      schema: {
        operationId: 'getReadiness',
        summary: 'Should it get traffic',
        description:
          '503 when PostgreSQL is unavailable, when commits do not return, when outcomes cannot be written, when claims have stopped, and during a shutdown; `errors` says which.',
        tags: ['health'],
        errors: ['not_ready'],
        response: { 200: z.object({ status: z.literal('ready').describe('Its status') }).describe('Ready') },
      },
    },
    async () => {
      const issues = await readiness();
      if (issues.length > 0) {
        throw new ProblemError('not_ready', issues.map((issue) => issue.message).join('; '), {
          errors: issues,
          retryAfterSeconds: 1,
        });
      }
      return { status: 'ready' as const };
    },
  );
  metricsRoute(app, deps);
}
