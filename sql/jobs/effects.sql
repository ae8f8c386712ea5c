-- Reads from a job's stored attempts what its calls may have done at the API. This decides whether the job can safely
-- be sent again. fn.effect_of gives each call one of five effects, and the other functions build on it:
--
--   a 201 that counts as a success   applied
--   a timeout or a 500               in_doubt: the API may have done the work
--   a 422                            refused: the API has handled the call, and may remember its idempotency key
--   a plain 503 without Retry-After  turned_away: the call was sent, but not handled
--   a 429, or no connection          none
--
-- The effect is not stored. So it stays right when corrected rules judge a stored response anew.

-- The `Effect` of a call (src/engine/decisions/outcome/doubts/effect.ts). Usually `outcome` decides. The exceptions:
-- - The codes `unconfirmed` and `of_gateway`: the error may come from a proxy in front of the API, so the API itself
--   may have done the work.
-- - A rejection that has cost the job no attempt (`charged` is `none`), such as a 401, was about the account.
-- - The code `judged_refusal`: rules that were changed after the call count its response as a refusal.
create function fn.effect_of(a sluice.attempts) returns text language sql immutable as $$
  select case
    when a.code = 'unconfirmed' then 'in_doubt'
    when a.code = 'of_gateway' and a.outcome in ('error', 'throttled') then 'in_doubt'
    when a.outcome in ('throttled', 'not_sent') or a.outcome = 'rejected' and a.charged = 'none'
      or a.outcome = 'error' and a.code in ('unavailable', 'not_applied') then 'none'  -- the response says so
    when a.outcome = 'error' and a.status = 503 then 'turned_away'
    when a.outcome = 'rejected' or a.code = 'judged_refusal' then 'refused'
    when a.outcome = 'success' then 'applied'
    else 'in_doubt'
  end
$$;

-- A 5xx, or a 408, which counts as a 504. As `isServerFailure` (src/system/job-values.ts).
create function fn.is_server_failure(p_status int) returns boolean language sql immutable as $$
  select p_status >= 500 or p_status = 408
$$;

-- Whether a response is a 503 that leaves no doubt (gateway-failure.ts).
create function fn.is_plain_503(a sluice.attempts) returns boolean language sql immutable as $$
  select a.status = 503 and a.code is distinct from 'of_gateway'
$$;

-- Whether a repeat of this call could act twice, as `isUnsafeCall` decides in TypeScript. A POST or PATCH could, and
-- other methods usually cannot.
--
-- The exception is a PUT that creates something. The upstream's definition shows that in one of two ways: it has a
-- search for the created record (`lookups`), or a rule that makes the job wait for a person (`hold`) after a 5xx. A PUT
-- that a newer one may replace (`supersede`) is always safe.
create function fn.is_unsafe_call(j sluice.jobs) returns boolean language plpgsql stable as $$
declare
  as_json sluice.jobs := j;
begin
  if j.method <> 'PUT' or j.supersede then return j.method in ('POST', 'PATCH'); end if;
  -- fn.pack_entry_of finds the lookup with the job's method and path. SQL cannot test the lookup's `body`, so that
  -- suffices. The function skips jobs with a text body, so it gets a copy without that flag.
  as_json.body_is_text := false;
  return exists (select from sluice.upstreams u
                  where u.name = j.upstream collate "C"
                    and (u.holds_puts or fn.pack_entry_of(as_json, u.definition -> 'lookups') is not null));
end $$;

-- Whether the upstream's `resend_paths` declares that this POST creates nothing, as in `isAtResendPath`.
create function fn.is_at_resend_path(j sluice.jobs) returns boolean language plpgsql stable as $$
begin
  return j.method = 'POST' and exists (
    select from sluice.upstreams u cross join jsonb_array_elements_text(u.definition -> 'resend_paths') p (pattern)
     where u.name = j.upstream collate "C" and fn.matches_path(p.pattern, j.path));
end $$;

-- Whether the API may know the idempotency key of this call.
create function fn.may_be_handled(a sluice.attempts) returns boolean language sql immutable as $$
  select fn.effect_of(a) not in ('none', 'turned_away')
$$;

create function fn.may_have_acted(a sluice.attempts) returns boolean language sql immutable as $$
  select fn.effect_of(a) in ('applied', 'in_doubt')
$$;

-- Whether a job has succeeded, or the API may have handled one of its calls without refusing it.
create function fn.may_have_effect(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return (select d.state = 'succeeded' from sluice.done_jobs d where d.job_id = p_job) is true
      or exists (select from sluice.attempts a where a.job_id = p_job and fn.may_have_acted(a));
end $$;

-- Whether a call of an ordered job may have taken effect after the earlier jobs of its key. A call that was only
-- assumed after a restore counts only for the key's head: a job behind the head was called only if the head was too.
create function fn.has_call_in_order(p_job uuid, p_order uuid) returns boolean language plpgsql stable as $$
begin
  return exists (
    select from sluice.attempts a
     where a.job_id = p_job and fn.may_have_acted(a)
       and (a.code is distinct from 'restored'
            or p_job = (select k.head from sluice.ordering_keys k where k.id = p_order)));
end $$;

-- Whether a call for this job alone (no bulk call) may have taken effect since this time. A call that was only
-- assumed after a restore counts until a person retries the job.
create function fn.has_own_effect(p_job uuid, p_since timestamptz) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.attempts a
                  where a.job_id = p_job and a.pack_id is null and a.ended_at >= p_since and fn.may_have_acted(a)
                    and (a.code = 'restored'
                         and a.ended_at < (select j.retried_at from sluice.jobs j where j.id = p_job)) is not true);
end $$;

-- The end of the job's last call that the API may have handled, and so may still be working on. A 409 does not count,
-- because it only says that an earlier call is still in progress.
create function fn.last_doubt_at(p_job uuid) returns timestamptz language plpgsql stable as $$
begin
  return (select a.ended_at
            from sluice.attempts a
           where a.job_id = p_job and fn.may_be_handled(a) and a.status is distinct from 409
           order by a.number desc
           limit 1);
end $$;

-- An API remembers an idempotency key only for `key_ttl_s`. This returns when that time began for a job: at the first
-- call that the API may have handled. null: there was no such call. If a person has since decided to send the job
-- again, the time of that decision (p_decided) counts instead.
create function fn.key_age_start(p_job uuid, p_first_sent timestamptz, p_decided timestamptz) returns timestamptz
language plpgsql stable as $$
declare
  v_start timestamptz := p_first_sent;
  first_call sluice.attempts;
begin
  if p_first_sent is null then return null; end if;
  -- p_first_sent can be the time of a call that was turned away (503). Then the next handled call counts.
  select * into first_call
    from sluice.attempts a
   where a.job_id = p_job and a.ended_at >= p_first_sent and fn.effect_of(a) <> 'none'
   order by a.number
   limit 1;
  if found and not fn.may_be_handled(first_call) then
    select coalesce(a.sent_at, a.started_at) into v_start
      from sluice.attempts a
     where a.job_id = p_job and a.number > first_call.number and fn.may_be_handled(a)
     order by a.number
     limit 1;
  end if;
  return case when v_start is not null then greatest(v_start, p_decided) end;
end $$;
