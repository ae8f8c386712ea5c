/**
 * Reads what a job waits for: its state, the jobs before it in its lane, the windows, cooldowns and paces over it,
 * and the workers. Everything comes from one snapshot. Reading changes nothing. A window without a row has admitted nothing yet.
 * Indexes used: primary keys, parked_jobs_lane, running_jobs_counted.
 */

import { and, count, eq, sql } from 'drizzle-orm';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { orm } from '../../db/orm.ts';
import { readyJobs } from '../../db/schema.ts';
import { inTransaction, type TransactionClient } from '../../db/transaction.ts';
import type { JobDefinitions } from '../../engine/definitions/stored-definitions.ts';
import type { JobState } from '../../engine/job.ts';
import { jobRows, type StoredState, stateOfRows } from '../../engine/job-state.ts';
import { type WindowSize, windowSizeJson } from '../../engine/windows/account-sizes.ts';
import { readPacesOver } from '../../engine/windows/read-paces.ts';
import { windowStateJson } from '../../engine/windows/read-rate-windows.ts';
import type { CooldownFacts, LaneStop, MissingToken, WaitFacts, WindowFacts } from './explain.ts';

/** null: the tenant has no such job. */
export async function readWait(
  database: Database,
  { tenant, jobId }: { readonly tenant: string; readonly jobId: string },
  { upstream, queue, rateLimits }: JobDefinitions,
): Promise<WaitFacts | null> {
  const read = async (client: TransactionClient): Promise<WaitFacts | null> => {
    const place = await readPlace(client, tenant, jobId);
    if (place === null) return null;
    const { laneId: _, groupId: __, rank: ___, seq: ____, workerId, leaseExpiresAtUs, ...job } = place;
    return {
      ...job,
      stop: await readStop(client, jobId, place),
      token: await readMissingToken(client, tenant, place),
      lease: workerId === null ? null : { workerId, expiresAtUs: leaseExpiresAtUs },
      queuePaused: queue?.paused ?? false,
      upstreamPaused: upstream?.paused ?? false,
      ahead: await readAhead(client, place),
      fifo: queue?.ordering === 'fifo' ? await readOrder(client, jobId, place) : null,
      windows: await readWindows(client, place, rateLimits),
      cooldowns: await readCooldowns(client, place),
      paces: await readPacesOver(client, [place], place.nowUs),
      workers: await readWorkers(client),
    };
  };
  return inTransaction(database, read, { isolation: 'REPEATABLE READ, READ ONLY' });
}

/** The job, and where it waits. */
interface Place
  extends Pick<
    WaitFacts,
    | 'nowUs'
    | 'restored'
    | 'savedIn'
    | 'batchId'
    | 'state'
    | 'reason'
    | 'queue'
    | 'upstream'
    | 'partitionKey'
    | 'cost'
    | 'costs'
    | 'costFactors'
    | 'calls'
    | 'dueAtUs'
  > {
  readonly laneId: number;
  readonly groupId: number | null;
  readonly rank: number;
  readonly seq: number;
  readonly workerId: string | null;
  readonly leaseExpiresAtUs: number | null;
}

async function readPlace(client: TransactionClient, tenant: string, jobId: string): Promise<Place | null> {
  const [row] = await client.query<Omit<Place, 'state'> & { readonly state: StoredState }>(
    `select ${fn}.clock_us() as "nowUs", job.batch_id as "batchId", ${stateOfRows} as state,
            coalesce(done.reason, parked.reason) as reason, job.queue, job.upstream, nullif(job.partition_key, '') as "partitionKey",
            job.cost, coalesce(job.costs, '{}') as costs, coalesce(${fn}.cost_factors(job.lane_id), '{}') as "costFactors",
            coalesce(done.calls, running.calls, parked.calls, ready.calls) as calls, ${fn}.us_of(parked.due_at) as "dueAtUs",
            job.lane_id as "laneId", lane.group_id as "groupId", job.rank, job.seq, running.worker_id as "workerId",
            ${fn}.us_of(worker.lease_expires_at) as "leaseExpiresAtUs", ${fn}.is_restored() as restored,
            case when lane.closed_by = 'saved' then lane.closed_name
                 when lane_group.closed_by = 'saved' then lane_group.closed_name end as "savedIn"
       from (select $1::uuid as id) asked ${jobRows('asked.id')}
       left join sluice.workers worker on worker.id = running.worker_id
       left join sluice.lanes lane on lane.id = job.lane_id
       left join sluice.lane_groups lane_group on lane_group.id = lane.group_id
      where job.tenant = $2`,
    [jobId, tenant],
    'read-place',
  );
  return row === undefined || row.state === null ? null : { ...row, state: row.state };
}

/** null: the lane is not stopped, or the job may pass the stop. */
async function readStop(client: TransactionClient, jobId: string, { laneId }: Place): Promise<WaitFacts['stop']> {
  const [stop] = await client.query<LaneStop>(
    `select ${fn}.reported_stop_state(s) as state, s.job_id as "jobId", s.status, s.message, s.at
       from sluice.stops s where s.lane_id = $1 and s.state <> 'resumed' and not ${fn}.passes_stop(s, $2)`,
    [laneId, jobId],
    'read-stop',
  );
  return stop ?? null;
}

