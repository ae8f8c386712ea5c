/** Answers as they come back: one line for each item. */

import { z } from 'zod';
import { httpStatusParameter, integerParameter } from '../../http/list-schemas.ts';
import { problemSchema } from '../../http/problem-details.ts';
import { jobState, lastReplacementSchema, metadataSchema, suspectSchema } from '../../http/schemas.ts';

export const answerSchema = z.object({
  index: z.number().int().describe('Position of the item in the batch, from 0'),
  idempotency_key: z.string().nullable().describe('The key that identifies the call; null: none'),
  job_id: z.uuid().describe('Id of the job; for a row of a table, its last replacement'),
  state: jobState.nullable().describe('State of the job as it is now; null: it was deleted'),
  reason: z.string().nullable().describe('The reason for the state; null: none'),
  status: z.number().int().nullable().describe('HTTP status of the response that ended the job; null: none did'),
  message: z
    .string()
    .nullable()
    .describe(
      "The upstream's own message about a call that did not succeed. If no response has ended the job, it also has the status of the last call, and says whether a call may have taken effect. null: there is none",
    ),
  suspect: suspectSchema.nullable().describe('The job has succeeded, but its response looks like an error; else null'),
  complete: z.boolean().describe('The body has all that the upstream sent'),
  headers: z.record(z.string(), z.string()).describe('Selected headers of the response, by name in lower case'),
  last_replacement: lastReplacementSchema,
  metadata: metadataSchema.optional().describe('As given with the item that created the job; absent if none was'),
  body: z
    .unknown()
    .optional()
    .describe(
      'The JSON value of the response, or its text; null: nothing is stored, or the response to its pack has no element for the job. Absent if there is `body_base64`',
    ),
  body_base64: z.string().optional().describe('The body in base64, if it is not text'),
  cursor: z.string().optional().describe('With `follow=true`: pass it as `cursor` to continue after this line'),
});

export const answerLineSchema = z
  .union([answerSchema, z.object({ error: problemSchema.describe('The last line of an export that broke off') })])
  .meta({ id: 'AnswerLine', description: 'The answer to one item' });

export const answerFilters = {
  state: jobState.optional().describe('Only jobs in this state'),
  status: httpStatusParameter().optional().describe('Only responses with this HTTP status'),
  after: integerParameter(0, 2_147_483_647).optional().describe('Only items after the one with this `index`'),
};

export const followParameters = {
  follow: z.enum(['true', 'false']).optional().describe('true: lines come as jobs end, until the batch ends'),
  cursor: z.string().optional().describe('With `follow=true`: the `cursor` of the last line that was received'),
};
