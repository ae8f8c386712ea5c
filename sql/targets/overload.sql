-- Reads the bound on concurrent calls at an API that slows down under load. Suppose that an API finishes 10 calls a
-- second, and queues the rest. With 200 calls open, each takes 20 s and may time out. The rule in
-- src/engine/decisions/targets/overload/overload-rule.ts notices that, and stores a lower `overload_in_flight` in the
-- row of the target.
--
-- This file gives that bound to claims (fn.calls_left), and counts the open calls for the rule. Calls through Sluice's
-- gateway do not count.

-- The calls that may be in flight. null: no such limit is in force.
create function fn.overload_limit(target sluice.targets, p_now timestamptz) returns int language plpgsql stable as $$
begin
  if target.overload_in_flight is null or target.overload_until <= p_now then return null; end if;
  return (select target.overload_in_flight from sluice.upstreams u
           where u.name = target.name and fn.pace_mode(u) <> 'off');
end $$;

-- How long the recent calls took.
create function fn.overload_call_ms(target sluice.targets) returns int language sql immutable as $$
  select round((target.overload_memory ->> 'callMs')::float8)::int
$$;

-- Counts the calls in flight at the targets of these lanes. It counts only at targets that the rule already watches,
-- unless a call was slow (p_is_slow). fn.calls_left sees only the leases that were marked as `counted` because a bound
-- applied. This function sees all. A bulk call counts once (`rides` is null).
create function fn.loads_of(p_lanes bigint[], p_is_slow boolean) returns json[] language plpgsql stable as $$
begin
  return array(
    with watched as materialized (
      select distinct g.upstream, r.scope
        from fn.lanes_by_id(p_lanes) l join sluice.lane_groups g on g.id = any (array[l.group_id])
       cross join lateral fn.route_of(g.upstream, g.partition_limits, l.partition_key) r
       where p_is_slow or (select t.overload_until from fn.target('upstream', g.upstream, r.scope) t) is not null)
    select json_build_object('upstream', g.upstream, 'scope', r.scope, 'inFlight', sum(busy.calls))
      from (select j.lane_id, count(*) as calls from sluice.running_jobs j
             where exists (select from watched) and fn.uses_slot(j) group by 1) busy
     cross join lateral fn.lanes_by_id(array[busy.lane_id]) l
      join sluice.lane_groups g on g.id = any (array[l.group_id])
     cross join lateral fn.route_of(g.upstream, g.partition_limits, l.partition_key) r
     where (g.upstream, r.scope) in (select * from watched)
     group by g.upstream, r.scope);
end $$;
