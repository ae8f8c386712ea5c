/**
 * Reads what a job waits for: its state, the jobs before it in its lane, the windows over it,
 * and the obstacles of its lane. Everything comes from one snapshot. Reading changes nothing. A window without a row has admitted nothing yet.
 * Due times are read as floats, because a `run_at` after the year 2255 has too many microseconds for a safe integer.
 * Indexes used: primary keys, parked_jobs_lane, running_jobs_counted.
 */

import { and, count, eq, sql } from 'drizzle-orm';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { orm } from '../../db/orm.ts';
import { readyJobs } from '../../db/schema.ts';
import { inTransaction, type TransactionClient } from '../../db/transaction.ts';
import type { JobDefinitions } from '../../engine/io/definitions/stored-definitions.ts';
import {
  hasUnknownOutcomeOfRows,
  inRunOfRows,
  jobRows,
  reasonOfRows,
  retryPollsOfRows,
  type StoredState,
  stateOfRows,
} from '../../engine/io/jobs/job-state.ts';
import { hasLostOperation } from '../../engine/io/jobs/operation-addresses.ts';
import { readLaneObstacles } from '../../engine/io/reports/read-obstacles.ts';
import { type WindowSize, windowSizeJson } from '../../engine/io/windows/account-sizes.ts';
import { windowStateJson } from '../../engine/io/windows/read-rate-windows.ts';
import type { LaneHolder, WaitFacts, WindowFacts } from './explain.ts';
import { findDoubt, type SentJob } from './explain-doubt.ts';
import { failingSinceOfRows } from './job-summary.ts';

/** null: the tenant has no such job. */
export async function readWait(
  database: Database,
  { tenant, jobId }: { readonly tenant: string; readonly jobId: string },
  { upstream, queue, rateLimits }: JobDefinitions,
): Promise<WaitFacts | null> {
  const read = async (client: TransactionClient): Promise<WaitFacts | null> => {
    const position = await readPosition(client, tenant, jobId);
    if (position === null) return null;
    // A replacement can look for a record before its first call.
    const mayBeInDoubt = upstream !== undefined && position.state !== 'succeeded';
    const repaired = (await hasLostOperation(client, jobId, position)) && ({ question: 'poll', seen: null } as const);
    const sent = mayBeInDoubt ? { ...(await readSentJob(client, jobId)), ...repaired } : null;
    return {
      ...position,
      doubt: sent && findDoubt(sent, position.reason, upstream!),
      obstacles: (await readLaneObstacles(client, [position.laneId], { jobId, tenant })).obstacles,
      ahead: await readAhead(client, position),
      fifo: queue?.ordering === 'fifo' ? await readOrder(client, jobId, position) : null,
      blocker: await readBlocker(client, jobId),
      failing: await readFailing(client, jobId),
      windows: await readWindows(client, position, rateLimits),
    };
  };
  return inTransaction(database, read, { isolation: 'REPEATABLE READ, READ ONLY' });
}

/** The job, and where it waits. */
interface JobPosition extends Omit<WaitFacts, 'obstacles' | 'ahead' | 'fifo' | 'windows'> {
  readonly laneId: number;
  readonly groupId: number | null;
  readonly rank: number;
  readonly seq: number;
}

async function readPosition(client: TransactionClient, tenant: string, jobId: string): Promise<JobPosition | null> {
  const [row] = await client.query<Omit<JobPosition, 'state'> & { readonly state: StoredState }>(
    `select ${fn}.clock_us() as "nowUs", job.batch_id as "batchId", ${stateOfRows} as state,
            ${reasonOfRows} as reason, job.queue, job.upstream, nullif(job.partition_key, '') as "partitionKey",
            job.cost, coalesce(job.costs, '{}') as costs, coalesce(${fn}.cost_factors(job.lane_id), '{}') as "costFactors",
            coalesce(done.calls, running.calls, parked.calls, ready.calls) as calls, ${fn}.us_of(parked.due_at)::float8 as "dueAtUs",
            job.supersede and parked.calls = 0 and parked.due_at is distinct from job.run_at as "hasInheritedBackoff",
            parked.budget_id is not null as "waitsForRepeat",
            job.lane_id as "laneId", lane.group_id as "groupId", job.rank, job.seq, ${fn}.pack_facts(job.id) as pack,
            case when running.worker_id is not null
                 then json_build_object('workerId', running.worker_id, 'expiresAtUs', ${fn}.us_of(worker.lease_expires_at),
                                        'inRun', ${inRunOfRows}) end as lease
       from (select $1::uuid as id) asked ${jobRows('asked.id')}
       left join sluice.workers worker on worker.id = running.worker_id
       left join sluice.lanes lane on lane.id = job.lane_id
      where job.tenant = $2`,
    [jobId, tenant],
    'read-job-position',
  );
  return row === undefined || row.state === null ? null : { ...row, state: row.state };
}

