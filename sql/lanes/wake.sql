-- Keeps claims from reading jobs that cannot start. If a rate limit is full until 12:01, a claim *closes* the lane or
-- group: `closed_by` is `window`, and `opens_at` is 12:01. Claims skip it until then. If an admin raises the limit at
-- 12:00:30, that change opens the lane early, or *wakes* it. That is safe, because each claim checks the limits again.
--
-- The functions that open come first: fn.wake_lanes for a change of a lane's jobs, and fn.wake_all for a change of the
-- rules. Those that close begin at fn.lock_to_close.
--
-- A claim must not close what another transaction is waking. So a waker locks its lanes FOR KEY SHARE and shares the
-- lock of their groups. A claim closes for longer than a moment only if it got the conflicting locks before it decided.
-- sql/duties/stalls.sql finds wake-ups that were lost all the same.

-- Wakes these lanes and their groups, except from a cooldown. A lane that looks open is locked all the same, because a
-- claim may be closing it.
-- p_rivals: more groups to wake. They share a rate limit with these lanes, and may wait for quota that has become free.
create function fn.wake_lanes(p_lanes bigint[], p_rivals int[] default null) returns void language plpgsql
set sluice.plan = 'lookups' as $$
declare
  locked record;
begin
  with lanes as (
    select array_agg(distinct l.group_id) as groups, array_agg(l.id) filter (where l.closed_by <> 'cooldown') as closed
      from (select distinct u.id from unnest(p_lanes) u (id) order by u.id) named
     cross join lateral (select x.id, x.group_id, x.closed_by from sluice.lanes x
                          where x.id between named.id and named.id order by x.id desc limit 1 for key share) l)
  select l.groups, l.closed, (select count(fn.share_group(g)) from unnest(l.groups) g) into locked from lanes l;
  if locked.groups is null then return; end if;
  if locked.closed is not null then perform fn.reopen_lanes(locked.closed); end if;
  -- A separate statement, so that it sees what a claim has closed before the locks.
  perform fn.wake_groups(array_agg(g.id)) from sluice.lane_groups g
    where g.id = any (locked.groups || p_rivals) and g.closed_by is not null
      -- A group that is closed because all its lanes are (`rest`) wakes only if one of p_lanes is its own.
      and (g.closed_by <> 'rest' or g.id = any (locked.groups));
end $$;

-- Wakes these groups and all their lanes that have jobs, whatever has closed them. Paused groups stay closed.
create function fn.wake_all(p_groups int[]) returns void language plpgsql
set sluice.plan = 'lookups' as $$
begin
  perform fn.reopen_lanes(array(
    select l.id from sluice.lanes l where l.group_id = any (p_groups) and l.closed_by <> 'empty'));
  perform fn.wake_groups_whole(p_groups);
end $$;

-- Wakes these groups, also from a cooldown.
create function fn.wake_groups_whole(p_groups int[]) returns void language plpgsql as $$
begin
  update sluice.lane_groups x
     set opens_at = least(x.opens_at, fn.at_us(fn.clock_us())), closed_by = null, closed_name = null
   where x.id = any (array(select g.id from sluice.lane_groups g
                            where g.id = any (p_groups) and g.closed_by not in ('queue_paused', 'upstream_paused')
                            order by g.id for no key update));
end $$;

-- Wakes these groups, except from a cooldown or a pause. It skips a locked row, and leaves the waking to the
-- transaction that has the lock.
create function fn.wake_groups(p_groups int[]) returns void language plpgsql strict as $$
begin
  update sluice.lane_groups x
     set opens_at = least(x.opens_at, fn.at_us(fn.clock_us())), closed_by = null, closed_name = null
   where x.id = any (array(
     select g.id from sluice.lane_groups g
      where g.id = any (p_groups) and g.closed_by not in ('cooldown', 'queue_paused', 'upstream_paused')
        for no key update skip locked));
end $$;

-- Opens closed lanes, and sets their place in the fair order (lanes.sql). `virtual_time` is a lane's usage so far, and
-- the lowest goes next. Suppose that the tenant's other lanes have times from 50 (`front`) to 80 (`back`), and this one
-- was closed at 10. It gets:
--
-- - 80 if it was empty, so that it cannot keep older lanes waiting;
-- - 10 if it has only waited for its FIFO order, for the even spacing of calls, or for one of the few calls that test
--   an API after a cooldown (`probing`). If all such lanes got 50, they would tie, and the lowest id would always win;
-- - 50 otherwise, so that it does not pass the lane at the front.
create function fn.reopen_lanes(p_lanes bigint[]) returns void language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  with lane as materialized (
    select l.id, l.group_id, l.tenant, l.closed_by from sluice.lanes l
     where l.id = any (p_lanes) order by l.id for no key update),
  flow as materialized (
    select f.group_id, f.tenant, f.lanes,
           fn.front_time(f.group_id, f.tenant) as front, fn.back_time(f.group_id, f.tenant) as back
      from (select l.group_id, l.tenant, array_agg(l.id) as lanes from lane l
             where l.closed_by is not null group by 1, 2) f)
  update sluice.lanes x
     set virtual_time = case when x.closed_by = 'empty' then f.back
                             when fn.is_spacing(x.closed_by) or x.closed_by = 'probing' then x.virtual_time
                             else greatest(x.virtual_time, coalesce(f.front, f.back)) end,
         opens_at = least(x.opens_at, v_now), closed_by = null, closed_name = null
    from flow f where x.id = any (f.lanes);
