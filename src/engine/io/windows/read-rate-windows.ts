/**
 * Reads for operators how much of a rate limit is used, and how many calls were really sent.
 *
 * The first part reads the limits' windows (`listWindowNames`, `readWindows`). A limit with `by_partition` has one
 * window for each partition key. A window without a row has admitted nothing yet. Reading creates no row and spends no
 * quota.
 *
 * The second part, from `fullestInterval` on, checks from the recorded calls that a limit was kept.
 */

import { eq, max } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { orm } from '../../../db/orm.ts';
import { rateWindows } from '../../../db/schema.ts';
import { parentLimit } from '../../../system/job-limit.ts';
import { permitMs, type WindowState } from '../../model/windows/rate-window.ts';
import { type WindowSize, windowSizeJson } from './account-sizes.ts';
import type { WindowName } from './steer-rate-windows.ts';

/** The state of the row `w` of `rate_windows`; null if there is no row. */
export const windowStateJson = `case when w.limit_name is not null then json_build_object(
  'algorithm', w.algorithm, 'widthUs', w.width_us, 'horizonUs', w.horizon_us, 'ring', coalesce(w.ring, '{}'), 'head', w.head,
  'tail', w.tail, 'used', w.used, 'anchorUs', ${fn}.us_of(w.anchor_at), 'level', w.level) end`;

export interface StoredWindow extends WindowName {
  /** The database's clock at the time of the read, in microseconds since 1970. */
  readonly nowUs: number;
  readonly size: WindowSize;
  /** null: no row. */
  readonly state: WindowState | null;
  readonly paused: boolean;
  /**
   * A sliding window counts each call for a little longer than its period, because the call may arrive late. True: the
   * window is full, so a call gives that margin back when it ends (`sql/settle/window-charges.sql`).
   */
  readonly returnsMargins: boolean;
  /** The length of the latest permit; null: none. */
  readonly permitMs: number | null;
  /** The window has already counted calls whose start is planned for later. */
  readonly hasBookings: boolean;
  readonly inFlight: number;
  readonly waitingJobs: number;
}

/**
 * One page of window names: at most `limit`, after `after`, of the rate limit `only` or (null) of all.
 *
 * A limit with `by_partition` has a name for each partition key that has a row. If it has no row at all, the list of
 * all limits shows it with the empty key, so that no limit is missing. Only limits that all processes share (`fleet`)
 * have windows.
 */
export async function listWindowNames(
  database: Database,
  { only, after, limit }: { only: string | null; after: WindowName; limit: number },
): Promise<WindowName[]> {
  return database.query<WindowName>(
    `select r.name as limit, w.partition_key as "partitionKey"
       from sluice.rate_limits r
       join lateral (
         select '' as partition_key
          where not r.by_partition or $1::text is null and not exists (select from sluice.rate_windows x where x.limit_name = r.name)
         union all
         select x.partition_key from sluice.rate_windows x where r.by_partition and x.limit_name = r.name) w on true
      where r.deleted_at is null and r.scope = 'fleet' and ($1::text is null or r.name = $1)
        and (r.name, w.partition_key collate "C") > ($2::text collate "C", $3::text collate "C")
      order by r.name, w.partition_key collate "C" limit $4`,
    [only, after.limit, after.partitionKey, limit],
  );
}

/**
 * These windows, in the same order. To count their jobs, the query finds the pairs of queue and upstream that each
 * limit covers, and then their `lanes`: the lines in which jobs wait. A job that `rides` in the bulk call of another
 * job makes no call of its own.
 */
