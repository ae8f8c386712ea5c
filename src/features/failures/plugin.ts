/** Failed and held jobs: for operators as dead letters, and for applications batch by batch. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { forTenant } from '../../db/database.ts';
import { batchParameter } from '../../http/schemas.ts';
import { type ActionResult, type JobAction, showCounts } from '../actions/act-on-jobs.ts';
import { type LogDependencies, withLogLine } from '../actions/action-log.ts';
import type { JobDependencies } from '../jobs/jobs.ts';
import { adminDeadLetterRoutes } from './dead-letter-routes.ts';
import { toFailureFilter } from './dead-letter-schemas.ts';
import { dismissAction } from './dismiss-action.ts';
import { actOnFailures, groupFailures } from './failures.ts';
import { judgeBatch } from './judge-jobs.ts';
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

const judgeRequestSchema = z
  .strictObject({ dry_run: z.boolean().default(false).describe('Only count') })
  .nullish()
  .meta({ examples: [{ dry_run: true }] });

const count = z.number().int();

const judgedSchema = z
  .object({
    succeeded: count.describe('Failed or held jobs that have succeeded now'),
    failed: count.describe('Succeeded jobs that have failed now'),
    held: count.describe('Succeeded jobs that are held now, because their call may have taken effect'),
  })
  .meta({
    id: 'BatchJudged',
    description: 'How many jobs changed to each state; a dry run only counts them',
    examples: [{ succeeded: 0, failed: 5, held: 0 }],
  });

export async function failuresPlugin(app: FastifyInstance, deps: JobDependencies & LogDependencies): Promise<void> {
  adminDeadLetterRoutes(app, deps);

  app.get(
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

  app.post(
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

  app.post(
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

  app.post(
    `${path}/judge`,
    {
      config: { scope: 'submit' },
      schema: {
        operationId: 'judgeBatch',
        summary: 'Apply the present rules to the answers of a batch',
        description:
          'Judges the last response of each job behind the items of the batch again, and makes no call. Jobs of duplicates are included. A succeeded job that a rule now refuses fails; it is held instead if it is a POST or PATCH, or if the rule says `hold`. A failed or held job whose response now counts as a success succeeds. A job stays as it is if it is dismissed, if a receipt or a lookup ended it, or if a rule needs a part of the response that is not stored. If the request breaks off, repeat it.',
        tags,
        params: batchParameter,
        body: judgeRequestSchema,
        response: { 200: judgedSchema.describe('The number of changed jobs') },
      },
    },
    async (request) => {
      const { tenant } = request.principal;
      const { succeeded, failed, held } = await judgeBatch(forTenant(deps, tenant), request.params.batch_id, {
        tenant,
        dryRun: request.body?.dry_run ?? false,
      });
      return { succeeded, failed, held };
    },
  );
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
