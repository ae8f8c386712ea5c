-- Chooses the flow that a contest visits next: the one with the lowest virtual time (sql/windows/virtual-time.sql).

-- The index of the active flow whose turn it is. If a flow competes for several windows, its largest lead counts. Among
-- equals, the flow that was served least recently is first in the array. p_times: by the names in `contested`.
-- null: p_only_live is set, and no flow of tickets is active.
create function fn.next_flow(p_flows fn.flow[], p_times jsonb, p_only_live boolean) returns int
language plpgsql stable as $$
begin
  return (
    select x.nth from (
      select t.nth, t.of_tenant - min(t.of_tenant) over (partition by t.name) as tenant_lead,
             t.of_group - min(t.of_group) over (partition by t.name, t.tenant) as group_lead
        from (select f.ordinality as nth, f.tenant as tenant, n.name,
                     fn.virtual_time(p_times -> n.name -> '', f.tenant) as of_tenant,
                     fn.virtual_time(p_times -> n.name -> f.tenant, fn.flow_name(f.group_id, f.is_live)) as of_group
                from unnest(p_flows) with ordinality f cross join lateral unnest(f.contested) n (name)
               where f.is_active and (not p_only_live or f.is_live)) t) x
     group by x.nth order by max(x.tenant_lead), max(x.group_lead), x.nth limit 1);
end $$;

-- The windows in which a flow takes turns: those that lack room. If none does, the fullest one. A paced flow, and a
-- flow without a window, then takes turns under fn.own_times. The parent stands for a job limit, because it counts
-- every flow.
create function fn.contested_windows(m fn.member, p_windows fn.locked_window[], p_now timestamptz) returns text[]
language plpgsql stable as $$
begin
  return coalesce(
    (select array_agg(distinct fn.parent_limit((w.rule).name)) from unnest(p_windows) w
      where (w.state).full_until > p_now),
    (select array[fn.parent_limit((w.rule).name)] from unnest(p_windows) w where not m.is_paced
      order by (w.state).used::float8 / fn.fair_capacity(w.rule) desc limit 1),
    array[fn.own_times(m)]);
end $$;

-- The name under which a worker remembers the times at the pace of an upstream, or at the slots of a group.
create function fn.own_times(m fn.member) returns text language sql stable as $$
  select case when m.is_paced then '@' || (m.lane_group).upstream else '#' || (m.lane_group).id end
$$;
