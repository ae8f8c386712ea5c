-- Keeps a fair share of a rate limit for jobs that must go one at a time. Suppose that a FIFO queue makes one call a
-- second, and shares a limit with a queue that can send 100 calls at once. The second queue would use up the limit
-- while the first waits for its running call. So if the limit resets in 5 s, a claim keeps 5 calls for the FIFO queue.
-- It never keeps more than the *lag*: if the FIFO queue has had only 3 calls fewer than the other, it keeps 3.
--
-- The code does this for each lane. There are two entries. First, fn.add_waiters notes the slow lanes as `waiters` in
-- the limit's window. Then, before fn.serve_lane takes jobs from another lane, fn.keep_room computes how much room must
-- stay unused.

-- Sets `kept`, the room that p_lane leaves to the waiters. If they can make 5 calls by some future moment, and the
-- limit gives room for 2 back by then, 3 must be kept. This is computed for a few moments, and the largest result
-- counts.
-- p_flow: the tenant and queue of p_lane. p_unit: how much of a lane's usage (`virtual_time`) equals one whole window.
create function fn.keep_room(
  p_window fn.locked_window, p_flow fn.flow, p_lane sluice.lanes, p_unit bigint, p_now_us bigint
) returns fn.locked_window language plpgsql stable as $$
declare
  capacity bigint := fn.fair_capacity(p_window.rule);
  moments timestamptz[] := '{}';
  returned bigint[] := '{}';
  least_weight float8;
  cost bigint;
  step bigint;
begin
  p_window.kept := 0;
  if p_window.waiters is null or coalesce((p_window.rule)."limit", 0) = 0 then return p_window; end if;
  -- Take few jobs at a time, because each job adds to the lag of the waiters.
  p_window.budget := least(p_window.budget, capacity / 8);
  select least(p_flow.weight, min((w.flow).weight)), greatest(1, min(w.cost))
    into least_weight, cost from unnest(p_window.waiters) w;
  -- The moments are when room for 1, 2, 4, … more jobs returns, and when the whole window has reset.
  step := cost;
  while step <= least((p_window.state).used, capacity) loop
    moments := moments || fn.opens_at(
      p_window.state, p_window.rule, p_now_us, least(capacity, fn.window_room(p_window.state, p_window.rule) + step));
    returned := returned || step - cost;
    step := 2 * step;
  end loop;
  moments := moments || fn.at_us(coalesce(
    fn.window_ends_us(p_window.state, p_window.rule, p_now_us), fn.full_window_ends_us(p_window.rule, p_now_us)));
  returned := returned || (p_window.state).used;
  with waiter as (
    -- Each waiter's lag behind p_lane. All waiters of another tenant share one lag, and so do all waiters of another
    -- group. `rival` is the key by which they share it.
    select case when (w.flow).lane_tenant <> p_flow.lane_tenant then (w.flow).lane_tenant
                when (w.flow).group_id <> p_flow.group_id then ' ' || (w.flow).group_id
                else '  ' || w.lane_id end as rival,  -- the spaces keep the three kinds of key apart
           capacity * case
             when (w.flow).lane_tenant = p_flow.lane_tenant and (w.flow).group_id = p_flow.group_id
             then (p_lane.virtual_time - w.virtual_time) / p_unit
             else fn.lead_over((p_window.state).turns, p_flow, w.flow) * (w.flow).weight / least_weight
           end as lag,
           w.next_at, w.spacing_s,
           w.cost::float8 / count(*) over (partition by coalesce(w.pace, w.lane_id::text)) as cost  -- a pace is shared
      from unnest(p_window.waiters) w),
  need as (
    -- For each moment and rival: the cost of the calls that it can start until then, but no more than its lag.
    select t.nth, t.returned,
           least(max(w.lag),
                 sum(w.cost * greatest(0, ceil(date_part('epoch', t.at - w.next_at) / w.spacing_s)))) as room
      from waiter w cross join unnest(moments, returned) with ordinality t (at, returned, nth)
     where w.lag > 0 and t.at < 'infinity' group by t.nth, t.returned, w.rival)
  select coalesce(greatest(0, max(x.lack)), 0) into p_window.kept
    from (select ceil(sum(n.room) - 1e-6) - n.returned as lack from need n group by n.nth, n.returned) x;
  return p_window;
end $$;

