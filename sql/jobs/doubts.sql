-- Decides whether a job is in doubt. For example, POST /orders times out, so the order may exist. A search that finds
-- no such order ends the doubt. A cancel, an expiry, a dismissal, a retry, the refusal of a later call and a changed
-- definition do not.
--
-- The entry is fn.own_doubt. It derives the doubt from the stored calls (`attempts`) and searches (`reconciliations`),
-- because every release writes those, and a success needs no further write. It returns null, or one of two grades:
-- `unknown`, as after that timeout, or `error`, as after a 500 that is simply retried. The functions before it find the
-- calls in doubt. Those after it say what a doubt means for a retry, or for a corrected job that replaces this one.
--
-- The worker also notes a doubt in the job's flag `outcome_unknown` (here p_is_noted). Claims and the worker read only
-- that flag, so that a first call costs no read of `attempts`.

create function fn.undecided_calls(p_job uuid) returns setof sluice.attempts language sql stable as $$
  select a.* from fn.calls_without_evidence(p_job) a where fn.leaves_doubt(a)
$$;

-- Whether a call got no usable response, a 409 that reports a running call, or a 5xx. A 503 with which the API has only
-- turned the call away (fn.is_plain_503) leaves no doubt.
-- `a.rule` is set if one of the upstream's `rules` for responses has matched. A `retry` rule declares that its 5xx had
-- no effect. But with idempotency keys, it only declares a repeat under the same key safe, so the doubt stays.
create function fn.leaves_doubt(a sluice.attempts) returns boolean language sql stable as $$
  select case fn.effect_of(a)
    when 'in_doubt' then a.outcome <> 'error' or a.code = 'still_running'
      or fn.is_server_failure(a.status) and (a.rule is null or fn.may_have_sent_key(a.job_id, a.started_at))
    -- A 5xx that the upstream's `retry_statuses` omits fails the job like a refusal, but the call may have acted. This
    -- covers single calls with a key. For the others, the worker sets `outcome_unknown` if they are unsafe.
    when 'refused' then fn.is_server_failure(a.status) and not fn.is_plain_503(a) and a.rule is null
      and a.pack_id is null and a.accepted_status is null and fn.may_have_sent_key(a.job_id, a.started_at)
  end is true
$$;

-- The calls of a job about which nothing is known beyond their own response.
create function fn.calls_without_evidence(p_job uuid) returns setof sluice.attempts language sql stable as $$
  select a.*
    from sluice.attempts a
   where a.job_id = p_job
     -- A later lookup decides the call if it finds no record or a failed one.
     and (select true from sluice.reconciliations q
           where q.job_id = a.job_id and q.epoch > a.epoch and q.verdict in ('absent', 'failed') limit 1) is null
     -- Only for a pack: so does its repeat, if that response lists the job.
     and (select true from sluice.attempts b
           where b.job_id = a.job_id and b.number > a.number and b.pack_id = a.pack_id and b.pack_list is not null
             and a.pack_id is not null  -- spares other calls the read
           limit 1) is null
$$;

-- Whether the job's upstream has an idempotency header, or may have had one at p_at. moves.sql records when an upstream
-- changes its address or loses that header. So a change that has kept the address may have removed the header.
create function fn.may_have_sent_key(p_job uuid, p_at timestamptz) returns boolean language plpgsql stable as $$
declare
  job sluice.jobs := (select j from sluice.jobs j where j.id = p_job);
begin
  return exists (
    select from sluice.upstreams u
     where u.name = job.upstream collate "C"
       and (u.definition ->> 'idempotency_header' is not null
            or fn.has_moved(job.upstream, job.lane_id, p_at) and not fn.has_other_address(job, p_at)));
end $$;

-- The grade of doubt about a job that has not succeeded, apart from the jobs that it replaces. null: no doubt. `error`:
-- each undecided call got an error response after which Sluice simply retries or fails the job. `unknown`: some call
-- got no usable response, or a 5xx that needs a lookup (`unconfirmed`).
-- p_is_noted: the flag `outcome_unknown`. It also covers polls that found no result, and a lookup at a changed address.
create function fn.own_doubt(p_job uuid, p_is_noted boolean) returns text language plpgsql stable as $$
begin
  if p_is_noted then return 'unknown'; end if;
  return (select case bool_and(fn.has_grade_error(a)) when true then 'error' when false then 'unknown' end
            from fn.undecided_calls(p_job) a);
end $$;

create function fn.has_grade_error(a sluice.attempts) returns boolean language sql stable as $$
  select a.outcome in ('error', 'throttled') and a.code is distinct from 'unconfirmed' or fn.effect_of(a) = 'refused'
$$;

-- Whether the grade is `unknown` only because a restore has assumed a lost call (sql/actions/lost-calls.sql).
create function fn.is_only_assumed_lost(p_job uuid) returns boolean language sql stable as $$
  select bool_and(a.code is not distinct from 'restored') is true
    from fn.undecided_calls(p_job) a where not fn.has_grade_error(a)
$$;

