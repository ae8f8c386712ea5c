/**
 * What an operator declares: upstreams, rate limits and queues, in one shape for the config file and the admin API.
 * Owns their fields, defaults and bounds (zod), and nothing that needs the other definitions: that is `check-definition.ts`.
 */

import { z } from 'zod';
import { jsonPointerSchema } from '../../../system/json/pointer-schemas.ts';
import { algorithmFields, algorithmNames } from '../windows/rate-window.ts';
import { accessFields } from './access-fields.ts';
import { accountOriginsSchema } from './account-origins.ts';
import { costFromSchema } from './costs.ts';
import { definitionName, maxPeriodSeconds, status } from './field-forms.ts';
import { lookupsSchema } from './lookup.ts';
import { packsSchema, pathPatternSchema } from './pack-entry.ts';
import { retryPolicySchema } from './retry-policy.ts';
import { rulesSchema } from './rule.ts';

const rateHeaderForms = ['off', 'auto', 'ietf', 'delta', 'epoch', 'openai', 'anthropic'] as const;
export type RateHeaderForm = (typeof rateHeaderForms)[number];

/** Two hours: the longest calls of known APIs take one. */
export const maxTimeoutMs = 7_200_000;
const maxConnectTimeoutMs = 900_000;
/** What one call may hold in memory. */
const maxAnswerBytes = 16_777_216;
export const int32Max = 2_147_483_647;

const headerName = z.string().regex(/^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/, 'must be a header name (RFC 9110 token)');

/** Turns null, false and `[]` into undefined, so that an unused field is neither stored nor shown. */
function unlessUnused<T>(value: T): T {
  return (value === null || value === false || (Array.isArray(value) && value.length === 0) ? undefined : value) as T;
}

const answersSchema = z.strictObject({
  keep: z
    .enum(['full', 'excerpt', 'none'])
    .default('full')
    .describe(
      '`full`: the whole response, and a success whose body breaks off has an unknown outcome. `excerpt`: the first 64 KiB. `none`: only the status',
    ),
  max_bytes: z
    .number()
    .int()
    .min(1)
    .max(maxAnswerBytes)
    .default(4_194_304)
    .describe(
      'A longer response is cut to this many bytes, and the answer has `"complete": false`. Rules read this many bytes, and at least 4 MiB, whatever `keep` says',
    ),
  headers: z
    .array(headerName)
    .max(32)
    .default([])
    .describe('Response headers to keep, in addition to those that every answer keeps'),
});

export const usualOutageFailures = 10;