-- Adds these lanes as waiters to the windows of the limits p_contested. A lane waits for its FIFO order, or for a pace.
-- Most are closed, so that claims skip them for now. The caller can also pass open ones: they wait for a pace, or
-- another transaction has locked them.
create function fn.add_waiters(
  p_windows fn.locked_window[], p_contested text[], g sluice.lane_groups, p_lanes sluice.lanes[], p_now timestamptz
) returns fn.locked_window[] language plpgsql as $$
declare
  weight float8 := fn.weight_of((select q.definition from sluice.queues q where q.name = g.queue));
  l sluice.lanes;
  w fn.waiter;
begin
  foreach l in array p_lanes loop
    w := fn.waiter_of(g, l, weight, p_now);
    -- Skip a lane that has neither an order nor a pace, and a closed lane with no next start in sight.
    continue when w.spacing_s is null or l.closed_by is not null and (w.next_at > p_now) is not true;
    w.next_at := greatest(w.next_at, p_now);
    for i in 1 .. cardinality(p_windows) loop
      continue when fn.parent_limit((p_windows[i].rule).name) <> all (p_contested)
                 or not fn.obeys((w.flow).is_live, (p_windows[i].rule).name)
                 or cardinality(p_windows[i].waiters) >= 2 * fn.max_groups();  -- bounds the work of fn.keep_room
      w.cost := (fn.next_costs(l.id, p_windows[i:i]))[1];
      if w.cost is not null then p_windows[i].waiters := p_windows[i].waiters || w; end if;
    end loop;
  end loop;
  return p_windows;
end $$;

-- Whether the lanes of this group may have to wait between two calls.
create function fn.may_space_calls(m fn.contender) returns boolean language sql immutable as $$
  select (m.lane_group).fifo or m.pace_mode is not null
$$;

-- How soon and how often a lane can start calls. `spacing_s` is null if nothing spaces them.
create function fn.waiter_of(g sluice.lane_groups, l sluice.lanes, p_weight float8, p_now timestamptz) returns fn.waiter
language plpgsql stable as $$
declare
  waiter fn.waiter;
  running_s float8;
begin
  waiter.flow := fn.flow_of(g.id, l.tenant, p_weight);
  waiter.lane_id := l.id;
  waiter.virtual_time := l.virtual_time;
  select p.next_at, 1 / p.per_second, p.upstream || '/' || p.partition_key
    into waiter.next_at, waiter.spacing_s, waiter.pace
    from fn.paces_in_force(p_now) p
   where p.upstream = g.upstream and p.partition_key collate "C" = any (array['', fn.partition_scope(l.partition_key)])
     -- A pace that was learned from a response (`status`) applies only to the account or upstream that got it.
     and (p.status is null
          or p.partition_key = (select r.scope from fn.route_of(g.upstream, g.partition_limits, l.partition_key) r))
   order by p.per_second, p.partition_key desc limit 1;
  -- A worker has reserved the upstream (next-calls.sql), so the lane waits only for that worker's next claim.
  if waiter.spacing_s is null and fn.reserved_for(g.upstream, p_now) is not null then waiter.spacing_s := 0.001; end if;
  if not g.fifo then return waiter; end if;
  waiter.spacing_s := greatest(waiter.spacing_s, l.call_s, 0.001);  -- never 0, because it is a divisor
  select date_part('epoch', p_now - r.admitted_at) into running_s from sluice.running_jobs r
   where r.counted and r.group_id = g.id and r.lane_id = l.id limit 1;
  if not found then
    -- An older job is scheduled or held, so the lane cannot use its next start.
    if l.closed_by = 'fifo' then waiter.next_at := null; end if;
    return waiter;
  end if;
  waiter.pace := null;  -- it waits for its running call instead
  -- If the running call has already taken longer than expected, assume that it needs as long again.
  if running_s >= waiter.spacing_s then waiter.spacing_s := 2 * running_s; end if;
  waiter.next_at := greatest(waiter.next_at, p_now + (waiter.spacing_s - running_s) * interval '1 second');
  return waiter;
end $$;

-- The lanes of a group that wait for their FIFO order or a pace. It reads only the closed lanes that open first.
create function fn.spaced_lanes(p_group int) returns sluice.lanes[] language plpgsql stable
set sluice.plan = 'no_sorts' as $$
begin
  return array(
    select x.lane
      from (select l as lane from sluice.lanes l
             where l.group_id = p_group and l.closed_by <> 'empty'
             order by l.opens_at limit fn.max_groups() / 2) x
     where fn.is_spacing((x.lane).closed_by));
end $$;
