-- How many jobs that wait for a rate window will be admitted in the next moments, so that a worker can open their connections
-- (src/engine/io/windows/forecast-calls.ts). It is an estimate: it locks nothing, writes nothing, and gives each job of a lane the cost
-- of the first. Packs count as full. Jobs that wait for anything else are not counted.

-- One row for each source, in their order.
create function fn.forecast_calls(p_sources jsonb, p_max_calls int) returns table (calls int, ask_in_ms float8) language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  now_us bigint := fn.clock_us();
  then_us bigint;
  source record;
  lane_group sluice.lane_groups;
  lane sluice.lanes;
  lane_calls int;
  promised jsonb := '{}';
begin
  for source in
    select * from jsonb_to_recordset(p_sources) x (group_id int, lane_id bigint, upstream_version float8, ahead_ms float8)
  loop
    calls := 0;
    ask_in_ms := null;
    then_us := now_us + (source.ahead_ms * 1000)::bigint;
    select * into lane_group from sluice.lane_groups g
     where g.id = source.group_id and coalesce(g.closed_by in ('window', 'rest'), true)
       and (select date_part('epoch', u.updated_at) from sluice.upstreams u where u.name = g.upstream) = source.upstream_version;
    for lane in select * from fn.lanes_waiting_for_window(lane_group, source.lane_id, p_max_calls) loop
      ask_in_ms := least(ask_in_ms, (fn.us_of(lane.opens_at) - then_us) / 1000.0);
      exit when lane.opens_at > fn.at_us(then_us) or p_max_calls = 0;
      select * into lane_calls, promised from fn.forecast_lane(lane_group, lane, then_us, p_max_calls, promised);
      calls := calls + lane_calls;
      p_max_calls := p_max_calls - lane_calls;
    end loop;
    return next;
  end loop;
end $$;

-- The lanes that only a window holds back, their own or their group's, with the later `opens_at` of the two. The earliest first.
-- p_lane: only this lane. null: the lanes that call the host of the upstream.
create function fn.lanes_waiting_for_window(g sluice.lane_groups, p_lane bigint, p_max int) returns setof sluice.lanes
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
     where (x.closed_by = 'window' or x.closed_by is null and g.closed_by = 'window') and x.group_id = g.id
       and (p_lane is not null
            or (select a.base_url from sluice.accounts a where a.upstream = g.upstream and a.partition_key = x.partition_key) is null)
     order by x.opens_at, x.virtual_time
  loop
    if g.closed_by = 'window' then lane.opens_at := greatest(lane.opens_at, g.opens_at); end if;
    if lane.opens_at < 'infinity' then return next lane; end if;
  end loop;
end $$;

-- The jobs of a lane for which its windows have room at p_then_us. `promised`: the cost that other lanes take, by window.
create function fn.forecast_lane(p_group sluice.lane_groups, p_lane sluice.lanes, p_then_us bigint, p_max_calls int, out calls int,
  inout promised jsonb) language plpgsql as $$
declare
  windows fn.locked_window[] := '{}';
  held fn.locked_window;
  keys text[] := '{}';
  costs bigint[];
  rule sluice.rate_limits;
  state sluice.rate_windows;
  -- A worker asks often, so the read must stay short.
  k_max_packed_jobs constant int := 10000;
  pack_size int := fn.next_pack_size(p_group, p_lane.id);
begin
  calls := (select ceil(count(*)::float8 / pack_size) from fn.first_jobs(p_lane.id, least(
    p_max_calls::bigint * pack_size, case when p_group.fifo then 1 when pack_size > 1 then k_max_packed_jobs end)));
  foreach rule in array fn.rules_of(fn.obeyed_limits(fn.is_live(p_lane.tenant), p_group.shared_limits || p_group.partition_limits)) loop
    calls := least(calls, rule.max_in_flight);
    select (n.state).* into state
      from fn.find_window(rule.name, case when rule.by_partition then p_lane.partition_key else '' end) n;
    continue when not found;
    held.rule := fn.sized(rule, p_lane.partition_key);
    held.state := fn.window_roll(state, held.rule, p_then_us);
    windows := windows || held;
    keys := keys || (state.limit_name || '/' || state.partition_key);
  end loop;
  costs := coalesce(fn.next_costs(p_lane.id, windows), '{}');
  for nth in 1 .. cardinality(costs) loop
    continue when costs[nth] = 0;
    if pack_size > 1 and fn.sums_items(windows[nth].rule) then
      costs[nth] := least(costs[nth] * pack_size, fn.window_largest_cost(windows[nth].rule));
    end if;
    calls := least(calls, greatest(0, fn.window_room(windows[nth].state,
        windows[nth].rule) - coalesce((promised ->> keys[nth])::bigint, 0)) / costs[nth]);
  end loop;
  for nth in 1 .. cardinality(costs) loop
    promised := promised || jsonb_build_object(keys[nth], coalesce((promised ->> keys[nth])::bigint, 0) + calls * costs[nth]);
  end loop;
end $$;
