/** The fleet: live workers and what they run, and service-wide statistics. */
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import type { Database } from '../../db/database.ts';
import { type LiveWorker, readWorkers } from '../../engine/worker/read-workers.ts';
import { listOf, listParameters } from '../../http/list-schemas.ts';
import { countJobs, type Snapshot } from '../advice/snapshot.ts';
import { type HideForeignId, hideForeignIds } from '../jobs/hide-foreign-ids.ts';
import { statsSchema, workerSchema } from './fleet-schemas.ts';
import { countWorkers, glanceAtQueues, oldestAge } from './glance.ts';
import { type RecentWork, readRecentWork } from './recent-work.ts';
import type { Snapshots } from './snapshots.ts';

const tags = ['fleet'];
const access = { scope: 'admin' } as const;

export function adminFleetRoutes(
  app: FastifyInstance,
  deps: { readonly database: Database; readonly snapshots: Snapshots },
): void {
  app.get(
    '/admin/workers',
    {
      config: access,
      schema: {
        operationId: 'listWorkers',
        summary: 'List workers',
        description: 'Workers with a valid lease, ordered by start time.',
        tags,
        querystring: z.strictObject(listParameters),
        response: { 200: listOf(workerSchema).describe('A page of workers') },
      },
    },
    async (request) => {
      const { limit } = request.query;
      const after = (await request.openCursor(z.uuid())) ?? null;
      const workers = await readWorkers(deps.database, after, limit + 1);
      const items = workers.slice(0, limit);
      const next = workers.length > limit ? items.at(-1)!.workerId : null;
      const running = items.flatMap(({ jobs }) => jobs.map(({ jobId }) => jobId));
      const hideId = await hideForeignIds(deps, request.principal.tenant, running);
      return {
        items: items.map((worker) => showWorker(worker, hideId)),
        next_cursor: await request.sealCursor(next),
      };
    },
  );

  app.get(
    '/admin/stats',
    {
      config: access,
      schema: {
        operationId: 'getStats',
        summary: 'Read service-wide statistics',
        description:
          'Counts, rates and ages over all tenants. They come from the same snapshot as `GET /admin/overview`, so large numbers are estimates.',
        tags,
        response: { 200: statsSchema.describe('The current state') },
      },
    },
    async () => showStats(await deps.snapshots.read(), await readRecentWork(deps.database)),
  );
}

function showWorker(worker: LiveWorker, hideId: HideForeignId): z.output<typeof workerSchema> {
  return {
    worker_id: worker.workerId,
    host: worker.host,
    pid: worker.pid,
    version: worker.release,
    concurrency: worker.concurrency,
    started_at: worker.startedAt.toISOString(),
    lease_expires_at: worker.leaseExpiresAt.toISOString(),
    running: worker.running,
    buckets: worker.buckets.map(({ name, limit, per, burst, tokens }) => ({
      limit: name,
      rate: limit,
      per,
      burst,
      tokens,
    })),
    jobs: worker.jobs.map((job) => ({
      job_id: hideId(job.jobId),
      queue: job.queue,
      upstream: job.upstream,
      partition_key: job.partitionKey,
      attempt: job.attempt,
      epoch: job.epoch,
      admitted_at: job.admittedAt.toISOString(),
      ...(job.packSize !== null && { pack_size: job.packSize }),
    })),
  };
}

function showStats(snapshot: Snapshot, recent: RecentWork): z.output<typeof statsSchema> {
  const { seconds } = recent;
  const attempts = {
    ...{ success: 0, rejected: 0, throttled: 0, error: 0, timeout: 0, not_sent: 0, unknown: 0 },
    ...recent.attempts,
  };
  const ended = { succeeded: 0, failed: 0, cancelled: 0, expired: 0, ...recent.ended };
  const queues = glanceAtQueues(snapshot).filter((queue) => queue.waiting_jobs > 0);
  return {
    at: snapshot.takenAt.toISOString(),
    jobs: countJobs(snapshot),
    succeeded_is_estimate: snapshot.sampled,
    rates: {
      seconds,
      attempts_per_second: sum(attempts) / seconds,
      ended_per_second: sum(ended) / seconds,
      attempts,
      ended,
    },
    oldest_eligible_age_seconds: oldestAge(snapshot.waiting, 'eligible_since', snapshot.takenAt),
    queues: queues.map(({ paused, waiting_jobs: ready, ...queue }) => ({ ...queue, ready })),
    workers: countWorkers(snapshot),
  };
}

function sum(counts: Readonly<Record<string, number>>): number {
  return Object.values(counts).reduce((total, each) => total + each, 0);
}
