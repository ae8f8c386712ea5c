/**
 * The body of a submission. Items are checked separately from the envelope (`read-submission.ts`): an invalid item is
 * rejected alone, but an invalid envelope fails the whole request.
 */
import { z } from 'zod';
import { keyIssue } from '../../engine/decisions/items/idempotency.ts';
import { maxItems } from '../../engine/decisions/items/submission.ts';
import { maxTimeoutMs } from '../../engine/model/definitions/definitions.ts';
import { definitionName } from '../../engine/model/definitions/field-forms.ts';
import { sentTime } from '../../http/schemas.ts';
import { labelIssue, maxLabelLength } from '../../system/request/item-label.ts';
import { maxFieldLength, maxKeyLength } from '../../system/request/request-rules.ts';
import { callbackSchema } from './callback-schemas.ts';
import { maxMetadataBytes } from './item-metadata.ts';

const int32Max = 2_147_483_647;

/** The rules of keys, for other names that a client gives. */
const name = z
  .string()
  .refine((text) => keyIssue(text) === null, {
    error: ({ input }) => keyIssue(String(input)) ?? 'is not valid',
  })
  .describe(
    `1 to ${maxKeyLength} Unicode code points; no control characters, no lone surrogates, no white space at the ends`,
  );

/** A range of years that both PostgreSQL and RFC 3339 support. */
const firstInstant = Date.UTC(1970, 0, 1);
const lastInstant = Date.UTC(9999, 11, 31);
const sentInstant = sentTime.refine((text) => Date.parse(text) >= firstInstant && Date.parse(text) <= lastInstant, {
  error: 'must be in the years 1970 to 9999',
});

export const itemSchema = z.strictObject({
  idempotency_key: z
    .string()
    .nullable()
    .optional()
    .describe(
      `Identifies the call within the tenant: 1 to ${maxKeyLength} Unicode code points, no control characters, no ` +
        'lone surrogates, no white space at the ends; compared code point by code point. Required unless the batch ' +
        'has `derive_keys`',
    ),
  label: z
    .string()
    .refine((text) => labelIssue(text) === null, { error: ({ input }) => labelIssue(String(input)) ?? 'is not valid' })
    .meta({ maxLength: maxLabelLength })
    .nullable()
    .optional()
    .describe(
      `What people call the item, such as \`row 17: ada@example.com\`: at most ${maxLabelLength} Unicode code ` +
        'points, no U+0000, no lone surrogates. It is shown with the item and its job. It is not sent, and does not ' +
        'count when items, batches or lines are compared',
    ),
  metadata: z
    .record(z.string(), z.unknown())
    .nullable()
    .optional()
    .describe(
      `A JSON object of up to ${maxMetadataBytes} bytes, which comes back with the job, ` +
        'its answer and its results. It is not sent, and does not count when items are compared',
    ),
  upstream: definitionName.optional().describe('The upstream to call; required here or in `defaults`'),
  method: z.enum(['GET', 'POST', 'PUT', 'PATCH', 'DELETE']).optional().describe('The HTTP method. Default: POST'),
  path: z
    .string()
    .max(maxFieldLength)
    .optional()
    .describe(
      'Starts with `/`, may carry a query; appended to the base URL of the upstream. Required here or in `defaults`',
    ),
  headers: z
    .record(z.string(), z.string().max(maxFieldLength))
    .optional()
    .describe(
      'Headers of the call. They are not merged with `defaults.headers`, and the item is rejected if it omits one of those. ' +
        "Not allowed: connection headers, `host`, `content-length`, `Sluice-*` and the upstream's idempotency header",
    ),
  body: z
    .unknown()
    .optional()
    .describe(
      'Any JSON. It is sent as it was written, without the white space between tokens. If the `content-type` of ' +
        'the item or its upstream is `application/x-www-form-urlencoded` or `multipart/form-data`, it is sent as ' +
        'such a form. Under another type than JSON or a form, a string is rejected: use `body_text`. No body and `null` differ',
    ),
  body_text: z
    .string()
    .optional()
    .describe('Instead of `body`: sent byte for byte as UTF-8, with the `content-type` of `headers`'),
  body_base64: z
    .string()
    .optional()
    .describe('Instead of `body`: bytes in base64, sent with the `content-type` of `headers`'),
  queue: definitionName.optional().describe('The queue in which the job waits. Default: the queue of the batch'),
  partition_key: name
    .nullable()
    .optional()
    .describe(
      'The account of the call. It selects the stored host and credentials, and limits with `by_partition` count it apart',
    ),
  ordering_key: name
    .nullable()
    .optional()
    .describe(
      'The record that the call changes. Jobs with the same upstream, partition key and ordering key run one at a ' +
        'time, in order of acceptance. Not allowed in a fifo queue. With a `run_at` in the future, it needs ' +
        '`supersede`',
    ),
  supersede: z
    .boolean()
    .nullable()
    .optional()
    .describe(
      'true: the item carries the whole new value, so it is safe to repeat. It cancels the job directly before it, ' +
        'if that job waits and has `supersede` and the same queue, method, path and headers. The item starts at its ' +
        'own `run_at`, so it can move a scheduled call. Needs `ordering_key` and its own `idempotency_key`, and excludes `expires_at`',
    ),
  priority: z
    .number()
    .int()
    .min(-32_768)
    .max(32_767)
    .optional()
    .describe('Higher first among the jobs of one queue, upstream and account. Not in a fifo queue. Default: 0'),
  run_at: sentInstant
    .nullable()
    .optional()
    .describe('The earliest start. A time in the past means now and does not move the job ahead of others'),
  expires_at: sentInstant.nullable().optional().describe('The latest start. A job that still waits then expires'),
  cost: z
    .number()
    .int()
    .min(1)
    .max(int32Max)
    .optional()
    .describe('How many calls this one counts as, in each rate limit that covers it. Default: 1'),
  costs: z
    .record(definitionName, z.number().int().min(1).max(int32Max))
    .refine((costs) => Object.keys(costs).length <= 32, 'must name at most 32 rate limits')
    .optional()
    .describe(
      'Cost for each rate limit, such as `{ "tokens": 1800 }`. Other limits use their own estimate (`cost_from`), ' +
        'or `cost` if they have none. Replaces all `costs` of `defaults`',
    ),
  max_attempts: z.int().min(1).max(1000).nullish().describe("The job fails after so many. Default: the upstream's"),
  timeout_ms: z
    .number()
    .int()
    .min(1)
    .max(maxTimeoutMs)
    .nullable()
    .optional()
    .describe(
      "Time limit for one call, in milliseconds. A timeout under a tenth of the upstream's never counts as an outage. Default: the upstream's",
    ),
  payload_version: z
    .string()
    .regex(/^[\x21-\x7e](?:[\x20-\x7e]{0,253}[\x21-\x7e])?$/, 'must be 1 to 255 visible ASCII characters')
    .nullable()
    .optional()
    .describe('Your own version of the body, 1 to 255 ASCII characters. Sent as `Sluice-Payload-Version`'),
  replaces: name
    .nullable()
    .optional()
    .describe(
      'The key of an earlier job that this item corrects. When the item is accepted, that job is cancelled or ' +
        'dismissed and is never sent again. If it runs, has succeeded or was replaced already, the item is rejected ' +
        'with `cannot_replace`. If the earlier call may have had its effect, the new job is `held`',
    ),
  duplicate_of: z
    .uuid()
    .optional()
    .describe(
      'The id of an earlier job with this `idempotency_key`. The item is a duplicate of that job, ' +
        'even if the key is forgotten or the request differs. It never makes a job: without that job, it is rejected',
    ),
});

