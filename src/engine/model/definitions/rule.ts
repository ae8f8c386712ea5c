/** A rule of an upstream: conditions on a response, and what a response means that meets them. */
import { z } from 'zod';
import { jsonPointerOrRootSchema, jsonPointerSchema } from '../../../system/json/pointer-schemas.ts';
import { storableTextSchema } from '../../../system/storable-text.ts';

/** More than any known API needs. */
const maxConditions = 20;

const status = z.union(
  [z.number().int().min(100).max(599), z.string().regex(/^[1-5]xx$/)],
  'must be a status such as 429, or a class such as "5xx"',
);
const wanted = storableTextSchema.max(1000);
const few = (conditions: object) => Object.keys(conditions).length <= maxConditions;
const tooMany = `must have at most ${maxConditions} members`;

const emptiness = z.strictObject({
  empty: z.boolean().describe('Whether the value is missing, null, `""`, `[]` or `{}`'),
});

export const conditionsSchema = z.strictObject({
  status: z
    .union([status, z.array(status).min(1).max(100)], 'must be a status such as 429, a class such as "5xx", or a list')
    .optional()
    .describe('A status, a class such as `"5xx"`, or a list of them'),
  header: z
    .record(storableTextSchema.min(1).max(200), wanted)
    .refine(few, tooMany)
    .optional()
    .describe('Values by header name. `*` at the end of a value matches any remainder'),
  body: z
    .record(
      jsonPointerOrRootSchema,
      z.union(
        [wanted, z.number(), z.boolean(), z.null(), emptiness],
        'must be a text, a number, a boolean, null, { "empty": true } or { "empty": false }',
      ),
    )
    .refine(few, tooMany)
    .optional()
    .describe(
      'Values by JSON pointer, in which a segment `*` matches any member or index. The pointer `""` is the whole body. `*` at the end of a text matches any remainder',
    ),
  contains: wanted
    .min(1)
    .optional()
    .describe('A text that the first MiB of the body has, in the same letter case. The body need not be JSON'),
});

export type Conditions = z.output<typeof conditionsSchema>;
export type BodyConditions = NonNullable<Conditions['body']>;

/** What a response does to its job. */
export const meanings = ['success', 'fail', 'retry', 'unavailable', 'throttle', 'stop', 'hold'] as const;
export type Meaning = (typeof meanings)[number];

/** More than any known API needs. Each call is compared with all of them. */
const maxRules = 50;
/** 31 days. */
const longestWaitSeconds = 2_678_400;
export const ruleSchema = z
  .strictObject({
    ...conditionsSchema.shape,
    then: z
      .enum(meanings)
      .describe(
        'What a response that meets all conditions means. `unavailable`: the API is down, and has not handled the call',
      ),
    retry_after: z
      .union(
        [z.number().min(0).max(longestWaitSeconds), jsonPointerSchema],
        'must be a number of seconds or a JSON pointer',
      )
      .optional()
      .describe(
        'For `throttle`, `retry` and `unavailable`: how long to wait, in seconds, or where the response says it, in seconds or with a unit such as `5s`',
      ),
    retry_after_ms: z
      .union(
        [
          z
            .number()
            .min(0)
            .max(longestWaitSeconds * 1000),
          jsonPointerSchema,
        ],
        'must be a number of milliseconds or a JSON pointer',
      )
      .optional()
      .describe('Like `retry_after`, in milliseconds. If it gives a wait, `retry_after` is not used'),
    probe_s: z
      .int()
      .min(1)
      .max(900)
      .optional()
      .describe('For `stop`: the seconds until one job tries again. The wait then doubles. Default: wait for a person'),
  })
  .refine(({ then, probe_s }) => then === 'stop' || probe_s === undefined, {
    path: ['probe_s'],
    message: 'is allowed only with "then": "stop"',
  });

export const rulesSchema = z.array(ruleSchema).max(maxRules);
export type Rule = z.output<typeof ruleSchema>;
