/** The route that gives the starts of a limit period by period, for charts. */
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import type { Database } from '../../db/database.ts';
import { integerParameter } from '../../http/list-schemas.ts';
import { count, instant } from '../../http/schemas.ts';
import { type LimitHistory, readLimitHistory } from './limit-history.ts';
import { limitParameter, partitionParameter } from './schemas.ts';

const periodSchema = z.object({
  from: instant.describe('Its beginning'),
  to: instant.describe('Its end, which may be in the future'),
  starts: count.describe('The cost of the calls that were sent in it. Calls in flight are not included'),
  underestimated: count.describe('By how much responses reported a higher cost than the estimate in `starts`'),
  before_change: z.boolean().describe('Its calls were admitted before the last change, so `bound` does not apply'),
  throttles: count.describe('Its calls that the upstream throttled'),
  cooling: z.boolean().describe('A throttle asked for a wait that reaches into it'),
});

const historySchema = z
  .object({
    limit: z.string().describe('Name of the rate limit'),
    partition_key: z.string().nullable().describe('The key of the window; null: none'),
    per: z.number().int().describe('The period in seconds'),
    calendar: z.enum(['hour', 'day', 'month']).nullable().describe('The period of a calendar window'),
    quota: count.nullable().describe('The `limit` of the definition or of the account; null: none'),
    bound: count
      .nullable()
      .describe(
        'The most that one period may have: `quota`, and for a token bucket also its burst. null: there is no limit, or one for each process',
      ),
    periods: z.array(periodSchema).describe('Oldest first. A change of the limit splits its period in two'),
    shortened: z.boolean().describe('The service made too many calls to read them all, so earlier ones are left out'),
    pace: z
      .object({
        upstream: z.string().describe('The upstream that has it'),
        per_second: z.number().describe('Calls per second'),
        since: instant.describe('Since when calls are spread'),
      })
      .nullable()
      .describe('The lowest pace in force on an upstream of the limit; null: none'),
  })
  .meta({
    id: 'RateWindowPeriods',
    description: 'What was sent under a limit, period by period',
    examples: [
      {
        limit: 'practice',
        partition_key: null,
        per: 60,
        calendar: null,
        quota: 100,
        bound: 100,
        periods: [
          {
            from: '2026-12-01T00:00:00.000Z',
            to: '2026-12-01T00:01:00.000Z',
            starts: 98,
            underestimated: 0,
            before_change: false,
            throttles: 1,
            cooling: true,
          },
        ],
        shortened: false,
        pace: null,
      },
    ],
  });

export function historyRoute(app: FastifyInstance, database: Database): void {
  app.get(
    '/admin/rate-windows/:limit/periods',
    {
      config: { scope: 'admin' },
      schema: {
        operationId: 'getRateWindowPeriods',
        summary: 'Read the starts of a limit by period',
        description:
          "From the attempts' own send times, as the audit. The periods follow the clock or the calendar; fixed windows are found from their admissions. If none of the last periods has a call, they end shortly after the last call of the past hour. For a partitioned limit without `partition_key`, returns the key with the most calls.",
        tags: ['rate windows'],
        params: limitParameter,
        querystring: z.strictObject({
          partition_key: partitionParameter,
          periods: integerParameter(1, 60).default(30).describe('About how many periods'),
        }),
        response: { 200: historySchema.describe('The periods') },
      },
    },
    async ({ params: { limit }, query: { partition_key: partitionKey = null, periods } }) =>
      show(limit, await readLimitHistory(database, { limit, partitionKey, periods })),
  );
}

function show(limit: string, history: LimitHistory): z.output<typeof historySchema> {
  const { rule, partitionKey, bound, periods, shortened, pace } = history;
  const time = (us: number) => new Date(us / 1000).toISOString();
  return {
    limit,
    partition_key: partitionKey,
    per: rule.per,
    calendar: rule.calendar ?? null,
    quota: rule.limit,
    bound,
    periods: periods.map(({ fromUs, toUs, beforeChange, ...sums }) => ({
      from: time(fromUs),
      to: time(toUs),
      before_change: beforeChange,
      ...sums,
    })),
    shortened,
    pace: pace && { upstream: pace.upstream, per_second: pace.per_second, since: pace.since.toISOString() },
  };
}
