/** The state of the service at a glance, as the admin API shows it. */

import { z } from 'zod';
import { conditionSchema, sampleCondition } from '../../http/condition-schema.ts';
import { count, instant, jobsByState, sample } from '../../http/schemas.ts';
import { overviewProblemSchema } from '../advice/schemas.ts';

const age = z.number().min(0).nullable();

export const overviewQuery = z.strictObject({
  problems: z.coerce.number().int().min(1).max(1_000).default(5).describe('The most problems to return'),
  skip: z.coerce.number().int().min(0).max(1_000_000).default(0).describe('How many problems to leave out first'),
});

export const overviewSchema = z
  .object({
    at: instant.describe('When the figures were taken, at most some seconds ago'),
    status: z
      .enum(['ok', 'notice', 'action'])
      .describe(
        '`action`: a person has to do something. `notice`: something is closed, failing, slowed or paused, or differs from the config file',
      ),
    summary: z.string().describe('The state of the service in a few sentences'),
    problems: z
      .array(overviewProblemSchema)
      .describe('The most urgent first. Each kind comes once before any kind comes again'),
    more_problems: count.describe('How many problems follow these'),
    jobs: jobsByState.describe('Jobs by state. Large numbers are estimates'),
    failing_jobs: count
      .optional()
      .describe('Jobs that Sluice tries again after a failed call, up to 5,000. Absent: none'),
    workers: z
      .object({
        live: count.describe('Worker processes'),
        slots: count.describe('Their worker slots'),
        running: count.describe('Slots in use'),
      })
      .describe('The fleet'),
    tenants: z
      .array(
        z.object({
          name: z.string().describe('Its name, as in `Sluice-Tenant`'),
          ready: count.describe('Its jobs that are due'),
          scheduled: count.describe('Its jobs that wait for a later time'),
        }),
      )
      .describe('The ten tenants with the most waiting jobs, the largest first. Large numbers are estimates'),
    queues: z
      .array(
        z.object({
          queue: z.string().describe('Its name'),
          paused: z.boolean().describe('A person has paused it'),
          waiting_jobs: count.describe('Jobs that are due'),
          oldest_eligible_age_seconds: age.describe('Age of the oldest job that could start now; null: none could'),
          oldest_throttled_age_seconds: age.describe(
            'Age of the oldest job that a rate limit, a pace or a cooldown keeps waiting',
          ),
        }),
      )
      .describe('Queues that are paused or have jobs waiting, the fullest first, at most 20'),
    upstreams: z
      .array(
        z.object({
          upstream: z.string().describe('Its name'),
          state: z
            .enum(['open', 'slowed', 'probing', 'cooling', 'stopped', 'paused'])
            .describe('`cooling` and `slowed` may concern a part of its partitions only'),
          stopped_accounts: count.describe('How many of its accounts are stopped, up to 1,000'),
          condition: conditionSchema
            .nullable()
            .describe('Its state and the cause; null: PostgreSQL cannot be used, or the figures are old'),
          until: instant.nullable().describe('When a cooldown ends; null: there is none'),
          waiting_jobs: count.describe('Jobs that are due'),
          running_jobs: count.describe('Jobs whose call is under way'),
          failed_jobs: count.describe('Jobs that have failed in the last hour'),
          has_more_failed: z
            .boolean()
            .describe('`failed_jobs` may be too low, because Sluice reads only 1,000 failures'),
        }),
      )
      .describe('Upstreams that have work or a problem: first those that are not open, then the busiest, at most 20'),
    windows: z
      .array(
        z.object({
          limit: z.string().describe('Name of the rate limit'),
          state: z.enum(['open', 'exhausted', 'cooling', 'paused']).describe('State of its fullest window'),
          condition: conditionSchema
            .nullable()
            .describe('Its state and the cause; null: PostgreSQL cannot be used, or the figures are old'),
          per: z.number().int().describe('Its period in seconds'),
          capacity: count
            .nullable()
            .describe('Most starts per period, or the size of a token bucket; null: no limit on starts'),
          refill: count.nullable().describe('What a token bucket gains in each period; null: it is no token bucket'),
          remaining: count.nullable().describe('Starts that are left now, in its fullest window'),
          opens_at: instant
            .nullable()
            .describe('When an exhausted window opens next; null: it is open, or a person has to open it'),
          windows: count.describe('Number of its windows: one, or one for each partition key that is in use'),
        }),
      )
      .describe('Rate limits, the fullest first, at most 20'),
  })
  .meta({
    id: 'Overview',
    description: 'The state of the service at a glance, all tenants together',
    examples: [
      {
        at: sample.at,
        status: 'notice',
        summary:
          'practice is cooling until 00:05 UTC (429, Retry-After 300). 812 jobs are waiting. No action is needed.',
        problems: [
          {
            kind: 'cooling',
            needs_action: false,
            title: 'practice is cooling until 00:05 UTC (429, Retry-After 300).',
            advice: 'No action is needed.',
            advised_requests: [],
            since: sample.at,
            until: '2026-12-01T00:05:00.000Z',
            jobs: null,
            tenant: null,
            upstream: 'practice',
            queue: null,
            limit: null,
            partition_key: null,
            job_id: sample.jobId,
            fix: { label: 'Resume', method: 'POST', path: '/admin/upstreams/practice/resume', body: {} },
            cure: { action: 'request', label: 'Resume', advice: 'No action is needed.' },
          },
        ],
        more_problems: 0,
        jobs: { ...sample.jobs, ready: 812 },
        workers: { live: 3, slots: 96, running: 0 },
        tenants: [{ name: 'default', ready: 812, scheduled: 0 }],
        queues: [
          {
            queue: 'default',
            paused: false,
            waiting_jobs: 812,
            oldest_eligible_age_seconds: null,
            oldest_throttled_age_seconds: 12.5,
          },
        ],
        upstreams: [
          {
            upstream: 'practice',
            state: 'cooling',
            stopped_accounts: 0,
            condition: {
              state: 'cooling',
              cause: 'practice is cooling until 00:05 UTC (429, Retry-After 300).',
              until: '2026-12-01T00:05:00.000Z',
            },
            until: '2026-12-01T00:05:00.000Z',
            waiting_jobs: 812,
            running_jobs: 0,
            failed_jobs: 0,
            has_more_failed: false,
          },
        ],
        windows: [
          {
            limit: 'practice',
            state: 'open',
            condition: sampleCondition('open'),
            per: 60,
            capacity: 100,
            refill: null,
            remaining: 63,
            opens_at: null,
            windows: 1,
          },
        ],
      },
    ],
  });
