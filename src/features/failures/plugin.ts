/** Failed and held jobs: for operators as dead letters, and for applications batch by batch. */
import type { FastifyInstance } from 'fastify';
import type { JobDependencies } from '../jobs/jobs.ts';
import { batchFailureRoutes } from './batch-routes.ts';
import { adminDeadLetterRoutes } from './dead-letter-routes.ts';
import { judgeRoute } from './judge-route.ts';

export async function failuresPlugin(app: FastifyInstance, deps: JobDependencies): Promise<void> {
  adminDeadLetterRoutes(app, deps);
  batchFailureRoutes(app, deps);
  judgeRoute(app, deps);
}
