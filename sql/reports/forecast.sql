-- Estimates how many calls full rate windows and paces will admit in the next moments, so that a worker can open their
-- connections early (src/engine/io/windows/forecast-calls.ts). It locks and writes nothing. It gives each job of a lane
-- the cost of the first, and counts packs as full. Jobs that wait for anything else are not counted.

-- A row for each source (a group, or one of its lanes), in order. All rows together have at most p_max_calls calls.
-- paced_in_ms: when the paced ones among them start.
-- ask_in_ms: when the next opening will be within the source's `ahead_ms`; null: no opening is known.
create function fn.forecast_calls(p_sources jsonb, p_max_calls int)
returns table (calls int, paced_in_ms float8[], ask_in_ms float8) language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  now_us bigint := fn.clock_us();
  then_us bigint;
  source record;
  lane_group sluice.lane_groups;
  lane sluice.lanes;
  lane_calls int;
  pace record;
  promised jsonb := '{}';
begin
  for source in
    select * from jsonb_to_recordset(p_sources) x (group_id int, lane_id bigint, upstream_version float8, ahead_ms float8)
  loop
    calls := 0;
    paced_in_ms := '{}';
    ask_in_ms := null;
    then_us := now_us + (source.ahead_ms * 1000)::bigint;
    -- No row, and so no calls, if the upstream has changed or the group waits for something else. `rest` only says that
    -- all its lanes are closed.
    select * into lane_group from sluice.lane_groups g
     where g.id = source.group_id and coalesce(g.closed_by in ('window', 'pace', 'rest'), true)
       and (select date_part('epoch', u.updated_at) from sluice.upstreams u where u.name = g.upstream) = source.upstream_version;
    for lane in select * from fn.lanes_waiting_for_quota(lane_group, source.lane_id, p_max_calls) loop
      ask_in_ms := least(ask_in_ms, (fn.us_of(lane.opens_at) - then_us) / 1000.0);
      exit when lane.opens_at > fn.at_us(then_us) or p_max_calls = 0;
      pace := fn.forecast_pace(lane_group, lane, now_us, source.ahead_ms, promised);
      continue when pace.calls < 1;
      select * into lane_calls, promised
        from fn.forecast_lane(lane_group, lane, now_us, then_us, least(p_max_calls, pace.calls), promised);
      if pace.key is not null then
        paced_in_ms := paced_in_ms
          || array(select pace.next_ms + nth * pace.gap_ms from generate_series(0, lane_calls - 1) nth);
        promised := promised || jsonb_build_object(pace.key, pace.next_ms + lane_calls * pace.gap_ms);
      end if;
      calls := calls + lane_calls;
      p_max_calls := p_max_calls - lane_calls;
    end loop;
    return next;
  end loop;
end $$;

-- The lanes that wait only for a window or a pace, earliest first. Each gets the later of its own and its group's
-- `opens_at`. p_lane: only this lane. null: the lanes that call the host of the upstream.
create function fn.lanes_waiting_for_quota(g sluice.lane_groups, p_lane bigint, p_max int) returns setof sluice.lanes
language plpgsql stable as $$
declare
  lane sluice.lanes;
begin
  for lane in
    select * from (
      (select * from sluice.lanes l where l.id = p_lane)
      union all
      (select * from sluice.lanes l where p_lane is null and l.group_id = g.id and l.closed_by is null
        order by l.tenant, l.virtual_time limit p_max)
      union all
      (select * from sluice.lanes l where p_lane is null and l.group_id = g.id and l.closed_by <> 'empty'
        order by l.opens_at limit p_max)) x
     where coalesce(x.closed_by, g.closed_by) in ('window', 'pace') and x.group_id = g.id
       and (p_lane is not null
            or (select a.base_url from sluice.accounts a where a.upstream = g.upstream and a.partition_key = x.partition_key) is null)
     order by x.opens_at, x.virtual_time
  loop
    if g.closed_by in ('window', 'pace') then lane.opens_at := greatest(lane.opens_at, g.opens_at); end if;
    if lane.opens_at < 'infinity' then return next lane; end if;
  end loop;
end $$;

