-- Wakes the jobs that have waited for a call to end. Suppose that the queues `mail` and `reports` share a limit with
-- `max_in_flight` 5, and five calls of `mail` are running. A claim has marked `reports` as closed, so later claims skip
-- it. When one of the five calls ends, fn.settle calls fn.wake_rivals, and the next claim considers `reports` again.
-- The same happens when a refund gives quota back to a limit.
--
-- This file finds what to wake, and sql/lanes/wake.sql opens it.

-- Calls of these lanes have freed room in a limit. Wakes the lanes and groups that may have waited for that room.
create function fn.wake_rivals(p_lanes bigint[]) returns void language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_limits text[];
  v_upstreams text[];
  v_partitions text[];
  v_groups int[];
  v_next bigint[];
begin
  -- Find the groups that share a limit or an upstream with these lanes.
  select array_agg(distinct n) filter (where n is not null), array_agg(distinct g.upstream::text),
         array_agg(distinct l.partition_key::text)
    into v_limits, v_upstreams, v_partitions
    from (select x.group_id, x.partition_key from sluice.lanes x where x.id = any (p_lanes) offset 0) l
    join sluice.lane_groups g on g.id = any (array[l.group_id])
    left join lateral unnest(g.shared_limits || g.partition_limits) n on true;
  if v_limits is not null then v_groups := fn.groups_under(v_limits); end if;
  v_groups := array(select unnest(v_groups)
                    union
                    select g.id from sluice.lane_groups g where g.upstream = any (v_upstreams));
  v_next := fn.next_at_shared_target(p_lanes, v_groups);
  -- Wake those groups, and their lanes of the same accounts that wait for a full limit or for a running call
  -- (`probing`).
  perform fn.wake_lanes(p_lanes || v_next || array_agg(l.id) filter (where l.id is not null), v_groups)
     from unnest(v_groups) rival (id)
    cross join unnest(v_partitions) p (key)
     left join lateral (select x.id, x.closed_by from sluice.lanes x
                         where x.group_id = rival.id and x.partition_key = p.key offset 0) l
       on l.closed_by = any (fn.waits_for_room() || array['probing']);
end $$;

-- After a 429 or an outage, all accounts of an upstream may share a few calls in flight. If only the account whose call
-- has ended were woken, it would take each free call again. So in that case, this returns the two lanes of each group
-- that have waited longest for such a call.
create function fn.next_at_shared_target(p_lanes bigint[], p_groups int[]) returns bigint[] language plpgsql
set sluice.plan = 'no_sorts' as $$
declare
  k_max_read constant int := 16;  -- skips a few lanes that wait for other reasons
  k_max_woken constant int := 2;  -- one may be among p_lanes; the next claim judges each
  v_soon timestamptz := fn.recheck_at(fn.at_us(fn.clock_us()));
  lanes bigint[] := array(
    select next.id from unnest(p_groups) g (id) cross join lateral (
      select due.id
        from (select l.id, l.closed_by from sluice.lanes l
               where l.group_id = g.id and l.closed_by <> 'empty' and l.opens_at <= v_soon
               order by l.opens_at limit k_max_read) due
       where due.closed_by = 'probing' limit k_max_woken) next);
begin
  if lanes <@ p_lanes then return '{}'; end if;
  return case when exists (select from unnest(p_lanes) u (id) where fn.shares_probes(u.id)) then lanes else '{}' end;
end $$;
