/** What a person does to batches and jobs: cancel, retry, dismiss, resume and close them. */
import type { FastifyInstance } from 'fastify';
import type { ActionDependencies } from '../actions/action-route.ts';
import type { BatchDependencies } from '../batches/get-batch.ts';
import { batchRoutes } from './batch-routes.ts';
import { filterRoutes } from './filter-routes.ts';
import { jobRoutes } from './job-routes.ts';

export async function batchInterventionsPlugin(app: FastifyInstance, deps: BatchDependencies): Promise<void> {
  batchRoutes(app, deps);
}

export async function jobInterventionsPlugin(app: FastifyInstance, deps: ActionDependencies): Promise<void> {
  jobRoutes(app, deps);
  filterRoutes(app, deps);
}
