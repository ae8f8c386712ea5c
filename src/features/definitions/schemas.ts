/** Definitions as the admin API shows them: as they are written, and what the service adds for reading. */

import { z } from 'zod';
import type { Pause } from '../../engine/io/definitions/pauses.ts';
import {
  type DefinitionKind,
  givenUpstreamSchema,
  queueSchema,
  rateLimitSchema,
  upstreamSchema,
} from '../../engine/model/definitions/definitions.ts';
import { definitionName } from '../../engine/model/definitions/field-forms.ts';
import { conditionSchema, sampleCondition } from '../../http/condition-schema.ts';
import { sample } from '../../http/schemas.ts';
import { membersOfPatch, patchCredentialsSchema } from './merge-patch.ts';
import { putCredentialsSchema, shownCredentialsSchema } from './shown-credentials.ts';

const currentUpstreamSchema = upstreamSchema.omit({ reconcile: true });

const putUpstreamSchema = givenUpstreamSchema.extend({ credentials: putCredentialsSchema }).meta({
  id: 'UpstreamDefinition',
  description: 'A third-party API, or a group of its endpoints with a quota of its own',
  examples: [
    {
      base_url: 'http://127.0.0.1:4000',
      idempotency_header: 'Idempotency-Key',
      key_ttl_s: 86_400,
      allow_private_addresses: true,
      pace: 'even',
    },
  ],
});
rateLimitSchema.register(z.globalRegistry, {
  id: 'RateLimitDefinition',
  description: 'How many starts per period, over which upstreams and queues',
  examples: [{ limit: 100, per: 60, upstreams: ['practice'] }],
});
queueSchema.register(z.globalRegistry, {
  id: 'QueueDefinition',
  description: 'A named group of jobs',
  examples: [{ ordering: 'fifo' }],
});

/** Bodies by kind. */
export const putSchemas = { upstreams: putUpstreamSchema, rate_limits: rateLimitSchema, queues: queueSchema } as const;

export const patchSchemas = {
  upstreams: z.strictObject({ ...membersOfPatch(currentUpstreamSchema), credentials: patchCredentialsSchema }).meta({
    id: 'UpstreamPatch',
    description:
      'The members to change. Objects merge by member. null removes a member or restores its default, but turns `idempotency_header` and `outage` off',
    examples: [{ timeout_ms: 30_000, retry: { for_s: 3600 } }],
  }),
  rate_limits: z.strictObject(membersOfPatch(rateLimitSchema)).meta({
    id: 'RateLimitPatch',
    description: 'The members to change. null restores a default, but a `limit` of null sets no limit on starts',
    examples: [{ limit: 20 }],
  }),
  queues: z.strictObject(membersOfPatch(queueSchema)).meta({
    id: 'QueuePatch',
    description: 'The members to change. null restores a default',
    examples: [{ weight: 2 }],
  }),
} as const;

export const warningsSchema = z
  .array(z.string())
  .optional()
  .describe(
    'For people: how this change can do harm, and the cure. Only in the response to a PUT, PATCH, pause or resume',
  );

export function withWarnings<Shown extends object>(shown: Shown, warnings: readonly string[]): Shown {
  return warnings.length > 0 ? { ...shown, warnings } : shown;
}

export const cooldownSchema = z
  .object({
    partition_key: z.string().nullable().describe('null: of the whole upstream'),
    state: z.enum(['cooling', 'probing']).describe('Its state'),
    until: z.iso.datetime().describe('Until when'),
    reason: z.string().describe('Why the cooldown began'),
    status: z.number().int().nullable().describe('HTTP status of the response that caused it; null: none did'),
    header: z.string().nullable().describe('The Retry-After that was seen'),
    job_id: z
      .uuid()
      .nullable()
      .describe('The job whose response caused the cooldown; null: none, or it belongs to another tenant'),
    at: z.iso.datetime().describe('When it happened'),
  })
  .meta({
    id: 'Cooldown',
    description: 'A pause in calls after a 429 or 503',
    examples: [
      {
        partition_key: null,
        state: 'cooling',
        until: '2026-12-01T00:00:30.000Z',
        reason: 'throttled',
        status: 429,
        header: '30',
        job_id: sample.jobId,
        at: sample.at,
      },
    ],
  });

const paceSchema = z
  .object({
    partition_key: z.string().nullable().describe('null: of the whole upstream, or of the jobs without a key'),
    per_second: z.number().describe('Calls that may start in a second, in all replicas together'),
    max_in_flight: z
      .number()
      .int()
      .nullable()
      .describe(
        'Calls that may be in flight, if the API limits them. The calls are then not spread, and `per_second` is their measured rate',
      ),
    since: z.iso.datetime().describe('Since when calls are spread'),
    status: z
      .number()
      .int()
      .nullable()
      .describe('HTTP status of the refusal that last lowered the pace; null: `"pace": "even"` has set it'),
  })
  .meta({
    id: 'Pace',
    description: 'The rate at which calls are spread',
    examples: [{ partition_key: null, per_second: 18, max_in_flight: null, since: sample.at, status: 429 }],
  });

const overloadSchema = z.object({
  partition_key: paceSchema.shape.partition_key,
  max_in_flight: z.number().int().describe('Calls that may be in flight in all replicas together, without live calls'),
  call_ms: z.number().int().describe('The mean length of the recent calls'),
});

/** Who has paused something. */
export const pauseSchema = z
  .object({
    at: z.iso.datetime().describe('Since when'),
    by: z.string().nullable().describe('Name of the API key, or `config file`; null: a request without a key'),
    reason: z.string().nullable().describe('As it was given; null: none was'),
  })
  .nullable()
  .describe('Who has paused it, and why; null: it is not paused, or unknown');

