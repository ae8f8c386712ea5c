/** Rate windows as the admin API shows them, and the request bodies of the manual controls. */

import { z } from 'zod';
import { algorithmNames } from '../../engine/model/windows/rate-window.ts';
import { conditionSchema, sampleCondition } from '../../http/condition-schema.ts';
import { cooldownSchema, pauseReason, pauseSchema, warningsSchema } from '../definitions/schemas.ts';

const partitionKey = z.string().min(1).max(255);

const windowCooldownSchema = cooldownSchema.omit({ partition_key: true, state: true });

export const rateWindowSchema = z
  .object({
    limit: z.string().describe('Name of the rate limit'),
    partition_key: z.string().nullable().describe('A label for counting quota, such as an account; null: none'),
    state: z
      .enum(['open', 'exhausted', 'cooling', 'probing', 'paused'])
      .describe(
        'exhausted: no room now; cooling: it, or every upstream it covers, is closed until a time; probing: ' +
          'the rate is coming back after that; paused: by an operator, or limit 0',
      ),
    condition: conditionSchema,
    algorithm: z
      .enum(algorithmNames)
      .describe('How starts are counted. docs/reference/limits.md#choose-the-algorithm compares the algorithms'),
    capacity: z.number().int().nullable().describe('The limit, or the size of the bucket; null: no start limit'),
    per: z.number().int().describe('Seconds'),
    used: z.number().int().describe('Cost that counts now'),
    remaining: z.number().int().nullable().describe('Cost that would be admitted now'),
    window_started_at: z.iso.datetime().nullable().describe('Start of the current fixed window'),
    resets_at: z.iso.datetime().nullable().describe('When room next grows; null while nothing is used'),
    in_flight: z.number().int().describe('Leased calls of the jobs it covers'),
    cooldown_until: z.iso.datetime().nullable().describe('Until when it is closed; null: it is not'),
    cooldown: windowCooldownSchema.nullable().describe('Why it is closed; null: it is not'),
    waiting_jobs: z.number().int().describe('Jobs that are due under it'),
    permit_ms: z.number().describe('How soon a counted call must leave, in milliseconds'),
    pause: pauseSchema,
    history: z
      .object({
        from: z.iso.datetime().describe('When the first step began'),
        step_ms: z.number().describe('Length of a step'),
        starts: z.array(z.number().int()).describe('Cost that was admitted in each of the 100 steps of one period'),
      })
      .nullish()
      .describe('The last period, step by step. Present only when you read a single window of a `sliding_window`'),
    warnings: warningsSchema,
  })
  .meta({
    id: 'RateWindow',
    description: 'Live state of a rate limit, or of one of its partitions',
    examples: [
      {
        limit: 'practice',
        partition_key: null,
        state: 'open',
        condition: sampleCondition('open'),
        algorithm: 'sliding_window',
        capacity: 100,
        per: 60,
        used: 37,
        remaining: 63,
        window_started_at: null,
        resets_at: '2026-12-01T00:00:12.500Z',
        in_flight: 3,
        cooldown_until: null,
        cooldown: null,
        waiting_jobs: 812,
        permit_ms: 40,
        pause: null,
      },
    ],
  });

export type RateWindow = z.input<typeof rateWindowSchema>;

export const rateWindowAuditSchema = z
  .object({
    limit: z.string().describe('Name of the rate limit'),
    partition_key: z.string().nullable().describe('A label for counting quota, such as an account; null: none'),
    per: z.number().int().describe('Seconds'),
    max_starts: z
      .number()
      .int()
      .describe('Largest cost of starts in any interval of one period; their number where each costs 1'),
    at: z.iso.datetime().nullable().describe('Start of the fullest interval; null: nothing was started'),
    bound: z
      .number()
      .int()
      .nullable()
      .describe('Most that the algorithm allows in any interval of one period, wherever it lies'),
    since: z.iso.datetime().describe('Start of the audited time range'),
  })
  .meta({
    id: 'RateWindowAudit',
    description: 'The most starts in any period, from the send times on record',
    examples: [
      {
        limit: 'practice',
        partition_key: null,
        per: 60,
        max_starts: 100,
        at: '2026-11-30T23:31:07.250Z',
        bound: 100,
        since: '2026-11-30T23:00:00.000Z',
      },
    ],
  });

const target = z.strictObject({
  partition_key: partitionKey.nullable().optional().describe('Selects one window of a partitioned limit'),
});

export const windowTargetSchema = target.nullish().meta({ examples: [{ partition_key: 'acct_1' }] });

export const windowPauseSchema = target
  .extend({ reason: pauseReason })
  .nullish()
  .meta({ examples: [{ partition_key: 'acct_1', reason: 'the provider is down for maintenance' }] });

export const windowCooldownRequestSchema = z
  .strictObject({
    seconds: z.number().positive().max(2_678_400).describe('From now on; an earlier cooldown is never shortened'),
    reason: z
      .string()
      .min(1)
      .max(500)
      .default('closed by an operator')
      .describe('Shown to others who look at the window'),
    partition_key: partitionKey
      .nullable()
      .optional()
      .describe('Selects one window of a partitioned limit. Default: all windows'),
  })
  .meta({ examples: [{ seconds: 30, reason: 'the provider asked us to' }] });

export const partitionParameter = partitionKey.optional().describe('Selects one window of a partitioned limit');
export const limitParameter = z.object({ limit: z.string().describe('Name of a rate limit') });
