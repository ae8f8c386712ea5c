-- Shares one account's rate limit fairly among queues and tenants. Suppose that a `by_partition` limit gives each
-- account 100 calls a minute, and the account `acme` has a backlog in the queues `mail` and `reports`. These two lanes
-- are *siblings*: they charge the same window. A claim serves them separately, so `mail` could take every call that
-- becomes free. But if `mail` has had 20 calls more, fn.serve_lane first sets 20 aside for `reports`. That difference
-- is a *lead* of 0.2. It comes from the window's column `turns`.
--
-- A sibling that can use its quota at once gets it as `saved`. A *spaced* sibling sends one call at a time, because it
-- is FIFO or has a pace. It joins the `waiters`, for which fn.keep_room keeps only as much as they can use
-- (spaced-lanes.sql).

-- Saves room for the siblings that p_lane leads, and wakes them. p_own: all windows of the lane's partition key.
-- p_is_paced: the calls of the partition are spaced, so siblings at the same upstream also take turns at the starts.
create function fn.leave_room_to_siblings(
  p_window fn.locked_window, p_own fn.locked_window[], p_flow fn.flow, p_lane sluice.lanes, p_is_paced boolean,
  p_now_us bigint
) returns fn.locked_window language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(p_now_us);
  v_groups int[] := fn.groups_under(array[(p_window.rule).name::text]);
  own_pace text := case when p_is_paced then (
    select g.upstream || '/' || fn.partition_scope(p_lane.partition_key)
      from sluice.lane_groups g where g.id = p_flow.group_id) end;
  has_room_for_all boolean := coalesce((p_window.state).full_until <= v_now, true);
  v_sibling fn.sibling;
  v_waiter fn.waiter;  -- the sibling's next call; `spacing_s` is null unless the sibling is spaced
  lead float8;
  sibling_opens timestamptz;
  waits_here boolean;
  could_start boolean;
begin
  p_window.rivals := array[p_flow];
  -- For each sibling that could use this window, decide what to set aside.
  for v_sibling in select * from fn.siblings_of(v_groups, p_window, p_flow, p_lane) loop
    v_waiter := fn.waiter_of(v_sibling.lane_group, v_sibling.lane, v_sibling.weight, v_now);
    v_waiter.cost := (fn.next_costs(v_sibling.id, array[p_window]))[1];
    -- The sibling has no ready job, or one that never fits.
    continue when v_waiter.cost is null or v_waiter.cost > fn.window_largest_cost(p_window.rule);
    -- Its FIFO order blocks it, with no next start in sight.
    continue when v_sibling.closed_by = 'fifo' and (v_waiter.next_at > v_now) is not true;
    p_window.rivals := p_window.rivals || v_waiter.flow;
    -- The lane has a rival, so it takes only a small part of the window before they are compared again.
    p_window.budget := fn.fair_capacity(p_window.rule) / 8;
    lead := fn.lead_over_sibling(p_own, p_flow, v_waiter.flow, v_sibling.partition_limits);
    if v_waiter.pace = own_pace then
      -- Both wait for the same pace. The sibling gets the next start if it is behind, unless it has left one unused.
      continue when lead <= 0 or fn.recheck_at(v_waiter.next_at) <= v_now;
      p_window.calls_allowed := least(p_window.calls_allowed, 1);  -- becomes 0 below, so p_lane waits
    else
      continue when has_room_for_all;
      -- A sibling that cannot start yet only joins the waiters. Room is saved only for a sibling that can start now and
      -- has had less than p_lane.
      if v_waiter.next_at > v_now then p_window.waiters := p_window.waiters || v_waiter; end if;
      continue when lead <= 0 or v_waiter.next_at > v_now;
      -- Save nothing if another limit delays the sibling for so long that calls made now will have left this window.
      sibling_opens := greatest(case when v_sibling.closed_by = 'window' then v_sibling.opens_at end,
                                case when v_sibling.group_closed_by = 'window' then v_sibling.group_opens_at end);
      continue when not fn.could_need(p_window, p_now_us, sibling_opens, v_waiter.cost);
      -- Save at most the whole window. If the sibling waits for another limit, it cannot catch up, so save half at
      -- most.
      waits_here := coalesce(v_sibling.waits_for, (p_window.rule).name) = (p_window.rule).name;
      lead := least(lead, case when waits_here then 1 else 0.5 end);
      p_window.saved := greatest(
        p_window.saved, v_waiter.cost,
        case when v_waiter.spacing_s is null then floor(lead * fn.fair_capacity(p_window.rule))::bigint end);
      -- For a spaced sibling, only one job was saved. It is a waiter for its later calls.
      if v_waiter.spacing_s is not null then
        v_waiter.next_at := v_now + v_waiter.spacing_s * interval '1 second';
        p_window.waiters := p_window.waiters || v_waiter;
      end if;
    end if;
    -- Leave the sibling one of the calls that may be in flight (null: any number). Wake it if that call is free.
    p_window.calls_allowed := p_window.calls_allowed - 1;
    could_start := v_sibling.closed_by in ('saved', 'in_flight') and coalesce(p_window.calls_allowed >= 0, true);
    if could_start and fn.try_lock_to_open(v_sibling.id) then
      perform fn.reopen_lanes(array[v_sibling.id]);
      perform fn.wake_groups(array[v_sibling.group_id]);
      p_window.has_woken := true;
    end if;
  end loop;
  return fn.keep_room(p_window, p_flow, p_lane, 1, p_now_us);
