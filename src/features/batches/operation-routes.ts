/** Routes that list, cancel, resume and close batches. */

import type { FastifyInstance } from 'fastify';
import type { ZodTypeProvider } from 'fastify-type-provider-zod';
import { z } from 'zod';
import { forTenant } from '../../db/database.ts';
import { listOf, listParameters, shortPages } from '../../http/list-schemas.ts';
import { batchParameter } from '../../http/schemas.ts';
import type { Clock } from '../../system/clock.ts';
import { resumeBatch } from '../definitions/resume.ts';
import { closeBatch } from '../submit/close-batch.ts';
import { cancelBatch } from './cancel.ts';
import type { BatchDependencies } from './get-batch.ts';
import { listedStates } from './list-matches.ts';
import { listBatches } from './lists.ts';
import { batchProgressSchema, batchSummarySchema } from './schemas.ts';
import { showProgress, showSummary } from './show-batch.ts';

const tags = ['batches'];

const batchFilters = {
  search: z
    .string()
    .optional()
    .describe(
      'Only batches whose name or correlation id contains this text, in any case, or with this id. The last 8 digits of an id suffice, with or without `#`',
    ),
  upstream: z.string().optional().describe('Only batches with jobs of this upstream'),
  callbacks: z
    .enum(['true', 'false'])
    .optional()
    .describe('false: leaves out the batches that are callbacks. Default: true'),
  state: z
    .enum(listedStates)
    .optional()
    .describe(
      'Only batches in this state. `unfinished`: `incomplete` or `processing`. `with_failures`: a failed or expired job was not replaced, or the condition is `completed_with_failures`',
    ),
};

export function batchOperationRoutes(app: FastifyInstance, deps: BatchDependencies & { readonly clock: Clock }): void {
  const typed = app.withTypeProvider<ZodTypeProvider>();

  typed.get(
    '/v1/batches',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'listBatches',
        summary: 'List batches',
        description: `Newest first. ${shortPages}`,
        tags,
        querystring: z.strictObject({ ...listParameters, ...batchFilters }),
        response: { 200: listOf(batchSummarySchema).describe('A page of batches') },
      },
    },
    async (request) => {
      const { cursor: _cursor, limit, callbacks, ...others } = request.query;
      const filter = { ...others, withoutCallbacks: callbacks === 'false' };
      const before = (await request.openCursor(z.uuid())) ?? null;
      const { items, next } = await listBatches(deps, request.principal.tenant, { filter, before, limit });
      return { items: items.map(showSummary), next_cursor: await request.sealCursor(next) };
    },
  );

  typed.post(
    '/v1/batches/:batch_id/cancel',
    {
      config: { scope: 'submit' },
      schema: {
        operationId: 'cancelBatch',
        summary: 'Cancel a batch',
        description:
          'Cancels the jobs that this batch created and that wait (`scheduled`, `ready`, `held`). Jobs of its duplicates belong to other batches and continue. Calls in progress end, and then `status` becomes `cancelled`. Repeating the request is safe. If the batch is `completed`, the response is 409 with its `state`.',
        tags,
        params: batchParameter,
        errors: ['conflict'],
        response: { 200: batchProgressSchema.describe('The current state') },
      },
    },
    async ({ principal: { tenant }, params }) =>
      showProgress(await cancelBatch(forTenant(deps, tenant), tenant, params.batch_id)),
  );

  typed.post(
    '/v1/batches/:batch_id/resume',
    {
      config: { scope: 'submit' },
      schema: {
        operationId: 'resumeBatch',
        summary: 'Resume a batch',
        description:
          'For a batch with `held_by`: an answer such as 401 said that no call of a lane would succeed, so the lane was stopped. Correct the cause first, for example the credentials. This call then opens every stopped lane in which jobs of the batch wait, also for the jobs of other batches there. The jobs go on in their old order, with nothing spent. If the answers are still the same, the lane is stopped again. A batch without a stopped lane does not change.',
        tags,
        params: batchParameter,
        errors: ['conflict'],
        response: { 200: batchProgressSchema.describe('The current state') },
      },
    },
    async ({ principal: { tenant }, params }) =>
      showProgress(await resumeBatch(forTenant(deps, tenant), tenant, params.batch_id)),
  );

  app.withTypeProvider<ZodTypeProvider>().post(
    '/v1/batches/:batch_id/close',
    {
      config: { scope: 'submit' },
      schema: {
        operationId: 'closeBatch',
        summary: 'Close an incomplete batch',
        description:
          'Ends an `incomplete` batch whose stream will not be resumed. Stored items stay. If a stream still sends lines, it ends with an error. Sluice closes a batch automatically after 24 hours without a line. Any other batch does not change.',
        tags,
        params: batchParameter,
        errors: ['conflict'],
        response: { 200: batchProgressSchema.describe('The current state') },
      },
    },
    async ({ principal: { tenant }, params }) =>
      showProgress(await closeBatch(forTenant(deps, tenant), tenant, params.batch_id)),
  );
}
