/** For load balancers and supervisors: is the process alive, should it get traffic, and what are its metrics. */
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { checkWritable } from '../../db/check-writable.ts';
import { commitsHangSince, type Database } from '../../db/database.ts';
import { commitsHangMessage } from '../../db/silence-watch.ts';
import type { WorkJournal } from '../../engine/io/journal/work-journal.ts';
import { requireScope } from '../../http/auth.ts';
import { defaultTenant } from '../../system/access.ts';
import type { Clock } from '../../system/clock.ts';
import { deadlines } from '../../system/deadlines.ts';
import { type Issue, ProblemError } from '../../system/errors.ts';
import type { Metrics } from '../../system/metrics.ts';
import { levelsOf } from '../overview/levels.ts';
import { type ProblemDependencies, readProblems } from '../overview/read-problems.ts';

interface MetricsDependencies extends ProblemDependencies {
  readonly metrics: Metrics;
  readonly journal: WorkJournal;
}

/** How long a response of PostgreSQL stays valid. */
const believedMs = 1_000;

interface ReadinessOptions {
  readonly database: Database;
  readonly clock: Clock;
  /** Reasons within this process, such as failing claims or a shutdown. Empty: none. */
  readonly ownIssues: () => readonly Issue[];
}

export async function healthPlugin(app: FastifyInstance, deps: ReadinessOptions & MetricsDependencies): Promise<void> {
  const readiness = createReadinessCheck(deps);
  app.get(
    '/livez',
    {
      config: { scope: 'open' },
      schema: {
        operationId: 'getLiveness',
        summary: 'Is the process alive',
        description: 'Answers as long as the process can answer at all, whatever the database does.',
        tags: ['health'],
        response: { 200: z.object({ status: z.literal('alive').describe('Its status') }).describe('It answers') },
      },
    },
    async () => ({ status: 'alive' as const }),
  );

  app.get(
    '/readyz',
    {
      config: { scope: 'open' },
      schema: {
        operationId: 'getReadiness',
        summary: 'Should it get traffic',
        description:
          '503 when PostgreSQL is unavailable, when commits do not return, when outcomes cannot be written, when claims have stopped, and during a shutdown; `errors` says which.',
        tags: ['health'],
        errors: ['not_ready'],
        response: { 200: z.object({ status: z.literal('ready').describe('Its status') }).describe('Ready') },
      },
    },
    async () => {
      const issues = await readiness();
      if (issues.length > 0) {
        throw new ProblemError('not_ready', issues.map((issue) => issue.message).join('; '), {
          errors: issues,
          retryAfterSeconds: 1,
        });
      }
      return { status: 'ready' as const };
    },
  );

  app.get(
    '/metrics',
    {
      config: { scope: 'read' },
      schema: {
        operationId: 'getMetrics',
        summary: 'Read the metrics',
        description:
          "In Prometheus' text format. docs/reference/operations.md#metrics describes each metric. The metrics cover all tenants, so the key must be of the tenant `default`, or also have the scope `admin`. The figures of the whole service come from a snapshot, so they cost nothing to read. This also answers while PostgreSQL is unavailable.",
        tags: ['health'],
        produces: ['text/plain'],
        response: { 200: z.string().describe('The metrics of this process and of the service') },
      },
    },
    async ({ principal }, reply) => {
      if (principal.tenant !== defaultTenant) requireScope(reply, 'admin', 'outside the tenant default, /metrics');
      const { metrics, journal, processLevels } = deps;
      const { snapshot, problems } = await readProblems(deps);
      for (const upstream of snapshot?.names.upstreams ?? []) journal.knowUpstream(upstream);
      const text = await metrics.text(levelsOf(snapshot, problems, processLevels()));
      return reply.type(metrics.contentType).serializer(String).send(text);
    },
  );
}

/**
 * Returns a function that lists all reasons against traffic, and never rejects. Empty: ready. It tries a commit at most once a
 * second. A response that is too late counts as a failure, so a loss or a recovery shows within 5 seconds.
 */
function createReadinessCheck({ database, clock, ownIssues }: ReadinessOptions): () => Promise<Issue[]> {
  let asked: Promise<Issue[]> | undefined;
  let believedUntil = 0;

  async function ask(): Promise<Issue[]> {
    const issues = await databaseIssues(database, clock);
    believedUntil = clock.monotonicMs() + believedMs;
    return issues;
  }

  return async () => {
    if (asked === undefined || clock.monotonicMs() >= believedUntil) {
      believedUntil = Number.POSITIVE_INFINITY;
      asked = ask();
    }
    const issues = await asked;
    const hang = { code: 'commits_hang', message: commitsHangMessage };
    return [...(commitsHangSince(database) === undefined ? issues : [hang]), ...ownIssues()];
  };
}

async function databaseIssues(database: Database, clock: Clock): Promise<Issue[]> {
  const decided = new AbortController();
  const answer = checkWritable(database).then(
    () => [],
    () => [{ code: 'database_unavailable', message: 'PostgreSQL cannot be used' }],
  );
  const silence = clock
    .sleep(deadlines.readinessMs, decided.signal)
    .then(() => [
      { code: 'database_unavailable', message: `PostgreSQL has not answered for ${deadlines.readinessMs} ms` },
    ]);
  try {
    return await Promise.race([answer, silence]);
  } finally {
    decided.abort();
  }
}
