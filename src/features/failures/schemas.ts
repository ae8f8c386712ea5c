/** Failures: grouped by cause, and what is selected to be retried or dismissed. */

import { z } from 'zod';
import { ruleSchema } from '../../engine/model/definitions/rule.ts';
import { instant, sample, suspectSchema } from '../../http/schemas.ts';
import { retryNotes } from '../actions/schemas.ts';
import { showAdvice } from '../advice/say.ts';
import { advicePiecesSchema, advisedRequestsSchema, stepJobSchema, stepSchema } from '../advice/schemas.ts';
import { endFilters, inDoubtFilter, likeJob, packIdFilter } from '../jobs/filter-schemas.ts';
import { jobExample, jobSchema, lookOnlySchema } from '../jobs/schemas.ts';
import { failingSchema } from './failing-jobs.ts';
import type { Groups } from './failures.ts';
import { maxGroups } from './max-groups.ts';
import { refusedGroupSchema } from './refused-items.ts';

const groupExample = {
  upstream: 'practice',
  state: 'failed' as const,
  reason: 'rejected_by_upstream',
  status: 422,
  message: 'VAT id BAD3 is not valid',
  jobs: 30,
  first_at: sample.at,
  last_at: sample.later,
  job_id: sample.jobId,
  label: 'row 17: ada@example.com',
  in_doubt: 0,
  step: 'correct' as const,
  advice: '30 jobs failed with 422: …',
  advised_requests: [],
  overtaken: false,
  rule: null,
};

const suspectExample = {
  upstream: 'geocoder',
  status: 200,
  pointer: '/status',
  message: 'OVER_QUERY_LIMIT',
  jobs: 12,
  first_at: sample.at,
  last_at: sample.later,
  job_id: sample.jobId,
  label: null,
  rule: { status: 200, body: { '/status': 'OVER_QUERY_LIMIT' }, then: 'throttle' as const },
  rules_at: '/rules',
  advice: 'If these responses are errors, …',
  advised_requests: [],
};

const failureState = z.enum(['failed', 'cancelled', 'expired', 'held']);

const exampleLabel = z
  .string()
  .nullable()
  .describe('The label of `job_id`. In the groups of a batch: the label of its item in this batch. null: none');

const failureGroupSchema = z
  .object({
    upstream: z.string().describe('The upstream that was called'),
    state: failureState.describe('The state of `job_id`'),
    reason: z.string().nullable().describe('`reason` of the jobs, such as `rejected_by_upstream`'),
    status: z.number().int().nullable().describe('HTTP status of the last response; null: there was none'),
    message: z
      .string()
      .nullable()
      .describe(
        "The upstream's own message to `job_id`, or what went wrong with its last call. Messages that differ only in values, such as ids and addresses, are in one group",
      ),
    jobs: z.number().int().describe('Number of jobs with this cause'),
    first_at: instant.nullable().describe('When the first of them failed; null: not known'),
    last_at: instant.nullable().describe('When the last of them failed; null: not known'),
    job_id: z.uuid().describe('One of the jobs, as an example'),
    label: exampleLabel,
    in_doubt: z.number().int().describe('How many of the jobs have a call that may have taken effect'),
    step: stepSchema,
    step_job_id: stepJobSchema,
    advice: z.string().describe('The next step, for people'),
    advice_pieces: advicePiecesSchema,
    advised_requests: advisedRequestsSchema,
    overtaken: z
      .boolean()
      .describe(
        'The jobs are overtaken, so a retry skips them. Submit the current value of each record, or dismiss them. false: no job of the group is overtaken',
      ),
    retry_polls: z
      .boolean()
      .optional()
      .describe('The jobs are held, and their retry only polls their operations again. Absent: false'),
    operation_ended: z
      .boolean()
      .optional()
      .describe('The API accepted the call of `job_id`, and `status` is that of the deciding poll. Absent: false'),
    cancelled_in_doubt: z
      .boolean()
      .optional()
      .describe(
        'Some of the jobs were cancelled after a call that may have taken effect, and a retry can apply them twice. Absent: false',
      ),
    rule: ruleSchema
      .nullable()
      .describe(
        'A rule for the upstream that would make such jobs wait instead of fail. `throttle`: the response states a rate limit, and the rule goes first. Or many jobs got this 4xx while others succeeded, and the rule goes last. `unavailable`: 404 pages came in a row after successes, and the rule goes first. `stop`: a bot filter has responded. null: nothing suggests a rule',
      ),
  })
  .meta({ id: 'FailureGroup', description: 'Failures with the same cause', examples: [groupExample] });

const suspectGroupSchema = z
  .object({
    upstream: z.string().describe('The upstream that was called'),
    status: z.number().int().describe('HTTP status of the response to `job_id`'),
    ...suspectSchema.shape,
    jobs: z.number().int().describe('Number of jobs with such a response'),
    first_at: instant.describe('When the first of them ended'),
    last_at: instant.describe('When the last of them ended'),
    job_id: z.uuid().describe('One of the jobs, as an example'),
    label: exampleLabel,
    rule: ruleSchema.describe(
      'A rule that would decide these responses. With `"then": "success"`, it declares them harmless',
    ),
    advice: z.string().describe('The next step, for people'),
    advice_pieces: advicePiecesSchema,
    advised_requests: advisedRequestsSchema,
    rules_at: z
      .string()
      .nullable()
      .describe(
        "Where the rule belongs, as a JSON pointer into the upstream's definition: `/rules`, or the `rules` of a list in `packs` if the answers are elements. null: the definition has no such list now, or several; the answers are records that lookups have found; or a rule of the upstream could not read them, or they are empty streams of a model, as `message` says",
      ),
  })
  .meta({
    id: 'SuspectGroup',
    description: 'Succeeded jobs whose responses look like the same error',
    examples: [suspectExample],
  });

