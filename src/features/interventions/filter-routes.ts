/** Actions on the jobs that a filter selects, in all batches of the tenant. */
import type { FastifyInstance } from 'fastify';
import { type ActionDependencies, actionRoute } from '../actions/action-route.ts';
import { cancelAction } from '../actions/cancel-action.ts';
import { retryActionSchema } from '../actions/schemas.ts';
import { dismissAction } from '../failures/dismiss-action.ts';
import { retryAction } from '../failures/retry-action.ts';

export function filterRoutes(app: FastifyInstance, deps: ActionDependencies): void {
  actionRoute(app, deps, cancelAction, {
    name: 'cancel',
    scope: 'submit',
    summary: 'Cancel many jobs',
    description:
      'Cancels the `scheduled`, `ready` and `held` jobs, newest first. A running job counts as skipped: its call finishes, but is not repeated.',
  });
  actionRoute(app, deps, ({ lookOnly }) => retryAction({ lookOnly, keepsPacks: true }), {
    name: 'retry',
    scope: 'submit',
    summary: 'Retry many jobs',
    description:
      'Retries each job as `POST /v1/jobs/{job_id}/retry` does, in their old order. It skips dismissed and overtaken jobs, and the jobs that `in_doubt` counts. Later jobs of their ordering keys wait for the next request, but for at most 30 s.',
    body: retryActionSchema,
  });
  actionRoute(app, deps, dismissAction, {
    name: 'dismiss',
    scope: 'submit',
    summary: 'Dismiss many jobs',
    description:
      'Dismisses the `failed`, `cancelled`, `expired` and `held` jobs. They keep their state, and are no longer dead letters.',
  });
}
