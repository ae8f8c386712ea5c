-- Makes scheduled jobs ready when they are due, and ends expired jobs. Each claim first does a part of this work.

-- In milliseconds. Limited to the range of an int, because a job may wait for months.
create function fn.wait_ms(p_since timestamptz, p_until timestamptz) returns int language sql immutable as $$
  select least(2147483647, greatest(0, date_part('epoch', p_until - p_since) * 1000))::int
$$;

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

-- Takes the locks that fn.wake_lanes needs for a lane, without waiting. false: another transaction has them. An intake
-- of 10,000 lanes can have them for a second, and the jobs of other tenants must not wait for that.
create function fn.try_lock_to_open(p_lane bigint) returns boolean language plpgsql as $$
declare
  reason text;
begin
  select l.closed_by into reason from sluice.lanes l where l.id = p_lane for key share skip locked;
  if reason is not null then perform 1 from sluice.lanes l where l.id = p_lane for no key update skip locked; end if;
  return found;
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
