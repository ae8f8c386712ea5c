/** Shapes of jobs and their attempts, as they come back. */

import { z } from 'zod';
import { instant, jobState, lastReplacementSchema, metadataSchema, sample, suspectSchema } from '../../http/schemas.ts';

const outcome = z
  .enum(['success', 'rejected', 'throttled', 'error', 'timeout', 'not_sent', 'unknown'])
  .describe('The outcome of the call; `unknown`: sent, and never answered');

const message = z
  .string()
  .nullable()
  .describe(
    "The upstream's own message: a member such as `/error/message`, and up to three listed errors with their fields, else the answer's first 200 characters; null: there was none",
  );

const attemptExample = {
  number: 1,
  epoch: 1,
  worker_id: sample.workerId,
  outcome: 'success',
  charged: 'attempt',
  status: 200,
  started_at: sample.at,
  sent_at: sample.at,
  ended_at: sample.later,
  slot_wait_ms: 12,
  retry_after_ms: null,
  retry_after_capped: false,
  rule: null,
  excerpt: '{"id":"ch_1"}',
  truncated: false,
  sha256: sample.sha256,
  message: '{"id":"ch_1"}',
  error: null,
  costs: null,
  pack_id: null,
  pack_size: null,
  late: null,
};

export const attemptSchema = z
  .object({
    number: z.number().int().describe('From 1; every call counts. Sent as `Sluice-Attempt`'),
    epoch: z.number().int().describe('The lease epoch of the attempt'),
    worker_id: z.uuid().describe('The worker that made it'),
    outcome,
    charged: z
      .enum(['attempt', 'throttle', 'none'])
      .describe('The budget of the job that this call was counted against'),
    status: z.number().int().nullable().describe('HTTP status of the answer; null: there was none'),
    started_at: instant.describe('When the worker started the attempt'),
    sent_at: instant.nullable().describe('When the request left the worker'),
    ended_at: instant.describe('When the attempt ended'),
    slot_wait_ms: z.number().int().nullable().describe('Time from when the job could run until it was claimed'),
    retry_after_ms: z.number().int().nullable().describe('The wait that the answer asked for'),
    retry_after_capped: z
      .boolean()
      .describe('Retry-After exceeded `retry_after_cap_s`, so Sluice waits only for that cap'),
    rule: z
      .number()
      .int()
      .nullable()
      .describe('The entry of `rules` of the upstream that decided what the answer meant, from 0; null: none did'),
    excerpt: z.string().nullable().describe('First 64 KiB of the answer'),
    truncated: z.boolean().describe('The answer had more than was read'),
    sha256: z.string().nullable().describe('SHA-256 of the response bytes that were read, in hex'),
    message,
    error: z.string().nullable().describe('Why the call got no response; null: no error'),
    costs: z
      .record(z.string(), z.number().int())
      .nullable()
      .describe('The actual cost by rate limit, as the response reports it (`settle_from`); null: not reported'),
    pack_id: z
      .uuid()
      .nullable()
      .describe(
        'The pack in which the job was sent. A sealed pack keeps its id when it is repeated. null: an ordinary call',
      ),
    pack_size: z.number().int().nullable().describe('How many jobs shared this call; null: an ordinary call'),
    late: z
      .object({
        outcome,
        status: z.number().int().nullable().describe('HTTP status of the late answer; null: there was none'),
        at: instant.describe('When it happened'),
      })
      .nullable()
      .describe('A result that arrived after the worker had lost the job. It does not change the job'),
  })
  .meta({ id: 'Attempt', description: 'One call made for a job', examples: [attemptExample] });

const jobSummaryExample = {
  job_id: sample.jobId,
  batch_id: sample.batchId,
  idempotency_key: 'ord-1',
  key_source: 'given',
  label: 'row 2: ada@example.com',
  metadata: { order: 17 },
  queue: 'default',
  upstream: 'practice',
  partition_key: 'acct_1',
  ordering_key: null,
  supersede: false,
  method: 'POST',
  path: '/v1/charges',
  state: 'succeeded',
  reason: null,
  message: null,
  in_doubt: false,
  priority: 0,
  cost: 1,
  costs: null,
  payload_version: null,
  correlation_id: 'import-7',
  run_at: null,
  expires_at: null,
  next_eligible_at: null,
  lease_expires_at: null,
  max_attempts: 5,
  attempts_used: 1,
  throttles: 0,
  first_sent_at: sample.at,
  failing_since: null,
  gives_up_at: null,
  evidence: 'response',
  suspect: null,
  response: { status: 200, truncated: false, sha256: sample.sha256 },
  created_at: sample.at,
  ended_at: sample.later,
  dismissed_at: null,
  erased_at: null,
  replaced_by: null,
  superseded_by: null,
  overtaken: false,
  overtaken_by: null,
  last_call: { status: 200, duration_ms: 84, ended_at: sample.later, request_id: 'req_1' },
};

