-- Ends a job as succeeded, because the receiver of its call reports that the call took effect
-- (src/features/receipts/put-receipt.ts). The job gets a new epoch, so a worker that still runs it cannot end it again.

-- No row: the key is unknown. `ended` false: the job had ended before, in `state`.
create function fn.put_receipt(p_tenant text, p_key text, p_status int, p_excerpt text, p_truncated boolean,
  p_sha256 bytea, p_note text) returns table (job_id uuid, ended boolean, state text)
language plpgsql set sluice.plan = 'lookups' as $$
#variable_conflict use_column
declare
  -- A job can move to another table between two reads, but only a few times a second. Each try waits for that move.
  k_max_tries constant int := 20;
  v_now timestamptz;
  v_job uuid;
  v_running sluice.running_jobs;  -- the job's lease; all null if the job was waiting
  v_taken fn.waiting_job;         -- the job's counters, whether it was waiting or running
begin
  select k.job_id into v_job from sluice.idempotency_keys k where k.tenant = p_tenant and k.key = p_key;
  if not found then return; end if;
  for nth in 1 .. k_max_tries loop
    return query select x.job_id, false, x.state from sluice.done_jobs x where x.job_id = v_job;
    if found then return; end if;
    perform from sluice.jobs x where x.id = v_job;
    if not found then
      -- Retention deletes a job only after its end.
      return query select x.job_id, false, x.state from sluice.receipts x where x.job_id = v_job;
      return;
    end if;
    v_taken := (fn.take_waiting(array[v_job]))[1];
    exit when v_taken.job_id is not null;
    delete from sluice.running_jobs x where x.job_id = v_job returning * into v_running;
    if found then
      v_taken := fn.waiting_job_of(v_running);
      exit;
    end if;
  end loop;
  if v_taken.job_id is null then
    raise exception 'the job % moved whenever it was looked for', v_job using errcode = 'serialization_failure';
  end if;
  v_now := fn.at_us(fn.clock_us());

  -- The call may still be in flight, so the next job of the same ordering key must wait for its end.
  if v_running.job_id is not null then perform fn.block_during_call(v_running); end if;
  -- Only the job's own call is an attempt. A lookup, a poll or a GET of `probe_path` is not.
  if v_running.job_id is not null and fn.step_of_lease(v_running) in ('call', 'pack') then
    v_taken.calls := v_taken.calls + 1;
    insert into sluice.attempts (job_id, number, epoch, worker_id, outcome, charged, started_at, booked_for, ended_at, slot_wait_ms, error,
                                 pack_id, pack_size, rides)
    values (v_job, v_taken.calls, v_taken.epoch, v_running.worker_id, 'unknown', 'none', v_running.admitted_at, v_running.booked_for, v_now,
            fn.wait_ms(v_running.eligible_at, v_running.admitted_at),
            'the receiver''s receipt ended the job before this call was answered',
            v_running.pack_id, v_running.pack_size, v_running.rides);
    -- Only the worker knows the time of the send, so use the time of the claim.
    v_taken.first_sent_at := coalesce(v_taken.first_sent_at, v_running.admitted_at);
  end if;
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
  elsif v_running.job_id is null then
    perform fn.wake_lanes_of(array[v_taken]);
  end if;
  perform fn.tell_ended('succeeded', null, array[v_job]);
  return query select v_job, true, 'succeeded';
end $$;