export function readWindows(database: Database, names: readonly WindowName[]): Promise<StoredWindow[]> {
  return database.query<StoredWindow>(
    `with asked as materialized (
       select n.*, r.by_partition, ${windowSizeJson('r', 'n.partition_key')} as size
         from unnest($1::text[], $2::text[]) with ordinality n (limit_name, partition_key, ordinal)
         join sluice.rate_limits r on r.name = n.limit_name),
     covered as materialized (
       select a.ordinal, a.limit_name, a.partition_key, a.by_partition, g.id from asked a
         join sluice.lane_groups g
           on case when a.by_partition then a.limit_name = any (g.partition_limits) else a.limit_name = any (g.shared_limits) end),
     lanes as materialized (
       select c.ordinal, l.id from covered c
         join sluice.lanes l on l.group_id = c.id and (not c.by_partition or l.partition_key = c.partition_key)
        where ${fn}.obeys(${fn}.is_live(l.tenant), c.limit_name))
     select a.limit_name as limit, a.partition_key as "partitionKey", ${fn}.clock_us() as "nowUs", ${windowStateJson} as state,
            coalesce(w.paused, false) as paused, a.size, w.permit_ms as "permitMs",
            ${fn}.ms_until_booked(w.booked_until) > 0 as "hasBookings",
            ${fn}.returns_margins(w, ${fn}.at_us(${fn}.clock_us())) as "returnsMargins",
            (select count(*) from lanes l join sluice.running_jobs j on j.lane_id = l.id
              where l.ordinal = a.ordinal and j.rides is null) as "inFlight",
            (select count(*) from lanes l join sluice.ready_jobs j on j.lane_id = l.id where l.ordinal = a.ordinal) as "waitingJobs"
       from asked a left join sluice.rate_windows w on w.limit_name = a.limit_name and w.partition_key = a.partition_key
      order by a.ordinal`,
    [names.map((name) => name.limit), names.map((name) => name.partitionKey)],
  );
}

/** The longest of the latest permits of a limit's windows. */
export async function longestPermitMs(database: Database, limit: string): Promise<number> {
  const [row] = await orm(database)
    .select({ longest: max(rateWindows.permitMs) })
    .from(rateWindows)
    .where(eq(rateWindows.limitName, limit));
  return row?.longest ?? permitMs;
}

/** How long from now until the last permit ends, so that no call which the limit has admitted can still leave. */
export async function permitsLastMs(database: Database, limit: string): Promise<number> {
  const [row] = await database.query<{ ms: number | null }>(
    `select max(${fn}.permits_last_ms(w)) as ms from sluice.rate_windows w where w.limit_name = $1`,
    [limit],
  );
  return row?.ms ?? permitMs;
}

/** The interval of one period with the most starts. */
export interface FullestInterval {
  readonly partitionKey: string;
  /** The start of the interval. */
  readonly at: Date;
  /** The cost of the starts in it. */
  readonly starts: number;
}

/**
 * Finds the interval of `perSeconds` in which the most cost was sent. Under a limit of 100 a minute, it might find 97
 * calls in the minute from 9:14:20. null: no call was sent.
 *
 * It uses the send times that workers have recorded, and not the counter of the window. If a worker died before it
 * could record the time, the call counts from its admission. In the query:
 * - `s` lists the calls. A call's cost is what its response has stated (`c.costs`), or else the estimate.
 * - `t` has the fullest interval of each partition key.
 * - The last `order by` picks the key that came nearest to its limit, because an account can have a limit of its own
 *   size.
 */