async function readSentJob(client: TransactionClient, jobId: string): Promise<SentJob> {
  const [job] = await client.query<SentJob>(
    `select job.method, job.path, job.body, job.body_is_text as "bodyIsText", job.supersede,
            ${fn}.question_of(job.id, false) as question, ${retryPollsOfRows} as "retryPolls",
            (select a.accepted_status is not null from sluice.attempts a
              where a.job_id = job.id order by a.number desc limit 1) as "operationEnded",
            ${hasUnknownOutcomeOfRows} as "outcomeUnknown",
            ${fn}.age_ms(
              ${fn}.key_age_start(job.id, coalesce(running.first_sent_at, parked.first_sent_at, ready.first_sent_at), job.key_age_from),
              ${fn}.at_us(${fn}.clock_us())) as "firstSentAgeMs",
            (select ${fn}.may_look_up(j, parked.first_sent_at) from sluice.jobs j where j.id = job.id) as "mayLookUp",
            (select ${fn}.question_message(a) from sluice.attempts a where a.job_id = job.id order by a.number desc limit 1) as seen
       from (select $1::uuid as id) asked ${jobRows('asked.id')}`,
    [jobId],
    'read-sent-job',
  );
  return job!;
}

async function readAhead(client: TransactionClient, { laneId, rank, seq }: JobPosition): Promise<WaitFacts['ahead']> {
  const [row] = await orm(client, 'read-ahead')
    .select({ count: count(), cost: sql<number>`coalesce(sum(${readyJobs.cost}), 0)::bigint` })
    .from(readyJobs)
    .where(and(eq(readyJobs.laneId, laneId), sql`(${readyJobs.rank}, ${readyJobs.seq}) < (${rank}, ${seq})`));
  return row!;
}

/**
 * A running job blocks its lane, whatever its position. Otherwise, the job that was accepted first blocks it, parked or ready.
 */
async function readOrder(
  client: TransactionClient,
  jobId: string,
  { laneId, groupId, rank, seq }: JobPosition,
): Promise<WaitFacts['fifo']> {
  const [row] = await client.query<Omit<LaneHolder, 'jobId'> & { before: number; jobId: string | null }>(
    `with before as materialized (
       select r.job_id, 'running' as state, null::timestamptz as due_at, r.seq from sluice.running_jobs r
        where r.counted and r.group_id = $2 and r.lane_id = $1 and r.job_id <> $5
       union all
       select p.job_id, p.state, p.due_at, p.seq from sluice.parked_jobs p where p.lane_id = $1 and p.seq < $4
       union all
       select r.job_id, 'ready', null, r.seq from sluice.ready_jobs r
        where r.lane_id = $1 and (r.rank, r.seq) < ($3::int, $4::bigint))
     select (select count(*) from before) as before, b.job_id as "jobId", b.state, ${fn}.us_of(b.due_at)::float8 as "dueAtUs",
            ${fn}.is_following(b.job_id) as "isFollowing"
       from (select 1) one
       left join (select * from before x order by x.state = 'running' desc, x.seq limit 1) b on true`,
    [laneId, groupId, rank, seq, jobId],
    'read-order',
  );
  const { before, jobId: holder, ...holding } = row!;
  return { before, holder: holder === null ? null : { jobId: holder, ...holding } };
}

async function readBlocker(client: TransactionClient, jobId: string): Promise<WaitFacts['blocker']> {
  const [blocker] = await client.query<WaitFacts['blocker']>(
    `select head.id as "jobId", ${stateOfRows} as state, ${fn}.us_of(parked.due_at)::float8 as "dueAtUs"
       from ${fn}.ordered_job($1) o
      cross join lateral (select ${fn}.next_head(k) as id from sluice.ordering_keys k where k.id = o.order_id offset 0) head
       ${jobRows('head.id')}
      where head.id <> o.job_id`,
    [jobId],
    'read-blocker',
  );
  return blocker;
}

async function readFailing(client: TransactionClient, jobId: string): Promise<WaitFacts['failing']> {
  const [row] = await client.query<{ failing: WaitFacts['failing'] | null }>(
    `select coalesce(${fn}.failing_obstacle(job.id, ${failingSinceOfRows}, 1, false),
                     ${fn}.failing_among(array[job.id], ${fn}.at_us(${fn}.clock_us())) -> 0) as failing
       from (select $1::uuid as id) asked ${jobRows('asked.id')}`,
    [jobId],
    'read-failing',
  );
  return row?.failing ?? undefined;
}

async function readWindows(
  client: TransactionClient,
  { partitionKey }: JobPosition,
  rateLimits: JobDefinitions['rateLimits'],
): Promise<WindowFacts[]> {
  const limits = [...rateLimits];
  const rows = await client.query<Omit<WindowFacts, 'partitionKey' | 'rule'> & { size: WindowSize | null }>(
    `select l.name, ${windowStateJson} as stored,
            (select ${windowSizeJson('r', '$3')} from sluice.rate_limits r where r.name = l.name) as size
       from unnest($1::text[], $2::boolean[]) with ordinality l (name, by_partition, ordinal)
       left join sluice.rate_windows w
         on w.limit_name = l.name and w.partition_key = case when l.by_partition then $3 else '' end
      order by l.ordinal`,
    [limits.map(([name]) => name), limits.map(([, rule]) => rule.by_partition), partitionKey ?? ''],
    'read-windows-over-job',
  );
  return rows.map(({ size, ...row }, at) => {
    const [, rule] = limits[at]!;
    return { ...row, rule: { ...rule, ...size }, partitionKey: rule.by_partition ? partitionKey : null };
  });
}
