-- Reports that Sluice limits the calls in flight at an API that becomes slow under load (sql/targets/overload.sql).
-- Suppose that an API finishes no more calls with 64 in flight than with 8, and each call only takes longer. Sluice
-- then lowers the number by itself. fn.find_overloads returns that number and the length of a call as a finding for
-- fn.obstacles.
--
-- Such a limit is no trouble, so it changes no state. The status of a batch may show it a few seconds late, because it
-- does not invalidate the cache of that status (fn.stamp).

-- The limits that apply now. Each is in the row of its target. PostgreSQL inlines this function, so callers must name
-- the upstream with `collate "C"` to use the index.
create function fn.overloads_in_force(p_now timestamptz)
returns table (upstream text, partition_key text, max_in_flight int, call_ms int, target sluice.targets)
language sql stable as $$
  select t.name, t.partition_key, t.overload_in_flight, fn.overload_call_ms(t), t
    from sluice.targets t
   where t.kind = 'upstream' and t.overload_in_flight is not null and fn.overload_limit(t, p_now) is not null
$$;

-- Calls through the gateway (`fn.is_live`) do not wait for this limit, so their lanes have no such finding. `room`: how
-- many more calls may start.
create function fn.find_overloads(p_lanes fn.lane_ref[], p_now timestamptz) returns setof fn.finding
language sql stable as $$
  select f.* from (select distinct l.upstream, l.scope from unnest(p_lanes) l where fn.is_live(l.tenant) is not true) s
   cross join lateral (select * from fn.overloads_in_force(p_now) y
                        where y.upstream = s.upstream collate "C" and y.partition_key = s.scope collate "C" offset 0) o
   cross join lateral fn.new_finding(
     -- The scope is '' for the whole upstream, ' ' for the jobs without a partition key, and otherwise the key.
     'overload', 'upstream', o.upstream, case when s.scope <> '' then btrim(s.scope) end,
     jsonb_build_object('max_in_flight', o.max_in_flight, 'call_ms', o.call_ms,
                        'is_searching', (o.target).overload_memory #>> '{state,is}' <> 'holding',
                        'room', least(o.max_in_flight, fn.calls_left(o.target))),
     rank => o.max_in_flight) f
$$;

-- How many more calls could start if this limit did not exist. The target's other findings, such as a used quota, show
-- this as their `room`. Otherwise, they would be blamed for a wait that this limit causes.
create function fn.calls_left_without_overload(target sluice.targets) returns bigint language plpgsql stable as $$
begin
  target.overload_in_flight := null;
  return fn.calls_left(target);
end $$;
