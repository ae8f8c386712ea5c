-- Reads from a job's attempts what the API may know about the job's idempotency key. Two cases matter:
--
-- - The API may still be working. A POST times out, and its repeat with the same key gets a 409, because the first call
--   still runs. The job then waits. A later 2xx or 400 shows that the API has finished with the key.
-- - The API has stored an error. It answers a POST with 500, and replays that 500 to each repeat with the same key.
--
-- This file only finds the facts. The worker acts on them in earlier-call.ts and stored-error.ts
-- (src/engine/decisions/outcome/doubts).

-- A 2xx or 4xx shows that the API has finished with the key, except for a 408, 409 or 429. A stored error that the API
-- has `replayed` shows it too, unless it is a 409.
create function fn.finishes_key(a sluice.attempts) returns boolean language sql immutable as $$
  select case coalesce(a.status, a.late_status)  -- late_status: it came after the lease had ended
    when 409 then false
    when 408 then a.code = 'replayed'
    when 429 then a.code = 'replayed'
    else a.code = 'replayed' or coalesce(a.status, a.late_status) / 100 in (2, 4)
  end is true
$$;

-- The calls of a job since the API last showed that it has finished with the key.
create function fn.open_calls(p_job uuid) returns setof sluice.attempts language sql stable as $$
  select a.*
    from sluice.attempts a
   where a.job_id = p_job
     and a.number > (select coalesce(max(x.number), 0) from sluice.attempts x
                      where x.job_id = p_job and fn.finishes_key(x))
$$;

-- As `gatewayTimeouts` (src/system/job-values.ts).
create function fn.is_gateway_timeout(p_status int) returns boolean language sql immutable as $$
  select p_status in (408, 504, 524)
$$;

-- The end times of the first and the last open call on which the API may still be working. Such a call got no response,
-- a gateway's timeout, or a 409 that reports a running call. Both times are null if there is none. After a person's
-- retry, `first_at` begins again with the next such call.
create function fn.unanswered_calls(p_job uuid, out first_at timestamptz, out last_at timestamptz)
language plpgsql stable as $$
declare
  v_retried_at timestamptz := (select j.retried_at from sluice.jobs j where j.id = p_job);
begin
  select coalesce(min(a.ended_at) filter (where a.ended_at > v_retried_at), min(a.ended_at)), max(a.ended_at)
    into first_at, last_at
    from fn.open_calls(p_job) a
   where a.outcome in ('timeout', 'unknown') and coalesce(a.status, a.late_status) is null
      or fn.is_gateway_timeout(coalesce(a.status, a.late_status)) and fn.may_have_acted(a)
      or a.code = 'still_running';
end $$;

-- The latest 5xx under the job's present key that a gateway may have sent while the API went on working, as
-- `LastServerError` (src/engine/model/jobs/job.ts); null: none.
create function fn.last_server_error(p_job uuid, p_first_sent timestamptz, p_now timestamptz) returns json
language plpgsql stable as $$
begin
  return (
    select json_build_object(
             'ageMs', fn.age_ms(a.ended_at, p_now),
             'conflicts', (select count(*) from sluice.attempts c
                            where c.job_id = p_job and c.number > a.number and c.code = 'still_running'))
      from sluice.attempts a
      join sluice.jobs j on j.id = p_job
     where a.job_id = p_job and fn.is_server_failure(a.status) and a.code is distinct from 'replayed'
       and case fn.effect_of(a) when 'none' then false when 'refused' then a.rule is null else true end
       -- Leaves out calls under another key. Each bulk call (`pack_id`) has its own, and counts only while the job must
       -- repeat it (`sealed_pack`). A person's retry with a fresh key leaves out the calls before it.
       and a.pack_id is not distinct from j.sealed_pack
       and (j.fresh_keys = 0 or a.ended_at >= least(p_first_sent, j.retried_at))
     order by a.number desc
     limit 1);
end $$;

-- Whether a job waits at a 409 for its earlier call. The calls of that wait do not count against its attempts, so their
-- `charged` is 'none'.
create function fn.waits_at_conflict(p_job uuid) returns boolean language plpgsql stable as $$
declare
  last_409 sluice.attempts;
begin
  select * into last_409 from fn.open_calls(p_job) a where a.status = 409 order by a.number desc limit 1;
  if not found or last_409.charged <> 'none' or fn.effect_of(last_409) <> 'in_doubt' then return false; end if;
  return not exists (select from sluice.done_jobs d where d.job_id = p_job)
     and not exists (select from sluice.parked_jobs p where p.job_id = p_job and p.state = 'held');
end $$;

-- Whether the latest call of a job got a stored error other than a 409. No repeat under its key can succeed then.
create function fn.has_stored_error(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return (select (a.code = 'replayed' or a.error = 'the API has replayed a stored error') and a.status <> 409
            from sluice.attempts a
           where a.job_id = p_job
           order by a.number desc
           limit 1) is true;
end $$;
