/** The route that lists batches. */

import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { listOf, listParameters, shortPages } from '../../../http/list-schemas.ts';
import type { Clock } from '../../../system/clock.ts';
import { storableTextSchema } from '../../../system/storable-text.ts';
import type { BatchDependencies } from '../get-batch.ts';
import { batchSummarySchema } from '../schemas.ts';
import { showSummary } from '../show-batch.ts';
import { listedStates } from './list-matches.ts';
import { listBatches } from './lists.ts';

const batchFilters = {
  search: z
    .string()
    .optional()
    .describe(
      'Only batches whose name or correlation id contains this text, in any case, or with this id. The last 8 digits of an id suffice, with or without `#`',
    ),
  upstream: z.string().optional().describe('Only batches with jobs of this upstream'),
  api_key_id: z
    .string()
    .regex(/^(?:[\da-fA-F-]{36}|bootstrap)$/, 'must be the id of an API key, or "bootstrap" for SLUICE_ADMIN_KEY')
    .optional()
    .describe('Only batches that the API key with this `id` has submitted, even if that key is deleted'),
  idempotency_key: storableTextSchema
    .optional()
    .describe(
      'Only the batch that was submitted with this `Idempotency-Key` header, also while its stream goes on. Give the key without the quotes of the header',
    ),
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

export function listRoute(app: FastifyInstance, deps: BatchDependencies & { readonly clock: Clock }): void {
  app.get(
    '/v1/batches',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'listBatches',
        summary: 'List batches',
        description: `Newest first. ${shortPages}`,
        tags: ['batches'],
        querystring: z.strictObject({ ...listParameters, ...batchFilters }),
        response: { 200: listOf(batchSummarySchema).describe('A page of batches') },
      },
    },
    async (request) => {
      const {
        cursor: _cursor,
        limit,
        callbacks,
        idempotency_key: requestKey,
        api_key_id: apiKeyId,
        ...others
      } = request.query;
      const filter = { ...others, requestKey, apiKeyId, withoutCallbacks: callbacks === 'false' };
      const before = (await request.openCursor(z.uuid())) ?? null;
      const { items, next } = await listBatches(deps, request.principal.tenant, { filter, before, limit });
      return { items: items.map(showSummary), next_cursor: await request.sealCursor(next) };
    },
  );
}