export const jobExample = {
  ...jobSummaryExample,
  headers: { 'content-type': 'application/json', 'x-signature': '***' },
  body: { amount: 5 },
  response: {
    status: 200,
    headers: { 'request-id': 'req_1' },
    excerpt: '{"id":"ch_1"}',
    truncated: false,
    sha256: sample.sha256,
    message: '{"id":"ch_1"}',
  },
  attempts: [attemptExample],
  reconciliations: [],
  previous_job_id: null,
  next_job_id: null,
};

export const jobSchema = z
  .object({
    job_id: z.uuid().describe('Id of the job'),
    batch_id: z.uuid().describe('The batch that created the job'),
    idempotency_key: z.string().describe('The key that identifies the call'),
    key_source: z.enum(['given', 'derived']).describe('Who made the key'),
    metadata: metadataSchema.nullable().describe('As given with the item that created the job; null: none was'),
    label: z.string().nullable().describe('As given with the item that created the job; null: none was'),
    queue: z.string().describe('The queue it is in'),
    upstream: z.string().describe('The upstream it calls'),
    partition_key: z.string().nullable().describe('A label for counting quota, such as an account; null: none'),
    ordering_key: z.string().nullable().describe('The record that the call changes; null: the job keeps no order'),
    supersede: z.boolean().describe('The call carries the whole new value of its record'),
    method: z.enum(['GET', 'POST', 'PUT', 'PATCH', 'DELETE']).describe('HTTP method of the call'),
    path: z.string().describe('Path of the call, after the base URL of the upstream'),
    headers: z
      .record(z.string(), z.string())
      .describe('The headers of the item. Values are masked, except for a few harmless headers'),
    body: z
      .unknown()
      .optional()
      .describe('As it was written. Absent where there is none, or where it is `body_text` or `body_base64`'),
    body_text: z.string().optional().describe('The body, where it was given as text'),
    body_base64: z.string().optional().describe('The body, where it was given as base64'),
    state: jobState.describe('Its state'),
    reason: z
      .string()
      .nullable()
      .describe('Why it failed or is held. `following`: the API has accepted its call, and is working on it'),
    message: z
      .string()
      .nullable()
      .describe(
        "Why it has failed: the upstream's own message, or what went wrong with the last call; null: it has not failed, has no message, or was erased",
      ),
    in_doubt: z
      .boolean()
      .describe(
        'A finished call of the job, or of a job that it replaces, may have taken effect, and nothing has decided it. A cancel, an expiry or a dismissal does not end the doubt',
      ),
    retry_polls: z
      .boolean()
      .optional()
      .describe('Its retry polls its operation again, and does not repeat its call. Absent: false'),
    priority: z.number().int().describe('Higher first within a lane'),
    cost: z.number().int().describe('Units that the job uses from each rate limit that covers it'),
    costs: z
      .record(z.string(), z.number().int())
      .nullable()
      .describe('Costs by rate limit that override `cost`, as submitted or estimated; null: none'),
    payload_version: z.string().nullable().describe('Sent as `Sluice-Payload-Version`; null: none'),
    correlation_id: z.string().nullable().describe('As given with the batch; null: none was'),
    run_at: instant.nullable().describe('Not before this time; null: at once'),
    expires_at: instant.nullable().describe('Not started after this time; null: no such time'),
    next_eligible_at: instant
      .nullable()
      .describe('When it may run next; null where it runs, has ended, is held or paused'),
    lease_expires_at: instant.nullable().describe('Set while the job runs'),
    max_attempts: z.number().int().nullable().describe("The job's own, else the upstream's"),
    attempts_used: z
      .number()
      .int()
      .describe('Attempts spent; throttled answers spend none. With `retry.for_s`, it can exceed `max_attempts`'),
    throttles: z.number().int().describe('Throttled answers, which spend no attempt'),
    first_sent_at: instant
      .nullable()
      .describe('When the first call began that may have had an effect; null: no such call has ended'),
    failing_since: instant
      .nullable()
      .describe('When its first failed call began; null: none has failed, or the job is held or has ended'),
    gives_up_at: instant
      .nullable()
      .describe(
        '`failing_since` plus `retry.for_s`. Sluice tries the job until then, and for longer in an outage. A wait at a 409 for an earlier call ends sooner, and this is then its end. null: the job is not failing, or only its attempts count, as after a POST that `resend` may apply twice',
      ),
    evidence: z
      .enum(['response', 'receipt', 'reconciled'])
      .nullable()
      .describe(
        "The source of the outcome. `response`: the upstream's answer to the call, a success or one that failed the job at once; `receipt`: a receipt from the receiver; `reconciled`: the response to a lookup. null: it has not ended, or no answer decided it (a budget was spent, it was cancelled, it expired, its cost fits no limit)",
      ),
    suspect: suspectSchema
      .nullable()
      .describe('The job has succeeded, but its response looks like an error; else null'),
    response: z
      .object({
        status: z.number().int().describe('HTTP status of the answer'),
        headers: z.record(z.string(), z.string()).describe('Selected headers of the response, by name in lower case'),
        excerpt: z
          .string()
          .nullable()
          .describe(
            'First 64 KiB of the answer; null: none is kept, or the response to its pack has no element for the job',
          ),
        truncated: z.boolean().describe('The answer was longer than the stored excerpt'),
        sha256: z
          .string()
          .nullable()
          .describe('SHA-256 of the response bytes that were read, in hex; null: none were read'),
        message,
      })
      .nullable()
      .describe('The answer that ended it'),
    created_at: instant.describe('When it was stored'),
    ended_at: instant.nullable().describe('When it ended; null: it has not'),
    dismissed_at: instant
      .nullable()
      .describe('When a person dismissed the job. It is then no longer a dead letter. null: not dismissed'),
    erased_at: instant
      .nullable()
      .describe('When the request and the answers of the job were erased; null: they were not'),
    replaced_by: z
      .uuid()
      .nullable()
      .describe('The job that was submitted in its place (`replaces`); this one is never sent again. null: none'),
    last_replacement: lastReplacementSchema,
    superseded_by: z.uuid().nullable().describe('The job with a newer value that has cancelled this one; null: none'),
    overtaken: z
      .boolean()
      .describe(
        'The job has not succeeded, and a retry is refused because a later job of its ordering key is running or may have taken effect. false for a replaced or superseded job',
      ),
    overtaken_by: z.uuid().nullable().describe('That later job; null: there is none, or retention has deleted it'),
    last_call: z
      .object({
        status: z.number().int().nullable().describe('HTTP status of the response; null: there was none'),
        duration_ms: z
          .number()
          .int()
          .nullable()
          .describe(
            'From sending the request to the end of the attempt; null: it was not sent, or the time is unknown',
          ),
        ended_at: instant.describe('When the attempt ended'),
        request_id: z
          .string()
          .nullable()
          .describe(
            "The API's own id of the request, from a response header whose name ends with `request-id`; null: none is stored",
          ),
      })
      .nullable()
      .describe('Its last attempt that has ended; null: none has'),
    outbound_key: z
      .string()
      .optional()
      .describe(
        "The value of its idempotency header, only while its upstream has `key_format`. If its latest call was a pack, this is the pack's key",
      ),
    operation_path: z
      .string()
      .optional()
      .describe(
        'Where it polls its operation, below `base_url`. An address that is not allowed is in the `error` of its last attempt',
      ),
    previous_job_id: z.uuid().nullable().describe('The job before it in its ordering key; null: none'),
    next_job_id: z.uuid().nullable().describe('The job after it in its ordering key; null: none'),
    attempts: z.array(attemptSchema).describe('Every call made for it, in order, unless `last_attempts` limits them'),
    reconciliations: z
      .array(
        z.object({
          at: instant.describe('When it happened'),
          status: z.number().int().nullable().describe('null: no answer came'),
          verdict: z
            .enum(['applied', 'absent', 'throttled', 'unclear', 'working', 'ended', 'failed', 'held', 'unfinished'])
            .describe(
              '`applied` ends the job, and `absent` sends the call again. The `rules` of a lookup can find a record `failed`, `held` or `unfinished`. A poll finds its operation `working` or `ended`. Otherwise, Sluice asks again',
            ),
          error: z.string().optional().describe('Why it has not ended the doubt'),
        }),
      )
      .describe('Calls that asked the upstream whether an attempt took effect. They spend no attempts'),
  })
  .meta({ id: 'Job', description: 'The call behind an accepted item', examples: [jobExample] });