export async function fullestInterval(
  database: Database,
  question: {
    readonly limit: string;
    readonly upstreams: readonly string[];
    readonly queues: readonly string[];
    readonly byPartition: boolean;
    /** null: all. */
    readonly partitionKey: string | null;
    readonly perSeconds: number;
    readonly since: Date;
    /**
     * Leaves out calls that were admitted before this time. It also leaves out those before the last change of an
     * account that sets its own size for the limit. null: no call is left out.
     */
    readonly admittedSince: Date | null;
  },
): Promise<FullestInterval | null> {
  const [fullest] = await database.query<FullestInterval>(
    `select t.partition_key as "partitionKey", t.at, t.starts::bigint from (
       select distinct on (s.partition_key) s.partition_key, s.at,
              sum(s.cost) over (partition by s.partition_key order by s.at
                                range between current row and make_interval(secs => $5::float8) following) as starts
         from (select case when $3::boolean then j.partition_key else '' end as partition_key, c.at,
                      ${chargeOf('$8', `coalesce((c.costs ->> $9)::bigint, ${estimateOf('$9')})`)} as cost
                 from ${sentCalls('$6::timestamptz', `'infinity'`, '$8')} c
                 join sluice.jobs j on j.id = c.job_id
                where not c.is_refunded and c.at >= $6::timestamptz and ($7::timestamptz is null or c.started_at >= $7)
                  and ($7::timestamptz is null or not $3::boolean or not exists (
                        select from sluice.accounts o
                         where o.partition_key = j.partition_key and o.limits ? $9 and o.limits is not null and o.updated_at > c.started_at))
                  and (j.upstream = any ($1::text[]) or j.queue = any ($2::text[])) and ${fn}.obeys(${fn}.is_live(j.tenant), $8)
                  and ($4::text is null or j.partition_key = $4)) s
        order by s.partition_key, starts desc, s.at) t
       join sluice.rate_limits r on r.name = $8 cross join ${fn}.sized(r, t.partition_key) own
      order by t.starts / (greatest(1, own."limit") + case when own.algorithm = 'token_bucket' then ${fn}.bucket_size(own) else 0 end)
                 * (own."limit" is not null)::int desc, t.starts desc, t.at limit 1`,
    [
      question.upstreams,
      question.queues,
      question.byPartition,
      question.partitionKey,
      question.perSeconds,
      question.since,
      question.admittedSince,
      question.limit,
      parentLimit(question.limit),
    ],
  );
  return fullest ?? null;
}

/**
 * SQL for the cost that was expected when the call `c` (of `sentCalls`) of the job `j` was admitted. Usually, it is the
 * job's cost. A search for a record and a bulk call have costs of their own.
 * @param limit the name of a limit as the user has defined it, without `~jobs` (see `chargeOf`)
 */
export function estimateOf(limit: string): string {
  return `coalesce(c.question_cost, (c.pack_costs ->> ${limit})::bigint, (j.costs ->> ${limit})::bigint, j.cost)`;
}

/**
 * SQL for how much of this cost a limit counts: usually all.
 *
 * The exception is a job limit. If the limit `api` reserves a part for calls through the gateway, a smaller limit,
 * `api~jobs`, counts only the jobs. One of 80 counts a job that costs 90 as 80, because the job would otherwise never
 * fit.
 */
export function chargeOf(limit: string, cost: string): string {
  return `least(${cost}, case when ${fn}.is_job_limit(${limit}) then
    (select ${fn}.highest_charge(z) from sluice.rate_limits y cross join ${fn}.sized(y, j.partition_key) z where y.name = ${limit}) end)`;
}

/**
 * SQL for the calls that may have been sent between `from` and `to`, and some earlier ones. These are the attempts of
 * jobs, and the searches for their records (`reconciliations`). A pack has one row, with the id of the job that leads
 * it.
 *
 * - `at`: when the call was sent. `started_at`: when it was admitted.
 * - `cools_until`: the end of the wait that a throttle asked for.
 * - `is_refunded`: the call was throttled, and `limit` does not count such calls.
 */
export function sentCalls(from: string, to: string, limit: string): string {
  const refunds = `(select ${fn}.refunds_throttles(${limit}))`;
  const admitted = `started_at >= ${from} - interval '1 minute' and started_at < ${to}`;
  return `(
    select job_id, started_at, coalesce(greatest(sent_at, booked_for), started_at) as at, costs,
           case when outcome = 'throttled'
                then ended_at + least(coalesce(retry_after_ms, 0), 1e10) * interval '1 millisecond' end as cools_until,
           case when pack_size > 1 then (select p.costs from sluice.packs p where p.id = pack_id) end as pack_costs,
           null::int as question_cost,
           case when ${refunds} and ${fn}.is_api_throttle(outcome, code, null, null)
                then pack_id is null or ${fn}.is_throttled_pack(pack_id, started_at) else false end as is_refunded
      from sluice.attempts where ${admitted} and rides is null
       and (sent_at is not null or outcome = 'unknown' and code is distinct from 'restored')
    union all
    select job_id, started_at, sent_at, null, null, null, cost,
           ${refunds} and ${fn}.is_api_throttle(null, null, verdict, status)
      from sluice.reconciliations where ${admitted} and sent_at is not null)`;
}
