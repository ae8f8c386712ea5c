/** A batch and its items, as the API returns them. */

import { z } from 'zod';
import { ruleSchema } from '../../engine/model/definitions/rule.ts';
import { callbackEvents } from '../../engine/model/jobs/callback.ts';
import { ignorableFields } from '../../engine/model/jobs/placement.ts';
import { conditionSchema, sampleCondition } from '../../http/condition-schema.ts';
import { integerParameter } from '../../http/list-schemas.ts';
import { issueSchema, problemSchema } from '../../http/problem-details.ts';
import { count, instant, jobMessage, jobState, jobsByState, keySource, sample } from '../../http/schemas.ts';
import { advisedRequestsSchema, batchProblemSchema } from '../advice/schemas.ts';
import { jobSummarySchema } from '../jobs/schemas.ts';

/** A batch can report `needs_action` every minute. */
export const maxShownCallbacks = 20;

export const verdict = z.enum(['accepted', 'duplicate', 'conflict', 'rejected']);

export const ignoredSchema = z
  .array(z.enum(ignorableFields))
  .optional()
  .describe(
    'The fields in which a duplicate differed from its job, which keeps its own values. ' +
      'Absent if there are none, or if the job had ended',
  );

export const countsSchema = z
  .object({
    total: z.number().int().describe('All of them'),
    accepted: z.number().int().describe('Stored; they will run'),
    duplicate: z.number().int().describe('The key was already used for the same request'),
    conflict: z.number().int().describe('The key was already used for a different request'),
    rejected: z.number().int().describe('Refused; `errors` says why'),
  })
  .describe('Items by verdict');

/** When a batch is expected to be done. */
export const etaSchema = z
  .object({
    at: instant.describe('When the last of its jobs is expected to end, as things stand'),
    limited_by: z
      .string()
      .nullable()
      .describe(
        'The rate limit, or the upstream with a cooldown, a pace or an overload, that determines the time; null: ' +
          'call duration, worker slots, fifo order or `run_at` determines it',
      ),
  })
  .meta({
    id: 'Eta',
    description:
      'An estimate from the rate limits and their usage, the jobs ahead, cooldowns, paces, ' +
      '`run_at` and the calls so far. It changes over time',
    examples: [{ at: '2026-12-01T00:01:40.000Z', limited_by: 'practice' }],
  });

const batchStatus = z
  .enum(['incomplete', 'processing', 'completed', 'cancelled'])
  .describe(
    '`incomplete`: the stream has not ended, so more items may come. `completed`: all jobs have ended, and the `conclusion` of a poll says whether all went well; a `held` ' +
      'job has not ended. `cancelled`: the batch was cancelled, and none of the jobs that it created is scheduled, ' +
      'ready or running',
  );

/** The stopped lane that blocks a batch. */
const heldBySchema = z
  .object({
    reason: z.literal('stopped').describe('Why the jobs wait'),
    upstream: z.string().describe('The upstream of the lane'),
    partition_key: z.string().nullable().describe('The partition key of the lane; null: none'),
    job_id: z.uuid().describe('The job whose answer stopped the lane'),
    status: z.number().int().nullable().describe('HTTP status of that answer'),
    message: z.string().nullable().describe("The upstream's own message; null: it gave none"),
    at: instant.describe('When the lane was stopped'),
    rule: ruleSchema
      .optional()
      .describe(
        'The answer states a rate limit or has a Retry-After. If it is a throttle, add this rule to the upstream, and resume. Absent: nothing suggests that',
      ),
  })
  .meta({
    id: 'HeldBy',
    description: 'A lane in which no call would succeed, according to an answer of the upstream such as 401',
    examples: [
      {
        reason: 'stopped',
        upstream: 'practice',
        partition_key: 'acct_1',
        job_id: '01938f3a-2c4d-7e10-8f00-5a1b2c3d4e5f',
        status: 401,
        message: 'Invalid API key',
        at: '2026-12-01T00:00:00.000Z',
      },
    ],
  });

const identity = {
  batch_id: z.uuid().describe('Id of the batch'),
  name: z.string().nullable().describe('As given with the batch, such as the name of its file; null: none was'),
  upstreams: z.array(z.string()).describe('The upstreams of its jobs'),
  api_key_id: z
    .string()
    .nullable()
    .describe(
      'The `id` of the API key that submitted it, or `bootstrap` for SLUICE_ADMIN_KEY. null: it was submitted without a key, is a callback, or its key was not recorded',
    ),
  callback_of: z.uuid().optional().describe('The batch that this callback reports on. Absent: it is no callback'),
};

