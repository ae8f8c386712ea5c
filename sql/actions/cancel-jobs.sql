-- Cancels the waiting ones of these jobs and returns their ids. Workers finish the running ones.
create function fn.cancel_jobs(p_jobs uuid[], p_now timestamptz) returns uuid[] language plpgsql as $$
declare
  waiting fn.waiting_job[] := fn.take_waiting(p_jobs);
begin
  perform fn.wake_lanes_of(waiting);
  return fn.end_jobs(waiting, 'cancelled', 'cancelled', p_now);
end $$;

-- Whether the cancel of its batch leaves a job to end by itself, unless it is held.
create function fn.ends_by_itself(j sluice.jobs) returns boolean language sql immutable as $$
  select j.operation is not null or fn.has_last_lookup(j)
$$;

-- As fn.cancel_jobs, for the cancel of a batch. p_plain: the jobs that did not end by themselves when the caller
-- looked. If a settle has changed that since, the job asks its question instead.
create function fn.cancel_in_batch(p_jobs uuid[], p_plain uuid[]) returns uuid[] language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  waiting fn.waiting_job[] := fn.take_waiting(p_jobs);
  asking uuid[] := array(select j.id from sluice.jobs j where j.id = any (p_plain) and fn.ends_by_itself(j));
begin
  perform fn.park(array(select w from unnest(waiting) w where w.job_id = any (asking)), 'scheduled', null, v_now);
  perform fn.wake_lanes_of(waiting);
  return fn.end_jobs(array(select w from unnest(waiting) w where w.job_id <> all (asking)),
                     'cancelled', 'cancelled', v_now);
end $$;

-- Marks the running ones of these jobs, so that their settle cancels them instead of returning them. It waits for no
-- lock, and returns the jobs that are neither marked nor ended.
create function fn.cancel_after_calls(p_jobs uuid[]) returns uuid[] language plpgsql set sluice.plan = 'lookups' as $$
declare
  marked uuid[] := array(select r.job_id from sluice.running_jobs r where r.job_id = any (p_jobs)
                            for update skip locked);
begin
  update sluice.running_jobs r set is_cancelled = true where r.job_id = any (marked) and r.is_cancelled is null;
  return array(select u.id from unnest(p_jobs) u (id) where u.id <> all (marked) and not fn.blocks_nothing(u.id));
end $$;
