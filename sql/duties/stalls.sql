-- A safety net for lost wake-ups, which a background task runs (src/engine/io/claim/sweep.ts).
--
-- If a lane or group cannot send, a claim marks it as closed. Later claims skip it until its `opens_at`, or until
-- another transaction wakes it (sql/lanes/wake.sql).
--
-- Suppose that a lane is closed until 10:05, its limit is raised at 10:00, and a bug loses the wake-up. The lane is
-- then a *stall*: it stays closed for over a second more, although a job could start. fn.sweep_stalls repeats the tests
-- of a claim, wakes each stall, and counts it. A correct scheduler has none.

-- Checks the next p_max lanes and groups after these ids. Returns the count, and where to go on (0: the start).
create function fn.sweep_stalls(p_lane bigint, p_group int, p_max int) returns json language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  v_soon timestamptz := fn.at_us(fn.clock_us()) + interval '1 second';
  lanes bigint[] := array(select l.id from sluice.lanes l where l.id > p_lane order by l.id limit p_max);
  groups int[] := array(select g.id from sluice.lane_groups g where g.id > p_group order by g.id limit p_max);
  stalls int := 0;
  candidate record;
begin
  for candidate in
    select l.id from sluice.lanes l where l.id = any (lanes) and l.closed_by is not null and l.opens_at > v_soon
       and exists (select from fn.first_jobs(l.id, 1))
  loop
    stalls := stalls + fn.wake_stalled_lane(candidate.id, v_soon)::int;
  end loop;
  for candidate in
    select g.id from sluice.lane_groups g where g.id = any (groups) and g.opens_at > v_soon
       -- The group is closed, although a lane is open or was due to open a second ago.
       and (fn.first_open_lane(g.id) is not null or fn.next_lane_opens(g.id) < v_soon - interval '2 seconds')
  loop
    stalls := stalls + fn.wake_stalled_group(candidate.id, v_soon)::int;
  end loop;
  return json_build_object('stalls', stalls, 'lane', coalesce(lanes[p_max], 0), 'group', coalesce(groups[p_max], 0));
end $$;

create function fn.wake_stalled_lane(p_lane bigint, p_soon timestamptz) returns boolean language plpgsql as $$
declare
  l sluice.lanes;
begin
  select * into l from sluice.lanes x
   where x.id = p_lane and x.closed_by is not null and x.opens_at > p_soon for update skip locked;
  if not found or not fn.could_start(l) then return false; end if;
  perform fn.reopen_lanes(array[l.id]);
  perform fn.wake_groups(array[l.group_id]);
  return true;
end $$;

-- Checks the lanes that a claim would try first: the next one of each tenant, and the one most overdue to open.
create function fn.wake_stalled_group(p_group int, p_soon timestamptz) returns boolean language plpgsql as $$
declare
  g sluice.lane_groups;
begin
  if not fn.try_lock_group(p_group) then return false; end if;
  select * into g from sluice.lane_groups x where x.id = p_group and x.opens_at > p_soon for no key update skip locked;
  if not found then return false; end if;
  if not exists (
    select from (
      select l from unnest(fn.front_lanes(g.id, fn.open_tenants(g))) l
      union all
      (select l from sluice.lanes l
        where l.group_id = g.id and l.closed_by <> 'empty' and l.opens_at < p_soon - interval '2 seconds'
        order by l.opens_at limit 1)) front (lane)
     where fn.could_start(front.lane))
  then
    return false;
  end if;
  update sluice.lane_groups x set opens_at = fn.at_us(fn.clock_us()), closed_by = null, closed_name = null
   where x.id = g.id;
  return true;
end $$;

-- Whether a claim could start the next job of this lane. It takes a claim's locks and combines its gates
-- (sql/claim/5-gates). false also if another transaction has one of these locks.
create function fn.could_start(l sluice.lanes) returns boolean language plpgsql as $$
declare
  locked fn.contender := fn.try_lock_member(l.group_id, null);
  is_live boolean := fn.is_live(l.tenant);
  shared fn.locked_window[];
  own fn.locked_window[];
  windows fn.locked_window[];
  now_us bigint;
  gate fn.gate;
  costs bigint[];
begin
  -- No weight: the locks were not free. A change of definitions wakes its groups only after its commit.
  if locked.weight is null or fn.was_just_changed(locked.lane_group, l.partition_key) then return false; end if;
  if fn.waits_for_token(locked.lane_group, l, fn.at_us(fn.clock_us())) then return false; end if;
  shared := fn.try_lock_windows(
    fn.rules_of(fn.obeyed_limits(is_live, (locked.lane_group).shared_limits) || (locked.lane_group).process_limits),
    '', '{}');
  own := fn.try_lock_windows(fn.partition_rules(locked, l, is_live), l.partition_key, null);
  if shared is null or own is null then return false; end if;
  now_us := fn.clock_us();
  windows := fn.count_in_flight(fn.roll_windows(shared || own, now_us));
  locked.gate := fn.both(locked.gate, fn.judge_group(locked, fn.at_us(now_us), is_live));
  gate := fn.both(fn.both(locked.gate, fn.judge_windows(windows, now_us, 0)),
                  fn.judge_lane(locked, l, is_live, fn.at_us(now_us), 0));
  if locked.is_paced then gate := fn.both(gate, fn.judge_pace(locked, '', fn.at_us(now_us), 0)); end if;
  -- A probe, or a job that may pass an outage, need not be the first job, and may wait for more quota than that one.
  if ((gate.choice).avoids is not null or (gate.choice).kind = 'passing')
     and 'window' in (l.closed_by, (locked.lane_group).closed_by)
  then
    return false;
  end if;
  costs := fn.next_costs(l.id, windows);
  -- No other claim is deciding, all gates are open, the lane has a job, and the windows have room for its cost.
  return not gate.busy and gate.opens_at is null and costs is not null
     and ((fn.wait_for_room(windows, costs, now_us)).gate).opens_at is null;
end $$;

create function fn.was_just_changed(g sluice.lane_groups, p_partition text) returns boolean language sql as $$
  select exists (select from sluice.rate_limits r
                  where r.name = any (g.shared_limits || g.partition_limits)
                    and r.updated_at > fn.at_us(fn.clock_us()) - interval '2 seconds')
      or exists (select from unnest(array[p_partition, '']) k cross join lateral fn.account(g.upstream, k) a
                  where a.updated_at > fn.at_us(fn.clock_us()) - interval '2 seconds')
$$;