end $$;

-- Only for claimed calls that the worker could not send in time, and has returned unsent (`missed`). The claim has
-- added their cost to the lane's `virtual_time`. This takes it off again, down to just before the front lane, so the
-- lane goes next while its connections are open. After a second miss in a row (it has a row in `missed_permits`), the
-- lane steps just behind instead. Otherwise, a job that always misses would take every turn.
create function fn.return_turns(p_ended fn.ended[]) returns void language plpgsql as $$
declare
  k_step constant float8 := 1e-6;  -- breaks a tie
begin
  update sluice.lanes x
     set virtual_time = case
       when exists (select from sluice.missed_permits m where m.lane_id = x.id) then x.virtual_time + k_step
       else greatest(least(x.virtual_time, fn.front_time(x.group_id, x.tenant)), x.virtual_time - missed.cost) - k_step
     end
    from (select e.lane_id, sum(greatest(1, e.cost)) from unnest(p_ended) e where e.missed group by 1) missed (id, cost)
   where x.id = any (array(select l.id from sluice.lanes l where l.id = missed.id for no key update skip locked));
end $$;

-- Opens the lanes of a group whose time has come, a limited number in each claim.
create function fn.open_due_lanes(p_group int, p_now timestamptz) returns void language plpgsql
set sluice.plan = 'no_sorts' as $$
declare
  lanes bigint[] := array(
    select l.id from sluice.lanes l where l.group_id = p_group and l.closed_by <> 'empty' and l.opens_at <= p_now
     order by l.opens_at limit 500 for no key update skip locked);
begin
  if lanes <> '{}' then perform fn.reopen_lanes(lanes); end if;
end $$;

-- When the next closed lane of a group opens. null: none is closed.
create function fn.next_lane_opens(p_group int) returns timestamptz language plpgsql
set sluice.plan = 'no_sorts' as $$
begin
  return (select l.opens_at from sluice.lanes l where l.group_id = p_group and l.closed_by <> 'empty'
           order by l.opens_at limit 1);
end $$;

-- Takes the locks that fn.wake_lanes needs for a lane, without waiting. false: another transaction has them. One that
-- stores a batch for 10,000 lanes can have them for a second, and the jobs of other tenants must not wait for that.
create function fn.try_lock_to_open(p_lane bigint) returns boolean language plpgsql as $$
declare
  reason text;
begin
  select l.closed_by into reason from sluice.lanes l where l.id = p_lane for key share skip locked;
  -- Only a closed lane needs an update.
  if reason is not null then perform 1 from sluice.lanes l where l.id = p_lane for no key update skip locked; end if;
  return found;
end $$;

-- Locks and returns the lanes among these that no other transaction is waking.
create function fn.lock_to_close(p_lanes bigint[]) returns bigint[] language plpgsql as $$
begin
  return array(select l.id from sluice.lanes l where l.id = any (p_lanes) for update skip locked);
end $$;

create function fn.close_lane(p_lane bigint, p_gate fn.gate, p_virtual_time float8) returns void language plpgsql as $$
begin
  update sluice.lanes l
     set opens_at = p_gate.opens_at, closed_by = p_gate.closed_by, closed_name = p_gate.closed_name,
         virtual_time = p_virtual_time
   where l.id = p_lane;
end $$;

-- Closes the lanes among these that have no ready job and are getting none. Returns how many.
create function fn.close_empty_lanes(p_lanes bigint[], p_now timestamptz) returns int language plpgsql as $$
declare
  free bigint[] := fn.lock_to_close(p_lanes);
  closed int;
begin
  -- A separate statement, so that it sees jobs that were committed before the lock.
  update sluice.lanes l set opens_at = 'infinity', closed_by = 'empty', closed_name = null, emptied_at = p_now
   where l.id = any (free) and not exists (
     -- Looks for a ready job only in the ranges of the index that can still have one.
     select from unnest(fn.spans_by_mark(l.id, l.mark)) s
      cross join lateral (select from sluice.ready_jobs r where fn.is_between(r, l.id, s.first, s.last) limit 1) r);
  get diagnostics closed = row_count;
  return closed;
end $$;

-- Closes a group for the reason and until the time in p_gate. It does nothing if that would begin or end a pause. Only
-- a change of definitions does that, and one may have committed since the claim's read.
create function fn.close_group(p_group int, p_gate fn.gate) returns void language plpgsql as $$
begin
  update sluice.lane_groups x
     set opens_at = p_gate.opens_at, closed_by = p_gate.closed_by, closed_name = p_gate.closed_name
   where x.id = (select g.id from sluice.lane_groups g
                  where g.id = p_group
                    and (g.opens_at, g.closed_by) is distinct from (p_gate.opens_at, p_gate.closed_by)
                    and coalesce(g.closed_by like '%paused', false) = (p_gate.closed_by like '%paused')
                    for no key update skip locked);
end $$;

-- Closes a group without an open lane, with the reason `rest`, until its next lane opens. Returns whether it did.
create function fn.rest_group(p_group int) returns boolean language plpgsql as $$
begin
  if not fn.try_lock_group(p_group) then return false; end if;
  -- A separate statement, so that it sees lanes that were woken before the lock.
  if fn.first_open_lane(p_group) is not null then return false; end if;
  perform fn.close_group(p_group, fn.closed_gate(coalesce(fn.next_lane_opens(p_group), 'infinity'), 'rest', null));
  return true;
end $$;
