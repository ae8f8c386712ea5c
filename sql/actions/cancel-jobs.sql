-- Cancels jobs, singly or with their batch (src/engine/io/jobs/cancel-jobs.ts). A call in flight is never aborted: its
-- job is flagged, and is cancelled when the worker stores the outcome, unless that outcome ends the job anyway.

-- Cancels the waiting ones of these jobs and returns their ids.
create function fn.cancel_jobs(p_jobs uuid[], p_now timestamptz) returns uuid[] language plpgsql as $$
declare
  waiting fn.waiting_job[] := fn.take_waiting(p_jobs);
begin
  perform fn.wake_lanes_of(waiting);
  return fn.end_jobs(waiting, 'cancelled', 'cancelled', p_now);
end $$;

-- Like fn.cancel_jobs, for jobs of a cancelled batch. Some jobs outlive that cancel (fn.ends_by_itself). The caller has
-- left those out, but a job of p_to_recheck may have become one since the caller read it. Such a job is scheduled for
-- now instead of being cancelled.
create function fn.cancel_in_batch(p_jobs uuid[], p_to_recheck uuid[]) returns uuid[] language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  waiting fn.waiting_job[] := fn.take_waiting(p_jobs);
  outliving uuid[] := array(select j.id from sluice.jobs j where j.id = any (p_to_recheck) and fn.ends_by_itself(j));
begin
  perform fn.park(array(select w from unnest(waiting) w where w.job_id = any (outliving)), 'scheduled', null, v_now);
  perform fn.wake_lanes_of(waiting);
  return fn.end_jobs(array(select w from unnest(waiting) w where w.job_id <> all (outliving)),
                     'cancelled', 'cancelled', v_now);
end $$;

-- Whether a job outlives the cancel of its batch, unless it is held for a person. It does while it polls for work that
-- the API has accepted, or asks the API whether a lost call took effect (last-lookups.sql).
create function fn.ends_by_itself(j sluice.jobs) returns boolean language sql immutable as $$
  select j.operation is not null or j.last_lookup_since is not null
$$;

-- Whether the cancel of the job's batch will end this waiting job, which must therefore not start.
create function fn.awaits_cancel(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return (select b.cancelled_at is not null and fn.is_cancelled_with_batch(j) and not fn.ends_by_itself(j)
            from sluice.jobs j join sluice.batches b on b.id = any (array[j.batch_id]) where j.id = p_job) is true;
end $$;

-- Flags the running ones of these jobs, and skips locked rows. Returns the jobs that the caller must try again: they
-- are not flagged, and have neither ended nor been dismissed.
create function fn.cancel_after_calls(p_jobs uuid[]) returns uuid[] language plpgsql set sluice.plan = 'lookups' as $$
declare
  flagged uuid[] := array(select r.job_id from sluice.running_jobs r where r.job_id = any (p_jobs)
                             for update skip locked);
begin
  update sluice.running_jobs r set is_cancelled = true where r.job_id = any (flagged) and r.is_cancelled is null;
  return array(select u.id from unnest(p_jobs) u (id) where u.id <> all (flagged) and not fn.blocks_nothing(u.id));
end $$;
