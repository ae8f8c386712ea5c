-- Predicts an upstream's next calls, so that a worker can open their connections early
-- (src/engine/worker/connect-ahead.ts). Suppose that a pace spaces calls a second apart, and a handshake takes 300 ms.
-- The worker asks which calls will start within about that time, and gets the delay and address of each. The prediction
-- reads the rate limits and the waiting jobs as a claim would, but it leases no job and charges no limit.
--
-- If every replica connected for that one call, all connections but one would be wasted. So the worker also *reserves*
-- the upstream for 500 ms: no other worker claims its jobs (fn.serve_flow) or connects for them.
--
-- The entry is fn.reserve_next_calls. It sorts the lanes (fn.lanes_in_turn), and deals calls out to them
-- (fn.next_calls) as far as the limits allow (fn.room_ahead).

-- Returns up to p_max calls of the next p_ahead_ms, and reserves the upstream if that is needed. A worker without free
-- slots passes 0 for p_max, which ends its reservation. `stored`: the upstream's definition.
-- p_memory: what the worker keeps between its claims, such as which tenant has had how many of its slots.
-- ask_in_ms: when the worker should ask again, because a waiting lane then opens within p_ahead_ms; null: unknown.
-- is_quiet: no job waits, so the worker need not ask again before fn.upstreams_with_jobs names the upstream.
create function fn.reserve_next_calls(
  p_worker uuid, p_memory jsonb, p_upstream text, p_ahead_ms float8, p_max int,
  out calls json, out stored json, out ask_in_ms float8, out is_quiet boolean
) language plpgsql set sluice.plan = 'lookups generic' as $$
declare
  k_lease constant interval := '500 milliseconds';  -- a crash delays the other workers by this time at most
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_then timestamptz := v_now + p_ahead_ms * interval '1 millisecond';
  v_holder uuid := fn.reserved_for(p_upstream, v_now);
  v_lanes sluice.lanes[];
  must_reserve boolean;
begin
  is_quiet := false;
  if v_holder <> p_worker then return; end if;
  -- A claim holds this lock while it checks the reservation and leases a paced call. So a new reservation needs it too.
  if v_holder is null and not fn.try_lock_target('upstream', p_upstream, '') then
    ask_in_ms := 0;
    return;
  end if;
  v_lanes := fn.lanes_in_turn(p_upstream, p_memory, v_now, v_then, p_max);
  ask_in_ms := (select date_part('epoch', min(l.opens_at) - v_then) * 1000 from unnest(v_lanes) l);
  -- Reserve only if the calls are paced or go to an account's own host. A burst at one host may need all replicas, and
  -- so does a limit that each process counts for itself (the scope `process`).
  select json_agg(json_build_object('inMs', c.in_ms, 'baseUrl', a.base_url, 'writtenBy', a.written_by)),
         bool_or(c.is_paced or a.base_url is not null) and bool_and(g.process_limits = '{}')
    into calls, must_reserve
    from fn.next_calls(v_lanes, v_now, v_then, p_max) c
    join sluice.lane_groups g on g.id = any (array[(c.lane).group_id])
    left join fn.account(p_upstream, nullif((c.lane).partition_key, '')) a on true;
  perform set_config('synchronous_commit', 'off', true);  -- a lost reservation costs only connections
  if must_reserve then
    insert into sluice.reserved_upstreams as r (upstream, worker_id, until)
    values (p_upstream, p_worker, fn.at_us(fn.clock_us()) + k_lease)
        on conflict (upstream) do update
       set worker_id = p_worker, until = excluded.until where r.worker_id = p_worker or r.until <= v_now;
    if not found then calls := null; end if;
  elsif v_holder = p_worker then
    delete from sluice.reserved_upstreams r where r.upstream = p_upstream and r.worker_id = p_worker;
  end if;
  stored := (select fn.stored_upstream(u) from sluice.upstreams u where u.name = p_upstream and calls is not null);
  if calls is null then is_quiet := fn.upstreams_with_jobs(array[p_upstream]) = '{}'; end if;
end $$;

-- The upstreams among these that may have a ready job. A lane can be empty before a claim has closed it as such.
create function fn.upstreams_with_jobs(p_upstreams text[]) returns text[] language plpgsql stable
set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  k_max_lanes constant int := 100;  -- a group with so many lanes counts as having jobs, so that the read stays short
begin
  return array(
    select distinct g.upstream from sluice.lane_groups g
     cross join lateral (select array(
       select l.id from sluice.lanes l where l.group_id = g.id and l.closed_by is null
       union all
       select l.id from sluice.lanes l where l.group_id = g.id and l.closed_by <> 'empty'
       limit k_max_lanes) offset 0) x (lanes)
     where g.upstream = any (p_upstreams)
       and (cardinality(x.lanes) = k_max_lanes
            or exists (select from unnest(x.lanes) l (id) cross join fn.first_jobs(l.id, 1))));
end $$;

