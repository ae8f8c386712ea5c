/** `GET /metrics`: what Prometheus reads, from every process, whatever its roles. */
import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import type { WorkJournal } from '../../engine/io/journal/work-journal.ts';
import type { Metrics } from '../../system/metrics.ts';
import { levelsOf } from './levels.ts';
import { type ProblemDependencies, readProblems } from './read-problems.ts';

export interface MetricsDependencies extends ProblemDependencies {
  readonly metrics: Metrics;
  readonly journal: WorkJournal;
}

export function metricsRoute(app: FastifyInstance, deps: MetricsDependencies): void {
  app.withTypeProvider<ZodTypeProvider>().get(
    '/metrics',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'getMetrics',
        summary: 'Read the metrics',
        description:
          "In Prometheus' text format. docs/reference/operations.md describes each metric. The figures of the whole service come from a snapshot, so they cost nothing to read. This also answers while PostgreSQL is unavailable.",
        tags: ['health'],
        produces: ['text/plain'],
        response: { 200: z.string().describe('The metrics of this process and of the service') },
      },
    },
    async (_request, reply) => {
      const { metrics, journal, processLevels } = deps;
      const { snapshot, problems } = await readProblems(deps);
      for (const upstream of snapshot?.names.upstreams ?? []) journal.knowUpstream(upstream);
      const text = await metrics.text(levelsOf(snapshot, problems, processLevels()));
      return reply.type(metrics.contentType).serializer(String).send(text);
    },
  );
}