/** A job in a list: without its headers, its body, its calls, and the text of the answer. */
export const jobSummarySchema = jobSchema
  .omit({
    headers: true,
    body: true,
    body_text: true,
    body_base64: true,
    attempts: true,
    reconciliations: true,
    outbound_key: true,
    operation_path: true,
    last_replacement: true,
    previous_job_id: true,
    next_job_id: true,
  })
  .extend({
    response: z
      .object({
        status: z.number().int().describe('HTTP status of the answer'),
        truncated: z.boolean().describe('The answer was longer than the stored excerpt'),
        sha256: z
          .string()
          .nullable()
          .describe('SHA-256 of the response bytes that were read, in hex; null: none were read'),
      })
      .nullable()
      .describe('The answer that ended it; its excerpt is with the job'),
  })
  .meta({ id: 'JobSummary', description: 'A job, without headers, body and attempts', examples: [jobSummaryExample] });

/** The optional body of `/retry`. */
export const lookOnlySchema = z
  .boolean()
  .optional()
  .describe(
    "Let the upstream's `lookups` decide: a found record ends the job, a proven absence sends its call, and any other result holds it. Takes only jobs in doubt that get a lookup",
  );

export const retryRequestSchema = z
  .strictObject({
    look_only: lookOnlySchema,
    fresh_key: z
      .boolean()
      .default(false)
      .describe(
        'Send a new idempotency key, for an API that replays the errors it has stored under the old one. Refused while the outcome of a call is not known, unless the latest call got a stored error other than a 409',
      ),
  })
  .nullish()
  .meta({ examples: [{ fresh_key: false }] });