const outageSchema = z
  .strictObject({
    failures: z
      .number()
      .int()
      .min(1)
      .max(1000)
      .default(usualOutageFailures)
      .describe('So many jobs must fail, with no success in between. The jobs of one ordering key count as one'),
    within_s: z.number().int().min(1).max(3600).default(30).describe('The time in which they fail, in seconds'),
    max_s: z
      .number()
      .int()
      .min(1)
      .max(maxPeriodSeconds)
      .default(86_400)
      .describe('After an outage has lasted this many seconds without a success, failed calls spend attempts again'),
    probe_path: z
      .string()
      .regex(/^\//, 'must start with /')
      .nullish()
      .describe(
        'In an outage, Sluice tests the API with a GET of this path, and so risks no job. Default: a job is the test',
      ),
  })
  .overwrite(({ probe_path, ...outage }) => (probe_path ? { ...outage, probe_path } : outage));

/** Longer than the bundle of all public certificate authorities. */
const pem = z.string().min(1).max(524_288);

const tlsSchema = z.strictObject({
  ca: pem.optional().describe('The certificate authorities to trust instead of the public ones: PEM text or `${NAME}`'),
  cert: pem.optional().describe('The client certificate: PEM text or `${NAME}`'),
  key: pem.optional().describe('The private key of the client certificate. It must be a secret: `${NAME}`'),
});

export const headersSchema = z.record(headerName, z.string().max(8192)).default({});
/** The longest `base_url` that can be newly set. Few servers take a longer request line. */
export const longestBaseUrl = 8192;
export const baseUrlSchema = z.url({ protocol: /^https?$/, error: 'must be an http or https URL' });

const insteadOfReconcile =
  'is not supported. Describe each create in "lookups" instead, such as [{"method": "POST", "path": "/orders", "key": "/reference", "get": "/orders?reference={key}", "list": "/data"}]. Also remove "on_unknown": "resend", which repeats a call without a search. Sluice then holds a call in doubt that no lookup fits, unless its repeat is safe. If the API ignores idempotency keys, "idempotency_header" must be null';

export const upstreamSchema = z.strictObject({
  base_url: baseUrlSchema.meta({
    // The format `uri` allows no braces.
    format: undefined,
    description: `An http or https URL, whose path can have a secret \`\${NAME}\`. A job's path is appended and cannot leave it. A new value has at most ${longestBaseUrl} characters`,
  }),
  headers: headersSchema.describe(
    'Sent with every call. Stored and shown as written, so write credentials as `${NAME}`. Sluice reads that environment variable at the time of the call',
  ),
  idempotency_header: headerName
    .nullable()
    .default('Idempotency-Key')
    .describe('Header that carries the key, as the API documents it; null: the API does not support idempotency keys'),
  key_format: z
    .enum(['uuid'])
    .nullable()
    .overwrite(unlessUnused)
    .optional()
    .describe(
      '`uuid`: the idempotency header has a UUID that is derived from the key, for an API that limits the form of keys. A change holds the unfinished jobs that were sent before',
    ),
  key_ttl_s: z
    .number()
    .int()
    .min(1)
    .max(315_360_000)
    .default(86_400)
    .describe(
      'How long the API remembers a key, in seconds. Required when the upstream gets an idempotency header: write 300 if the API documents no time. If it is omitted later, the stored value stays',
    ),
  timeout_ms: z
    .number()
    .int()
    .min(1)
    .max(maxTimeoutMs)
    .default(15_000)
    .describe('Time limit for the whole call, including the body, in milliseconds'),
  idle_timeout_ms: z
    .number()
    .int()
    .min(1)
    .max(maxTimeoutMs)
    .nullable()
    .default(null)
    .describe('Longest time between two bytes of a response, in milliseconds; null: no limit but `timeout_ms`'),
  live_streams: z
    .boolean()
    .default(false)
    .describe(
      'For live calls, `timeout_ms` limits the wait for the headers, and each silence unless `idle_timeout_ms` is set. A response may last for two hours',
    ),
  connect_timeout_ms: z
    .number()
    .int()
    .min(1)
    .max(maxConnectTimeoutMs)
    .default(5_000)
    .describe('Time limit for connecting, including TLS, in milliseconds'),
  retry: retryPolicySchema
    .default(() => retryPolicySchema.parse({}))
    .describe('How often, and after which waits, a call is made again'),
  cooldown_s: z
    .number()
    .min(0.1)
    .max(maxPeriodSeconds)
    .nullable()
    .default(null)
    .describe(
      'How long calls pause after a 429 or another throttle without Retry-After, in seconds; null: 0.25, doubled by each further throttle up to 60, plus up to 50 % at random',
    ),
  success_statuses: z.array(status).nullable().default(null).describe('The statuses of a success; null: any 2xx'),
  retry_statuses: z
    .array(status)
    .nullable()
    .default(null)
    .describe('Retried, even if that can double a POST without a key. null: 425, and a 408 or 5xx if that is safe'),
  rules: rulesSchema
    .default([])
    .describe('Rules that override the usual meaning of a status. The first rule that matches decides'),
  packs: packsSchema
    .overwrite(unlessUnused)
    .optional()
    .describe(
      'Bulk endpoints. Sluice joins waiting jobs for one of them into one call, and gives each job its own result',
    ),
  on_unknown: z
    .enum(['resend', 'hold'])
    .nullable()
    .default(null)
    .describe(
      'What follows a lost response: `resend` repeats the call, and `hold` waits for a person. null: hold a POST or PATCH without an idempotency header, and resend other calls',
    ),
  resend_paths: z
    .array(pathPatternSchema)
    .max(100)
    .overwrite(unlessUnused)
    .optional()
    .describe(
      'Paths at which a POST creates nothing, such as a search. If `on_unknown` is null, Sluice repeats such a POST as under `resend`. Each is a whole path without its query, and `*` matches any text within one segment',
    ),
  outage: outageSchema
    .nullable()
    .default(() => outageSchema.parse({}))
    .describe(
      `The circuit breaker: when failures (5xx, timeout, no connection) count as an outage. Sluice then stops calling until a probe succeeds, and refunds the attempts of the jobs; null: no outage detection. Default: ${JSON.stringify(outageSchema.parse({}))}`,
    ),
  lookups: lookupsSchema
    .overwrite(unlessUnused)
    .optional()
    .describe(
      'If a create may have taken effect, Sluice searches for its record instead of holding the job, and at a retry. The first entry that matches applies',
    ),
  reconcile: z
    .literal(null, insteadOfReconcile)
    .overwrite(unlessUnused)
    .optional()
    .meta({ const: undefined, deprecated: true, description: 'Has no effect, and must be null. Use `lookups`' }),
  pace: z
    .enum(['auto', 'even', 'off'])
    .default('auto')
    .describe(
      '`auto`: if the API refuses calls for which the limits had room, Sluice spreads the calls evenly, at the highest rate that the API accepts. `even`: also spreads them from the first call on, at the rate of the tightest limit of a minute or less. With both, an API that becomes slow gets fewer calls at once. `off`: only limits and cooldowns apply',
    ),
  rate_headers: z
    .enum(rateHeaderForms)
    .default('off')
    .describe('The rate-limit headers that are read from every response. A spent quota pauses calls until its reset'),
  answers: answersSchema
    .default(() => answersSchema.parse({}))
    .describe('How much of each response is stored. A response is kept as long as its job'),
  tls: tlsSchema.nullable().default(null).describe('A private certificate authority, or a client certificate'),
  proxy: z.boolean().default(true).describe('false: connect directly, also if `HTTPS_PROXY` or `HTTP_PROXY` is set'),
  gateway: z
    .boolean()
    .default(false)
    .describe('Keys with the scope `submit` may make live calls, at `/gateway/{upstream}/{path}`'),
  rewrite_urls: z
    .boolean()
    .default(false)
    .describe(
      'In the JSON response of a live call, each string that is a URL under `base_url` leads to the gateway. Required when `gateway` is turned on. If it is omitted later, the stored value stays',
    ),
  routes: z
    .array(
      z.strictObject({
        path: z
          .string()
          .max(200)
          .regex(/^\/[^?#\s]*$/, 'must start with / and have no query')
          .describe('The whole path after `base_url`, without the query. `*` matches any characters, also `/`'),
        upstream: definitionName.describe('The upstream whose limits and cooldowns apply'),
      }),
    )
    .max(500)
    .default([])
    .describe(
      'Live calls with a matching path count under the limits and cooldowns of another upstream. They keep the address, headers and credentials of this one. The first match wins',
    ),
  ...accessFields,
  account_origins: accountOriginsSchema,
  paused: z.boolean().default(false).describe('true: its jobs wait. If the field is omitted, a pause stays'),
  allow_private_addresses: z
    .boolean()
    .default(false)
    .describe('Calls may go to loopback, private, link-local and metadata addresses'),
});

/** An upstream as a PUT or the config file must give it. There, `idempotency_header` has no default. */
export const givenUpstreamSchema = upstreamSchema.extend({
  idempotency_header: upstreamSchema.shape.idempotency_header
    .unwrap()
    .describe(upstreamSchema.shape.idempotency_header.description!),
});

export const rateLimitSchema = z.strictObject({
  limit: z.int().min(0).max(int32Max).nullable().describe('Calls allowed in each period; 0 pauses; null: any number'),
  per: z
    .number()
    .int()
    .min(1)
    .max(maxPeriodSeconds)
    .default(1)
    .describe(
      'Period in seconds. Required for a new limit that is not null. If it is omitted later, the stored value stays',
    ),
  algorithm: z
    .enum(algorithmNames)
    .default('sliding_window')
    .describe('How calls are counted. docs/reference/limits.md#choose-the-algorithm compares the algorithms'),
  ...algorithmFields,
  slack_ms: z
    .number()
    .int()
    .min(0)
    .max(10_000)
    .default(25)
    .describe(
      'Safety margin for varying network delay between sending and arrival, in milliseconds. A calendar_window starts no call so near to an edge',
    ),
  max_in_flight: z
    .number()
    .int()
    .min(1)
    .max(1_000_000)
    .nullable()
    .default(null)
    .describe('The most calls that may be open at the same time, in all replicas together; null: any number'),
  live_reserve: z
    .number()
    .min(0)
    .lt(1)
    .default(0)
    .describe('The share of `limit`, `burst` and `max_in_flight` that jobs leave to live calls'),
  cost_from: costFromSchema
    .nullable()
    .default(null)
    .describe('Estimates the cost of items that name none for this limit; null: their `cost` applies'),
  settle_from: z
    .array(jsonPointerSchema)
    .min(1)
    .max(16)
    .nullable()
    .default(null)
    .describe(
      'JSON pointers into the response. The sum of these members is what the call has cost, and corrects the window',
    ),
  per_item: z
    .boolean()
    .overwrite(unlessUnused)
    .optional()
    .describe(
      'A pack costs the sum of its jobs. Default: as much as its most expensive job, unless `cost_from` is set',
    ),
  counts_throttles: z
    .boolean()
    .overwrite((counts) => (counts ? undefined : counts) as boolean)
    .optional()
    .describe('false: a call that the API has throttled as a whole gives its cost back to this limit. Default: true'),
  by_partition: z.boolean().default(false).describe('true: each partition key, or account, has its own quota'),
  scope: z
    .enum(['fleet', 'process'])
    .default('fleet')
    .describe('`fleet`: all replicas share the limit. `process`: each process keeps a token bucket of its own'),
  shares_cooldown: z.boolean().default(false).describe('true: one 429 pauses all calls under this limit'),
  upstreams: z.array(definitionName).default([]).describe('The upstreams whose calls count against this limit'),
  queues: z.array(definitionName).default([]).describe('The queues whose calls count. Name an upstream or a queue'),
});

/** A limit with the scope `process` always counts as a token bucket. */
export function algorithmOfLimit({ scope, algorithm }: Pick<RateLimit, 'scope' | 'algorithm'>): RateLimit['algorithm'] {
  return scope === 'process' ? 'token_bucket' : algorithm;
}

export const queueSchema = z.strictObject({
  paused: z.boolean().default(false).describe('true: its jobs wait. If the field is omitted, a pause stays'),
  ordering: z
    .enum(['none', 'fifo'])
    .default('none')
    .describe('`fifo`: for each upstream and account, one call at a time, in order. A held job blocks later ones'),
  reserved_slots: z
    .number()
    .int()
    .min(0)
    .max(10_000)
    .default(0)
    .describe('Worker slots of each process that only this queue may use'),
  weight: z
    .number()
    .gt(0)
    .max(1000)
    .default(1)
    .describe('Its share of the unreserved slots and of a full rate limit, relative to other busy queues'),
});

export type Upstream = z.output<typeof upstreamSchema>;
export type RateLimit = z.output<typeof rateLimitSchema>;
export type Queue = z.output<typeof queueSchema>;

/** The three kinds, as paths of the admin API and members of the config file name them. */
export type DefinitionKind = 'upstreams' | 'rate_limits' | 'queues';

export interface DefinitionOf {
  upstreams: Upstream;
  rate_limits: RateLimit;
  queues: Queue;
}

/** The names of the kinds in messages. */
export const kindWords: Readonly<Record<DefinitionKind, string>> = {
  upstreams: 'upstream',
  rate_limits: 'rate limit',
  queues: 'queue',
};

/** Whether two values of `base_url` lead to the same address. */
export function isSameAddress(a: string, b: string): boolean {
  return normalAddress(a) === normalAddress(b);
}

export function normalAddress(baseUrl: string): string {
  // Removes slashes at the end of the path.
  return new URL(baseUrl).href.replace(/\/+(?=\?|$)/, '');
}
