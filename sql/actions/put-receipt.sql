-- Ends a job as succeeded, because a client reports that the job's call took effect. For example, POST /orders has
-- timed out, but the shop's webhook shows the order. The client then sends PUT /v1/receipts with the job's idempotency
-- key (src/features/receipts/put-receipt.ts), and Sluice does not send the job again.
--
-- The job can be in any state. It gets a new `epoch` (the number of its lease), so a worker that still runs it cannot
-- end it again. A job that has ended without a success, although a call may have taken effect, ends anew, as after a
-- retry. The lock on its row in `done_jobs` excludes a retry, a replacement, an erasure and retention.

-- No row: the key is unknown. `ended` false: the job had ended before, and stays in `state`. With the state
-- `running`, it has succeeded in a FIFO run, and the caller must settle the `note` in its lease.
create function fn.put_receipt(p_tenant text, p_key text, p_status int, p_excerpt text, p_truncated boolean,
  p_sha256 bytea, p_note text) returns table (job_id uuid, ended boolean, state text)
language plpgsql set sluice.plan = 'lookups' as $$
#variable_conflict use_column
declare
  -- A job can move to another table between two reads, but only a few times a second. Each try waits for that move.
  k_max_tries constant int := 20;
  v_now timestamptz;
  v_job uuid;
  v_done sluice.done_jobs;        -- the job's earlier end; all null if the job was unfinished
  v_running sluice.running_jobs;  -- the job's lease; all null unless the job was running
  v_taken fn.waiting_job;         -- the job's counters, from any state
begin
  select k.job_id into v_job from sluice.idempotency_keys k where k.tenant = p_tenant and k.key = p_key;
  if not found then return; end if;
  -- Find the job among the ended, waiting or running jobs, and take it out of that table.
  for nth in 1 .. k_max_tries loop
    select * into v_done from sluice.done_jobs x where x.job_id = v_job for update;
    if found then
      -- Retention may have deleted the key while this waited for the lock.
      perform from sluice.idempotency_keys k where k.tenant = p_tenant and k.key = p_key and k.job_id = v_job;
      if not found then return; end if;
      if not fn.takes_receipt(v_done) then
        return query select v_job, false, v_done.state;
        return;
      end if;
      delete from sluice.done_jobs x where x.job_id = v_job;
      v_taken := fn.new_waiting_job(job_id => v_job, epoch => v_done.epoch, calls => v_done.calls,
        attempts_used => v_done.attempts_used, throttles => v_done.throttles, first_sent_at => v_done.first_sent_at);
      exit;
    end if;
    perform from sluice.jobs x where x.id = v_job;
    if not found then
      -- Retention deletes a job only after its end.
      return query select x.job_id, false, x.state from sluice.receipts x where x.job_id = v_job;
      return;
    end if;
    v_taken := (fn.take_waiting(array[v_job]))[1];
    exit when v_taken.job_id is not null;
    delete from sluice.running_jobs x where x.job_id = v_job and x.run_stamp is null and x.note is null
    returning * into v_running;
    if found then
      v_taken := fn.waiting_job_of(v_running);
      exit;
    end if;
    return query select v_job, false, 'running'
                   from sluice.running_jobs x where x.job_id = v_job and x.note is not null;
    if found then return; end if;
  end loop;
  if v_taken.job_id is null then
    raise exception 'the job % moved whenever it was looked for', v_job using errcode = 'serialization_failure';
  end if;
  v_now := fn.at_us(fn.clock_us());

  if v_running.job_id is not null then v_taken := fn.end_unanswered_lease(v_running, v_taken, v_now); end if;
  -- End the job as succeeded, and store the client's receipt.
  perform fn.end_jobs(array[fn.new_done_job(job_id => v_job, state => 'succeeded', evidence => 'receipt', status => p_status,
      epoch => v_taken.epoch + 1, calls => v_taken.calls, attempts_used => v_taken.attempts_used,
      throttles => v_taken.throttles, first_sent_at => v_taken.first_sent_at)], v_now);
  insert into sluice.receipts (job_id, tenant, idempotency_key, state, evidence, attempts, status, excerpt, truncated, sha256,
                               note, first_sent_at, ended_at)
  values (v_job, p_tenant, p_key, 'succeeded', 'receipt', v_taken.calls, p_status, p_excerpt, p_truncated, p_sha256, p_note,
          v_taken.first_sent_at, v_now);

  -- `counted`: the call counted as in flight, as for `max_in_flight` or a FIFO queue, so other jobs may wait for it.
  if v_running.counted then
    perform fn.wake_rivals(array[v_running.lane_id]);
  elsif v_done.job_id is not null then
    perform fn.note_change('jobs_retried', array[v_job]);  -- so that its batches report `ended_again`
  elsif v_running.job_id is null then
    perform fn.wake_lanes_of(array[v_taken]);
  end if;
  perform fn.tell_ended('succeeded', null, array[v_job]);
  return query select v_job, true, 'succeeded';
end $$;

-- Whether a receipt changes the result of an ended job. A call of this job, or of a job that it replaces, must be in
-- doubt. The job must not have succeeded, or have been erased, replaced or superseded.
create function fn.takes_receipt(d sluice.done_jobs) returns boolean language plpgsql stable as $$
begin
  return d.state <> 'succeeded' and d.replaced_by is null and fn.erased_among(array[d.job_id]) is null
     and (fn.own_doubt(d.job_id, d.outcome_unknown) is not null or fn.inherited_doubt_at(d.job_id) is not null);
end $$;

-- Stores the attempt of a call that is still in flight when a receipt ends its job, and counts it in p_job.
create function fn.end_unanswered_lease(r sluice.running_jobs, p_job fn.waiting_job, p_now timestamptz)
returns fn.waiting_job language plpgsql as $$
begin
  -- The next job of the same ordering key must wait for the end of the call.
  perform fn.block_during_call(r);
  -- Only the job's own call, alone or in a bulk call (`pack`), is an attempt. A worker may instead be searching for the
  -- job's record, polling for its result, or testing the API with a GET of `probe_path`.
  if r.step not in ('call', 'pack') then return p_job; end if;
  insert into sluice.attempts (job_id, number, epoch, worker_id, outcome, charged, started_at, booked_for, ended_at,
                               slot_wait_ms, error, pack_id, pack_size, rides)
  values (r.job_id, r.calls + 1, r.epoch, r.worker_id, 'unknown', 'none', r.admitted_at, r.booked_for, p_now,
          fn.wait_ms(r.eligible_at, r.admitted_at),
          'the receiver''s receipt ended the job before this call was answered', r.pack_id, r.pack_size, r.rides);
  p_job.calls := p_job.calls + 1;
  -- Only the worker knows the time of the send, so use the time of the claim.
  p_job.first_sent_at := coalesce(p_job.first_sent_at, r.admitted_at);
  return p_job;
end $$;
