/** The live workers and the jobs that they run. Reads all running jobs. Index used: workers_pkey. */

import { and, eq, getTableColumns, gt, isNull, lte, ne, sql } from 'drizzle-orm';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { anyOf, orm } from '../../db/orm.ts';
import { jobs, runningJobs, workers } from '../../db/schema.ts';

/** The bucket of one worker for a rate limit with the scope `process`. */
export interface BucketLevel {
  readonly name: string;
  readonly limit: number | null;
  readonly per: number;
  /** The size of the bucket. */
  readonly burst: number;
  readonly tokens: number;
  /** Without the newest tokens, which no claim could take yet. */
  readonly unused: number;
}

export type LiveWorker = Awaited<ReturnType<typeof readWorkers>>[number];

/** The jobs of one worker, those that run longest first. Usual settings have fewer slots. */
const maxShown = 200;

/** At most `limit` workers by id, after `after` (null: from the first). Ids ascend with the start of the workers. */
export async function readWorkers(database: Database, after: string | null, limit: number) {
  const { id, host, pid, release, concurrency, startedAt, leaseExpiresAt } = workers;
  const buckets = sql<BucketLevel[]>`coalesce(${workers.buckets}, '[]')`;
  const live = await orm(database)
    .select({ workerId: id, host, pid, release, concurrency, startedAt, leaseExpiresAt, buckets })
    .from(workers)
    .where(
      and(gt(leaseExpiresAt, sql.raw(`${fn}.at_us(${fn}.clock_us())`)), after === null ? undefined : gt(id, after)),
    )
    .orderBy(id)
    .limit(limit);
  const running = await readRunningJobs(
    database,
    live.map(({ workerId }) => workerId),
  );
  return live.map((worker) => {
    const its = running.filter(({ workerId }) => workerId === worker.workerId);
    return { ...worker, running: its[0]?.count ?? 0, jobs: its.map(({ job }) => job) };
  });
}

/** Of a pack, only the leader. */
async function readRunningJobs(database: Database, workerIds: readonly string[]) {
  const { workerId, admittedAt, jobId } = runningJobs;
  const count = sql<number>`count(*) over (partition by ${workerId})`.as('count');
  const position = sql`row_number() over (partition by ${workerId} order by ${admittedAt}, ${jobId})`.as('position');
  const columns = { ...getTableColumns(runningJobs), count, position };
  const isJob = ne(runningJobs.rank, sql.raw(`${fn}.ticket_rank()`));
  const r = orm(database)
    .select(columns)
    .from(runningJobs)
    .where(and(anyOf(workerId, workerIds), isJob, isNull(runningJobs.rides)))
    .as('r');
  const { queue, upstream } = jobs;
  const partitionKey = sql<string | null>`nullif(${jobs.partitionKey}, '')`;
  const attempt = sql<number>`${r.calls} + 1`;
  const job = {
    jobId: r.jobId,
    queue,
    upstream,
    partitionKey,
    attempt,
    epoch: r.epoch,
    admittedAt: r.admittedAt,
    packSize: r.packSize,
  };
  return orm(database)
    .select({ workerId: r.workerId, count: r.count, job })
    .from(r)
    .innerJoin(jobs, eq(jobs.id, r.jobId))
    .where(lte(r.position, maxShown))
    .orderBy(r.workerId, r.position);
}
