/** A next step in the API: its name, and its requests. */
import { z } from 'zod';
import { count, instant, sample } from '../../http/schemas.ts';
import { signsOfEffect } from '../../system/effect-question.ts';

export const stepSchema = z
  .enum([
    'retry',
    'correct',
    'fresh_key',
    'replace',
    'resubmit',
    'retry_pack',
    'judge',
    'look_only',
    'search',
    'poll_again',
    'dismiss',
    'see_replacement',
    'correction_unsent',
    'none',
  ])
  .describe(
    'The step that `advice` describes. `correct`: fix the cause and retry, or replace the item. `retry_pack`: only one retry of the whole pack is safe. `judge`: apply the corrected definition to the stored responses. `look_only`: let Sluice search. `search`: check at the API whether the call has taken effect, before any retry. `none`: send nothing. Later releases may add steps',
  );

export const stepJobSchema = z
  .uuid()
  .optional()
  .describe(
    '`step` is only for this job, which comes first in an ordering key or a FIFO lane. Another retry could overtake it',
  );

const advisedRequestSchema = z
  .object({
    method: z.enum(['POST', 'PUT']).describe('HTTP method'),
    path: z.string().describe('Path in this API, with its query'),
    headers: z.record(z.string(), z.string()).optional().describe('Headers to send, such as `Sluice-Tenant`'),
    body: z
      .record(z.string(), z.unknown())
      .describe("Body to send. Add a `body` to that of a receipt, and it becomes the job's answer"),
    when: z
      .enum([
        'record_exists',
        'record_absent',
        'cause_fixed',
        'still_wanted',
        'record_absent_and_still_wanted',
        'record_absent_and_cause_fixed',
        'not_wanted',
      ])
      .nullable()
      .describe(
        `Send the request only if this is true. null: it is safe and useful without a question. \`record_exists\` means that the call has taken effect, and \`record_absent\` that it has not. ${signsOfEffect()} Later releases may add values; send no request whose \`when\` you do not know`,
      ),
    idempotency_key: z
      .string()
      .optional()
      .describe(
        'The key of the job that `when` asks about. If that job replaces others, search for their items too. Absent: many jobs',
      ),
    search_after: instant
      .optional()
      .describe(
        'Present if `when` needs a call without an effect. A search before this time does not prove that, because the API may still apply the call',
      ),
  })
  .meta({
    id: 'AdvisedRequest',
    description: 'An action that the advice names',
    examples: [
      {
        method: 'PUT',
        path: '/v1/receipts?key=inv-4',
        headers: { 'Sluice-Tenant': 'default' },
        body: {},
        when: 'record_exists',
        idempotency_key: 'inv-4',
      },
    ],
  });

export type AdvisedRequest = z.output<typeof advisedRequestSchema>;

export const advisedRequestsSchema = z
  .array(advisedRequestSchema)
  .describe(
    'The requests that carry out `advice`. They are alternatives: send one, and poll again. Reads, new items and changes of definitions are not listed',
  );

const pieceSchema = z
  .object({
    is: z
      .enum(['text', 'quote', 'item', 'job', 'batch', 'failures', 'items', 'rule', 'receipt', 'replace', 'table'])
      .describe(
        '`quote`: text of the API or of a user. `item`: an idempotency key. `job`, `batch` and `failures`: a job, a poll or the failures of a batch. `items`: the refused items of the problem. `rule`: `text` is a rule in JSON. `receipt`, `replace` and `table`: the words for storing a receipt, for replacing a job, and for running a table again. For an unknown value, show `text`',
      ),
    text: z.string().describe('Its part of `advice`'),
    value: z.string().optional().describe('The id of the job or batch, or the key of the item'),
  })
  .meta({ id: 'AdvicePiece', description: 'A part of an advice, for a page that shows links and buttons' });

export type Piece = z.output<typeof pieceSchema>;

export const advicePiecesSchema = z
  .array(pieceSchema)
  .optional()
  .describe('`advice` in typed pieces. Absent: it is only text');

export const batchProblemSchema = z
  .object({
    kind: z
      .enum([
        'failed',
        'held',
        'failing',
        'suspect_successes',
        'not_accepted',
        'stopped',
        'paused',
        'cooling',
        'order_blocked',
        'broken_stream',
        'cancelled',
        'expired',
        'replaced',
        'dismissed',
        'deleted',
        'not_sent',
        'duplicates',
      ])
      .describe(
        '`failing`: Sluice still tries a call, a lookup or a poll. `cooling`: the API has refused each call for an hour, or has named a wait of over an hour. `not_accepted`: items are rejected or in conflict. `order_blocked`: jobs wait behind a held job of another batch. `not_sent`: a receipt, or a success at another `base_url`, has kept a call from being sent. `duplicates`: the batch is cancelled, but the jobs of its duplicates have not ended. Later releases may add kinds',
      ),
    id: z.string().optional().describe('The same in each poll while the cause lasts, and unique in the list'),
    needs_action: z.boolean().describe('A person has to do something. false: it only reports or warns'),
    title: z.string().describe("What is wrong, in one sentence with the count and the API's own message"),
    jobs: count
      .nullable()
      .describe(
        'How many jobs it concerns, with the jobs that wait behind a held job or a stop. For `not_accepted`, the items. If `title` says "at least", there may be more. null: Sluice knows only an example, or no number',
      ),
    job_id: z.uuid().nullable().describe('An example; null: there is none'),
    upstream: z.string().optional().describe('The upstream that it is about'),
    status: z.number().int().optional().describe('The HTTP status that the example got'),
    message: z.string().optional().describe("The API's whole message to the example, or the first error of an item"),
    verdict: z.enum(['rejected', 'conflict']).optional().describe('For `not_accepted`: the verdict of the items'),
    index: count.optional().describe('For `not_accepted`: the index of an example'),
    is_sample: z.boolean().optional().describe('Only `/failures` has all jobs and their steps. Absent: false'),
    waits_for: z.string().optional().describe('The `id` of the problem whose step comes first'),
    advice: z.string().describe('The next step and its warnings, for people'),
    advice_pieces: advicePiecesSchema,
    advised_requests: advisedRequestsSchema,
  })
  .meta({
    id: 'BatchProblem',
    description: 'One cause that keeps a batch from a full success, and its next step',
    examples: [
      {
        kind: 'failed',
        needs_action: true,
        title: '1 job failed with 422: "The postcode is unknown"',
        jobs: 1,
        job_id: sample.jobId,
        advice: 'Fix the cause, and retry.',
        advised_requests: [{ method: 'POST', path: `/v1/jobs/${sample.jobId}/retry`, body: {}, when: 'cause_fixed' }],
      },
    ],
  });
