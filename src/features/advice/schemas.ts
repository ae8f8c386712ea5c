/** A problem and its next step in the API: for a poll, and for the overview. */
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
        'cause_fixed_and_still_wanted',
        'record_absent_and_cause_fixed_and_still_wanted',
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

export type BatchProblem = z.output<typeof batchProblemSchema>;
export type PollKind = BatchProblem['kind'];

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
        'no_workers',
        'cannot_connect',
        'service',
      ])
      .describe(
        '`failing`: Sluice still tries a call, a lookup or a poll. `cooling`: the API has refused each call for an hour, has named a wait of over an hour, or has been down for five minutes. `cannot_connect`: connections or requests for a token keep failing. `service`: the overview has another problem that keeps the jobs waiting. `not_accepted`: items are rejected or in conflict. `order_blocked`: jobs wait behind a held job of another batch. `not_sent`: a receipt, or a success at another `base_url`, has kept a call from being sent. `duplicates`: the batch is cancelled, but the jobs of its duplicates have not ended. Later releases may add kinds',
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

/** The most urgent first. */
export const problemKinds = {
  database: 'PostgreSQL cannot be used',
  commits_hang: 'PostgreSQL does not confirm commits',
  unwritten_outcomes: 'a worker cannot store the outcomes of its calls',
  stale: 'the figures are old, so the state is unknown',
  no_workers: 'no worker is running',
  unreadable_definition: 'a stored definition has a field or a value that this version does not know',
  unknown_time_zone: 'PostgreSQL does not know the time zone of a rate limit, so its quota does not renew',
  not_starting: 'jobs could start, but do not',
  stopped:
    'an upstream refuses all calls, or lookups or polls, for example with a 401, or its token endpoint refuses the credentials',
  cannot_connect:
    'connections fail for a reason that waiting cannot cure, such as an untrusted certificate, or the DNS resolver fails',
  no_token: 'requests for an OAuth token fail, and Sluice repeats them',
  live_refused: 'Sluice or the API has refused at least half of the recent live calls to an upstream',
  order_blocked: 'jobs wait behind a held job, because of their ordering key or their FIFO queue',
  callback_failing: 'the receiver of callbacks does not accept them',
  held: 'jobs need a decision',
  failed: 'jobs have failed in the last hour',
  suspect_successes: 'jobs have succeeded in the last day with a response that looks like an error',
  cooling:
    'an upstream asked for a pause, or is down, or a failover has closed a limit. If jobs wait, an outage needs action after five minutes, a quota that refuses each call after an hour, and so does a limit that a failover keeps closed for over five more',
  failing: 'the calls of jobs have been failing for five minutes outside an outage, and Sluice still tries them',
  failover: 'a standby was promoted in the last day, and may lack the last commits',
  paused: 'a person has paused something, or the database was restored from a backup',
  slowed: 'an upstream refused faster calls, so Sluice spreads them',
  config_differs: 'the config file differs from a stored definition that Sluice keeps',
};

const cureActions = {
  request: 'send `fix`',
  account_credentials: 'change the credentials of the account `partition_key`',
  accounts: 'change the credentials of several accounts of `upstream`',
  upstream_settings: 'change the definition of `upstream`',
  limit_settings: 'change or resume `limit`',
  held_jobs: 'decide on the held jobs',
  suspects: 'decide on the suspect successes of `upstream`',
  workers: 'look at the workers',
};

function described<Name extends string>(meanings: Record<Name, string>) {
  const lines = Object.entries(meanings).map(([name, meaning]) => `\`${name}\`: ${meaning}`);
  return z.enum(Object.keys(meanings) as Name[]).describe(lines.join('. '));
}

export type OverviewProblem = z.output<typeof overviewProblemSchema>;
export type OverviewKind = keyof typeof problemKinds;

export const overviewProblemSchema = z
  .object({
    kind: described(problemKinds),
    needs_action: z.boolean().describe('A person has to do something. false: the service copes by itself'),
    title: z.string().describe('What is wrong, in one sentence'),
    advice: z.string().describe('What to do, for people'),
    advice_pieces: advicePiecesSchema,
    advised_requests: advisedRequestsSchema,
    step: stepSchema.optional(),
    since: instant.nullable().describe('Since when; null: unknown'),
    until: instant.nullable().describe('When it ends by itself; null: it does not'),
    jobs: count.nullable().describe('How many jobs it concerns; null: unknown'),
    tenant: z.string().nullable().describe('The tenant whose jobs or calls it is about; null: no single tenant'),
    upstream: z.string().nullable().describe('The upstream that it is about; null: none'),
    queue: z.string().nullable().describe('The queue that it is about; null: none'),
    limit: z.string().nullable().describe('The rate limit that it is about; null: none'),
    partition_key: z.string().nullable().describe('The partition that it is about; null: all of them'),
    job_id: z.uuid().nullable().describe('An example, of `tenant` or else of your tenant; null: there is none'),
    fix: z
      .object({
        label: z.string().describe('For a button'),
        method: z.literal('POST').describe('HTTP method'),
        path: z.string().describe('Path in this API'),
        headers: z.record(z.string(), z.string()).optional().describe('Headers to send, such as `Sluice-Tenant`'),
        body: z.record(z.string(), z.unknown()).describe('Body to send'),
      })
      .nullable()
      .describe('The request that fixes it; null: no single request does'),
    cure: z
      .object({
        action: described(cureActions),
        label: z.string().describe('For a button'),
        advice: z.string().describe('Like `advice` of the problem, but it names no request'),
      })
      .nullable()
      .describe('What a user interface should offer; null: the cure lies outside this API, or none is needed'),
  })
  .meta({ id: 'OverviewProblem', description: 'Something that is wrong, and what to do about it' });