export const failureGroupsSchema = z
  .object({
    items: z.array(failureGroupSchema).describe(`The largest groups first, at most ${maxGroups}`),
    suspects: z.array(suspectGroupSchema).describe(`Suspect successes. The largest groups first, at most ${maxGroups}`),
    ...failingSchema.shape,
    refused: z
      .array(refusedGroupSchema)
      .optional()
      .describe(
        `The items that were not accepted, up to the first 100,000. The largest groups first, at most ${maxGroups}. Only a batch has this member`,
      ),
  })
  .meta({
    id: 'FailureGroups',
    description: 'Failures by cause',
    examples: [{ items: [groupExample], suspects: [suspectExample], refused: [] }],
  });

export function showGroups({ failures, suspects, refused, failing }: Groups): z.output<typeof failureGroupsSchema> {
  return {
    items: failures.map((group) => ({
      upstream: group.upstream,
      state: group.state,
      reason: group.reason,
      status: group.status,
      message: group.message,
      jobs: group.jobs,
      first_at: group.firstAt?.toISOString() ?? null,
      last_at: group.lastAt?.toISOString() ?? null,
      job_id: group.jobId,
      label: group.label,
      in_doubt: group.inDoubt,
      step: group.advice.step.is,
      step_job_id: group.advice.stepJobId,
      ...showAdvice(group.advice),
      overtaken: group.isOvertaken,
      ...(group.isCancelledInDoubt && { cancelled_in_doubt: true }),
      ...(group.retryPolls && { retry_polls: true }),
      ...(group.operationEnded && { operation_ended: true }),
      rule: group.rule,
    })),
    suspects: suspects.map(({ batchId: _, hasRule: __, ...group }) => ({
      ...group,
      ...showAdvice(group.advice),
      first_at: group.first_at.toISOString(),
      last_at: group.last_at.toISOString(),
    })),
    ...(refused && { refused }),
    ...failing,
  };
}

export const dismissJobRequestSchema = z
  .strictObject({ dry_run: z.boolean().default(false).describe('Only count') })
  .nullish()
  .meta({ examples: [{ dry_run: false }] });

export const batchFailureRequestSchema = z
  .strictObject({
    filter: z
      .strictObject({
        state: failureState.optional().describe('Only jobs in this state'),
        reason: z.string().optional().describe('Only jobs with this `reason`'),
        status: z
          .number()
          .int()
          .min(100)
          .max(999)
          .optional()
          .describe('Only jobs whose last response had this HTTP status'),
        upstream: z.string().optional().describe('Only jobs of this upstream'),
        like_job: likeJob,
        pack_id: packIdFilter,
        in_doubt: inDoubtFilter,
        ...endFilters,
      })
      .default({})
      .describe('Which failures of the batch; empty: all'),
    dry_run: z.boolean().default(false).describe('Only count'),
  })
  .nullish()
  .meta({ examples: [{ filter: { state: 'failed', status: 422 }, dry_run: true }] });

export const batchRetryRequestSchema = batchFailureRequestSchema
  .unwrap()
  .unwrap()
  .extend({ look_only: lookOnlySchema })
  .nullish()
  .meta({ examples: [{ filter: { state: 'failed', status: 422 }, dry_run: true }] });

const skipped = z
  .number()
  .int()
  .describe('Selected, but left as they are. Retry or dismiss one of them by itself to see why');

const jobsThatWere = (state: string) => z.number().int().optional().describe(`Jobs that were ${state}`);

export const byStateSchema = z
  .object({
    failed: jobsThatWere('failed'),
    held: jobsThatWere('held'),
    cancelled: jobsThatWere('cancelled'),
    expired: jobsThatWere('expired'),
  })
  .describe('The jobs that run again, by their state before the retry. States without a job are left out');

export const batchRetriedSchema = z
  .object({
    retried: z.number().int().describe('Jobs that run again; a dry run only counts them'),
    skipped,
    ...retryNotes,
    by_state: byStateSchema,
  })
  .meta({
    id: 'BatchRetried',
    description: 'Result of a retry of many jobs',
    examples: [{ retried: 30, skipped: 0, by_state: { failed: 30 } }],
  });

export const dismissedSchema = z
  .object({ dismissed: z.number().int().describe('Jobs that were dismissed; a dry run only counts them'), skipped })
  .meta({ id: 'Dismissed', description: 'Result of dismissing many jobs', examples: [{ dismissed: 30, skipped: 0 }] });

export const dismissedJobSchema = jobSchema
  .extend({
    dismissed: z.number().int().describe('1 if this request dismissed the job, or would without `dry_run`; else 0'),
    skipped: z.number().int().describe('1 if the job was already dismissed; else 0'),
  })
  .meta({
    id: 'DismissedJob',
    description: 'A job, and the result of dismissing it',
    examples: [
      {
        ...jobExample,
        state: 'cancelled',
        reason: 'cancelled',
        evidence: null,
        response: null,
        attempts_used: 0,
        attempts: [],
        dismissed_at: sample.later,
        dismissed: 1,
        skipped: 0,
      },
    ],
  });
