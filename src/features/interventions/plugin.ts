/** What a person does to batches and jobs: cancel, retry, dismiss, resume and close them. */
import type { FastifyInstance } from 'fastify';
import { forTenant } from '../../db/database.ts';
import { resumeLanesOfBatch } from '../../engine/io/jobs/stopped-lanes.ts';
import { batchParameter, jobParameter } from '../../http/schemas.ts';
import { type ActionDependencies, actionRoute } from '../actions/action-route.ts';
import { cancelAction } from '../actions/cancel-action.ts';
import { retryActionSchema } from '../actions/schemas.ts';
import { type BatchDependencies, type BatchProgress, getBatch, requireBatch } from '../batches/get-batch.ts';
import { batchProgressSchema } from '../batches/schemas.ts';
import { showProgress } from '../batches/show-batch.ts';
import { dismissAction } from '../failures/dismiss-action.ts';
import { dismissJob } from '../failures/failures.ts';
import { retryJob } from '../failures/retry.ts';
import { retryAction } from '../failures/retry-action.ts';
import { dismissedJobSchema, dismissJobRequestSchema } from '../failures/schemas.ts';
import { jobSchema, retryRequestSchema } from '../jobs/schemas.ts';
import { showJob } from '../jobs/show-job.ts';
import { closeBatch } from '../submit/close-batch.ts';
import { cancelBatch, cancelJob } from './cancel.ts';

const jobPath = '/v1/jobs/:job_id';
const access = { scope: 'submit' } as const;

const batchActions = [
  {
    operationId: 'cancelBatch',
    name: 'cancel',
    act: cancelBatch,
    summary: 'Cancel a batch',
    description:
      'Cancels the jobs that this batch created and that wait (`scheduled`, `ready`, `held`). None of them starts once the cancel is recorded, even if this request breaks off. Jobs of its duplicates belong to other batches and continue. Calls in progress end, and then `status` becomes `cancelled`. Repeating the request is safe. If the batch is `completed`, the response is 409 with its `state`.',
  },
  {
    operationId: 'resumeBatch',
    name: 'resume',
    act: resumeBatch,
    summary: 'Resume a batch',
    description:
      'For a batch with `held_by`: an answer such as 401 said that no call of a lane would succeed, so the lane was stopped. Correct the cause first, for example the credentials. This call then opens every stopped lane in which jobs of the batch wait, also for the jobs of other batches there. The jobs go on in their old order, with nothing spent. If the answers are still the same, the lane is stopped again. A batch without a stopped lane does not change.',
  },
  {
    operationId: 'closeBatch',
    name: 'close',
    act: closeBatch,
    summary: 'Close an incomplete batch',
    description:
      'Ends an `incomplete` batch whose stream will not be resumed. Stored items stay. If a stream still sends lines, it ends with an error. Sluice closes a batch automatically after 24 hours without a line. Any other batch does not change.',
  },
];

/** Routes that cancel, resume and close batches. */
export async function batchInterventionsPlugin(app: FastifyInstance, deps: BatchDependencies): Promise<void> {
  for (const { name, act, ...words } of batchActions) {
    app.post(
      `/v1/batches/:batch_id/${name}`,
      {
        config: access,
        schema: {
          ...words,
          tags: ['batches'],
          params: batchParameter,
          errors: ['conflict'],
          response: { 200: batchProgressSchema.describe('The current state') },
        },
      },
      async ({ principal: { tenant }, params }) =>
        showProgress(await act(forTenant(deps, tenant), tenant, params.batch_id)),
    );
  }
}

/** Routes that cancel, retry and dismiss one job or many. */
export async function jobInterventionsPlugin(app: FastifyInstance, deps: ActionDependencies): Promise<void> {
  app.post(
    `${jobPath}/cancel`,
    {
      config: access,
      schema: {
        operationId: 'cancelJob',
        summary: 'Cancel a job',
        description:
          'Cancels a `scheduled`, `ready` or `held` job. It also cancels a `running` job of a FIFO queue that still waits for its turn. If the call is under way or the job has ended, the response is 409 with its `state`.',
        tags: ['jobs'],
        params: jobParameter,
        errors: ['conflict'],
        response: { 200: jobSchema.describe('Cancelled') },
      },
    },
    async ({ principal: { tenant }, params }) =>
      showJob(await cancelJob(forTenant(deps, tenant), tenant, params.job_id)),
  );

  app.post(
    `${jobPath}/retry`,
    {
      config: access,
      schema: {
        operationId: 'retryJob',
        summary: 'Retry a job',
        description:
          'Makes a `failed`, `cancelled`, `expired` or `held` job `ready` again, or `scheduled` if its `run_at` is in the future. Removes an `expires_at` that has passed, and resets `attempts_used` and `throttles`. The job keeps its key, and attempt numbers continue. By retrying a `held` job, you allow its call to be sent again. In any other state, the response is 409 with the `state`. So it is for a job whose held pack can be repeated under its key.',
        tags: ['jobs'],
        params: jobParameter,
        body: retryRequestSchema,
        errors: ['conflict', 'overtaken'],
        response: { 200: jobSchema.describe('The job will run again') },
      },
    },
    async ({ principal: { tenant }, params, body }) =>
      showJob(
        await retryJob(forTenant(deps, tenant), tenant, params.job_id, {
          freshKey: body?.fresh_key ?? false,
          lookOnly: body?.look_only,
        }),
      ),
  );

  app.post(
    `${jobPath}/dismiss`,
    {
      config: access,
      schema: {
        operationId: 'dismissJob',
        summary: 'Dismiss a job',
        description:
          'The job must be `failed`, `cancelled`, `expired` or `held`; in any other state, the answer is 409 with its `state`. The job keeps its state and gets `dismissed_at`. It is no longer a dead letter.',
        tags: ['jobs'],
        params: jobParameter,
        body: dismissJobRequestSchema,
        errors: ['conflict'],
        response: { 200: dismissedJobSchema.describe('Dismissed') },
      },
    },
    async ({ principal: { tenant }, params, body }) => {
      const dryRun = body?.dry_run ?? false;
      const { job, done, skipped } = await dismissJob(forTenant(deps, tenant), tenant, params.job_id, dryRun);
      return { ...showJob(job), dismissed: done, skipped };
    },
  );
  filterRoutes(app, deps);
}

/** Opens the stopped lanes in which jobs of the batch wait. Throws ProblemError `not_found`. */
async function resumeBatch(deps: BatchDependencies, tenant: string, batchId: string): Promise<BatchProgress> {
  const { database } = deps;
  await requireBatch(database, tenant, batchId);
  await resumeLanesOfBatch(database, batchId);
  deps.notifyWorkers?.();
  return getBatch(deps, tenant, batchId);
}

/** Actions on the jobs that a filter selects, in all batches of the tenant. */
function filterRoutes(app: FastifyInstance, deps: ActionDependencies): void {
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
