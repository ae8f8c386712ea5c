/** The request and the response of the history. */
import { z } from 'zod';
import { count, instant } from '../../http/schemas.ts';

const range = z.enum(['hour', 'day']);

export const historyParameters = z.strictObject({
  range: range.default('hour').describe('`hour`: 60 periods of a minute. `day`: 48 periods of half an hour'),
  upstream: z.string().min(1).optional().describe('Name of an upstream. Default: all upstreams together'),
});

const latency = z
  .object({
    median_ms: count.describe('Half of the calls took at most this long'),
    p95_ms: count.describe('95 % of the calls took at most this long'),
  })
  .nullable()
  .describe('The time from sending a call to its end, to about 10 %; null: no call was measured');

const liveResultSchema = z.object({
  result: z
    .string()
    .describe("The API's status, such as `401`, or the code of Sluice's own error, such as `wait_exceeded`"),
  calls: count.describe('Number of live calls with this result'),
  reason: z.string().nullable().describe("Sluice's reason for the last of them; null: the API responded"),
  last_at: instant.describe('When the last of them ended'),
});

const periodSchema = z.object({
  from: instant.describe('Its beginning'),
  to: instant.describe('Its end, which may be in the future'),
  successes: count.nullable().describe('Calls that ended with the outcome `success`; null: no data'),
  failures: count
    .nullable()
    .describe('Calls that ended with neither a success nor a throttle, even if a retry succeeded; null: no data'),
  throttles: count.nullable().describe('Calls that ended with the outcome `throttled`; null: no data'),
  backlog: count
    .nullable()
    .describe('The highest number of `ready` jobs, sampled every 10 s. Large numbers are estimates; null: no data'),
  latency,
});

export const historySchema = z
  .object({
    range: range.describe('The range of the request'),
    upstream: z.string().nullable().describe('Name of the upstream; null: all upstreams together'),
    periods: z.array(periodSchema).describe('Oldest first. The last period has not ended'),
    latency,
    packs: z
      .object({
        calls: count.describe('Calls that were packs, including packs of one job'),
        jobs: count.describe('The jobs in them. A job counts in each of its calls'),
        jobs_per_call: z.number().describe('Their average size'),
      })
      .optional()
      .describe('The packs of the whole range. Absent: there was none'),
    live_calls: z
      .array(liveResultSchema)
      .describe('What the callers of live calls got, the most frequent result first'),
  })
  .meta({
    id: 'History',
    description: 'Calls and the backlog, period by period',
    examples: [
      {
        range: 'hour',
        upstream: 'practice',
        periods: [
          {
            from: '2026-12-01T00:00:00.000Z',
            to: '2026-12-01T00:01:00.000Z',
            successes: 96,
            failures: 3,
            throttles: 1,
            backlog: 1200,
            latency: { median_ms: 181, p95_ms: 609 },
          },
        ],
        latency: { median_ms: 181, p95_ms: 609 },
        live_calls: [
          {
            result: 'upstream_unavailable',
            calls: 12,
            reason: 'The upstream practice is paused.',
            last_at: '2026-12-01T00:00:41.000Z',
          },
        ],
      },
    ],
  });

export type History = z.output<typeof historySchema>;
