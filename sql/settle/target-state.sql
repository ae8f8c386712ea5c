-- Reads what the worker must know to decide whether a response affects other jobs. Suppose that a call gets a 503.
-- Whether that begins an outage depends on the failures before it. So fn.settle writes nothing yet, and returns this
-- file's JSON: the ended leases, the settings of their lanes, and the rows of their targets.
--
-- From this state, the controller (src/engine/decisions/targets) may slow or pause a target, or stop a lane after a
-- 401. Its state.ts explains each JSON field, and target-changes.sql stores its decisions. A healthy target has no row,
-- so its successes mostly skip all this.
--
-- fn.has_state says whether the state is needed, and fn.read_state builds it. The other two functions build parts of
-- it.

-- Whether the controller must see the outcomes of these lanes, even if no call was refused. A success can end a stop or
-- an outage, confirm an OAuth token, or report a low quota.
-- - p_quota: set if a response reports the API's remaining quota. It is the number of concurrent calls for which that
--   quota is safe. If the workers together have more slots, the controller must know.
-- - p_has_tokens: a call had an OAuth token.
-- - p_is_steady: the targets only need these successes counted, which steady-pace.sql does without the controller.
create function fn.has_state(p_lanes bigint[], p_quota int, p_has_tokens boolean, p_is_steady boolean) returns boolean
language plpgsql stable as $$
declare
  has_stops boolean;
  has_targets boolean;  -- the table is usually empty, and this test is faster than fn.targets_over
begin
  select exists (select from sluice.stops s where s.lane_id = any (p_lanes)),
         (select t.name from sluice.targets t order by t.name limit 1) is not null
    into has_stops, has_targets;
  if has_stops then return true; end if;
  if has_targets and not p_is_steady then
    if exists (select from fn.targets_over(p_lanes)) then return true; end if;
  end if;
  if p_quota is not null then
    if p_quota < (select sum(w.concurrency) from sluice.workers w) then return true; end if;
  end if;
  if not p_has_tokens then return false; end if;
  return exists (select from fn.lanes_by_id(p_lanes) l join sluice.lane_groups g on g.id = any (array[l.group_id])
                   join sluice.tokens t on t.upstream = fn.called_upstream(g.upstream, l.tenant) and t.partition_key = any (array['', l.partition_key])
                  where t.trial_until is not null);  -- no call has been accepted since a token was refused
end $$;

-- The State (state.ts) for the p_jobs that the worker still has leased. Expensive fields are null unless the call
-- was refused (p_refused), or ran under a bound on concurrent calls (`counted`), as a test call after an outage does.
-- p_is_slow: a call took long, so the controller also needs the number of calls in flight (`loads`).
create function fn.read_state(p_worker uuid, p_jobs uuid[], p_refused uuid[], p_is_slow boolean) returns text
language plpgsql set sluice.plan = 'lookups generic' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  return (
    with lease as materialized (
      select r.*, r.job_id = any (p_refused) as is_refused from sluice.running_jobs r where r.job_id = any (p_jobs) and r.worker_id = p_worker),
    lane as materialized (select array_agg(distinct r.lane_id) as ids, array_agg(r.lane_id) filter (where r.is_refused) as refused from lease r)
    select json_build_object(
      'nowMs', fn.ms_of(v_now), 'slots', (select coalesce(sum(w.concurrency), 0) from sluice.workers w),
      'leases', array(
        select json_build_object(
                 'jobId', r.job_id, 'epoch', r.epoch, 'laneId', r.lane_id, 'seq', r.seq, 'admittedMs', fn.ms_of(r.admitted_at), 'calls', r.calls,
                 'spent', r.attempts_used + r.throttles, 'throttles', r.throttles, 'bookedMs', fn.ms_of(r.booked_for),
                 'createdMs', case when r.is_refused then (select fn.ms_of(j.created_at) from sluice.jobs j where j.id = r.job_id) end,
                 'passesStop', case when r.counted then (select fn.passes_stop(s, r.job_id) from sluice.stops s where s.lane_id = r.lane_id) end,
                 'maxAttempts', case when r.counted or r.is_refused then (select j.max_attempts from sluice.jobs j where j.id = r.job_id) end,
                 'probeBudgets', case when r.is_refused or r.step = 'probe'
                                      then fn.probe_budgets(r.lane_id, r.charged) end,
                 'hasOpenOperations', case when r.is_refused and r.pack_id is not null and r.rides is null
                                           then fn.has_open_operations(r.lane_id) end,
                 -- Only for a job with an ordering key: `k.job` is its row in that order.
                 'orderId', (k.job).order_id,
                 'hasJobBehind', case when r.is_refused and (k.job).is_open then fn.has_job_behind(k.job) end,
                 'isRefusedRecord', case when r.is_refused and (k.job).is_open
                                         then fn.has_refused_record(r.lane_id, k.job) end,
                 'firstRefusals', case when r.is_refused then fn.record_refusals(r.job_id, r.calls) end)
          from lease r left join lateral (select o as job from fn.ordered_job(r.job_id) o) k on true),
      'lanes', (select fn.lane_states(x.ids, coalesce(x.refused, '{}'), p_jobs, v_now) from lane x),
      'loads', (select fn.loads_of(x.ids, p_is_slow) from lane x),
      'targets', array(select distinct on (t.name, t.partition_key, t.kind) t from lane x cross join lateral fn.targets_over(x.ids) t)));
end $$;