export type SentItem = z.output<typeof itemSchema>;

const defaultsSchema = itemSchema.omit({
  idempotency_key: true,
  label: true,
  metadata: true,
  replaces: true,
  duplicate_of: true,
});

export type SentDefaults = z.output<typeof defaultsSchema>;

/** The batch, with its items unchecked. */
export const envelopeSchema = z.strictObject({
  queue: definitionName.optional().describe('The queue of items that name none. Default: `default`'),
  name: name.nullable().optional().describe('What people call the batch, such as the name of its file'),
  correlation_id: name.nullable().optional().describe('Your own id, stored with the batch and its jobs'),
  derive_keys: z
    .union([z.boolean(), z.literal('with_partition')], { error: 'must be true, false or "with_partition"' })
    .optional()
    .describe(
      'true: an item without a key gets `sluice-` and a hash of its request. `with_partition`: ' +
        'the hash also covers its `partition_key`, so the same request for two accounts is two jobs. Default: false',
    ),
  callback: callbackSchema
    .nullable()
    .optional()
    .describe(
      'Reports on the batch with a POST for each event, signed as in Standard Webhooks. Needs `SLUICE_CALLBACK_SECRET`',
    ),
  defaults: defaultsSchema.optional().describe('Fills what an item leaves out, field by field'),
  items: z.array(z.unknown()),
});

/** For the OpenAPI document: the items are not checked as one. */
export const batchSchema = envelopeSchema
  .extend({
    items: z
      .array(itemSchema)
      .min(1)
      .max(maxItems)
      .describe('Each gets its own verdict; an invalid item does not affect the others'),
  })
  .meta({
    id: 'Batch',
    description: 'A batch of calls to make',
    examples: [
      {
        correlation_id: 'import-7',
        defaults: { upstream: 'practice', method: 'POST', path: '/charges' },
        items: [
          { idempotency_key: 'ord-1', body: { amount: 5 } },
          { idempotency_key: 'ord-2', body: { amount: 7 } },
        ],
      },
    ],
  });

/** One line of a stream. */
export const streamLineSchema = itemSchema.meta({
  id: 'StreamLine',
  description: 'One item per line, each at most 16 MiB, any number of them; blank lines are ignored',
  examples: [{ idempotency_key: 'ord-3', upstream: 'practice', path: '/charges', body: { amount: 9 } }],
});