end $$;

-- The siblings of p_lane in these groups that compete for this window.
create function fn.siblings_of(p_groups int[], p_window fn.locked_window, p_flow fn.flow, p_lane sluice.lanes)
returns setof fn.sibling language sql stable as $$
  select x.lane, g.lane_group, x.id, x.group_id,
         fn.obeyed_limits(fn.is_live(x.tenant), g.partition_limits) as partition_limits,
         x.closed_by, x.opens_at, g.closed_by as group_closed_by, g.opens_at as group_opens_at,
         coalesce(x.closed_name, g.closed_name) as waits_for,
         fn.weight_of((select q.definition from sluice.queues q where q.name = g.queue)) as weight
    from unnest(p_groups) u (id)
   cross join lateral (select y as lane_group, y.* from sluice.lane_groups y where y.id = u.id offset 0) g
   cross join lateral (select y as lane, y.* from sluice.lanes y
                        where y.group_id = g.id and y.partition_key = p_lane.partition_key offset 0) x
   -- The lane and its group (its queue at the upstream) are open (null), or wait only for room, a FIFO order or a pace.
   where x.id <> p_lane.id and coalesce(x.closed_by = any (fn.waits_for_room()) or fn.is_spacing(x.closed_by), true)
     and coalesce(g.closed_by = any (fn.waits_for_room() || array['rest', 'pace']), true)
     -- Under `live_reserve`, the jobs' part of a limit neither serves nor delays live calls.
     and fn.obeys(fn.is_live(x.tenant), (p_window.rule).name)
     and fn.obeys(p_flow.is_live, coalesce(x.closed_name, g.closed_name))
   limit fn.max_groups()
$$;

-- How much more a flow has had than a sibling that obeys p_limits. If they share several windows, only the windows
-- whose limits cover the most pairs of queue and upstream decide. Otherwise, each could wait for the other in a
-- different window, or three could wait in a circle.
create function fn.lead_over_sibling(p_own fn.locked_window[], p_flow fn.flow, p_sibling fn.flow, p_limits text[])
returns float8 language plpgsql as $$
begin
  return (
    select sum(fn.lead_over((o.state).turns, p_flow, p_sibling))
      from unnest(p_own) o, cardinality(fn.groups_under(array[(o.rule).name::text])) group_count
     where (o.rule).name = any (p_limits)
     group by group_count order by group_count desc limit 1);
end $$;

-- Whether a sibling that is closed until p_opens could miss room that is taken from this window now.
create function fn.could_need(h fn.locked_window, p_now_us bigint, p_opens timestamptz, p_cost bigint)
returns boolean language plpgsql immutable as $$
declare
  starts timestamptz := greatest(p_opens, fn.opens_at(h.state, h.rule, p_now_us, p_cost));
begin
  return starts <= fn.at_us(p_now_us) or starts < 'infinity' and fn.still_counts(h, p_now_us, fn.us_of(starts));
end $$;
