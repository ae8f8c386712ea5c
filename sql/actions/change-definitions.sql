-- Makes workers obey a changed upstream, queue or rate limit. A claim reads the FIFO order, the limits and the pauses
-- from a copy in `lane_groups`. That table has one row for each group. Suppose that an operator adds a rate limit to
-- the upstream `shop`. src/engine/io/definitions/changes.ts then calls:
--
-- - fn.publish_change before its commit, which copies the limit's name into the groups of `shop`;
-- - fn.outlast_claims after it, which says how long calls that were leased under the old rules may still start;
-- - fn.wake_changed after it, which lets claims look at the waiting jobs again.
--
-- To keep the copy right, a transaction that creates a group calls fn.share_definitions, and one that changes a
-- definition calls fn.lock_definitions before it reads groups.

-- Returns the upstreams of the groups that it has updated.
create function fn.publish_change(p_upstreams text[], p_queues text[]) returns text[] language plpgsql as $$
declare
  v_updated text[] := fn.refresh_lane_groups(p_upstreams, p_queues);
begin
  -- Counts the changes, so that reports notice them (fn.job_writes). Every change writes this row, so it comes last.
  update sluice.definition_version set version = version + 1;
  return v_updated;
end $$;

-- Copies the definitions into the groups. It wakes their jobs first, in case the process dies before fn.wake_changed.
create function fn.refresh_lane_groups(p_upstreams text[], p_queues text[]) returns text[] language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  v_groups int[];
begin
  perform fn.lock_definitions();
  v_groups := array(select g.id from sluice.lane_groups g where g.upstream = any (p_upstreams) or g.queue = any (p_queues));
  if v_groups = '{}' then return '{}'; end if;
  perform fn.wake_all(v_groups);
  perform from sluice.lane_groups g where g.id = any (v_groups) order by g.id for no key update;
  -- Under a `by_partition` limit, a 429 makes one account wait, and otherwise the whole upstream. If a group gains its
  -- first such limit or loses its last, a wait that is still in force must be carried over.
  perform fn.carry_throttles(g.upstream, g.partition_limits = '{}')
     from sluice.lane_groups g cross join lateral fn.coverage_of(g.queue, g.upstream) c
    where g.id = any (v_groups) and (g.partition_limits = '{}') <> (c.partition_limits = '{}');
  update sluice.lane_groups g
     set (fifo, shared_limits, partition_limits, process_limits, counted, closed_by, closed_name, opens_at) =
         (select c.*, case when c.paused_by is null then least(g.opens_at, fn.at_us(fn.clock_us())) else 'infinity' end
            from fn.coverage_of(g.queue, g.upstream) c)
   where g.id = any (v_groups);
  -- A new FIFO order or `max_in_flight` must count the calls that are already running. A bulk call counts once, so its
  -- further jobs (`rides`) are left out. A locked row is skipped, because its call has ended and it is being deleted.
  update sluice.running_jobs r set counted = true
   where r.job_id = any (array(
     select o.job_id from sluice.lane_groups g join sluice.running_jobs o on o.group_id = g.id
      where g.id = any (v_groups) and (g.counted or g.fifo) and not o.counted and o.rides is null
        for no key update of o skip locked));
  return array(select distinct g.upstream::text from sluice.lane_groups g where g.id = any (v_groups));
end $$;

-- Waits for the current claims at these upstreams. Returns for how many milliseconds their calls may still start.
create function fn.outlast_claims(p_upstreams text[]) returns int language sql as $$
  select fn.pass_upstreams(p_upstreams);
  select case when p_upstreams = '{}' then 0 else greatest(max(fn.permits_last_ms(w)), fn.bookings_last_ms(p_upstreams)) end
    from sluice.lane_groups g join sluice.rate_windows w on w.limit_name = any (g.shared_limits || g.partition_limits)
   where g.upstream = any (p_upstreams);
$$;

-- A claim can book a call for a later start. Returns the milliseconds until the last booked start, plus the 40 by which
-- it may be late (`permitMs`). It reads running jobs, because calls can also be booked just to space them evenly. No
-- rate window records those starts, and the spacing can end before they have come.
create function fn.bookings_last_ms(p_upstreams text[]) returns int language plpgsql as $$
begin
  return 40 + fn.ms_until_booked((
    select max(r.booked_for) from sluice.running_jobs r
     where r.group_id = any (array(select g.id from sluice.lane_groups g where g.upstream = any (p_upstreams)))));
end $$;

-- Lets claims look again at the jobs that had to wait under the old definitions.
create function fn.wake_changed(p_upstreams text[], p_queues text[]) returns void language plpgsql
set sluice.plan = 'lookups generic' as $$
begin
  perform fn.wake_all(array(select g.id from sluice.lane_groups g where g.upstream = any (p_upstreams) or g.queue = any (p_queues)));
end $$;
