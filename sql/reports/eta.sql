-- Reads the figures from which src/features/batches/estimates/read-eta.ts estimates when a batch ends: the work that is
-- left, the work ahead, and the speed. For example, 600 jobs of the batch are left, 400 other jobs wait before them,
-- and a limit allows 10 calls a second. The batch then needs about 100 seconds. Large amounts are sampled or
-- extrapolated, so the cost is bounded.
--
-- A lane's jobs run in the order of `rank` (priority) and `seq` (arrival).
--
-- Each function reads one figure, and the caller combines them. They follow in this order:
-- - which jobs count: fn.sample_jobs, fn.without_blocked_jobs;
-- - the work that is left: fn.jobs_left, fn.order_waits;
-- - how long calls take: fn.recent_speed, fn.expected_call_ms;
-- - a lane's costs, backlog and bounds on speed: fn.cost_factors, fn.lane_work, fn.lane_rules.

-- The jobs of a batch. If it has more than p_max items, this returns a sample. The sample is the same each time, and
-- always includes the last item.
create function fn.sample_jobs(p_batch uuid, p_max int) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups' as $$
declare
  v_total int;
  v_step int;
begin
  select b.total into v_total from sluice.batches b where b.id = p_batch;
  if v_total <= p_max then
    return array(select distinct i.job_id from sluice.batch_items i
                  where i.batch_id = p_batch and i.index >= 0 and i.verdict in ('accepted', 'duplicate'));
  end if;
  v_step := ceil(v_total::float8 / p_max)::int;
  -- Of every v_step items, a hash chooses one, so that a pattern in the items does not skew the sample.
  return array(select distinct i.job_id from generate_series(v_total - 1, 0, - v_step) n
                cross join lateral (
                  select x.job_id, x.verdict from sluice.batch_items x
                   where x.batch_id = p_batch and x.index = greatest(0, n - case when n = v_total - 1 then 0 else abs(hashint4(n) % v_step) end)
                  offset 0) i
                where i.verdict in ('accepted', 'duplicate'));
end $$;

-- Leaves out the jobs whose end is unknown, so that the estimate is for the others. Those are the jobs that keep
-- failing or are held, and the jobs behind them in their ordering key or FIFO lane.
create function fn.without_blocked_jobs(p_jobs uuid[]) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups generic' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  return array(
    with unfinished as materialized (
      select u.id from unnest(p_jobs) u (id) where (select true from sluice.done_jobs d where d.job_id = u.id) is null),
    job as materialized (
      select j.id, j.lane_id, j.rank, j.seq, o.order_id, o.position
        from (table unfinished union select fn.jobs_ahead(array(table unfinished))) u
       cross join lateral (select * from sluice.jobs x where x.id = u.id offset 0) j
        left join lateral fn.ordered_job(u.id) o on true),
    blocker as materialized (
      select j.*, (select g.fifo from sluice.lane_groups g
                    where g.id = (select l.group_id from sluice.lanes l where l.id = j.lane_id)) as is_fifo
        from job j left join lateral fn.failing_state(j.id, j.lane_id, j.rank, j.seq) f on true
       where fn.is_held(j.id) or fn.keeps_failing(f.since, f.calls, v_now))
    select unnest(p_jobs)
    except
    select j.id from job j
      join blocker b on b.id = j.id
                     or b.order_id = j.order_id and b.position < j.position
                     or b.is_fifo and b.lane_id = j.lane_id and b.seq < j.seq);
end $$;

-- Counts these jobs by lane.
-- - `ready`, `scheduled`, `running`: the unfinished ones. `running` leaves out jobs that have failed before, because
--   their calls may fail again.
-- - `jobs`, `calls`: how many have made a call, ended or not, and their calls in all. With 100 and 130, the caller can
--   expect 1.3 calls for each job.
create function fn.jobs_left(p_jobs uuid[])
returns table (lane_id bigint, ready bigint, last_rank int, last_seq bigint, scheduled bigint, scheduled_cost bigint,
               first_due timestamptz, last_due timestamptz, running bigint, jobs bigint, calls bigint)
language plpgsql stable
set sluice.plan = 'lookups generic'
as $$
#variable_conflict use_column
declare
  -- At most this many calls of a job count. A job that has outlasted an outage says nothing about the other jobs.
  k_max_calls constant int := 10;