-- The waiting lanes, in the order in which claims serve them if their calls cost the same (next-flow.sql). The tenant
-- that has used the least quota goes first (`tenant_time`), and within a tenant, the queue that has used the least
-- (`flow_time`). Each call adds one `step` to both; a queue with twice the weight has half the step.
create function fn.lanes_in_turn(p_upstream text, p_memory jsonb, p_now timestamptz, p_then timestamptz, p_max int)
returns sluice.lanes[] language plpgsql as $$
declare
  groups sluice.lane_groups[] := array(
    select g from sluice.lane_groups g
     where g.upstream = p_upstream and g.opens_at < 'infinity'
       and coalesce(g.closed_by in ('window', 'pace', 'rest'), true)
     order by g.served_at limit least(p_max, fn.max_groups()));
begin
  return array(
    with lane as (
      select l, g.served_at, l.tenant <= g.last_tenant as had_turn, min(q.weight) over () / q.weight as step,
             fn.virtual_time(x.times -> '', l.tenant) * x.calls as tenant_time,
             fn.virtual_time(x.times -> l.tenant, fn.flow_name(g.id, false)) * x.calls as flow_time,
             row_number() over (partition by g.id, l.tenant order by l.virtual_time, l.id) - 1 as before
        from unnest(groups) g
       cross join lateral (select fn.weight_of((select definition from sluice.queues where name = g.queue))) q (weight)
       -- What each tenant and queue has used comes from a rate limit that is full, or else from the worker's own
       -- count of slots (as in fn.contested_windows). Multiplied by `calls`, these `times` are numbers of calls.
       cross join lateral (
         select (w.state).turns, fn.fair_capacity(r), 1 from unnest(fn.rules_of(g.shared_limits)) r
          cross join fn.find_window(r.name, '') w where (w.state).full_until > p_now
         union all select p_memory -> 'groups' -> ('@' || p_upstream), fn.nominal_capacity(), 2
         order by 3 limit 1) x (times, calls)
       cross join fn.lanes_awaiting_quota(g, p_now, p_then, p_max / cardinality(groups) + 1) l)
    -- Sort each lane by what its tenant will have used when the lane's turn comes. `before` counts the earlier lanes of
    -- the same queue and tenant.
    select l from lane
     order by tenant_time - step + sum(step) over (
                partition by (l).tenant order by flow_time + before * step, served_at rows unbounded preceding),
              had_turn, (l).tenant);
end $$;

-- The first lanes of a group that are open, or wait only for a rate limit (`window`) or a pace. A lane is returned with
-- the wait of its group, unless the group waits only because none of its lanes is open (`rest`).
create function fn.lanes_awaiting_quota(g sluice.lane_groups, p_now timestamptz, p_then timestamptz, p_max int)
returns setof sluice.lanes language plpgsql as $$
declare
  tenants text[] := (fn.open_tenants(g))[:p_max];
  lane sluice.lanes;
begin
  -- If the group has room for only 3 calls, 4 lanes are enough.
  p_max := least(p_max, (select greatest(0, min(x.room)) + 1 from fn.room_ahead(g, null, p_now, p_then) x
                          having count(*) > 0));
  -- Some open lanes of each tenant, and then the closed lanes that open first. Lanes of gateway calls (fn.is_live) are
  -- skipped.
  for lane in
    select l.* from unnest(tenants) t (tenant) cross join lateral (
      select * from sluice.lanes x where x.group_id = g.id and x.tenant = t.tenant and x.closed_by is null
       order by x.virtual_time, x.id limit 2 * p_max / greatest(2, cardinality(tenants)) + 1) l
    union all
    (select * from sluice.lanes x where x.group_id = g.id and x.closed_by <> 'empty' order by x.opens_at limit p_max)
  loop
    if g.closed_by <> 'rest' then lane.opens_at := greatest(lane.opens_at, g.opens_at); end if;
    lane.closed_by := coalesce(lane.closed_by, g.closed_by);
    continue when fn.is_live(lane.tenant) or lane.closed_by not in ('window', 'pace') or lane.opens_at = 'infinity';
    return next lane;
  end loop;
end $$;

-- Simulates the coming claims: the lanes take one call each in turn, while every pace and limit (`bound`) has room. If
-- lanes A and B share room for 3 calls, the result is A, B, A. `nth` is the number of a call in its lane, and `used` is
-- what all calls up to it have taken from one bound.
create function fn.next_calls(p_lanes sluice.lanes[], p_now timestamptz, p_then timestamptz, p_max int)
returns table (lane sluice.lanes, in_ms float8, is_paced boolean) language plpgsql as $$
begin
  return query
  with waiting as materialized (
    select l.ordinality as turn, p_lanes[l.ordinality] as lane from unnest(p_lanes) with ordinality l
     where l.opens_at <= p_then limit 2 * p_max),
  bound as materialized (
    select w.turn, x.* from waiting w join sluice.lane_groups g on g.id = any (array[(w.lane).group_id])
     cross join fn.room_ahead(g, w.lane, p_now, p_then) x),
  queued as (
    select x.*, nth, sum(x.cost) over (partition by x.key order by nth, x.turn) as used
      from (select y.turn, least(p_max, min(floor(y.room / nullif(y.cost, 0))))::int
              from bound y group by 1) l (turn, calls)
      join bound x on x.turn = l.turn cross join generate_series(1, l.calls) nth)
  select p_lanes[q.turn], greatest(date_part('epoch', p_lanes[q.turn].opens_at - p_now) * 1000, 0,
                                   max(q.first_ms + (q.used - 1) * q.gap_ms)), count(q.gap_ms) > 0
    from queued q group by q.nth, q.turn
   -- An open lane without a pace is left out: a claim serves it at once, so there is no time to connect early.
  having bool_and(q.used <= q.room) and (p_lanes[q.turn].closed_by is not null or count(q.gap_ms) > 0)
   order by q.nth, q.turn limit p_max;
