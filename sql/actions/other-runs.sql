-- Keeps a local `sluice run` from sending the jobs that earlier runs have left in its database
-- (src/clients/in-process/service/start-local.ts). Suppose that a person interrupts the run of a.csv, and then runs
-- b.csv with the same database. The worker of that run must not send the rest of a.csv.
--
-- So those jobs are postponed by a hundred years. When a run submits them again, the hundred years are subtracted, and
-- each job still has its position, its counts of attempts and its Retry-After. No worker leases jobs while they are
-- being postponed.

create function fn.postponement() returns interval language sql immutable as $$
  select interval '876000 hours'
$$;

-- Postpones at most p_max ready jobs and p_max scheduled jobs that this batch has not created. Returns how many.
create function fn.postpone_other_jobs(p_batch uuid, p_max int) returns int language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  scheduled int;
  ready fn.waiting_job[];
begin
  -- A job that is due in over fifty years is already postponed. `budget_id` is cleared, because a job that waits for a
  -- rate limit's budget for retries can be released early (sql/windows/repeats.sql).
  update sluice.parked_jobs x set due_at = x.due_at + fn.postponement(), budget_id = null
   where x.job_id = any (array(select p.job_id from sluice.parked_jobs p
                                where p.due_at < v_now + fn.postponement() / 2
                                  and (select j.batch_id from sluice.jobs j where j.id = p.job_id) <> p_batch limit p_max));
  get diagnostics scheduled = row_count;
  ready := fn.take_ready(array(select r.job_id from sluice.ready_jobs r
                                where (select j.batch_id from sluice.jobs j where j.id = r.job_id) <> p_batch limit p_max));
  perform fn.park(ready, 'scheduled', null, v_now + fn.postponement());
  return scheduled + cardinality(ready);
end $$;

-- Brings back the postponed jobs of the items from p_from to below p_below.
create function fn.bring_back_jobs(p_batch uuid, p_from int, p_below int) returns void language plpgsql
set sluice.plan = 'lookups' as $$
begin
  update sluice.parked_jobs p set due_at = p.due_at - fn.postponement()
   where p.job_id = any (array(select i.job_id from sluice.batch_items i
                                where i.batch_id = p_batch and i.index >= p_from and i.index < p_below
                                  and i.verdict in ('accepted', 'duplicate')))
     and (p.due_at > clock_timestamp() + fn.postponement() / 2) is true
     -- The job may wait that long because of its own `run_at`.
     and (select j.run_at is null or j.run_at <= p.due_at - fn.postponement() from sluice.jobs j where j.id = p.job_id);
end $$;

-- Reports show the last error of a call that could not be sent, such as a refused connection (fn.find_unsent). This
-- removes the errors of earlier runs, so that they do not appear in this one. Ended and held jobs keep their errors.
create function fn.forget_connection_errors() returns void language sql as $$
  update sluice.attempts a set error = null
   where a.job_id in (select p.job_id from sluice.parked_jobs p where p.due_at is not null)
     and a.outcome = 'not_sent' and a.error is not null;
  update sluice.targets t set version = txid_current(), failed_job = null where t.failed_job is not null;
$$;
