/**
 * Reads the facts for the estimate of a batch's end: its unfinished jobs by lane, other waiting jobs, windows, cooldowns,
 * paces, workers, and the speed of its calls. The cost does not grow with the number of jobs, because it reads at most 200
 * items of the batch and some 2,000 waiting jobs, and estimates the rest.
 */

import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { rateLimitJson } from '../../engine/definitions/stored-definitions.ts';
import { windowSizeJson } from '../../engine/windows/account-sizes.ts';
import { readPacesOver } from '../../engine/windows/read-paces.ts';
import { windowStateJson } from '../../engine/windows/read-rate-windows.ts';
import type { WindowName } from '../../engine/windows/steer-rate-windows.ts';
import type { BatchLane, BusyLane, CostFactors, EtaFacts, EtaLimit, EtaWindow, ScheduledWork, Work } from './eta.ts';

/** The items of a batch that are read, and its lanes. */
const mostItems = 200;
/** The waiting jobs that are counted, in all lanes together. */
const mostRows = 2_000;
/** The busy lanes of all tenants. */
const mostLanes = 1_000;
/** The number of recent calls whose duration is read. */
const recentCalls = 200;

/** Asks about a stored batch, or about existing jobs and the jobs that a dry run would add. */
export interface EtaQuestion {
  readonly tenant: string;
  readonly jobs: { readonly batchId: string; readonly items: number } | { readonly ids: readonly string[] };
  /** The lanes that may end last. */
  readonly added: readonly AddedWork[];
  /** The added jobs by queue and upstream. If there are many such pairs, only some of them. */
  readonly totals: readonly AddedWork[];
}

/** New jobs in one lane. */
export interface AddedWork extends Work {
  readonly queue: string;
  readonly upstream: string;
  /** Empty: none. */
  readonly partitionKey: string;
  readonly costFactors: CostFactors;
  /** The jobs with a `run_at` in the future; null: none. */
  readonly scheduled: ScheduledWork | null;
}

export async function readEtaFacts(database: Database, question: EtaQuestion): Promise<EtaFacts> {
  const { tenant, added } = question;
  const left = await readLeft(database, question);
  const limits = await readLimits(database);
  const { pausedQueues, pausedUpstreams, fifoQueues, ...state } = await readState(database);
  const rulesOf = ({ queue, upstream }: Pick<BusyLane, 'queue' | 'upstream'>) => ({
    limits: limits
      .filter((limit) => limit.upstreams.includes(upstream) || limit.queues.includes(queue))
      .map(({ name }) => name),
    paused: pausedQueues.includes(queue) || pausedUpstreams.includes(upstream),
  });
  const waiting = await readLanes(database, tenant, left.lanes, added);
  const lanes = ownLanes(waiting, left, added).map(
    (lane): BatchLane => ({ ...lane, ...rulesOf(lane), fifo: fifoQueues.includes(lane.queue) }),
  );
  const windows = await readWindows(
    database,
    lanes.flatMap((lane) =>
      lane.limits.map((name) => {
        const { by_partition } = limits.find((limit) => limit.name === name)!.rule;
        return { limit: name, partitionKey: by_partition ? lane.partitionKey : '' };
      }),
    ),
  );
  return {
    ...state,
    lanes,
    busy: waiting.map((lane): BusyLane => {
      const rules = rulesOf(lane);
      return { ...lane, ...rules, paused: lane.stopped || rules.paused };
    }),
    totals: [...question.totals, ...scaledSample(waiting, left)].map((work) => ({ ...work, ...rulesOf(work) })),
    limits: new Map(limits.map(({ name, rule }) => [name, { rule, windows: windows.get(name) ?? new Map() }])),
    paces: await readPacesOver(database, lanes, state.nowUs),
    running: left.running,
    observed: left.observed,
  };
}

interface Left {
  readonly lanes: readonly LeftRow[];
  /** How many jobs of the batch each job of the sample represents. */
  readonly scale: number;
  readonly running: number;
  readonly observed: EtaFacts['observed'];
}