-- Whether the grade is `unknown`. New code should only ask whether fn.own_doubt is null, because a gateway's 504 leaves
-- as much doubt as a broken connection. But programs rely on what releases have done after a 5xx, so some features
-- treat the grades differently. Only this file compares them.
--
-- The table is only for reference when you change one of these features. A call is *unsafe* if its repeat could act
-- twice, as with a POST (effects.sql).
--
--   feature                    | asks                   | `unknown`                  | `error`
--   ---------------------------+------------------------+----------------------------+------------------------------
--   `in_doubt`, receipts       | fn.own_doubt           | in doubt                   | the same
--   a retry's lookup           | fn.own_doubt           | comes first                | the same
--   `replaces`, a changed row  | fn.holds_replacement   | held; rejected: if unsafe  | held if the call is unsafe
--   a retry's `key_ttl_s`      | fn.keeps_key_age       | goes on                    | goes on while the key is young
--   `fresh_key`                | fn.has_unknown_outcome | only after a stored error  | allowed
--   a retry's seal and flag    | fn.has_unknown_outcome | are set again              | are not set
--   a retry of many jobs       | fn.has_unknown_outcome | skips an unsafe repeat     | unless it is declared safe
--   expiry, a batch's cancel   | fn.has_unknown_outcome | last lookup; expiry holds  | the job ends, in doubt
--   explain, cancelled groups  | fn.has_unknown_outcome | warn of an unsafe retry    | do not warn
create function fn.has_unknown_outcome(p_job uuid, p_is_noted boolean) returns boolean language sql stable as $$
  select fn.own_doubt(p_job, p_is_noted) is not distinct from 'unknown'
$$;

-- Whether a job that `replaces` this one must be held, because its calls may have done the work. p_reason: why this
-- job has ended. A job that waits at a 409 for its earlier call also holds its replacement. But replacing the job ends
-- that wait, so callers ask fn.waits_at_conflict beforehand.
create function fn.holds_replacement(p_job uuid, p_is_noted boolean, p_reason text) returns boolean
language plpgsql stable as $$
declare
  doubt text := fn.own_doubt(p_job, p_is_noted);
begin
  if doubt is null then return false; end if;
  if doubt = 'unknown' and p_reason is distinct from 'rejected_by_upstream' then return true; end if;
  return not fn.is_safe_under_new_key(p_job, doubt);
end $$;

-- Whether the job's request may be sent again under a new idempotency key despite its doubt (p_doubt, from
-- fn.own_doubt). That is so if a repeat is harmless, or the upstream's definition declares it so. `allowsRepeat` in
-- src/engine/decisions/outcome/doubts/repeat-proof.ts is the same test in TypeScript.
create function fn.is_safe_under_new_key(p_job uuid, p_doubt text) returns boolean language plpgsql stable as $$
declare
  job sluice.jobs := (select j from sluice.jobs j where j.id = p_job);
  v_upstream jsonb := (select u.definition from sluice.upstreams u where u.name = job.upstream collate "C");
  is_repeatable boolean := (v_upstream ? 'packs' and fn.has_repeatable_entry(p_job)) is true;
begin
  -- An unknown outcome is never safe if the upstream's `on_unknown` or one of its rules says to hold the job, if the
  -- API has accepted the work for later, or if the call was a bulk call that must not be repeated.
  if p_doubt = 'unknown' and (v_upstream ->> 'on_unknown' = 'hold' or exists (
    select from fn.undecided_calls(p_job) a
     where a.outcome = 'unknown' and a.rule is not null
        or a.code = 'accepted' or a.pack_id is not null and not is_repeatable)) then
    return false;
  end if;
  if not fn.is_unsafe_call(job) or job.supersede or is_repeatable then return true; end if;
  -- With keys, the definition can only declare a repeat under the same key safe.
  if v_upstream ->> 'idempotency_header' is not null then return false; end if;
  if v_upstream ->> 'on_unknown' = 'resend' then return true; end if;
  if v_upstream ->> 'on_unknown' is null and fn.is_at_resend_path(job) then return true; end if;
  -- Errors are safe if the upstream's `retry_statuses` names the status of each.
  return p_doubt = 'error' and not exists (select from fn.undecided_calls(p_job) a
                                            where (v_upstream -> 'retry_statuses' @> to_jsonb(a.status)) is not true);
end $$;

-- An API remembers an idempotency key for `key_ttl_s`. This says whether that time still counts from the first call
-- when a person retries the ended job under the same key. With the grade `error`, a key that is already too old starts
-- anew: the retry is that person's decision to send the call anyway.
create function fn.keeps_key_age(j sluice.jobs, p_is_noted boolean, p_first_sent timestamptz, p_now timestamptz)
returns boolean language plpgsql stable as $$
declare
  doubt text := fn.own_doubt(j.id, p_is_noted);
begin
  if doubt = 'unknown' then return true; end if;
  if doubt is null or not fn.is_unsafe_call(j) then return false; end if;
  return exists (
    select from sluice.upstreams u
     where u.name = j.upstream collate "C" and u.definition ->> 'idempotency_header' is not null
       and fn.age_ms(fn.key_age_start(j.id, p_first_sent, j.key_age_from), p_now)
           <= (u.definition ->> 'key_ttl_s')::float8 * 1000);
end $$;

-- When the last call in doubt ended among the jobs that this one replaces; null: none. Superseded jobs do not count.
create function fn.inherited_doubt_at(p_job uuid) returns timestamptz language plpgsql stable as $$
begin
  return (select j.inherited_doubt_at from sluice.jobs j where j.id = p_job);
end $$;

-- Stores the doubt about a replaced job in its replacement, because retention may delete the replaced job first.
create function fn.pass_on_doubt(d sluice.done_jobs) returns void language plpgsql as $$
declare
  v_at timestamptz := greatest(fn.inherited_doubt_at(d.job_id),
                               case when fn.own_doubt(d.job_id, d.outcome_unknown) is not null
                                    then coalesce(fn.last_doubt_at(d.job_id), d.ended_at) end);
begin
  update sluice.jobs j set inherited_doubt_at = v_at
   where j.id = d.replaced_by and v_at > coalesce(j.inherited_doubt_at, '-infinity');
end $$;