const summaryExample = {
  batch_id: sample.batchId,
  name: 'orders.csv',
  upstreams: ['practice'],
  api_key_id: null,
  status: 'processing',
  condition: sampleCondition('processing'),
  waits_for_person: false,
  created_at: sample.at,
  cancelled_at: null,
  correlation_id: 'import-7',
  counts: { total: 5, accepted: 2, duplicate: 1, conflict: 1, rejected: 1 },
  progress: 0.5,
  held_by: null,
  eta: { at: '2026-12-01T00:01:40.000Z', limited_by: 'practice' },
};

export const batchSummarySchema = z
  .object({
    ...identity,
    status: batchStatus,
    condition: conditionSchema,
    waits_for_person: z
      .boolean()
      .nullable()
      .describe('As in the batch itself. null: many batches are unfinished, and this page did not get to this one'),
    job: jobSummarySchema.optional().describe('The job of a batch of one item. Absent: it has more items, or no job'),
    failed_jobs: count.describe('Its failed and expired jobs, counted up to 1,000'),
    has_suspects: z
      .boolean()
      .describe('It has suspect successes. For its duplicates, only the 1,000 newest suspects of the service count'),
    has_cancelled_jobs: z
      .literal(true)
      .optional()
      .describe(
        'All its jobs have ended, and some were cancelled or superseded. Absent if the batch itself was cancelled',
      ),
    created_at: instant.describe('When it was stored'),
    cancelled_at: instant.nullable().describe('When the batch was cancelled'),
    correlation_id: z.string().nullable().describe('As given with the batch; null: none was'),
    counts: countsSchema,
    progress: z
      .number()
      .min(0)
      .max(1)
      .nullable()
      .describe('Ended jobs out of all. null: many batches are unfinished, and this page did not get to this one'),
    held_by: heldBySchema
      .nullable()
      .describe('The stopped lane in which jobs of the batch wait; null: none, or unknown'),
    eta: etaSchema
      .nullable()
      .describe(
        'When the batch is expected to end, apart from held jobs, jobs that keep failing, and the jobs behind them; null: it has ended or is paused, only such jobs are left, or the time is unknown',
      ),
  })
  .meta({
    id: 'BatchSummary',
    description: 'A batch, without its job counts',
    examples: [{ ...summaryExample, failed_jobs: 0, has_suspects: false }],
  });