interface LeftRow {
  readonly lane_id: number;
  readonly ready: number;
  readonly last_rank: number | null;
  readonly last_seq: number | null;
  readonly scheduled: number;
  readonly scheduled_cost: number;
  readonly first_due_us: number | null;
  readonly last_due_us: number | null;
  readonly running: number;
  readonly jobs: number;
  readonly calls: number;
}

async function readLeft(database: Database, { jobs }: EtaQuestion): Promise<Left> {
  const rows = await database.query<
    { [Name in keyof LeftRow]: LeftRow[Name] | null } & {
      pace_ended: number;
      pace_seconds: number;
      pace_call_ms: number | null;
    }
  >(
    `with s as materialized (
       select case when $1::uuid is null then $2::uuid[] else ${fn}.sample_jobs($1, $3) end as ids)
     select l.lane_id, l.ready, l.last_rank, l.last_seq, l.scheduled, l.scheduled_cost, ${fn}.us_of(l.first_due) as first_due_us,
            ${fn}.us_of(l.last_due) as last_due_us, l.running, l.jobs, l.calls,
            p.ended as pace_ended, p.seconds as pace_seconds, p.call_ms as pace_call_ms
       from s cross join lateral ${fn}.pace_of(s.ids, $4) p left join lateral ${fn}.jobs_left(s.ids) l on true`,
    ['batchId' in jobs ? jobs.batchId : null, 'ids' in jobs ? jobs.ids : [], mostItems, recentCalls],
    'jobs-left',
  );
  const scale = 'items' in jobs ? Math.max(1, Math.ceil(jobs.items / mostItems)) : 1;
  const lanes = rows.filter((row): row is LeftRow & (typeof rows)[number] => row.lane_id !== null);
  const { pace_ended: ended, pace_seconds: seconds, pace_call_ms: callMs } = rows[0]!;
  const sum = (pick: (row: LeftRow) => number) => lanes.reduce((total, row) => total + pick(row), 0);
  // Jobs that were never called do not count here.
  const callsPerJob = (sum((row) => row.calls) + assumedCalls) / (sum((row) => row.jobs) + assumedCalls);
  return {
    lanes: lanes
      .filter((row) => row.ready + row.scheduled > 0)
      .sort((a, b) => b.ready + b.scheduled - a.ready - a.scheduled)
      .slice(0, mostItems),
    scale,
    running: sum((row) => row.running) * scale,
    observed: {
      callsPerJob: Math.max(1, callsPerJob),
      callMs,
      perSecond: ended >= fewestEnded && seconds > 0 ? (ended * scale) / seconds : null,
    },
  };
}

/** This many jobs that need one call are added, because one failure among the first few calls says little. */
const assumedCalls = 20;
/** With fewer ended jobs, the rate is unknown. */
const fewestEnded = 3;

interface LimitRow {
  readonly name: string;
  readonly rule: EtaLimit['rule'];
  readonly upstreams: readonly string[];
  readonly queues: readonly string[];
}

async function readLimits(database: Database): Promise<LimitRow[]> {
  return database.query<LimitRow>(
    `select r.name, ${rateLimitJson} as rule, r.upstreams, r.queues
       from sluice.rate_limits r where r.deleted_at is null order by r.name`,
    [],
    'limits-in-force',
  );
}

interface StateRow {
  readonly nowUs: number;
  readonly slots: number;
  readonly pausedQueues: readonly string[];
  readonly pausedUpstreams: readonly string[];
  readonly fifoQueues: readonly string[];
  readonly evenUpstreams: readonly string[];
  readonly cooldowns: EtaFacts['cooldowns'];
}