begin
  return query
    select j.lane_id, count(r.job_id),
           -- The position of the last ready job. Without the filter, a null would be greater than every number.
           (max(array[r.rank, r.seq]) filter (where r.job_id is not null))[1]::int,
           (max(array[r.rank, r.seq]) filter (where r.job_id is not null))[2],
           count(p.job_id) filter (where p.state <> 'held'),
           coalesce(sum(p.cost) filter (where p.state <> 'held'), 0)::bigint,
           -- `parked_jobs` has the jobs outside their lane. One that is 'ready' there waits only for an earlier job
           -- with its ordering key, so it counts as due since it was parked.
           min(case p.state when 'ready' then p.parked_at else p.due_at end),
           max(case p.state when 'ready' then p.parked_at else p.due_at end),
           count(u.job_id) filter (where u.failing_since is null),
           count(*) filter (where coalesce(d.calls, r.calls, p.calls, 0) > 0),
           coalesce(sum(least(k_max_calls, coalesce(d.calls, r.calls, p.calls, 0))), 0)::bigint
      from unnest(p_jobs) x(id)
      left join lateral (select * from sluice.jobs y where y.id = x.id offset 0) j on true
      left join lateral (select * from sluice.done_jobs y where y.job_id = x.id offset 0) d on true
      left join lateral (select * from sluice.ready_jobs y
                          where d.job_id is null and y.lane_id = j.lane_id and y.rank = j.rank and y.seq = j.seq and y.job_id = x.id
                         offset 0) r on true
      left join lateral (select * from sluice.parked_jobs y
                          where d.job_id is null and r.job_id is null and y.job_id = x.id offset 0) p on true
      left join lateral (select * from sluice.running_jobs y
                          where d.job_id is null and r.job_id is null and p.job_id is null and y.job_id = x.id offset 0) u on true
     group by j.lane_id;
end $$;

-- Jobs with one ordering key run one at a time. For each key of these jobs, this counts the unfinished jobs before the
-- last of them (`OrderWait` in src/features/batches/estimates/eta.ts). It reads about p_max jobs in all, and
-- extrapolates: if it has read the positions 1 to 100, and the last job is at 1,001, it counts 1,000 jobs.
create function fn.order_waits(p_jobs uuid[], p_max int) returns table (jobs bigint, "dueUs" bigint, "isStuck" boolean)
language plpgsql stable set sluice.plan = 'lookups generic' as $$
begin
  return query
    with own as materialized (
      select o.order_id, max(o.position) as position, greatest(2, p_max / count(*) over ()) as max_read
        from unnest(p_jobs) u (id) cross join lateral fn.ordered_job(u.id) o where o.is_open group by o.order_id)
    select case when count(*) < own.max_read then count(*)
                else (count(*) - 1) * (own.position - min(e.position)) / greatest(1, max(e.position) - min(e.position)) end,
           fn.us_of(max(greatest(p.due_at, e.not_before))),
           -- isStuck: an earlier job needs a person. It is held, its queue is paused, or its lane is stopped, as after
           -- a 401. If that job is in another queue, the batch's own lanes do not show this.
           bool_or(p.state = 'held' or (select fn.is_paused(q.definition) from sluice.queues q where q.name = j.queue)
                   or (select s.state = 'stopped' and not fn.passes_stop(s, j.id) from sluice.stops s where s.lane_id = j.lane_id)) is true
      from own
     cross join lateral (select * from sluice.ordered_jobs x where x.order_id = own.order_id and x.is_open and x.position < own.position
                          order by x.position limit own.max_read) e
     cross join lateral (select x.id, x.queue, x.lane_id from sluice.jobs x where x.id = e.job_id offset 0) j
      left join lateral (select x.state, x.due_at from sluice.parked_jobs x where x.job_id = e.job_id offset 0) p on true
     group by own.order_id, own.position, own.max_read;
end $$;

-- The recent speed of these jobs: how many ended, within how many seconds, and how long their last calls took.
create function fn.recent_speed(p_jobs uuid[], p_max int)
returns table (ended bigint, seconds float8, call_ms float8) language plpgsql stable
set sluice.plan = 'lookups generic' as $$
begin
  return query
    select count(*), coalesce(extract(epoch from fn.at_us(fn.clock_us()) - min(x.ended_at)), 0)::float8,
           avg(extract(epoch from a.ended_at - coalesce(a.booked_for, a.started_at)) * 1000)::float8
      from (select d.job_id, d.calls, d.ended_at from unnest(p_jobs) y(id)
             cross join lateral (select * from sluice.done_jobs e where e.job_id = y.id and e.calls > 0 offset 0) d
             order by d.ended_at desc limit p_max) x
      left join sluice.attempts a on a.job_id = x.job_id and a.number = x.calls;
end $$;

-- How long a call of a lane takes, for a batch in which no job has ended yet. If the lane does not exist yet, this uses
-- another lane of the same tenant, queue and upstream.
create function fn.expected_call_ms(p_tenant text, p_queue text, p_upstream text, p_key text) returns float8
language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  v_group int := (select g.id from sluice.lane_groups g where g.queue = p_queue and g.upstream = p_upstream);
  lane sluice.lanes;
begin
  select * into lane from sluice.lanes l where l.group_id = v_group and l.partition_key = p_key and l.tenant = p_tenant;
  if not found then
    select * into lane from sluice.lanes l where l.group_id = v_group and l.tenant = p_tenant limit 1;
  end if;
  return case when lane.id is not null then 1000 * fn.recent_call_s(lane) end;
end $$;

