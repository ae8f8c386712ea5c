/** The items of a batch that were not accepted, in groups by their first error, as `/failures` shows them. */

import { z } from 'zod';
import { advicePiecesSchema, advisedRequestsSchema } from '../advice/schemas.ts';

export const refusedGroupSchema = z
  .object({
    verdict: z.enum(['rejected', 'conflict']).describe('The verdict of the items'),
    code: z.string().describe('The code of their first error, such as `invalid_key`'),
    field: z.string().describe('Where that error is, as a JSON pointer into the item. Empty: the whole item'),
    message: z.string().describe('The message of that error for the item `index`'),
    items: z.number().int().describe('Number of items with this error'),
    index: z.number().int().describe('The position of the first of them, as an example'),
    idempotency_key: z.string().nullable().describe('The key of that item; null: it has no valid key'),
    label: z.string().nullable().describe('The label of that item; null: none'),
    advice: z.string().describe('What to do, for people'),
    advice_pieces: advicePiecesSchema,
    advised_requests: advisedRequestsSchema,
  })
  .meta({
    id: 'RefusedGroup',
    description: 'Items that were not accepted for the same reason',
    examples: [
      {
        verdict: 'rejected',
        code: 'invalid_key',
        field: '/idempotency_key',
        message: 'must be a string',
        items: 3,
        index: 0,
        idempotency_key: null,
        label: null,
        advice: 'Nothing was sent for these items. Correct them, and submit only them in a new batch.',
        advised_requests: [],
      },
    ],
  });

export type RefusedGroup = z.output<typeof refusedGroupSchema>;