async function readState(database: Database): Promise<StateRow> {
  const [row] = await database.query<StateRow>(
    `select ${fn}.clock_us() as "nowUs",
            (select coalesce(sum(w.concurrency), 0)::bigint from sluice.workers w
              where w.lease_expires_at > ${fn}.at_us(${fn}.clock_us())) as slots,
            array(select q.name from sluice.queues q where (q.definition ->> 'paused')::boolean) as "pausedQueues",
            array(select u.name from sluice.upstreams u where (u.definition ->> 'paused')::boolean) as "pausedUpstreams",
            array(select q.name from sluice.queues q where q.definition ->> 'ordering' = 'fifo') as "fifoQueues",
            array(select u.name from sluice.upstreams u where u.definition ->> 'pace' = 'even') as "evenUpstreams",
            coalesce((select jsonb_agg(jsonb_build_object('kind', c.kind, 'name', c.name, 'partitionKey', c.partition_key,
                                                          'untilUs', ${fn}.us_of(c.until)))
                        from (select * from ${fn}.cooldowns() y where y.until > ${fn}.at_us(${fn}.clock_us())
                               order by y.until desc limit $1) c), '[]') as cooldowns`,
    [mostLanes],
    'eta-state',
  );
  return row!;
}

/** A lane in which jobs wait. */
interface WaitingLane extends Omit<BusyLane, 'limits' | 'paused'> {
  /** The lane belongs to the caller's tenant. */
  readonly own: boolean;
  /** A response of the upstream has stopped the lane. */
  readonly stopped: boolean;
  /** Due jobs up to the last one of the batch. null: the batch has none here that is due. */
  readonly ahead: Work | null;
}

/** The lanes of the batch and other busy lanes, with their waiting jobs. */
function readLanes(
  database: Database,
  tenant: string,
  left: readonly LeftRow[],
  added: readonly AddedWork[],
): Promise<WaitingLane[]> {
  return database.query<WaitingLane>(
    `with own as materialized (
       select * from unnest($1::bigint[], $2::int[], $3::bigint[]) o(id, rank, seq)),
     lane as materialized (
       select o.id from own o
       union select l.id from unnest($4::text[], $5::text[], $6::text[]) a(queue, upstream, partition_key)
               join sluice.lane_groups g on g.queue = a.queue and g.upstream = a.upstream
               join sluice.lanes l on l.group_id = g.id and l.partition_key = a.partition_key and l.tenant = $7
       union select b.id from (select l.id from sluice.lanes l where l.closed_by is distinct from 'empty' limit $8) b),
     cap as materialized (select greatest(50, $9 / greatest(1, count(*)))::int as rows from lane)
     select l.id, g.queue, g.upstream, l.partition_key as "partitionKey", l.tenant = $7 as own,
            coalesce(l.closed_by = 'stopped', false) as stopped, w.n as count, w.cost,
            coalesce(${fn}.cost_factors(l.id), '{}') as "costFactors",
            case when a.n is not null then json_build_object('count', a.n, 'cost', a.cost) end as ahead
       from lane x
       cross join lateral (select * from sluice.lanes y where y.id = x.id offset 0) l
       join sluice.lane_groups g on g.id = l.group_id
      cross join cap
      cross join lateral ${fn}.lane_work(l.id, null, null, cap.rows) w
       left join own o on o.id = l.id
       left join lateral ${fn}.lane_work(l.id, o.rank, o.seq, cap.rows) a on o.seq is not null`,
    [
      left.map((row) => row.lane_id),
      left.map((row) => row.last_rank),
      left.map((row) => row.last_seq),
      added.map((work) => work.queue),
      added.map((work) => work.upstream),
      added.map((work) => work.partitionKey),
      tenant,
      mostLanes,
      mostRows,
    ],
    'busy-lanes',
  );
}

/** The waiting jobs of the batch, estimated from its sample. Empty: they are in one lane, whose count is more exact. */
function scaledSample(waiting: readonly WaitingLane[], { lanes, scale }: Left): WaitingLane[] {
  if (lanes.length === 1) return [];
  return lanes.flatMap(({ lane_id, ready, scheduled, scheduled_cost }) => {
    const lane = waiting.find(({ id }) => id === lane_id);
    if (lane === undefined) return [];
    const readyCost = (ready * lane.cost) / Math.max(1, lane.count);
    return { ...lane, count: (ready + scheduled) * scale, cost: (readyCost + scheduled_cost) * scale };
  });
}

