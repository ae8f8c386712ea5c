-- Tells a claim how many more calls may start at a target. It subtracts the running calls from four bounds, and returns
-- the smallest rest:
-- - the *ramp*: after a 429 or an outage, the calls in flight begin at 1, and double with each response
-- - the number of concurrent calls above which the API has refused calls (pace.sql)
-- - the bound for an API that slows down under load (overload.sql)
-- - the remaining quota that the API reports in its headers (quota.sql)
--
-- Suppose that the ramp after an outage is 8, and the API has reported 7 calls left. Five calls have started since, and
-- are still running. The ramp leaves 3 and the quota 2, so 2 may start.

-- Whether the target has a ramp or a reported quota.
create function fn.limits_calls(target sluice.targets) returns boolean language sql immutable as $$
  select target.ramp is not null or target.quota_until is not null
$$;

-- Whether any of the four bounds may apply.
create function fn.counts_calls(target sluice.targets) returns boolean language sql immutable as $$
  select fn.limits_calls(target) or target.pace_in_flight is not null or target.overload_in_flight is not null
$$;

-- How many more calls may start. null, here and for each bound: any number.
create function fn.calls_left(target sluice.targets) returns bigint language plpgsql stable as $$
declare
  -- A 429 comes back fast. So a call counts as accepted once it has run twice as long as the last 429 took, and at
  -- least 500 ms.
  k_min_accepted_ms constant int := 500;
  accepted_after_ms float8 := greatest(k_min_accepted_ms, 2 * fn.throttle_took_ms(target));
  v_now timestamptz := fn.at_us(fn.clock_us());
  accepted_until timestamptz := v_now - accepted_after_ms * interval '1 millisecond';
  v_groups int[] := fn.groups_of_target(target);
  v_lanes bigint[] := fn.lanes_to_count(target, v_groups);
  running bigint;
  running_jobs bigint;  -- here and below, jobs are all calls but those through the gateway
  calls_since_wait bigint;
  jobs_since_wait bigint;
  accepted bigint;
  left_in_ramp bigint;
begin
  select count(*),
         count(*) filter (where j.rank <> fn.ticket_rank()),
         count(*) filter (where j.admitted_at >= target.until),
         count(*) filter (where j.admitted_at >= target.until and j.rank <> fn.ticket_rank()),
         count(*) filter (where j.admitted_at between target.until and accepted_until)
    into running, running_jobs, calls_since_wait, jobs_since_wait, accepted
    from sluice.running_jobs j
   where j.counted and j.group_id = any (v_groups) and j.lane_id = any (v_lanes);
  if target.ramp is not null then
    if fn.was_closed_by_outage(target) then
      -- After an outage, a long call is no sign of acceptance, because it may still time out.
      left_in_ramp := target.ramp - jobs_since_wait;
    else
      -- Each accepted call makes room for one more.
      left_in_ramp := greatest(target.ramp, 2 * accepted) - calls_since_wait;
    end if;
  end if;
  return least(left_in_ramp, fn.paced_in_flight(target) - running, fn.overload_limit(target, v_now) - running_jobs,
               fn.calls_within_quota(target, v_groups, v_lanes));
end $$;

create function fn.groups_of_target(target sluice.targets) returns int[] language plpgsql stable as $$
begin
  if target.kind = 'limit' then return fn.groups_under(array[target.name::text collate "default"]); end if;
  return array(select g.id from sluice.lane_groups g where g.upstream = target.name);
end $$;

-- The lanes of these groups in which calls of the target may be running.
create function fn.lanes_to_count(target sluice.targets, p_groups int[]) returns bigint[] language plpgsql stable as $$
begin
  -- One account has few lanes, so read them directly. `targets` stores the empty key as a space, which btrim removes.
  if target.partition_key <> '' and target.kind <> 'host' then
    return array(
      select lane.id
        from unnest(p_groups) g (id)
       cross join lateral (select l.id from sluice.lanes l
                            where l.group_id = g.id and l.partition_key = btrim(target.partition_key) offset 0) lane);
  end if;
  -- Any other target may have very many, so begin with the running calls.
  return array(
    select lane.id
      from (select distinct j.lane_id from sluice.running_jobs j where j.counted and j.group_id = any (p_groups)) busy
     cross join lateral fn.lanes_by_id(array[busy.lane_id]) lane
      join sluice.lane_groups g on g.id = any (array[lane.group_id])
     cross join lateral fn.route_of(g.upstream, g.partition_limits, lane.partition_key) route
     where target.partition_key
           = case target.kind when 'upstream' then route.scope when 'host' then route.host else '' end);
end $$;