-- The field `lanes` of that state: each lane's settings, and its stop and OAuth token if it has them. All lanes share
-- one query, because starting a query costs far more than reading a lane. p_refused: the lanes with a refused call.
create function fn.lane_states(p_lanes bigint[], p_refused bigint[], p_jobs uuid[], p_now timestamptz) returns json[]
language plpgsql stable as $$
declare
  -- `movedMs` and `credentialsMs` say when the address and the credentials last changed, so that the controller can
  -- tell whether a call used the old ones. Changes after v_soon are ignored: the clock was set back since, and every
  -- call would seem older than they are. now() is included because changes carry the real time, even if a test sets
  -- p_now.
  v_soon timestamptz := greatest(p_now, now()) + interval '2 seconds';
begin
  return array(
    select json_build_object(
             'id', l.id, 'upstream', g.upstream, 'scope', r.scope, 'host', r.host, 'isFifo', g.fifo, 'paceMode', fn.pace_mode(u),
             'maxAttempts', u.max_attempts,
             'hasRetryPeriod', u.retry_for_s > 0,
             -- The rate limits that a 429 may pause. Each is listed twice: as a whole (k is ''), and for this lane's
             -- partition key. `sharesCooldown` marks the one to pause: the second under `by_partition`, or else the
             -- first.
             'limits', array(select json_build_object('kind', 'limit', 'name', x.name, 'partition_key', k,
                                                      'sharesCooldown', x.shares_cooldown and x.by_partition = (k <> ''))
                               from sluice.rate_limits x, unnest(array['', fn.partition_scope(l.partition_key)]) k
                              where x.name = any (g.shared_limits || g.partition_limits)),
             -- The calls per second that the user's rate limits state.
             'statedPace', case when l.id = any (p_refused)
                                  or exists (select from fn.target('upstream', g.upstream, r.scope))
                                then fn.stated_pace(g, r.scope) end,
             'movedMs', fn.ms_of(greatest(
               fn.unless_after(a.target_changed_at, v_soon),
               case when a.base_url is null then fn.unless_after(u.target_changed_at, v_soon) end)),
             'credentialsMs', fn.ms_of(greatest(
               fn.unless_after(a.updated_at, v_soon), fn.unless_after(own.updated_at, v_soon),
               fn.unless_after(u.updated_at, v_soon), fn.unless_after(t.fetched_at, p_now))),
             'stop', s.stop, 'stopVersion', s.version,
             -- The lane has a job that has not been refused yet, and so could test a renewed OAuth token.
             'hasUntried', l.id = any (p_refused) and (fn.is_oauth(a) or fn.is_oauth(own))
                           and (fn.has_other_job(l.id, coalesce((s.stop).refused, '{}'))
                                or exists (select from sluice.running_jobs j where j.lane_id = l.id and j.job_id <> all (p_jobs))),
             'hasUncalled', l.id = any (p_refused)
                            and exists (select
                                          from (select * from sluice.ready_jobs j where j.lane_id = l.id
                                                 order by j.rank, j.seq limit 100) y
                                         -- The job has had no call, or only one, which was throttled.
                                         where y.calls = least(y.throttles, 1) and y.failing_since is null),
             'token', case when t.upstream is not null then
               json_build_object('upstream', t.upstream, 'partition_key', t.partition_key, 'version', t.version,
                                 'isFetching', t.lease_id is not null, 'isDropped', fn.is_dropped(t),
                                 'askAgainMs', case when fn.is_repeated(t) then fn.ms_of(t.retry_at) end,
                                 'isNew', coalesce(t.trial_until > p_now, false), 'isUnproven', t.trial_until is not null,
                                 'quietUntilMs', fn.ms_of(t.quiet_until)) end)
      from fn.lanes_by_id(p_lanes) l join sluice.lane_groups g on g.id = any (array[l.group_id])
      join sluice.upstreams u on u.name = any (array[g.upstream])
     cross join lateral fn.route_of(g.upstream, g.partition_limits, l.partition_key) r
      left join lateral fn.account(fn.called_upstream(g.upstream, l.tenant), nullif(l.partition_key, '')) a on true
      left join lateral fn.account(fn.called_upstream(g.upstream, l.tenant), '') own on true  -- the upstream's own
      left join lateral (select * from fn.token_of(fn.called_upstream(g.upstream, l.tenant), l.partition_key)
                          where fn.is_oauth(a) or fn.is_oauth(own) offset 0) t on true
      left join lateral (select x as stop, x.xmin::text as version from sluice.stops x where x.lane_id = l.id) s on true);
end $$;

-- Only during an outage; otherwise null. Test calls may use only a part of each rate limit (sql/windows/repeats.sql),
-- so the controller must space them out. For each limit that this call was charged to, this returns:
-- - `costMs`: how long that part of the limit needs to earn one such call;
-- - `savingsMs`: how much of that time can be saved up;
-- - `targets`: how many failing targets must share it.
create function fn.probe_budgets(p_lane bigint, p_charges text) returns json language plpgsql stable strict as $$
declare
  v_upstream text := (select t.name from fn.targets_over(array[p_lane]) t where fn.has_unended_outage(t) limit 1);
begin
  if v_upstream is null then return null; end if;
  return (
    select json_agg(json_build_object(
             'savingsMs', 1000 * date_part('epoch', b.savings),
             'costMs', 1000 * date_part('epoch', b.cost),
             'targets', greatest(1, case when b.is_shared then (
               select count(t.outage_since)
                 from (select x.outage_since from sluice.targets x
                        where x.name = v_upstream collate "C" and x.kind = 'upstream' limit 1000) t) end)))
      from fn.budgets_of(p_lane, p_charges) b);
end $$;