type OwnLane = Omit<BatchLane, 'limits' | 'paused' | 'fifo'>;

function ownLanes(waiting: readonly WaitingLane[], { lanes, scale }: Left, added: readonly AddedWork[]): OwnLane[] {
  const own = new Map<string, OwnLane>();
  const nameOf = ({ queue, upstream, partitionKey }: Pick<BusyLane, 'queue' | 'upstream' | 'partitionKey'>) =>
    `${queue}/${upstream}/${partitionKey}`;
  const lefts = new Map(lanes.map((lane) => [lane.lane_id, lane]));
  for (const lane of waiting) {
    const left = lefts.get(lane.id);
    if (left === undefined) continue;
    const { id, queue, upstream, partitionKey, costFactors, count, cost, ahead } = lane;
    const scheduled = {
      count: left.scheduled * scale,
      cost: left.scheduled_cost * scale,
      firstUs: left.first_due_us ?? 0,
      lastUs: left.last_due_us ?? 0,
    };
    own.set(nameOf(lane), {
      id,
      queue,
      upstream,
      partitionKey,
      costFactors,
      // Jobs that become due later come after the jobs that are due now.
      ready: ahead ?? { count, cost },
      scheduled: left.scheduled === 0 ? null : scheduled,
    });
  }
  const there = new Map(waiting.filter((lane) => lane.own).map((lane) => [nameOf(lane), lane]));
  for (const [at, { queue, upstream, partitionKey, costFactors, count, cost, scheduled }] of added.entries()) {
    const name = nameOf({ queue, upstream, partitionKey });
    const before = there.get(name);
    const due = { count: count - (scheduled?.count ?? 0), cost: cost - (scheduled?.cost ?? 0) };
    own.set(name, {
      id: before?.id ?? -1 - at,
      queue,
      upstream,
      partitionKey,
      // The jobs of the batch decide, because they are the last.
      costFactors,
      ready: { count: (before?.count ?? 0) + due.count, cost: (before?.cost ?? 0) + due.cost },
      scheduled: bothScheduled(scheduled, own.get(name)?.scheduled ?? null),
    });
  }
  return [...own.values()];
}

function bothScheduled(a: ScheduledWork | null, b: ScheduledWork | null): ScheduledWork | null {
  if (a === null || b === null) return a ?? b;
  return {
    count: a.count + b.count,
    cost: a.cost + b.cost,
    firstUs: Math.min(a.firstUs, b.firstUs),
    lastUs: Math.max(a.lastUs, b.lastUs),
  };
}

/** By limit and partition key. */
type Windows = Map<string, Map<string, EtaWindow>>;

async function readWindows(database: Database, names: readonly WindowName[]): Promise<Windows> {
  const rows = await database.query<WindowName & EtaWindow>(
    `select n.limit_name as limit, n.partition_key as "partitionKey", ${windowStateJson} as state,
            coalesce(w.paused, false) as paused, ${windowSizeJson('r', 'n.partition_key')} as size
       from (select distinct x.* from unnest($1::text[], $2::text[]) x(limit_name, partition_key)) n
       join sluice.rate_limits r on r.name = n.limit_name
       left join sluice.rate_windows w on w.limit_name = n.limit_name and w.partition_key = n.partition_key`,
    [names.map(({ limit }) => limit), names.map(({ partitionKey }) => partitionKey)],
    'eta-windows',
  );
  const windows: Windows = new Map();
  for (const { limit, partitionKey, ...window } of rows) {
    windows.set(limit, (windows.get(limit) ?? new Map<string, EtaWindow>()).set(partitionKey, window));
  }
  return windows;
}
