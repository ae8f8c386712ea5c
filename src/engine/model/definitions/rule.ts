/**
 * The schema of an entry in an upstream's `rules`. A rule says what a response means if its status alone would mislead.
 * For example, `{ "status": 200, "body": { "/error": "rate_limited" }, "then": "throttle" }` treats such a 200 like a
 * 429.
 */
import { z } from 'zod';
import { jsonPointerSchema } from '../../../system/json/pointer-schemas.ts';
import { type Conditions, conditionsSchema } from './conditions.ts';
import { followSchema } from './follow.ts';

/** What a response does to its job. */
export const meanings = ['success', 'fail', 'retry', 'unavailable', 'throttle', 'stop', 'hold'] as const;
export type Meaning = (typeof meanings)[number];

/** More than any known API needs. Each call is compared with all of them. */
const maxRules = 50;
/** 31 days. */
const longestWaitSeconds = 2_678_400;
/** Rules also apply to requests through Sluice's gateway, which can have more methods than a job. */
const method = z.enum(['GET', 'POST', 'PUT', 'PATCH', 'DELETE', 'HEAD', 'OPTIONS']);

export const ruleSchema = z
  .strictObject({
    method: z
      .union([method, z.array(method).min(1).max(20)], `must be one of ${method.options.join(', ')}, or a list of them`)
      .optional()
      .describe('The method of the request, or a list of methods. A lookup, a poll and `probe_path` use GET'),
    ...conditionsSchema.shape,
    then: z
      .enum([...meanings, 'follow'])
      .describe(
        'What a response that meets all conditions means. `unavailable`: the API is down, and has not handled the call. `follow`: the API has accepted the call, and does the work later',
      ),
    follow: followSchema
      .optional()
      .describe('For `follow`: how to ask for the result. Without `status`, such a rule matches only a 2xx'),
    retry_after: z
      .union(
        [z.number().min(0).max(longestWaitSeconds), jsonPointerSchema],
        'must be a number of seconds or a JSON pointer',
      )
      .optional()
      .describe(
        'For `throttle`, `retry` and `unavailable`: how long to wait, in seconds, or a JSON pointer to the wait in the response, in seconds or with a unit such as `5s`',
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
      .describe('As `retry_after`, but in milliseconds. If it gives a wait, `retry_after` is not used'),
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
  })
  .refine(({ then, follow }) => (then === 'follow') === (follow !== undefined), {
    path: ['follow'],
    message: 'is needed with "then": "follow", and allowed only there',
  });

export const rulesSchema = z.array(ruleSchema).max(maxRules);
export type Rule = z.output<typeof ruleSchema>;

/** Returns only the rule's conditions on the response. The round trip through JSON drops the undefined ones. */
export function conditionsOf({ status, header, body, contains }: Rule): Conditions {
  return JSON.parse(JSON.stringify({ status, header, body, contains }));
}