end $$;

-- Returns a row for each thing that bounds the calls of lane l until p_then: a pace, the lane's own number of jobs, a
-- limit on calls in flight, or a rate limit. `room` is what it admits, and `cost` is what one call takes. Lanes that
-- get the same `key` share that room. A pace also says when its next call starts, and how far apart calls are. If l is
-- null, only the bounds of the whole group are returned. A bulk call is assumed to be full.
create function fn.room_ahead(g sluice.lane_groups, l sluice.lanes, p_now timestamptz, p_then timestamptz)
returns table (key text, room float8, cost float8, first_ms float8, gap_ms float8) language plpgsql as $$
declare
  k_max_jobs constant int := 10000;  -- a worker asks often, so the read must stay short
  k_max_calls constant int := 256;
  ahead_us bigint := fn.us_of(p_then) - fn.us_of(p_now);
  pack_size int := case when l.id is not null then fn.next_pack_size(g, l.id) end;
  rule sluice.rate_limits;
  state sluice.rate_windows;
begin
  cost := 1;
  return query
    select 'pace/' || scope, floor((ahead_us / 1000.0 - x.first) / x.gap) + 1, cost, x.first, x.gap
      from unnest(array['', fn.partition_scope(l.partition_key)]) scope
     cross join fn.target('upstream', g.upstream, scope) t
     cross join lateral (select greatest(0, date_part('epoch', t.last_start_at - p_now) + 1 / t.per_second) * 1000,
                                1000 / t.per_second) x (first, gap)
     where t.pace_since is not null and t.pace_until > p_now;
  if l.id is not null then
    key := 'jobs/' || l.id;
    room := (select ceil(count(*)::float8 / pack_size)
               from fn.first_jobs(l.id, least(k_max_jobs, k_max_calls * pack_size)));
    if g.fifo then
      room := least(room, 1) - (select count(*) from sluice.running_jobs r
                                 where r.counted and r.group_id = g.id and r.lane_id = l.id);
    end if;
    return next;
  end if;
  foreach rule in array fn.rules_of(g.shared_limits || case when l.id is not null then g.partition_limits end) loop
    state.partition_key := case when rule.by_partition then l.partition_key else '' end;
    rule := fn.sized(rule, state.partition_key);
    key := concat_ws('/', 'in flight', rule.name, state.partition_key);
    cost := 1;
    if rule.max_in_flight is not null then
      room := rule.max_in_flight - fn.in_flight(rule.name, case when rule.by_partition then l.partition_key end);
      return next;
    end if;
    continue when rule."limit" is null;
    key := concat_ws('/', 'window', rule.name, state.partition_key);
    state := coalesce((select n.state from fn.find_window(rule.name, state.partition_key) n),
                      fn.window_empty(rule, state.partition_key, fn.us_of(p_now)));
    room := fn.room_within(state, rule, fn.us_of(p_now), ahead_us);
    cost := (fn.next_costs(l.id, array[fn.new_locked_window(rule => rule, state => state)]))[1];
    -- Only for bulk calls under a limit that charges each job. No bulk call is larger than the window.
    if pack_size > 1 and fn.sums_items(rule) then cost := least(cost * pack_size, fn.window_largest_cost(rule)); end if;
    return next;
  end loop;
end $$;

-- What a window admits within this time if the waiting jobs take its room as it comes.
create function fn.room_within(w sluice.rate_windows, r sluice.rate_limits, p_now_us bigint, p_us bigint)
returns float8 language plpgsql immutable as $$
declare
  period_us bigint := r.per_seconds * 1000000::bigint;
begin
  if r.algorithm = 'token_bucket' then
    return (fn.window_roll(w, r, p_now_us)).level + fn.bucket_inflow(r, 0, p_us);
  end if;
  -- A sliding window counts a call at the latest time that it may leave, up to `permit_ms` ahead. That is corrected
  -- when the call ends (fn.release_margins), so the room returns that much earlier.
  if r.algorithm = 'sliding_window' then p_us := p_us + coalesce(w.permit_ms, 0) * 1000; end if;
  return fn.window_room(fn.window_roll(w, r, p_now_us + p_us % period_us), r) + r."limit" * (p_us / period_us);
end $$;
