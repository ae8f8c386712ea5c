-- Step 1 of fn.claim: the changes that the passing of time causes. It makes scheduled jobs ready, ends expired jobs,
-- and releases the next jobs of ordering keys. Each claim does a bounded part of this work before it picks jobs. The
-- table parked_jobs contains the jobs that wait for a time, for an earlier job, or for a person (`held`).

-- Returns whether there is more to do at once.
create function fn.move_due_jobs(p_now timestamptz) returns boolean language plpgsql as $$
declare
  k_max constant int := 500;
  has_due boolean;
  has_expired boolean;
begin
  select exists (select 1 from sluice.parked_jobs p where p.due_at <= p_now),
         exists (select 1 from sluice.ready_jobs r where r.expires_at <= p_now)
         or exists (select 1 from sluice.parked_jobs p where p.expires_at <= p_now and p.state <> 'held')
    into has_due, has_expired;
  return has_due and fn.promote_due_jobs(p_now, k_max) >= k_max
      or has_expired and fn.expire_jobs(p_now, k_max) >= k_max;
end $$;

-- When the next job becomes due, or expires after p_after. null: none does.
create function fn.next_job_time(p_after timestamptz) returns timestamptz language plpgsql stable as $$
begin
  return least(
    (select p.due_at from sluice.parked_jobs p where p.due_at is not null order by p.due_at limit 1),
    (select r.expires_at from sluice.ready_jobs r where r.expires_at > p_after order by r.expires_at limit 1),
    (select p.expires_at from sluice.parked_jobs p where p.expires_at > p_after and p.state <> 'held'
      order by p.expires_at limit 1));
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
  -- Keep only the jobs whose lane can be locked without waiting.
  select array(
    select unnest(l.jobs)
      from (select d.lane_id, array_agg(d.job_id) as jobs
              from (table oldest union all table newest) d
             group by d.lane_id offset 0) l
     where fn.try_lock_to_open(l.lane_id)) into due;
  if due <> '{}' then perform fn.wake_lanes(fn.make_ready(fn.take_parked(due))); end if;
  return cardinality(due);
end $$;

-- Returns how many jobs have expired. sql/actions/last-lookups.sql decides what becomes of them.
create function fn.expire_jobs(p_now timestamptz, p_max int) returns int language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  expired uuid[];
begin
  expired := array(select r.job_id from sluice.ready_jobs r where r.expires_at <= p_now
                    limit p_max for update skip locked)
          || array(select p.job_id from sluice.parked_jobs p where p.expires_at <= p_now and p.state <> 'held'
                    limit p_max for update skip locked);
  perform fn.call_off(nullif(expired, '{}'), p_now);
  return cardinality(expired);
end $$;

-- Runs the due checks of ordering keys (sql/order/checks.sql).
--
-- While another session keeps a snapshot open, deleted checks stay in the index, and each search reads past them. So
-- after a search of over 1,000 entries, the worker skips the old part of the index for two seconds. Its memory
-- (`recentChecks`) says from which time on it reads (`fromUs`), and how long it does so (`untilUs`).
create function fn.check_orders(p_claim fn.claim_state) returns fn.claim_state language plpgsql as $$
declare
  k_long_search constant int := 1000;  -- index entries
  -- Another transaction has locked an ordering key. A small intake takes about this long.
  k_pause constant interval := interval '10 milliseconds';
  k_commit_time constant interval := interval '1 second';  -- a check can become visible this long after its time
  v_now timestamptz := fn.at_us(fn.clock_us());
  recent_until timestamptz := fn.at_us((p_claim.memory #>> '{recentChecks,untilUs}')::bigint);
  recent_from timestamptz :=
    case when recent_until > v_now then fn.at_us((p_claim.memory #>> '{recentChecks,fromUs}')::bigint) end;
  read_before bigint := fn.checks_read();
  next_check timestamptz := fn.next_check_at(recent_from);
begin
  if recent_from is null then
    recent_until := case when fn.checks_read() - read_before > k_long_search then v_now + interval '2 seconds' end;
  end if;
  -- Run the checks that are due.
  if next_check <= v_now then
    p_claim.has_more := (fn.advance_checked_orders(next_check, v_now)).has_more or p_claim.has_more;
    next_check := fn.next_check_at(next_check);
    -- A job that was released can be scheduled.
    p_claim.retry_at := fn.next_job_time(v_now);
  end if;
  -- Say when the worker should claim again, and remember where its next search begins.
  p_claim.retry_at := least(
    p_claim.retry_at, recent_until, case when next_check <= v_now then v_now + k_pause else next_check end);
  p_claim.memory := p_claim.memory - 'recentChecks';
  if recent_until is not null then
    p_claim.memory := p_claim.memory || jsonb_build_object('recentChecks', jsonb_build_object(
      'fromUs', fn.us_of(least(next_check - k_pause, v_now - k_commit_time)), 'untilUs', fn.us_of(recent_until)));
  end if;
  return p_claim;
end $$;
