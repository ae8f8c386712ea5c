-- Chooses whose jobs a claim leases next when several tenants or queues wait for the same rate limit. The candidates
-- are flows.
--
-- Each window records what share of the limit each tenant and flow has had. That share is its virtual time
-- (sql/windows/virtual-time.sql). Suppose that a limit allows 100 calls, tenant A has had 30, and tenant B 10. A's time
-- is then 0.2 higher, so fn.run_contest serves B. Among B's flows, the one with the lowest time goes first.

-- The index of the next flow. A flow's *lead* in a window is its time less the lowest time there. Under several limits,
-- its largest lead counts: a flow with leads of 0.2 and 0.2 goes before one with 0 and 0.3. A tie goes to the earlier
-- element, which was served least recently.
-- A flow that has lost its last turn (`is_owed`) goes before all others.
-- p_times: the times of each window that the flows name in `contested`.
-- Returns null if p_only_live asks for a flow of gateway calls, and none is active.
create function fn.next_flow(p_flows fn.flow[], p_times jsonb, p_only_live boolean) returns int
language plpgsql stable as $$
begin
  return (
    select x.nth from (
      select t.nth, t.of_tenant - min(t.of_tenant) over (partition by t.name) as tenant_lead,
             t.of_group - min(t.of_group) over (partition by t.name, t.tenant) as group_lead
        -- In a window's times, the key '' has the tenants, and a tenant's key has its flows.
        from (select f.ordinality as nth, f.tenant as tenant, n.name,
                     fn.virtual_time(p_times -> n.name -> '', f.tenant) as of_tenant,
                     fn.virtual_time(p_times -> n.name -> f.tenant, fn.flow_name(f.group_id, f.is_live)) as of_group
                from unnest(p_flows) with ordinality f cross join lateral unnest(f.contested) n (name)
               where f.is_active and (not p_only_live or f.is_live)) t) x
     group by x.nth order by p_flows[x.nth].is_owed is not true, max(x.tenant_lead), max(x.group_lead), x.nth limit 1);
end $$;

-- Names the windows whose times decide the order of the flows of a group:
-- - the windows that are full;
-- - if none is full, the fullest one;
-- - instead of the fullest, fn.own_times if the group's calls are evenly spaced (`is_paced`) or it has no window.
-- Under `live_reserve`, jobs have a second window for their part of the limit. It uses the times of the whole limit
-- (its parent), which counts every flow.
create function fn.contested_windows(m fn.contender, p_windows fn.locked_window[], p_now timestamptz) returns text[]
language plpgsql stable as $$
begin
  return coalesce(
    (select array_agg(distinct fn.parent_limit((w.rule).name)) from unnest(p_windows) w
      where (w.state).full_until > p_now),
    (select array[fn.parent_limit((w.rule).name)] from unnest(p_windows) w where not m.is_paced
      order by (w.state).used::float8 / fn.fair_capacity(w.rule) desc limit 1),
    array[fn.own_times(m)]);
end $$;

-- The key in the worker's memory for virtual times that belong to no window: `@shop` for all groups that share the
-- evenly spaced calls of the upstream `shop`, or else `#7` for the group 7 alone.
create function fn.own_times(m fn.contender) returns text language sql stable as $$
  select case when m.is_paced then '@' || (m.lane_group).upstream else '#' || (m.lane_group).id end
$$;
