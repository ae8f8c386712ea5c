/** The request and the response of an action on the jobs that a filter selects. */
import { z } from 'zod';
import { jobState } from '../../http/schemas.ts';
import { parseJson } from '../../system/json/json-pointer.ts';
import { inDoubtFilter, jobFilters, maxMetadataLength, metadataText } from '../jobs/filter-schemas.ts';
import { lookOnlySchema } from '../jobs/schemas.ts';

const metadataObject = z
  .record(z.string(), z.unknown())
  .refine(
    (object) => JSON.stringify(object).length <= maxMetadataLength,
    `must have at most ${maxMetadataLength} characters as JSON`,
  )
  .refine(
    (object) => !leavesOf(object).some((leaf) => Number.isInteger(leaf) && !Number.isSafeInteger(leaf)),
    'has a number that loses digits; give the whole object as JSON text',
  );

const filterFields = {
  ...jobFilters,
  in_doubt: inDoubtFilter,
  status: z.int().min(100).max(599).optional().describe(jobFilters.status.description!),
  metadata: z
    .union([metadataObject, metadataText])
    .optional()
    .describe(
      'Only jobs whose `metadata` has all members of this object, which has at most 4,096 characters as JSON. For a number above 2^53, give it as JSON text',
    ),
};

/** A variable that was never set must not select other jobs. */
function refuseEmptyValues(filter: object, context: z.RefinementCtx): void {
  for (const [name, given] of Object.entries(filter)) {
    // A text that is too long may also be nested too deeply for the stack.
    if (context.issues.some(({ path }) => path?.[0] === name)) continue;
    const value = name === 'metadata' && typeof given === 'string' ? parseJson(given) : given;
    if (leavesOf(value).some((leaf) => leaf === '' || typeof leaf === 'object'))
      context.addIssue({ code: 'custom', path: [name], message: 'must not be empty, or have an empty value' });
  }
}

/** An empty object or array is a leaf too. */
function leavesOf(value: unknown): unknown[] {
  const members = typeof value === 'object' && value !== null ? Object.values(value) : [];
  return members.length === 0 ? [value] : members.flatMap(leavesOf);
}

const allMustHold = 'The filters of `GET /v1/jobs`. A job must pass them all. At least one is required';

export const actionRequestSchema = z
  .strictObject({
    filter: z.strictObject(filterFields).superRefine(refuseEmptyValues).describe(allMustHold),
    dry_run: z.boolean().default(false).describe('Only count'),
    cursor: z.string().nullish().describe('`next_cursor` of the response before, for the same `filter` and `dry_run`'),
  })
  .meta({
    id: 'JobsAction',
    description: 'Which jobs to change',
    examples: [{ filter: { upstream: 'shopify', partition_key: 'shop-17' } }],
  });

const retriedState = z
  .enum(['failed', 'cancelled', 'expired', 'held'])
  .describe('Only jobs in this state. The retry of a `held` job may apply its call twice');

export const retryActionSchema = actionRequestSchema
  .extend({
    look_only: lookOnlySchema,
    filter: z
      .strictObject({ ...filterFields, state: retriedState })
      .superRefine(refuseEmptyValues)
      .describe(allMustHold),
  })
  .meta({
    id: 'JobsRetry',
    description: 'Which jobs to retry',
    examples: [{ filter: { state: 'failed', partition_key: 'shop-17', ended_since: '2026-12-01T12:00:00Z' } }],
  });

export const eraseActionSchema = actionRequestSchema
  .refine(({ filter }) => filter.state !== 'running', {
    path: ['filter', 'state'],
    message: 'must not be running, because a job is erased after its call; filter by a key',
  })
  .meta({
    id: 'JobsErasure',
    description: 'Which jobs to erase',
    examples: [{ filter: { partition_key: 'shop-17' } }],
  });

export const retryNotes = {
  overtaken: z
    .number()
    .int()
    .optional()
    .describe(
      'How many of the skipped jobs a later job of their ordering key has overtaken. Left out if there is none',
    ),
  in_doubt: z
    .number()
    .int()
    .optional()
    .describe(
      'How many of the skipped jobs are in doubt, so that a retry could apply their calls twice. Left out if there is none, or if the request names them by `job_ids`, `pack_id`, `"state": "held"` or `"in_doubt": true`',
    ),
  warnings: z
    .array(z.string())
    .optional()
    .describe('For people: what to do about `in_doubt`, and why jobs were skipped'),
};

const jobsByState = jobState.options.map(
  (state) => [state, z.int().optional().describe(`Jobs that were ${state}`)] as const,
);

export const actionResultSchema = z
  .object({
    changed: z.int().describe('Jobs that this request has changed; a dry run only counts them'),
    skipped: z.int().describe('Selected, but left as they are, such as a job whose call is running'),
    by_state: z
      .object(Object.fromEntries(jobsByState))
      .describe('The changed jobs, by their state before. States without a job are left out'),
    ...retryNotes,
    partial_packs: z
      .array(z.object({ pack_id: z.uuid().describe('Use it as a filter to retry the whole pack') }))
      .optional()
      .describe(
        'Sealed packs that a retry has skipped, because the filter selects only some of their held jobs. Left out if there is none',
      ),
    next_cursor: z.string().nullable().describe('Repeat the request with this `cursor`; null: the action is complete'),
  })
  .meta({
    id: 'JobsChanged',
    description: 'What one request of an action has done',
    examples: [{ changed: 30, skipped: 1, by_state: { ready: 28, held: 2 }, next_cursor: null }],
  });
