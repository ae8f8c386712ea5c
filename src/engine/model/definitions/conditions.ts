/**
 * The schema of the conditions with which a rule of an upstream recognises a response.
 *
 * For example, `{ "status": 200, "body": { "/error/code": "rate_limited" } }` matches a 200 whose JSON body has that
 * code. A response must meet all the conditions that are given.
 */
import { z } from 'zod';
import { jsonPointerOrRootSchema } from '../../../system/json/pointer-schemas.ts';
import { storableTextSchema } from '../../../system/storable-text.ts';

/** More than any known API needs. */
export const maxConditions = 20;

const status = z.union(
  [z.number().int().min(100).max(599), z.string().regex(/^[1-5]xx$/)],
  'must be a status such as 429, or a class such as "5xx"',
);
const wanted = storableTextSchema.max(1000);
const few = (conditions: object) => Object.keys(conditions).length <= maxConditions;
const tooMany = `must have at most ${maxConditions} members`;

const emptiness = z.strictObject({
  empty: z.boolean().describe('In place of a value: whether it is missing, null, `""`, `[]` or `{}`'),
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
  contains: wanted.min(1).optional().describe('A text in the body, in the same letter case. The body need not be JSON'),
});

export type Conditions = z.output<typeof conditionsSchema>;
export type BodyConditions = NonNullable<Conditions['body']>;