export function showPause(pause: Pause | null | undefined): z.output<typeof pauseSchema> {
  return pause == null ? null : { at: pause.at.toISOString(), by: pause.by, reason: pause.reason };
}

/** The optional reason for a pause. */
export const pauseReason = z.string().min(1).max(500).nullable().optional().describe('Shown to others who look at it');
export const pauseRequestSchema = z
  .strictObject({ reason: pauseReason })
  .nullish()
  .meta({ examples: [{ reason: 'the provider is down for maintenance' }] });

/** What every stored definition has. */
export const added = {
  revision: z.number().int().describe('A config file that has a `revision` overwrites it only with a higher one'),
  updated_at: z.iso.datetime().describe('When it was last changed'),
};

export const resumeServiceSchema = z
  .strictObject({
    unfinished: z
      .enum(['check', 'send'])
      .optional()
      .describe(
        'Required if an unfinished job could take effect twice. `check`: it may have been sent since the backup, so it goes under its idempotency key, makes its lookup, or is held. `send`: no call was made since the copy, as in a planned move',
      ),
  })
  .nullish()
  .meta({ examples: [{ unfinished: 'check' }] });

/** The optional body for resuming an upstream. */
export const resumeUpstreamSchema = z
  .strictObject({
    partition_key: z
      .string()
      .min(1)
      .max(255)
      .nullable()
      .optional()
      .describe('Only this partition. null: the whole upstream'),
  })
  .nullish()
  .meta({ examples: [{ partition_key: 'acct_1' }] });

/** Answers by kind. */
export const storedSchemas = {
  upstreams: z
    .object({
      name: definitionName,
      ...currentUpstreamSchema.shape,
      key_ttl_s: upstreamSchema.shape.key_ttl_s
        .unwrap()
        .optional()
        .describe(
          'How long the API remembers a key, in seconds. Left out while it is the default, and there is no `idempotency_header`',
        ),
      rewrite_urls: z
        .boolean()
        .optional()
        .describe(
          'Links in the JSON response of a live call lead to the gateway. Left out while it is false, and `gateway` is off',
        ),
      credentials: shownCredentialsSchema,
      ...added,
      condition: conditionSchema,
      pause: pauseSchema,
      cooldowns: z
        .array(cooldownSchema)
        .describe('Current cooldowns after a 429 or 503, for the whole upstream or for a partition'),
      paces: z.array(paceSchema).describe('Current paces, for the whole upstream or for a partition, at most 1,000'),
      overloads: z
        .array(overloadSchema)
        .describe('Current limits because the API becomes slow with more calls at once, at most 1,000'),
      warnings: warningsSchema,
    })
    .meta({
      id: 'Upstream',
      description: 'A stored upstream with its cooldowns and paces',
      examples: [
        {
          name: 'practice',
          base_url: 'https://api.example.test',
          headers: { authorization: 'Bearer ${API_KEY}' },
          idempotency_header: 'Idempotency-Key',
          key_ttl_s: 86_400,
          timeout_ms: 15_000,
          idle_timeout_ms: null,
          live_streams: false,
          connect_timeout_ms: 5_000,
          retry: {
            max_attempts: null,
            base_ms: 500,
            cap_ms: 30_000,
            max_throttles: null,
            retry_after_cap_s: 86_400,
            for_s: null,
          },
          cooldown_s: null,
          success_statuses: null,
          retry_statuses: null,
          rules: [],
          on_unknown: null,
          outage: { failures: 10, within_s: 30, max_s: 86_400 },
          pace: 'auto',
          rate_headers: 'off',
          answers: { keep: 'full', max_bytes: 4_194_304, headers: [] },
          tls: null,
          proxy: true,
          gateway: false,
          rewrite_urls: false,
          routes: [],
          tenants: ['default'],
          accounts: null,
          account_secrets: [],
          paused: false,
          allow_private_addresses: false,
          credentials: null,
          revision: 0,
          updated_at: sample.at,
          condition: sampleCondition('open'),
          pause: null,
          cooldowns: [],
          paces: [],
          overloads: [],
        },
      ],
    }),
  rate_limits: z
    .object({
      name: definitionName,
      ...rateLimitSchema.shape,
      per: rateLimitSchema.shape.per
        .unwrap()
        .optional()
        .describe('Period in seconds. Left out while it is 1, and `limit` is null'),
      ...added,
      warnings: warningsSchema,
    })
    .meta({
      id: 'RateLimit',
      description: 'A rate limit as it is stored',
      examples: [
        {
          name: 'practice',
          limit: 100,
          per: 60,
          algorithm: 'sliding_window',
          burst: 0,
          slack_ms: 25,
          max_in_flight: null,
          by_partition: false,
          scope: 'fleet',
          shares_cooldown: false,
          cost_from: null,
          settle_from: null,
          live_reserve: 0,
          upstreams: ['practice'],
          queues: [],
          revision: 0,
          updated_at: sample.at,
        },
      ],
    }),
  queues: z
    .object({ name: definitionName, ...queueSchema.shape, ...added, pause: pauseSchema, warnings: warningsSchema })
    .meta({ id: 'Queue', description: 'A queue as it is stored' }),
} as const satisfies Record<DefinitionKind, z.ZodType>;

/** Read-only fields of a response. PUT ignores them, so a client can send back the result of a GET. */
export const addedMembers: ReadonlySet<string> = new Set([
  'revision',
  'updated_at',
  'condition',
  'pause',
  'cooldowns',
  'paces',
  'overloads',
  'warnings',
]);
