-- An API can accept a call, as with a 202, and do the work later. The job then "follows" that operation: it polls for
-- the result. Suppose that a worker freezes during a call, and loses its lease. Sluice records the attempt as
-- `unknown`. The worker then wakes up, and reports a 202. This file adds that response to the attempt, and lets the job
-- begin to poll, unless it has ended or was sent again.

-- fn.settle calls this before it ends the leases. Returns the lanes of these jobs. The caller must wake them, so that
-- workers look at them again.
create function fn.follow_late_acceptances(p_worker uuid, p_outcomes fn.outcome[], p_now timestamptz) returns bigint[]
language plpgsql as $$
declare
  o fn.outcome;
  v_state text;
  v_is_cancelled boolean;
  job fn.waiting_job;
  lanes bigint[];
begin
  for o in
    select x.* from unnest(p_outcomes) x
      join sluice.attempts a on a.job_id = any (array[x.job_id]) and a.epoch = x.epoch and a.worker_id = p_worker
     where x.operation is not null and a.outcome = 'unknown' and a.code is null and a.late_at is null
       and a.accepted_status is null  -- no response has been stored in the attempt yet
     order by x.job_id
  loop
    v_state := (fn.lock_job(o.job_id)).state;
    continue when v_state in ('succeeded', 'failed', 'expired') or fn.erased_among(array[o.job_id]) is not null;
    if v_state = 'running' then
      -- Another worker has leased the job. Go on only if it makes a harmless GET, such as a search for the lost call.
      select r.is_cancelled into v_is_cancelled from sluice.running_jobs r
       where r.job_id = o.job_id and r.step in ('lookup', 'probe')
         for update;
      continue when not found;  -- the new lease is for a call or a poll
    end if;
    -- A later attempt means that the job was sent again.
    continue when exists (select from sluice.attempts a where a.job_id = o.job_id and a.epoch > o.epoch);
    update sluice.attempts a
       set code = o.code, status = o.status, rule = o.rule, excerpt = o.excerpt, sha256 = decode(o.sha256, 'hex'),
           truncated = coalesce(o.truncated, false), content_type = o.content_type, headers = o.headers,
           sent_at = a.started_at + o.sent_after_ms * interval '1 millisecond'
     where a.job_id = o.job_id and a.epoch = o.epoch;
    perform fn.adopt_operations(jsonb_build_object(o.job_id, o.operation));
    job := fn.take_for_poll(o.job_id, v_state);
    continue when job.job_id is null;  -- it stays in its state
    job.eligible_at := p_now + o.delay_ms * interval '1 millisecond';
    if v_state = 'running' and v_is_cancelled then
      perform fn.end_jobs(array[job], 'cancelled', 'cancelled', p_now);
    else
      perform fn.park(array[job]);
    end if;
    if v_state = 'held' then perform fn.note_change('jobs_retried', array[o.job_id]); end if;
    lanes := lanes || job.lane_id;
  end loop;
  return lanes;
end $$;

-- Removes a locked job from the table of its state, and returns it prepared for polling. If a worker is searching for
-- the lost call, that worker loses its lease. null: the job stays where it is, and polls later. A cancelled or
-- dismissed job polls if a person retries it. A job that waits for an earlier job with its ordering key polls when its
-- turn comes.
create function fn.take_for_poll(p_job uuid, p_state text) returns fn.waiting_job language plpgsql as $$
declare
  job fn.waiting_job;
begin
  if p_state = 'running' then
    job := fn.take_running(p_job);
  elsif not exists (select from sluice.parked_jobs p
                     where p.job_id = p_job and (p.state = 'ready' or p.dismissed_at is not null)) then
    job := (fn.take_waiting(array[p_job]))[1];
  end if;
  if job.job_id is null then return null; end if;
  -- The loss of the lease has cost the job an attempt. The call was accepted, so the job gets the attempt back.
  job.attempts_used := greatest(0, job.attempts_used - 1);
  job.outcome_unknown := true;
  job.first_sent_at := coalesce(job.first_sent_at, fn.last_doubt_at(p_job));
  job.reason := 'following';
  job.expires_at := null;
  job.failing_since := null;
  return job;
end $$;
