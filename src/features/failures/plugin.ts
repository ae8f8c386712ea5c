/** Failed and held jobs: for operators as dead letters, and for applications batch by batch. */
import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import type { z } from 'zod';
import { forTenant } from '../../db/database.ts';
import { batchParameter } from '../../http/schemas.ts';
import type { JobDependencies } from '../jobs/jobs.ts';
import { adminDeadLetterRoutes } from './dead-letter-routes.ts';
import { dismissAction, retryAction } from './failure-actions.ts';
import { actOnFailures, type FailureFilter, groupFailures } from './failures.ts';
import { judgeRoute } from './judge-route.ts';
import {
  batchFailureRequestSchema,
  batchRetriedSchema,
  dismissedSchema,
  failureGroupsSchema,
  showGroups,
} from './schemas.ts';

const path = '/v1/batches/:batch_id';
const tags = ['batches'];

export async function failuresPlugin(app: FastifyInstance, deps: JobDependencies): Promise<void> {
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
          'All failed, held, expired and cancelled jobs behind the items of the batch, grouped by their cause. Jobs of duplicates are included, dismissed jobs are not. `suspects` has the succeeded jobs whose responses look like errors.',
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
          'Retries the failed, held, expired and cancelled jobs behind the items of the batch, as `POST /v1/jobs/{job_id}/retry` does. Jobs of duplicates are included. Dismissed jobs are not retried. If the request breaks off, repeat it: it continues with the rest.',
        tags,
        params: batchParameter,
        body: batchFailureRequestSchema,
        response: { 200: batchRetriedSchema.describe('The number of affected jobs') },
      },
    },
    async (request) => {
      const { tenant } = request.principal;
      const action = retryAction({});
      const selection = selectionOf(request.params.batch_id, request.body);
      const { changed, skipped, overtaken, byState } = await actOnFailures(
        forTenant(deps, tenant),
        tenant,
        selection,
        action,
        request.body?.dry_run ?? false,
      );
      return { retried: changed, skipped, overtaken: overtaken || undefined, by_state: byState };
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
      const { tenant } = request.principal;
      const selection = selectionOf(request.params.batch_id, request.body);
      const dryRun = request.body?.dry_run ?? false;
      const { changed, skipped } = await actOnFailures(
        forTenant(deps, tenant),
        tenant,
        selection,
        dismissAction,
        dryRun,
      );
      return { dismissed: changed, skipped };
    },
  );
  judgeRoute(app, deps);
}

function selectionOf(batchId: string, body: z.output<typeof batchFailureRequestSchema>): FailureFilter {
  const { state, reason, upstream, status, like_job: likeJob, pack_id: packId } = body?.filter ?? {};
  return { batchId, withDuplicates: true, states: state && [state], reason, upstream, status, likeJob, packId };
}