-- The pace that lets this lane start last: in how many milliseconds, and how many calls it has within p_ahead_ms.
-- p_promised has, under `key`, the start that other lanes have left. All fields are null without a pace.
create function fn.forecast_pace(
  g sluice.lane_groups, l sluice.lanes, p_now_us bigint, p_ahead_ms float8, p_promised jsonb,
  out key text, out next_ms float8, out gap_ms float8, out calls int
) language plpgsql stable as $$
begin
  select x.key, greatest(0, (fn.us_of(t.last_start_at) - p_now_us) / 1000.0 + x.gap_ms, (p_promised ->> x.key)::float8),
         x.gap_ms
    into key, next_ms, gap_ms
    from unnest(array['', fn.partition_scope(l.partition_key)]) scope
   -- fn.paces_in_force would read the paces of all accounts.
   cross join lateral fn.target('upstream', g.upstream, scope) t
   cross join lateral (select concat_ws(' ', 'pace', t.name, t.partition_key), 1000 / t.per_second) x (key, gap_ms)
   where t.pace_since is not null and t.pace_until > fn.at_us(p_now_us)
   order by 2 desc, 3 desc limit 1;
  calls := floor((p_ahead_ms - next_ms) / gap_ms) + 1;
end $$;

-- The calls of a lane that fit its windows at p_then_us. `promised`: the cost of all lanes so far, by window.
create function fn.forecast_lane(
  p_group sluice.lane_groups, p_lane sluice.lanes, p_now_us bigint, p_then_us bigint, p_max_calls int, out calls int,
  inout promised jsonb
) language plpgsql as $$
declare
  windows fn.locked_window[] := '{}';
  keys text[] := '{}';
  costs bigint[];
  room bigint;
  rule sluice.rate_limits;
  state sluice.rate_windows;
  -- A worker asks often, so the read must stay short.
  k_max_packed_jobs constant int := 10000;
  pack_size int := fn.next_pack_size(p_group, p_lane.id);
begin
  -- Begins with the calls that the ready jobs would make. Each limit can only lower that number.
  calls := (select ceil(count(*)::float8 / pack_size) from fn.first_jobs(p_lane.id, least(
    p_max_calls::bigint * pack_size, case when p_group.fifo then 1 when pack_size > 1 then k_max_packed_jobs end)));
  foreach rule in array fn.rules_of(fn.obeyed_limits(fn.is_live(p_lane.tenant), p_group.shared_limits || p_group.partition_limits)) loop
    calls := least(calls, rule.max_in_flight);
    select (n.state).* into state
      from fn.find_window(rule.name, case when rule.by_partition then p_lane.partition_key else '' end) n;
    continue when not found; -- an unused window has no row
    rule := fn.sized(rule, p_lane.partition_key);
    -- A small bucket does not overflow, because the waiting jobs take its tokens as they come.
    if rule.algorithm = 'token_bucket' then
      state := fn.window_roll(state, rule, p_now_us);
      rule.burst := least(2147483647, fn.bucket_size(rule) + ceil(fn.bucket_inflow(rule, p_now_us, p_then_us)));
    end if;
    windows := windows || fn.new_locked_window(rule => rule, state => fn.window_roll(state, rule, p_then_us));
    keys := keys || (state.limit_name || '/' || state.partition_key);
  end loop;
  costs := coalesce(fn.next_costs(p_lane.id, windows), '{}');
  for nth in 1 .. cardinality(costs) loop
    continue when costs[nth] = 0; -- the job needs no room here
    -- This limit charges each job of a pack, but no pack is larger than the window.
    if pack_size > 1 and fn.sums_items(windows[nth].rule) then
      costs[nth] := least(costs[nth] * pack_size, fn.window_largest_cost(windows[nth].rule));
    end if;
    room := fn.window_room(windows[nth].state, windows[nth].rule) - coalesce((promised ->> keys[nth])::bigint, 0);
    calls := least(calls, greatest(0, room) / costs[nth]);
  end loop;
  for nth in 1 .. cardinality(costs) loop
    promised := promised || jsonb_build_object(keys[nth], coalesce((promised ->> keys[nth])::bigint, 0) + calls * costs[nth]);
  end loop;
end $$;
