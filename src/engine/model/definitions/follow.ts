/**
 * The schema of a rule's `follow`, for an API that accepts a call and does the work later.
 *
 * For example, a POST gets a 202 with `{"taskUid": 7}`. Under `"get": "/tasks/{/taskUid}"`, Sluice then polls
 * `/tasks/7`. The `rules` say which response ends the job, as in `{ "body": { "/status": "succeeded" }, "then":
 * "success" }`.
 */
import { z } from 'zod';
import { pathProblem } from '../../../system/request/request-rules.ts';
import { storableTextSchema } from '../../../system/storable-text.ts';
import { conditionsSchema } from './conditions.ts';

/** `{/pointer}` or `{header:name}`. */
export const valuePattern = /\{(\/[^{}]*|header:[\w.-]+)\}/g;

/**
 * Whether `get` is one placeholder and nothing else, as in `{header:location}`. The value is then a whole URL. Any
 * other `get` is a path.
 */
export function isOnlyValue(get: string): boolean {
  return get.match(valuePattern)?.[0] === get;
}

function problemOf(get: string): string | null {
  if (isOnlyValue(get)) return null;
  const example = get.replace(valuePattern, '1');
  if (example !== get && !/[{}]/.test(example)) return pathProblem(example);
  return 'must name the operation with values of the response, as in "/tasks/{/taskUid}" or "{header:location}"';
}

const endingSchema = z.enum(['success', 'fail', 'hold', 'retry']);

export const followSchema = z.strictObject({
  get: storableTextSchema
    .max(2000)
    .superRefine((get, context) => {
      const message = problemOf(get);
      if (message !== null) context.addIssue({ code: 'custom', message });
    })
    .describe(
      'The path of the operation. `{/pointer}` and `{header:name}` are values of the accepting response. One such value alone is a URL, which must lie under `base_url`',
    ),
  every_s: z
    .number()
    .min(0.01)
    .max(86_400)
    .default(1)
    .describe(
      'The shortest pause between two polls. Otherwise, it is a quarter of the age of the operation, up to five minutes',
    ),
  for_s: z
    .number()
    .positive()
    .max(2_592_000)
    .default(3600)
    .describe('If a poll after so many seconds does not decide, the job is held'),
  rules: z
    .array(
      z.strictObject({
        ...conditionsSchema.shape,
        then: endingSchema.describe(
          'How the operation has ended. `retry`: it has applied nothing, so the call spends an attempt and is made again',
        ),
      }),
    )
    .max(50)
    .refine((rules) => rules.some(({ then }) => then === 'success'), 'must have a rule with "then": "success"')
    .describe(
      'The first rule that matches a poll decides. Without `status`, it matches only a 2xx. If none matches, Sluice polls again',
    ),
});

export type Follow = z.output<typeof followSchema>;
export type Ending = z.output<typeof endingSchema>;