export const batchProgressSchema = z
  .object({
    ...identity,
    status: batchStatus,
    conclusion: z
      .enum(['success', 'action_required', 'failure'])
      .nullable()
      .describe(
        'What to do next. null: pause, and poll again. `success`: all went well. `action_required`: take the step in ' +
          '`advice`, and poll again. `failure`: stop polling; some calls may have taken effect, and `advice` or ' +
          '`condition` says what was not done. It can change later, when someone acts or a lane heals',
      ),
    condition: conditionSchema,
    waits_for_person: z
      .boolean()
      .describe(
        'The batch is `processing`, and each unfinished job is held, waits behind a held job, is paused, or is in a ' +
          'stopped lane. `condition.cause` says why. A stopped lane may still heal by itself',
      ),
    only_failing: z
      .boolean()
      .optional()
      .describe(
        'Each unfinished job has kept failing for five minutes or an hour, or waits behind such a job or for a person. ' +
          'The conclusion is `action_required`, but Sluice keeps trying. Absent: false',
      ),
    problems: z
      .array(batchProblemSchema)
      .optional()
      .describe(
        'One entry for each cause, at most ten. Entries with `needs_action` come first, and then the largest. Send one of their requests, and poll again. Absent: none',
      ),
    advice: z
      .string()
      .optional()
      .describe(
        'For people: the problem and the step that `advised_requests` belong to, and then the titles of the other `problems`. Absent: there is nothing to say',
      ),
    advised_requests: advisedRequestsSchema.optional(),
    created_at: instant.describe('When it was stored'),
    completed_at: instant.nullable().describe('When the last of its jobs ended'),
    cancelled_at: instant.nullable().describe('When the batch was cancelled'),
    correlation_id: z.string().nullable().describe('As given with the batch; null: none was'),
    counts: countsSchema,
    jobs: jobsByState.describe('Jobs behind its accepted and duplicate items, by state'),
    answers: z
      .object({
        kept: count.describe('Responses that are stored'),
        incomplete: count.describe('Answers that were too long, so that only their start is stored'),
      })
      .describe('Responses that ended its jobs'),
    suspects: count.describe('Succeeded jobs whose response looks like an error. `/failures` lists them in groups'),
    following: count
      .optional()
      .describe(
        'How many of the scheduled, ready and running jobs the API has accepted and is working on. Absent: none',
      ),
    superseded: count
      .optional()
      .describe('How many of the cancelled jobs were superseded, which is no failure. Absent: none'),
    abandoned: z
      .boolean()
      .optional()
      .describe('true: its stream broke off, and Sluice has closed it by itself, so items may be missing. Absent: no'),
    callbacks: z
      .array(
        z.object({
          batch_id: z.uuid().describe('The batch of the callback'),
          job_id: z.uuid().describe('The job that delivers the callback'),
          event: z.enum(callbackEvents).describe('What the callback reports'),
          state: jobState.describe('The state of that job; `succeeded`: the callback was delivered'),
          created_at: instant.describe('When it was stored'),
        }),
      )
      .optional()
      .describe(`Its last ${maxShownCallbacks} callbacks, newest first. Absent: none`),
    unsent_callbacks: z
      .array(
        z.object({
          event: z.enum(callbackEvents).describe('What the callback would have reported'),
          code: z.string().describe('As for a rejected item, such as `unknown_upstream`'),
          message: z.string().describe('For people'),
          created_at: instant.describe('When it was due'),
        }),
      )
      .optional()
      .describe(
        'Recent callbacks that could not be sent, for example because their upstream was deleted. ' +
          'They have no job, and are not tried again. Absent: none',
      ),
    repeated: count.describe(
      'POSTs and PATCHes that were sent again after a call in doubt, such as a timeout, a 500 or a 504. ' +
        'If the API ignores idempotency keys, each may have taken effect twice. A call that only a person may repeat does not count',
    ),
    progress: z.number().min(0).max(1).describe('Ended jobs out of all; 1 where there is none'),
    held_by: heldBySchema
      .nullable()
      .describe(
        'The stopped lane in which jobs of the batch wait; if there are several, the one that was stopped last. ' +
          'null: none is stopped. The jobs stay `ready` and go on after `POST /v1/batches/{batch_id}/resume`',
      ),
    eta: etaSchema
      .nullable()
      .describe(
        'When the batch is expected to end. null: it has ended; or it waits for something that is paused, stopped ' +
          'or held; or Sluice cannot estimate the time yet, because no worker runs, or because no rate limit applies ' +
          'and no call has ended',
      ),
  })
  .meta({
    id: 'BatchProgress',
    description: 'The progress of a batch',
    examples: [
      {
        ...summaryExample,
        conclusion: null,
        completed_at: null,
        jobs: sample.jobs,
        answers: { kept: 1, incomplete: 0 },
        suspects: 0,
        repeated: 0,
      },
    ],
  });

export const batchItemSchema = z
  .object({
    index: z.number().int().describe('Position in the batch, from 0'),
    idempotency_key: z.string().nullable().describe('The key that identifies the call; null: none'),
    key_source: keySource.nullable().describe('Who made the key; null: there is none'),
    label: z.string().nullable().describe('As given with the item; null: none was'),
    verdict: verdict.describe('The result of submitting the item'),
    job_id: z.uuid().nullable().describe('Id of the job; null: there is none'),
    job_state: jobState.nullable().describe('The current state of the job; null if the item has no job'),
    response_status: z.number().int().nullable().describe('HTTP status of the response that ended the job'),
    message: jobMessage,
    ignored: ignoredSchema,
    errors: z.array(issueSchema).describe('The errors; empty or absent if there are none'),
  })
  .meta({
    id: 'BatchItem',
    description: 'One item of a batch, with the state of its job',
    examples: [
      {
        index: 0,
        idempotency_key: 'ord-1',
        key_source: 'given',
        label: 'row 2: ada@example.com',
        verdict: 'accepted',
        job_id: sample.jobId,
        job_state: 'succeeded',
        response_status: 200,
        message: null,
        errors: [],
      },
    ],
  });

/** What `/items` can be narrowed to. */
export const itemFilters = {
  verdict: verdict.optional().describe('Only items with this verdict'),
  state: jobState.optional().describe('Only items whose job is in this state'),
  like_item: integerParameter(0, 2_147_483_647)
    .optional()
    .describe(
      'Only items that were refused for the same cause as the item with this index, such as the `index` of a problem',
    ),
  failed: z
    .enum(['true', 'false'])
    .optional()
    .describe(
      'true: only items that are `rejected` or a `conflict`, or whose job is `failed`, `held` or `expired`. ' +
        'false: all items',
    ),
};

/** A line of the export of `/items`. */
export const exportLineSchema = z
  .union([batchItemSchema, z.object({ error: problemSchema.describe('The last line of an export that broke off') })])
  .meta({ id: 'ExportLine', description: 'One item per line, in their order' });
