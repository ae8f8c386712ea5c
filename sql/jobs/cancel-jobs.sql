-- Cancels the waiting ones of these jobs and returns their ids. Workers finish the running ones.
create function fn.cancel_jobs(p_jobs uuid[], p_now timestamptz) returns uuid[] language plpgsql as $$
declare
  waiting fn.waiting_job[] := fn.take_waiting(p_jobs);
begin
  perform fn.wake_lanes_of(waiting);
  return fn.end_jobs(waiting, 'cancelled', 'cancelled', p_now);
end $$;

-- As fn.cancel_jobs, for the cancel of a batch. p_unaccepted: the jobs that had no operation when the caller
-- looked. If one has got an operation since, it polls instead.
create function fn.cancel_unless_accepted(p_jobs uuid[], p_unaccepted uuid[]) returns uuid[] language plpgsql
set sluice.plan = 'lookups' as $$
declare
  waiting fn.waiting_job[] := fn.take_waiting(p_jobs);
  accepted uuid[] := array(select j.id from sluice.jobs j where j.id = any (p_unaccepted) and j.operation is not null);
begin
  perform fn.make_ready(array_agg(w)) from unnest(waiting) w where w.job_id = any (accepted);
  perform fn.wake_lanes_of(waiting);
  return fn.end_jobs(array(select w from unnest(waiting) w where w.job_id <> all (accepted)),
                     'cancelled', 'cancelled', fn.at_us(fn.clock_us()));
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

-- Cancels returned jobs whose batch was cancelled while they ran, unless a person retried them later.
-- p_oldest: the earliest admission of these jobs.
create function fn.cancel_returned(p_jobs uuid[], p_oldest timestamptz, p_now timestamptz) returns void language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_jobs uuid[];
begin
  -- A batch that was cancelled over a day before p_oldest has none of these jobs.
  if not exists (select 1 from sluice.batches b where b.cancelled_at > p_oldest - interval '1 day') then return; end if;
  select array_agg(j.id) into v_jobs from sluice.jobs j join sluice.batches b on b.id = any (array[j.batch_id])
   where j.id = any (p_jobs) and b.cancelled_at is not null and (j.retried_at is null or j.retried_at < b.cancelled_at)
     and j.operation is null;
  if v_jobs is not null then perform fn.cancel_jobs(v_jobs, p_now); end if;
end $$;
