/** The responses to a submission: for a JSON batch, for a dry run, and for a stream. */
import { z } from 'zod';
import { issueSchema, problemSchema } from '../../http/problem-details.ts';
import { instant, jobState, keySource, sample } from '../../http/schemas.ts';
import { batchProgressSchema, countsSchema, etaSchema, ignoredSchema, verdict } from '../batches/schemas.ts';

const verdictSchema = z.object({
  index: z.number().int().describe('Position in the batch, from 0'),
  idempotency_key: z.string().nullable().describe('null: none, or not a legal one'),
  key_source: keySource.optional(),
  verdict: verdict.describe(
    '`accepted`: durable, will run. `duplicate`: the key was already used for the same request. ' +
      '`conflict`: the key was already used for a different request. `rejected`: see `errors`',
  ),
  job_id: z.uuid().optional().describe('Id of the new job, or of the existing job with this key'),
  job_state: jobState.optional().describe('State of that job when this was answered'),
  needs_retry: z
    .literal(true)
    .optional()
    .describe(
      'The existing job ended as failed, cancelled or expired; it does not run again by itself. ' +
        'Absent if it is overtaken, superseded or replaced',
    ),
  in_doubt: z
    .literal(true)
    .optional()
    .describe('With `needs_retry`: a call of that job may have taken effect, so a retry can repeat it'),
  dismissed: z.literal(true).optional().describe('With `needs_retry`: a person has dismissed that job'),
  ignored: ignoredSchema,
  errors: z.array(issueSchema).optional().describe('The errors; empty or absent if there are none'),
});

const warnings = z
  .array(z.string())
  .optional()
  .describe(
    'For people: a duplicate may need its own call, as after a change of `base_url`; an accepted item may apply a call twice, as after its key has expired; or an upstream or account overrides a header of an item. Absent if there are none',
  );

const verdictExample = {
  index: 0,
  idempotency_key: 'ord-1',
  key_source: 'given',
  verdict: 'accepted',
  job_id: sample.jobId,
  job_state: 'ready',
};

const conflictExample = {
  ...verdictExample,
  index: 1,
  verdict: 'conflict',
  job_state: undefined,
  errors: [
    {
      pointer: '/items/1/idempotency_key',
      code: 'idempotency_key_reused',
      message: 'the key was already used for a different request',
    },
  ],
};

export const batchAnswerSchema = z
  .object({
    batch_id: z.uuid().describe('Id of the batch'),
    status: z
      .enum(['processing', 'completed'])
      .describe(
        '`completed`: the batch has no unfinished job, for example because all items were rejected; ' +
          '`counts` has the verdicts',
      ),
    created_at: instant.describe('When it was stored'),
    correlation_id: z.string().nullable().describe('As given with the batch; null: none was'),
    replayed: z
      .boolean()
      .describe('The request was sent before under the same Idempotency-Key; this is the first answer again'),
    counts: countsSchema,
    warnings,
    items: z.array(verdictSchema).describe('In the order of the items sent'),
  })
  .meta({
    id: 'BatchAnswer',
    description: 'One verdict per item, in order',
    examples: [
      {
        batch_id: sample.batchId,
        status: 'processing',
        created_at: sample.at,
        correlation_id: 'import-7',
        replayed: false,
        counts: { total: 2, accepted: 1, duplicate: 0, conflict: 1, rejected: 0 },
        items: [verdictExample, conflictExample],
      },
    ],
  });

export type BatchAnswer = z.output<typeof batchAnswerSchema>;

/** `?dry_run=true`: what would become of the batch. */
export const dryRunAnswerSchema = batchAnswerSchema
  .extend({
    dry_run: z.literal(true).describe('Nothing was stored'),
    // openapi-fetch drops a member whose only type is null, and orval 7 cannot compile a constant null.
    batch_id: z.null().meta({ description: 'There is none: nothing was stored', type: ['string', 'null'] }),
    replayed: z.literal(false).describe('A dry run is never a replay'),
    eta: etaSchema.nullable().describe('When the batch would end if it were submitted now'),
    packing: z
      .object({
        jobs: z.int().describe('Accepted items whose upstream has `packs`, outside FIFO queues'),
        calls: z
          .int()
          .describe(
            'The calls that they make if they all wait together. Splits, and windows that count items, can add calls',
          ),
        costs: z.record(z.string(), z.int()).describe('What these calls cost, by rate limit'),
      })
      .optional()
      .describe('The calls of the items that may go in packs. Absent: there are no such items'),
    items: z
      .array(
        verdictSchema.extend({
          job_id: z
            .uuid()
            .nullable()
            .optional()
            .describe('Id of the existing job with this key; null if this batch would create the job'),
        }),
      )
      .describe('In the order of the items sent'),
  })
  .meta({ id: 'DryRunAnswer', description: 'The verdicts that a batch would get, and when it would be done' });

export type DryRunAnswer = z.output<typeof dryRunAnswerSchema>;

/**
 * openapi-fetch types a response as the union of all its media types, so `batch_id` compiles only if a line has it too.
 * No value fits this schema.
 */
const noBatchId = {
  batch_id: z
    .never()
    .optional()
    .meta({ description: 'Never sent. A stream has it in `Sluice-Batch-Id`', type: 'string' }),
};

/** A line of the answer to a stream: a verdict for each line in order, then one that ends it. */
export const streamAnswerSchema = z
  .union([
    verdictSchema.extend({
      replayed: z.literal(true).optional().describe('The line was stored before; this is its first verdict again'),
      ...noBatchId,
    }),
    z.object({
      summary: batchProgressSchema.describe('The last line of a stream that is complete'),
      warnings,
      ...noBatchId,
    }),
    z.object({
      error: problemSchema.describe('The last line of a stream that failed; send the stream again to resume it'),
      ...noBatchId,
    }),
  ])
  .meta({ id: 'StreamAnswer', description: 'One line of the answer', examples: [verdictExample] });
