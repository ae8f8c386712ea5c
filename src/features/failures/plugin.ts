/** Failed and held jobs: for operators as dead letters, and for applications batch by batch. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import type { z } from 'zod';
import { forTenant } from '../../db/database.ts';
import { batchParameter } from '../../http/schemas.ts';
import { type ActionResult, type JobAction, showCounts } from '../actions/act-on-jobs.ts';
import { type LogDependencies, withLogLine } from '../actions/action-log.ts';
import type { JobDependencies } from '../jobs/jobs.ts';
import { adminDeadLetterRoutes } from './dead-letter-routes.ts';
import { toFailureFilter } from './dead-letter-schemas.ts';
import { dismissAction } from './dismiss-action.ts';
import { actOnFailures, groupFailures } from './failures.ts';
import { judgeRoute } from './judge-route.ts';
import { retryAction } from './retry-action.ts';
import {
  batchFailureRequestSchema,
  batchRetriedSchema,
  batchRetryRequestSchema,
  dismissedSchema,
  failureGroupsSchema,
  showGroups,
} from './schemas.ts';

const path = '/v1/batches/:batch_id';
const tags = ['batches'];

export async function failuresPlugin(app: FastifyInstance, deps: JobDependencies & LogDependencies): Promise<void> {
  adminDeadLetterRoutes(app, deps);

  const typed = app.withTypeProvider<ZodTypeProvider>();

  typed.get(
    `${path}/failures`,
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'groupBatchFailures',
        summary: 'List the failures of a batch by cause',
        description:
          'All failed, held, expired and cancelled jobs behind the items of the batch, grouped by their cause. Jobs of duplicates are included, dismissed jobs are not. `suspects` has the succeeded jobs whose responses look like errors, and `refused` the items that were not accepted. `advice` says what to do.',
        tags,
        params: batchParameter,
        response: { 200: failureGroupsSchema.describe('The largest groups first') },
      },
    },
    async (request) => showGroups(await groupFailures(deps, request.principal.tenant, request.params.batch_id)),
  );

  typed.post(
    `${path}/retry`,
    {
      config: { scope: 'submit' },
      schema: {
        operationId: 'retryBatch',
        summary: 'Retry the failures of a batch',
        description:
          'Retries the failed and held jobs behind the items of the batch, as `POST /v1/jobs/{job_id}/retry` does. Jobs of duplicates are included. Dismissed jobs are not retried. Unless the filter names them, it skips cancelled and expired jobs, and the jobs whose calls it could apply twice, which `in_doubt` counts. If the request breaks off, repeat it: it continues with the rest.',
        tags,
        params: batchParameter,
        body: batchRetryRequestSchema,
        response: { 200: batchRetriedSchema.describe('The number of affected jobs') },
      },
    },
    async (request) => {
      const action = retryAction({ lookOnly: request.body?.look_only });
      const done = await actOnBatch(deps, request, 'retry', action);
      return { retried: done.changed, ...showCounts(done) };
    },
  );

  typed.post(
    `${path}/dismiss`,
    {
      config: { scope: 'submit' },
      schema: {
        operationId: 'dismissBatch',
        summary: 'Dismiss the failures of a batch',
        description:
          'Dismisses failures that you no longer need. The jobs keep their state, get `dismissed_at`, and are no longer listed as failures or retried in bulk.',
        tags,
        params: batchParameter,
        body: batchFailureRequestSchema,
        response: { 200: dismissedSchema.describe('The number of affected jobs') },
      },
    },
    async (request) => {
      const { changed, skipped } = await actOnBatch(deps, request, 'dismiss', dismissAction);
      return { dismissed: changed, skipped };
    },
  );
  judgeRoute(app, deps);
}

function actOnBatch(
  deps: JobDependencies & LogDependencies,
  request: FastifyRequest<{ Params: { batch_id: string }; Body: z.output<typeof batchFailureRequestSchema> }>,
  name: string,
  action: JobAction,
): Promise<ActionResult> {
  const { principal, params, body } = request;
  const { filter: given = {}, dry_run: dryRun = false } = body ?? {};
  const filter = { ...toFailureFilter(given), batchId: params.batch_id, withDuplicates: true };
  return withLogLine(deps, request, { action: name, filter: { ...given, ...params }, dryRun }, (onStep) =>
    actOnFailures(forTenant(deps, principal.tenant), principal.tenant, filter, action, dryRun, { onStep }),
  );
}