async function readMissingToken(
  client: TransactionClient,
  tenant: string,
  { upstream, partitionKey, nowUs }: Place,
): Promise<MissingToken | null> {
  const [token] = await client.query<MissingToken>(
    `select nullif(t.partition_key, '') as account, t.refused_at is not null as refused, t.error, t.failures,
            ${fn}.us_of(t.retry_at) as "retryAtUs"
       from ${fn}.token_of($1, $2, $4) t where t.upstream is not null and not ${fn}.is_usable(t, ${fn}.at_us($3))`,
    [upstream, partitionKey ?? '', nowUs, tenant],
    'read-missing-token',
  );
  return token ?? null;
}

async function readAhead(client: TransactionClient, { laneId, rank, seq }: Place): Promise<WaitFacts['ahead']> {
  const [row] = await orm(client, 'read-ahead')
    .select({ count: count(), cost: sql<number>`coalesce(sum(${readyJobs.cost}), 0)::bigint` })
    .from(readyJobs)
    .where(and(eq(readyJobs.laneId, laneId), sql`(${readyJobs.rank}, ${readyJobs.seq}) < (${rank}, ${seq})`));
  return row!;
}

/**
 * A running job holds its lane, whatever its place. Otherwise, the job that was accepted first holds it, parked or ready.
 */
async function readOrder(
  client: TransactionClient,
  jobId: string,
  { laneId, groupId, rank, seq }: Place,
): Promise<WaitFacts['fifo']> {
  const [row] = await client.query<{ before: number; jobId: string | null; state: JobState; dueAtUs: number | null }>(
    `with before as materialized (
       select r.job_id, 'running' as state, null::timestamptz as due_at, r.seq from sluice.running_jobs r
        where r.counted and r.group_id = $2 and r.lane_id = $1 and r.job_id <> $5
       union all
       select p.job_id, p.state, p.due_at, p.seq from sluice.parked_jobs p where p.lane_id = $1 and p.seq < $4
       union all
       select r.job_id, 'ready', null, r.seq from sluice.ready_jobs r
        where r.lane_id = $1 and (r.rank, r.seq) < ($3::int, $4::bigint))
     select (select count(*) from before) as before, b.job_id as "jobId", b.state, ${fn}.us_of(b.due_at) as "dueAtUs"
       from (select 1) one
       left join (select * from before x order by x.state = 'running' desc, x.seq limit 1) b on true`,
    [laneId, groupId, rank, seq, jobId],
    'read-order',
  );
  const { before, jobId: holder, ...holding } = row!;
  return { before, holder: holder === null ? null : { jobId: holder, ...holding } };
}

async function readWindows(
  client: TransactionClient,
  { partitionKey }: Place,
  rateLimits: JobDefinitions['rateLimits'],
): Promise<WindowFacts[]> {
  const limits = [...rateLimits];
  const rows = await client.query<Omit<WindowFacts, 'partitionKey' | 'rule'> & { size: WindowSize | null }>(
    `select l.name, ${windowStateJson} as stored, coalesce(w.paused, false) as paused,
            ${fn}.in_flight(l.name, case when l.by_partition then $3 end) as "inFlight",
            (select ${windowSizeJson('r', '$3')} from sluice.rate_limits r where r.name = l.name) as size
       from unnest($1::text[], $2::boolean[]) with ordinality l (name, by_partition, place)
       left join sluice.rate_windows w
         on w.limit_name = l.name and w.partition_key = case when l.by_partition then $3 else '' end
      order by l.place`,
    [limits.map(([name]) => name), limits.map(([, rule]) => rule.by_partition), partitionKey ?? ''],
    'read-windows-over-job',
  );
  return rows.map(({ size, ...row }, at) => {
    const [, rule] = limits[at]!;
    return { ...row, rule: { ...rule, ...size }, partitionKey: rule.by_partition ? partitionKey : null };
  });
}

function readCooldowns(client: TransactionClient, { laneId }: Place): Promise<CooldownFacts[]> {
  return client.query<CooldownFacts>(
    `select c.name, case when c.kind <> 'host' then nullif(btrim(c.partition_key), '') end as "partitionKey",
            ${fn}.us_of(c.until) as "untilUs", c.reason, c.status,
            case when c.ramp is not null or c.quota_until is not null then ${fn}.probes_left(c) end as room
       from ${fn}.targets_over(array[$1::bigint]) c order by c.until desc, c.kind, c.name, c.partition_key`,
    [laneId],
    'read-cooldowns-over-job',
  );
}

async function readWorkers(client: TransactionClient): Promise<WaitFacts['workers']> {
  const [row] = await client.query<WaitFacts['workers']>(
    `with live as materialized (
       select w.id, w.concurrency from sluice.workers w where w.lease_expires_at > ${fn}.at_us(${fn}.clock_us()))
     select (select count(*) from live) as live, (select coalesce(sum(l.concurrency), 0)::bigint from live l) as slots,
            (select count(*) from sluice.running_jobs r join live l on l.id = r.worker_id) as running`,
    [],
    'read-slots',
  );
  return row!;
}
