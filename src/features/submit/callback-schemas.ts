/** The callback that a batch asks for, and the bodies that Sluice sends. */

import { z } from 'zod';
import { definitionName } from '../../engine/model/definitions/field-forms.ts';
import { callbackEvents } from '../../engine/model/jobs/callback.ts';
import { count, sample } from '../../http/schemas.ts';
import { rightForm } from '../../system/json/schema-issues.ts';
import { maxFieldLength } from '../../system/request/request-rules.ts';
import { batchProgressSchema } from '../batches/schemas.ts';

export const callbackSchema = z.strictObject(
  {
    upstream: definitionName.describe('The upstream to call'),
    path: z.string().max(maxFieldLength).describe('Starts with `/`, appended to the base URL of the upstream'),
    events: z
      .array(z.enum(callbackEvents))
      .min(1)
      .max(callbackEvents.length)
      .optional()
      .describe(
        '`ended`: the batch is completed or cancelled. `ended_again`: it has ended again after a retry. `needs_action`: jobs have begun to wait for a person, or only failing jobs are left. Default: `["ended"]`',
      ),
  },
  {
    error: rightForm('{"upstream": "my-app", "path": "/done"}, where the upstream has the address of your application'),
  },
);

const { batch_id, status, created_at, completed_at, correlation_id, counts, jobs } = batchProgressSchema.shape;
const tenant = z.string().optional().describe('The tenant of the batch; absent: the tenant `default`');
const batch = { batch_id, tenant, status, created_at, completed_at, correlation_id, counts, jobs };
const example = {
  batch_id: sample.batchId,
  created_at: sample.at,
  correlation_id: 'import-7',
  counts: { total: 2, accepted: 2, duplicate: 0, conflict: 0, rejected: 0 },
};
const noJobs = { scheduled: 0, ready: 0, running: 0, succeeded: 0, failed: 0, held: 0, cancelled: 0, expired: 0 };

const ended = { ...batch, suspects: batchProgressSchema.shape.suspects };
const endedExample = {
  ...example,
  status: 'completed',
  completed_at: sample.at,
  jobs: { ...noJobs, succeeded: 2 },
  suspects: 0,
} as const;

export const endedCallbackSchema = z.object({ event: z.literal('ended').describe('Why Sluice calls'), ...ended }).meta({
  id: 'EndedCallback',
  description: 'The body of the callback for a batch that is completed or cancelled',
  examples: [{ event: 'ended', ...endedExample }],
});

export const endedAgainCallbackSchema = z
  .object({ event: z.literal('ended_again').describe('Why Sluice calls'), ...ended })
  .meta({
    id: 'EndedAgainCallback',
    description: 'The body of the callback for a batch that has ended again after a retry',
    examples: [{ event: 'ended_again', ...endedExample }],
  });

const causeSchema = z.object({
  cause: z
    .enum(['stopped', 'needs_consent', 'held', 'failing'])
    .describe(
      '`stopped`: the API refuses the calls of a lane. `needs_consent`: the token endpoint has refused the grant or the credentials. `held`: a person must retry or dismiss jobs. `failing`: only failing jobs are left, which Sluice keeps trying',
    ),
  upstream: z.string().describe('The upstream of the jobs'),
  reason: z.string().nullable().describe('The `reason` of the held jobs; null: another cause'),
  status: z.number().int().nullable().describe('HTTP status of the refusal; null: there is none'),
  message: z.string().nullable().describe('The text of the newest refusal; null: there is none'),
  accounts: z
    .array(z.string())
    .describe('The partition keys of the waiting jobs, the new ones first. A long list is cut; see `account_count`'),
  new_accounts: z
    .array(z.string())
    .describe(
      'The accounts that began to wait since a callback last named them. Later callbacks name any that did not fit',
    ),
  account_count: count.describe('How many accounts wait for this cause. Jobs without a partition key have no account'),
});

export const needsActionCallbackSchema = z
  .object({
    event: z.literal('needs_action').describe('Why Sluice calls'),
    ...batch,
    causes: z.array(causeSchema).describe('Why jobs of the batch wait for a person now, the new causes first'),
  })
  .meta({
    id: 'NeedsActionCallback',
    description: 'The body of the callback for a batch whose jobs have begun to wait for a person',
    examples: [
      {
        event: 'needs_action',
        ...example,
        status: 'processing',
        completed_at: null,
        jobs: { ...noJobs, ready: 1, succeeded: 1 },
        causes: [
          {
            cause: 'needs_consent',
            upstream: 'shops',
            reason: null,
            status: 400,
            message: 'invalid_grant',
            accounts: ['shop-1'],
            new_accounts: ['shop-1'],
            account_count: 1,
          },
        ],
      },
    ],
  });

export type EndedCallback = z.output<typeof endedCallbackSchema>;
export type EndedAgainCallback = z.output<typeof endedAgainCallbackSchema>;
export type NeedsActionCallback = z.output<typeof needsActionCallbackSchema>;
export type ActionCause = z.output<typeof causeSchema>;