-- A job can state a separate cost for each rate limit. If the next jobs of a lane have `cost` 1, but cost 500 under the
-- limit `tokens`, this returns {"tokens": 500}: the ratio of the two. null: they state no separate costs.
-- p_max: reads fewer jobs, for a caller with many lanes.
create function fn.cost_factors(p_lane bigint, p_max int default null) returns jsonb language plpgsql stable
set sluice.plan = 'lookups' as $$
declare
  k_max constant int := least(20, p_max);
  limits text[] := (select g.shared_limits || g.partition_limits from sluice.lane_groups g
                     where g.id = (select l.group_id from sluice.lanes l where l.id = p_lane));
begin
  if limits = '{}' then return null; end if;
  return (
    with next as materialized (
      (select r.job_id, r.cost from fn.first_jobs(p_lane, k_max) r)
      union all
      (select p.job_id, p.cost from sluice.parked_jobs p where p.lane_id = p_lane order by p.seq limit k_max)),
    job as materialized (
      select n.cost, j.costs from next n cross join lateral (select x.costs from sluice.jobs x where x.id = n.job_id offset 0) j)
    select jsonb_object_agg(k.name, (select sum(coalesce((j.costs ->> k.name)::bigint, j.cost)) / sum(j.cost) from job j))
      from unnest(limits) k (name) where exists (select 1 from job j where j.costs ? k.name));
end $$;

-- The number and the cost of the ready jobs of a lane, up to a position (null: to its end). Counts up to p_max jobs, and
-- estimates the rest from their seq.
create function fn.lane_work(p_lane bigint, p_rank int, p_seq bigint, p_max int, out n bigint, out cost bigint)
language plpgsql stable
set sluice.plan = 'lookups generic' as $$
declare
  v_first bigint;
  v_seen bigint;
  v_last bigint := p_seq;
begin
  select count(*), coalesce(sum(x.cost), 0), min(x.seq), max(x.seq) into n, cost, v_first, v_seen
    from (select r.seq, r.cost from sluice.ready_jobs r
           where r.lane_id = p_lane
             and (r.rank, r.seq) <= (coalesce(p_rank, 2147483647), coalesce(p_seq, 9223372036854775807))
           order by r.rank, r.seq limit p_max) x;
  if n < p_max then return; end if;
  if v_last is null then
    select r.seq into v_last from fn.last_job(p_lane) r;
  end if;
  if v_last > v_seen and v_seen > v_first then
    cost := (cost * ((v_last - v_first)::float8 / (v_seen - v_first)))::bigint;
    n := (n * ((v_last - v_first)::float8 / (v_seen - v_first)))::bigint;
  end if;
end $$;

-- What bounds a lane's speed besides rate limits, as the type `LaneRules`. `route.scope` says whose bounds apply: it is
-- the account if that is throttled separately, or '' for the whole upstream.
create function fn.lane_rules(p_queue text, p_upstream text, p_key text, p_now timestamptz) returns json language plpgsql stable as $$
begin
  return (
    select json_build_object(
             'weight', fn.weight_of(q.definition), 'fifo', (q.definition ->> 'ordering' = 'fifo') is true,
             'isEven', fn.pace_mode(u) = 'even', 'hasOwnHost', route.host <> '',
             -- Only with `"pace": "even"`: the pace of the whole upstream also applies to a separately throttled
             -- account.
             'paces', array(select to_jsonb(p) || jsonb_build_object('next_us', fn.us_of(p.next_at)) from fn.paces_in_force(p_now) p
                             where p.upstream = p_upstream collate "C"
                               and p.partition_key collate "C" in (route.scope, case when fn.pace_mode(u) = 'even' then '' end))
                      -- A slow API's limit on the calls in flight acts as a pace.
                      || array(select jsonb_build_object('upstream', o.upstream, 'partition_key', o.partition_key,
                                        'per_second', o.max_in_flight * 1000.0 / greatest(1, o.call_ms),
                                        'status', null, 'next_us', null)
                                 from fn.overloads_in_force(p_now) o
                                where o.upstream = p_upstream collate "C"
                                  and o.partition_key = route.scope collate "C"),
             -- The quota that the API's headers report: the calls that are `left`, of `size`. The two functions read
             -- the row's JSON column `memory`, which takes precedence over the plain columns.
             'quota', (select json_build_object(
                                'upstream', t.name, 'partition_key', t.partition_key,
                                'left', coalesce(fn.quota_window_calls(t), t.quota_left),
                                'size', greatest(1, coalesce(fn.quota_refill(t), t.quota_size)),
                                'atUs', fn.us_of(t.quota_at), 'untilUs', fn.us_of(t.quota_until))
                         from fn.target('upstream', p_upstream, route.scope) t where fn.has_quota(t)))
      from fn.planned_lane(p_queue, p_upstream, p_key, null) route
      left join sluice.upstreams u on u.name = p_upstream left join sluice.queues q on q.name = p_queue);
end $$;
