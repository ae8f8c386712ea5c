-- Notices that the database's clock was set back, and repairs the stored times that then lie in the future. Suppose
-- that the clock jumps from 10:00 to 9:00. A rate limit that reopens at 10:01 would block its calls for 61 minutes
-- instead of one. So would a cooldown, and the time of a pace's next call.
--
-- A background task compares the clock with the latest time that it has stored in `clock_reading`, so workers need no
-- check when they lease jobs. That time stays until the repair has ended, so another process finishes the repair after
-- a crash.

-- With p_notes, it also stores the present time.
create function fn.was_clock_set_back(p_notes boolean) returns boolean language plpgsql as $$
declare
  -- The stored time is some seconds old, so a step of a minute looks smaller.
  k_least_step constant interval := '45 seconds';
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_latest timestamptz := (select c.at from sluice.clock_reading c where c.only_row);
begin
  if p_notes and v_latest is null then
    insert into sluice.clock_reading (at) values (v_now) on conflict do nothing;
  elsif p_notes and v_latest < v_now - interval '3 seconds' then  -- so more replicas cause no more writes
    update sluice.clock_reading x set at = v_now
     where x.only_row = (select c.only_row from sluice.clock_reading c
                          where c.only_row and c.at < v_now for no key update skip locked);
  end if;
  return v_latest > v_now + k_least_step;
end $$;

-- Takes one step of the repair, with at most p_max rows. Only the last step of one process returns `seconds`, the
-- approximate size of the clock's step.
create function fn.repair_clock_step(p_max int, out has_more boolean, out seconds float8) language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  -- Workers go on leasing jobs during the repair, some for a start a moment later. So only a time more than two seconds
  -- ahead counts as left over from the old clock.
  v_soon timestamptz := v_now + interval '2 seconds';
  v_latest timestamptz;
begin
  has_more := false;
  select c.at into v_latest from sluice.clock_reading c where c.at > v_soon for no key update skip locked;
  if not found then return; end if;
  has_more := fn.set_back_windows(fn.us_of(v_soon), p_max) or fn.set_back_targets(v_soon, v_latest, p_max);
  if has_more then return; end if;
  -- All times are repaired. Workers still skip the lanes and groups that were marked as waiting until an old time, so
  -- this wakes them all (sql/lanes/wake.sql). It first waits for the transactions that are leasing jobs, because one
  -- that has read the old times could mark a lane again.
  perform fn.pass_upstreams(array(select distinct g.upstream::text from sluice.lane_groups g));
  perform fn.reopen_lanes(array(select l.id from sluice.lanes l where l.closed_by <> 'empty'));
  update sluice.lane_groups x
     set served_at = least(x.served_at, v_now),
         opens_at = case when x.closed_by is null then least(x.opens_at, v_now) else x.opens_at end
   where x.id = any (array(select g.id from sluice.lane_groups g order by g.id for no key update));
  perform fn.wake_groups_whole(array(select g.id from sluice.lane_groups g));
  -- The overview would seem fresh until the clock has caught up.
  delete from sluice.snapshots x
   where x.version in (select s.version from sluice.snapshots s where s.taken_at > v_soon for update skip locked);
  update sluice.clock_reading set at = v_now;
  seconds := round(date_part('epoch', v_latest - v_now));
end $$;

-- Repairs the windows of rate limits, and returns whether any was ahead. A locked one is left to the next step.
create function fn.set_back_windows(p_soon_us bigint, p_max int) returns boolean language plpgsql as $$
declare
  w sluice.rate_windows;
begin
  for w in
    select * from sluice.rate_windows x where fn.is_window_ahead(x, p_soon_us) limit p_max for no key update skip locked
  loop
    perform fn.store_window(fn.window_set_back(w, fn.clock_us()));
  end loop;
  return found or exists (select from sluice.rate_windows x where fn.is_window_ahead(x, p_soon_us));
end $$;

-- The same for `targets`, which has the pace and the cooldown of each upstream or account. The remaining quota that the
-- API has reported in its headers is forgotten, and a single call (`ramp` 1) fetches it again.
create function fn.set_back_targets(p_soon timestamptz, p_latest timestamptz, p_max int) returns boolean
language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_ahead tid[] := array(
    select t.ctid from sluice.targets t
     where t.last_start_at > p_soon or t.at > p_soon or t.quota_at > p_soon limit p_max);
begin
  update sluice.targets x
     set version = txid_current(), at = least(x.at, v_now),
         until = fn.cooldown_end_set_back(x, p_soon, p_latest, v_now),
         operator_until = case when fn.was_closed_by_operator(x)
                               then fn.cooldown_end_set_back(x, p_soon, p_latest, v_now) end,
         quota_at = case when x.quota_at > p_soon then v_now else x.quota_at end,
         quota_until = case when x.quota_at > p_soon then null else x.quota_until end,
         ramp = case when x.quota_at > p_soon and x.quota_until is not null then 1 else x.ramp end,
         last_start_at = case when x.last_start_at > p_soon then v_now else x.last_start_at end,
         pace_since = case when x.pace_since > v_now then v_now else x.pace_since end,
         pace_until = x.pace_until - greatest(x.last_start_at - v_now, interval '0'),
         memory = fn.memory_with_pace_set_back(x, v_now)
   where x.ctid = any (array(
     select t.ctid from sluice.targets t where t.ctid = any (v_ahead) for no key update skip locked));
  return v_ahead <> '{}';
end $$;

-- A cooldown that began before the step keeps the time that it had left when the old clock was last seen.
create function fn.cooldown_end_set_back(
  target sluice.targets, p_soon timestamptz, p_latest timestamptz, p_now timestamptz
) returns timestamptz language plpgsql stable as $$
declare
  last_seen timestamptz := greatest(target.at, p_latest);
begin
  if target.at <= p_soon then return target.until; end if;
  if target.until <= last_seen then return least(target.until, p_now); end if;
  return p_now + (target.until - last_seen);
end $$;
