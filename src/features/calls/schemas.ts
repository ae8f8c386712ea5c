/** The shapes of the list of calls. */
import { z } from 'zod';
import { listParameters } from '../../http/list-schemas.ts';
import { instant, jobState, sentTime } from '../../http/schemas.ts';

const method = z.enum(['GET', 'POST', 'PUT', 'PATCH', 'DELETE']);

export const callFilterSchema = z.strictObject({
  ...listParameters,
  upstream: z.string().describe('Only calls to this upstream'),
  key_prefix: z.string().describe('Only calls whose key is this text and then ASCII. The rows of a table have `row-`'),
  partition_key: z.string().optional().describe('Only calls with this partition key. Default: only calls without one'),
  path_prefix: z.string().optional().describe('Only calls whose path starts with this text'),
  method: method.optional().describe('Only calls with this method'),
  batch_name: z.string().optional().describe('The name for `in_named_batch`'),
  others_since: sentTime
    .optional()
    .describe('List the calls without `key_prefix` instead, from a minute before this time, except GETs'),
});
export type CallFilter = z.output<typeof callFilterSchema>;

/** A key and an id. */
export const positionSchema = z.tuple([z.string(), z.guid()]);
export type Position = z.output<typeof positionSchema>;

export const listedCallSchema = z
  .object({
    idempotency_key: z.string().describe('The key that identifies the call'),
    key_state: z
      .enum(['kept', 'expiring', 'forgotten'])
      .describe('Whether the key still finds the call. `expiring`: it can be forgotten within a day'),
    job_id: z.uuid().describe('Id of the job'),
    batch_id: z.uuid().nullable().describe('The batch that created the job; null: the job is deleted'),
    in_named_batch: z
      .boolean()
      .describe('A batch with the name `batch_name` has the call. Also true if either name is missing'),
    method: method.nullable().describe('HTTP method of the call; null: the job is deleted or erased'),
    path: z.string().nullable().describe('Path of the call; null: the job is deleted or erased'),
    body_json: z
      .string()
      .nullable()
      .describe('The JSON body of a POST, a PATCH or a PUT that has not succeeded, as it was written; otherwise null'),
    ordering_key: z.string().optional().describe('The ordering key of the job. Absent: it has none'),
    ordered_at: instant.optional().describe('When a job with an ordering key was stored. A retry does not change it'),
    overtaken: z.boolean().optional().describe('A later job of its ordering key forbids a retry. Absent: false'),
    has_headers: z.boolean().describe('The item had headers'),
    state: jobState.describe('The state of the job'),
    reason: z.string().nullable().describe('Why it failed or is held'),
    attempts: z.number().int().describe('How many calls were made'),
    pack_id: z
      .uuid()
      .nullish()
      .describe(
        'Its last attempt shared one call with all jobs of this pack; null: it was an ordinary call, or is not known',
      ),
    outcome_unknown: z.boolean().describe('The job has not succeeded, but an attempt may have taken effect'),
    waits_at_conflict: z.boolean().optional().describe('The job waits at a 409 for its earlier call. Absent: false'),
    retry_polls: z.boolean().optional().describe('A retry only polls its operation again. Absent: false'),
    dismissed: z.boolean().describe('A person has dismissed the job'),
    replaced: z.boolean().describe('Another job was submitted in its place'),
    replaced_by: z.uuid().optional().describe('The id of that job. Absent: there is none'),
    started_at: instant.describe('When the job was stored, or last retried by a person'),
    submitted_at: instant.describe('When the job was stored, or a key of its batch last came again, to within an hour'),
    called_at: instant.nullable().describe('When its last attempt ended, or the running one began; null: not known'),
  })
  .meta({ id: 'ListedCall', description: 'What a client needs to compare a row with an earlier call' });
export type ListedCall = z.output<typeof listedCallSchema>;
