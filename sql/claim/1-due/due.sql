-- Makes scheduled jobs ready when they are due, and ends expired jobs. Each claim first does a part of this work.

-- When the next job becomes due, or expires after p_after. null: none does.
create function fn.next_job_time(p_after timestamptz) returns timestamptz language plpgsql stable as $$
begin
  return least(
    (select p.due_at from sluice.parked_jobs p where p.due_at is not null order by p.due_at limit 1),
    (select r.expires_at from sluice.ready_jobs r where r.expires_at > p_after order by r.expires_at limit 1),
    (select p.expires_at from sluice.parked_jobs p where p.expires_at > p_after and p.state <> 'held'
      order by p.expires_at limit 1));
end $$;

-- Returns whether there is more to do at once.
create function fn.move_due_jobs(p_now timestamptz) returns boolean language plpgsql as $$
declare
  k_max constant int := 500;
  due boolean;
  late boolean;
begin
  select exists (select 1 from sluice.parked_jobs p where p.due_at <= p_now),
         exists (select 1 from sluice.ready_jobs r where r.expires_at <= p_now)
         or exists (select 1 from sluice.parked_jobs p where p.expires_at <= p_now and p.state <> 'held')
    into due, late;
  return due and fn.promote_due_jobs(p_now, k_max) >= k_max or late and fn.expire_jobs(p_now, k_max) >= k_max;
end $$;

-- Makes scheduled jobs ready that are due, and returns how many: the oldest p_max, and a few of the newest. Otherwise,
-- a million jobs that are due at one moment would delay all jobs that are due after them.
create function fn.promote_due_jobs(p_now timestamptz, p_max int) returns int language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  due uuid[];
begin
  with oldest as materialized (
    select d.job_id, d.lane_id, d.due_at from sluice.parked_jobs d where d.due_at <= p_now
     order by d.due_at limit p_max for update skip locked),
  newest as materialized (
    select d.job_id, d.lane_id, d.due_at from sluice.parked_jobs d
     where d.due_at <= p_now and d.due_at > (select max(o.due_at) from oldest o)
     order by d.due_at desc limit p_max / 10 for update skip locked)
  select array(
    select unnest(l.jobs)
      from (select d.lane_id, array_agg(d.job_id) as jobs
              from (table oldest union all table newest) d
             group by d.lane_id offset 0) l
     where fn.try_lock_to_open(l.lane_id)) into due;
  if due <> '{}' then perform fn.wake_lanes(fn.make_ready(fn.take_parked(due))); end if;
  return cardinality(due);
end $$;

-- Returns how many jobs were late. sql/actions/last-lookups.sql decides what becomes of them.
create function fn.expire_jobs(p_now timestamptz, p_max int) returns int language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  late uuid[];
begin
  late := array(select r.job_id from sluice.ready_jobs r where r.expires_at <= p_now limit p_max for update skip locked)
       || array(select p.job_id from sluice.parked_jobs p where p.expires_at <= p_now and p.state <> 'held'
                 limit p_max for update skip locked);
  perform fn.call_off(nullif(late, '{}'), p_now);
  return cardinality(late);
end $$;

-- A part of each claim: advances the keys whose checks are due, and notes when the next check is.
create function fn.check_orders(c fn.claim_state) returns fn.claim_state language plpgsql as $$
declare
  k_long_search constant int := 1000;
  -- Another transaction has locked an ordering key. A small intake takes about this long.
  k_pause constant interval := interval '10 milliseconds';
  k_commit_time constant interval := interval '1 second';
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_until timestamptz := fn.at_us((c.memory #>> '{recentChecks,untilUs}')::bigint);
  v_from timestamptz := case when v_until > v_now then fn.at_us((c.memory #>> '{recentChecks,fromUs}')::bigint) end;
  read_before bigint := fn.checks_read();
  v_next timestamptz := fn.next_check_at(v_from);
begin
  if v_from is null then
    v_until := case when fn.checks_read() - read_before > k_long_search then v_now + interval '2 seconds' end;
  end if;
  if v_next <= v_now then
    c.has_more := (fn.advance_checked_orders(v_next, v_now)).has_more or c.has_more;
    v_next := fn.next_check_at(v_next);
    -- A job that was released can be scheduled.
    c.retry_at := fn.next_job_time(v_now);
  end if;
  c.retry_at := least(c.retry_at, v_until, case when v_next <= v_now then v_now + k_pause else v_next end);
  c.memory := c.memory - 'recentChecks';
  if v_until is not null then
    c.memory := c.memory || jsonb_build_object('recentChecks', jsonb_build_object(
      'fromUs', fn.us_of(least(v_next - k_pause, v_now - k_commit_time)), 'untilUs', fn.us_of(v_until)));
  end if;
  return c;
end $$;
