/** The filters of jobs, as a list and an action take them. */
import { z } from 'zod';
import { httpStatusParameter } from '../../http/list-schemas.ts';
import { jobState, sentTime } from '../../http/schemas.ts';
import { ProblemError } from '../../system/errors.ts';
import { parseJson } from '../../system/json/json-pointer.ts';
import { storableTextSchema } from '../../system/storable-text.ts';
import type { JobFilter } from './job-filter.ts';

/** PostgreSQL parses the filter again for each job that it looks at. */
export const maxMetadataLength = 4096;

export const metadataText = z
  .string()
  .max(maxMetadataLength)
  .refine(
    (text) => text.trimStart().startsWith('{') && !!parseJson(text),
    'must be a JSON object, such as {"customer":17}',
  );

const timeParameter = sentTime.optional();

export const endFilters = {
  ended_since: timeParameter.describe(
    'Only jobs that ended or became held at or after this time, such as `2026-12-01T12:00:00Z`',
  ),
  ended_until: timeParameter.describe('Only jobs that ended or became held before this time'),
};

export const packIdFilter = z
  .uuid()
  .optional()
  .describe('Only the jobs of this pack, as `pack_id` of an attempt names it');

export const likeJob = z
  .uuid()
  .optional()
  .describe(
    'Only jobs in the same group of failures as this job, such as the `job_id` of a group. 404 if the job is not a failure now',
  );

export const inDoubtFilter = z
  .boolean()
  .optional()
  .describe('Only jobs with this `in_doubt`. A retry with true can apply their calls twice');

export const inDoubtParameter = z
  .enum(['true', 'false'])
  .transform((text) => text === 'true')
  .meta({ type: 'boolean', enum: undefined })
  .optional()
  .describe('Only jobs with this `in_doubt`: a call may have taken effect, and nothing has decided it');

/** What a list of jobs can be narrowed to. */
export const jobFilters = {
  short_id: z
    .string()
    .regex(/^#?[0-9a-fA-F]{8}$/, 'must be the last 8 digits of an id')
    .optional()
    .describe('Only jobs whose id ends with these 8 digits, with or without `#`'),
  state: jobState.optional().describe('Only jobs in this state'),
  reason: storableTextSchema.optional().describe('Only jobs with this `reason`, such as `attempts_exhausted`'),
  in_doubt: inDoubtParameter,
  queue: storableTextSchema.optional().describe('Only jobs of this queue'),
  upstream: storableTextSchema.optional().describe('Only jobs of this upstream'),
  batch_id: z.uuid().optional().describe('Only jobs that this batch created'),
  idempotency_key: storableTextSchema
    .optional()
    .describe('Only jobs with this key. Several jobs match if the key expired and was used again'),
  correlation_id: storableTextSchema.optional().describe('Only jobs of batches with this correlation id'),
  status: httpStatusParameter().optional().describe('Only jobs whose last call got this HTTP status'),
  partition_key: storableTextSchema.optional().describe('Only jobs with this partition key'),
  path_contains: storableTextSchema
    .min(1)
    .optional()
    .describe('Only jobs whose `path` contains this text. Case matters, and no character is a wildcard'),
  label: storableTextSchema
    .min(1)
    .optional()
    .describe('Only jobs with this label, or with this text after its first `: `. `H-6` finds `row 7: H-6`'),
  ordering_key: storableTextSchema.optional().describe('Only jobs with this ordering key'),
  metadata: metadataText
    .optional()
    .describe('Only jobs whose `metadata` has all members of this JSON object, such as `{"customer":17}`'),
  pack_id: packIdFilter,
  since: timeParameter.describe('Only jobs created at or after this time, such as `2026-12-01T00:00:00Z`'),
  until: timeParameter.describe('Only jobs created before this time'),
  ...endFilters,
};

export function toJobFilter(given: z.output<z.ZodObject<typeof jobFilters>>): JobFilter {
  const { state, reason, queue, upstream, metadata, since, until } = given;
  return {
    states: state && [state],
    reason,
    queue,
    upstream,
    metadata,
    inDoubt: given.in_doubt,
    batchId: given.batch_id,
    key: given.idempotency_key,
    correlationId: given.correlation_id,
    shortId: given.short_id?.slice(-8).toLowerCase(),
    lastCallStatus: given.status,
    partitionKey: given.partition_key,
    pathContains: given.path_contains,
    label: given.label,
    orderingKey: given.ordering_key,
    packId: given.pack_id,
    since: toDate(since),
    until: toDate(until),
    ...toEndFilter(given),
  };
}

/** Throws ProblemError `invalid_request` for swapped times. */
export function toEndFilter(given: z.output<z.ZodObject<typeof endFilters>>): JobFilter {
  const [endedSince, endedUntil] = [toDate(given.ended_since), toDate(given.ended_until)];
  if (endedSince && endedUntil && endedSince > endedUntil)
    throw new ProblemError('invalid_request', 'ended_since must not be later than ended_until');
  return { endedSince, endedUntil };
}

function toDate(time: string | undefined): Date | undefined {
  return time === undefined ? undefined : new Date(time);
}
