/** Schemas for filtering, redriving and dismissing dead letters. */

import { z } from 'zod';
import { httpStatusParameter } from '../../http/list-schemas.ts';
import { retryNotes } from '../actions/schemas.ts';
import { endFilters, inDoubtFilter, likeJob, packIdFilter, toEndFilter } from '../jobs/filter-schemas.ts';
import { lookOnlySchema } from '../jobs/schemas.ts';
import type { FailureFilter } from './failures.ts';
import type { RetryableState } from './retry-jobs.ts';
import { byStateSchema } from './schemas.ts';

export const deadLetterFilters = {
  state: z.enum(['failed', 'held']).optional().describe('Only jobs in this state'),
  reason: z.string().optional().describe('Only jobs with this `reason`, as `attempts_exhausted` or `outcome_unknown`'),
  upstream: z.string().optional().describe('Only jobs of this upstream'),
  queue: z.string().optional().describe('Only jobs of this queue'),
  batch_id: z.uuid().optional().describe('Only jobs that this batch created'),
  pack_id: packIdFilter,
  ...endFilters,
};

const byStatus = 'Only jobs whose last response had this HTTP status';

export const statusParameter = httpStatusParameter(999).optional().describe(byStatus);

const filterSchema = z.strictObject({
  ...deadLetterFilters,
  status: z.number().int().min(100).max(999).optional().describe(byStatus),
  in_doubt: inDoubtFilter,
  like_job: likeJob,
  safe_to_retry: z
    .literal(true)
    .optional()
    .describe(
      'Only jobs whose retry under the same key is proven to apply no call twice. It skips a job behind another dead letter of its ordering key, or behind an unsafe one of its FIFO lane. It takes a held pack only together with `pack_id`',
    ),
});

export type DeadLetterFilters = z.output<typeof filterSchema>;

/** The filter of a batch's failures or of dead letters, as a request has it. */
export function toFailureFilter({ state, reason, upstream, queue, status, ...given }: GivenFilter): FailureFilter {
  const { batch_id: batchId, pack_id: packId, like_job: likeJob, in_doubt: inDoubt } = given;
  return {
    states: state && [state],
    reason,
    upstream,
    queue,
    status,
    batchId,
    packId,
    likeJob,
    inDoubt,
    safeToRetry: given.safe_to_retry,
    ...toEndFilter(given),
    notDismissed: true,
  };
}

type GivenFilter = Omit<DeadLetterFilters, 'state'> & { readonly state?: RetryableState | undefined };

/** To select more jobs, use a filter. */
const maxJobIds = 10_000;

const selection = {
  filter: filterSchema
    .optional()
    .describe('All dead letters that match. Without a filter, or with an empty one, `all` must be true'),
  job_ids: z.array(z.uuid()).min(1).max(maxJobIds).optional().describe('These jobs, if they are dead letters'),
  all: z.boolean().default(false).describe('Selects all dead letters, if there is no filter'),
  dry_run: z.boolean().default(false).describe('Only count'),
};

const notBoth = ({ filter, job_ids }: { filter?: unknown; job_ids?: unknown }) =>
  filter === undefined || job_ids === undefined;
const notBothError = { error: 'give either a filter or job_ids' };

export const dismissRequestSchema = z
  .strictObject(selection)
  .refine(notBoth, notBothError)
  .meta({
    id: 'DismissDeadLetters',
    description: 'Which dead letters to dismiss: either `filter` or `job_ids`',
    examples: [{ filter: { reason: 'rejected_by_upstream', upstream: 'practice' } }],
  });

export const redriveRequestSchema = z
  .strictObject({
    ...selection,
    look_only: lookOnlySchema,
    fresh_key: z
      .boolean()
      .default(false)
      .describe('Send a new idempotency key with each; jobs with a call whose outcome is unknown are skipped'),
  })
  .refine(notBoth, notBothError)
  .refine(({ filter, fresh_key }) => !(fresh_key && filter?.safe_to_retry), {
    error: 'safe_to_retry is about the same key, so it cannot be combined with fresh_key',
  })
  .meta({
    id: 'Redrive',
    description: 'Which dead letters to retry: either `filter` or `job_ids`',
    examples: [{ filter: { state: 'failed', reason: 'attempts_exhausted', upstream: 'practice' } }],
  });

export type DeadLetterSelection = z.output<typeof dismissRequestSchema>;

export const redriveAnswerSchema = z
  .object({
    redriven: z.number().int().describe('Jobs that run again; a dry run only counts them'),
    skipped: z.number().int().describe('Selected, but left as they are. Retry one of them by itself to see why'),
    ...retryNotes,
    by_state: byStateSchema,
  })
  .meta({
    id: 'Redriven',
    description: 'Result of a redrive',
    examples: [{ redriven: 12, skipped: 1, by_state: { failed: 12 } }],
  });
