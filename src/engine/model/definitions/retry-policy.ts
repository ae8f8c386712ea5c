/** `retry` of an upstream: how often, for how long and after which waits a call is made again. */
import { z } from 'zod';
import { maxPeriodSeconds } from './field-forms.ts';

/** 30 days. */
const maxTrySeconds = 2_592_000;

export const retryPolicySchema = z.strictObject({
  max_attempts: z
    .int()
    .min(1)
    .max(1000)
    .nullable()
    .default(null)
    .describe(
      'The most attempts of a job, including its first call; throttles do not count. The job then fails, unless you also state `for_s`. null: five attempts, and then further ones until `for_s` has passed',
    ),
  base_ms: z
    .number()
    .int()
    .min(1)
    .max(86_400_000)
    .default(500)
    .describe('The longest wait before the first retry, in milliseconds. It doubles with each failure'),
  cap_ms: z.int().min(1).max(86_400_000).default(30_000).describe('Where the backoff stops doubling, in milliseconds'),
  max_throttles: z
    .int()
    .min(0)
    .max(1_000_000)
    .nullable()
    .default(null)
    .describe(
      'How many throttles, such as 429s, a job may get before it fails. null: 100, and then `for_s` begins. It does not end a job that is already failing, or whose throttle is a 503, while `for_s` lasts',
    ),
  retry_after_cap_s: z
    .number()
    .int()
    .min(1)
    .max(maxPeriodSeconds)
    .default(86_400)
    .describe('Upper limit for Retry-After, in seconds; longer waits are shortened to it'),
  for_s: z
    .int()
    .min(0)
    .max(maxTrySeconds)
    .nullable()
    .default(null)
    .describe(
      'For how many seconds after its first failed call a job is retried, even if its attempts are spent. null: a day, but 0 if `max_attempts` is a number, or if each retry could create a duplicate, as under `resend` without an idempotency header. It does not apply to an item with its own `max_attempts`',
    ),
});

export type RetryPolicy = z.output<typeof retryPolicySchema>;
