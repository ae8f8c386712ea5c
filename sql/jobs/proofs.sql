-- Finds the evidence that a job's calls had no effect, so that Sluice can advise a person to send the job again
-- (src/engine/decisions/outcome/doubts/repeat-proof.ts).
--
-- A POST that got a 422 was surely refused, so its retry is safe. A POST that timed out may have been applied. And a
-- POST that got a 201 has failed if the upstream's `success_statuses` lists only 200, although its record probably
-- exists. That job is not in doubt (doubts.sql), but a retry could create the record twice. So fn.unrefused_calls
-- returns each call whose refusal is not proven. The later functions check that the rules and the address of the
-- upstream still support the proof.

-- The calls of a job, except for those that the API has surely refused or never got.
create function fn.unrefused_calls(p_job uuid) returns setof sluice.attempts language sql stable as $$
  select a.* from fn.calls_without_evidence(p_job) a where not fn.is_refused(a)
$$;

create function fn.is_refused(a sluice.attempts) returns boolean language plpgsql stable as $$
begin
  if fn.leaves_doubt(a) or a.code = 'judged_refusal' then return false; end if;
  if not fn.may_be_handled(a) then return true; end if;
  -- The API has reported this job's own result: in the list of results of a bulk call (`pack_list`, `listed`), or at a
  -- poll for work that it had accepted (`accepted_status`).
  if a.pack_list is not null or a.code = 'listed' or a.accepted_status is not null then return true; end if;
  -- One of the upstream's `rules` has judged the response; a.rule is its index.
  if a.rule is not null then
    return not fn.is_server_failure(a.status) or fn.effect_of(a) = 'refused' or fn.is_still_declared(a);
  end if;
  -- A 5xx to a bulk call passes here: if its repeat is unsafe, the worker has set the job's `outcome_unknown` instead.
  if fn.is_server_failure(a.status) then return fn.is_plain_503(a) or a.pack_id is not null; end if;
  -- Many servers redirect after they have applied a call, as in `mayFollowEffect`.
  return (a.status >= 300 and a.status not in (302, 303)) is true;
end $$;

-- A rule with "then": "retry" declares that a 5xx to a call without an idempotency key had no effect. This checks that
-- the declaration still holds: the address is the same, and so is the rule. If the definition has changed since the
-- call, the stored index may name another rule, so all present rules are tested.
create function fn.is_still_declared(a sluice.attempts) returns boolean language plpgsql stable as $$
begin
  return fn.has_same_target(a.job_id, a.started_at) and (
    select case when u.updated_at <= a.started_at then u.definition -> 'rules' -> a.rule::int ->> 'then' = 'retry'
                else u.retried_errors -> j.method @> to_jsonb(a.status) end
      from sluice.jobs j
      join sluice.upstreams u on u.name = j.upstream collate "C"
     where j.id = a.job_id) is true;
end $$;

-- Whether the job matches a bulk endpoint (`packs`) that the upstream declares safe to repeat.
create function fn.has_repeatable_entry(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return (select fn.pack_entry_of(j, fn.upstream_of_job(p_job) -> 'packs') -> 'repeatable' = 'true'
            from sluice.jobs j where j.id = p_job);
end $$;

create function fn.upstream_of_job(p_job uuid) returns jsonb language plpgsql stable as $$
begin
  return (select u.definition from sluice.upstreams u
           where u.name = (select j.upstream from sluice.jobs j where j.id = p_job) collate "C");
end $$;

-- Whether a job's address, key header and key format are known to be the same as at p_since. A change of one of them is
-- a move (moves.sql). Unlike fn.has_moved, this needs no row of `lanes`, which may be deleted once a job has ended.
create function fn.has_same_target(p_job uuid, p_since timestamptz) returns boolean language plpgsql stable as $$
declare
  job sluice.jobs := (select j from sluice.jobs j where j.id = p_job);
begin
  return fn.is_defined_since(job, p_since) and not exists (
    select from sluice.upstreams u
      left join lateral fn.account(job.upstream, nullif(job.partition_key, '')) a on true
     where u.name = job.upstream collate "C" and fn.moved_at(u, a) > p_since);
end $$;

-- Whether neither the job's upstream nor its account has been deleted since then. A deletion forgets all moves.
create function fn.is_defined_since(j sluice.jobs, p_since timestamptz) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.upstreams u
                  where u.name = j.upstream collate "C" and (u.created_at > p_since) is not true)
     and not exists (select from sluice.deleted_accounts d
                      where d.upstream = j.upstream collate "C" and d.partition_key = j.partition_key collate "C"
                        and d.deleted_at > p_since);
end $$;

-- Whether Sluice can search for the record that the job's unrefused calls may have created: the upstream defines a
-- search for it (`lookups`), and still has the address that got those calls.
create function fn.can_ask_about_calls(p_job uuid) returns boolean language plpgsql stable as $$
declare
  job sluice.jobs := (select j from sluice.jobs j where j.id = p_job);
begin
  return (select fn.has_lookup(job, min(a.started_at))
                 and bool_and(fn.is_defined_since(job, a.started_at) and not fn.has_other_address(job, a.started_at))
            from fn.unrefused_calls(p_job) a) is true;
end $$;

create function fn.has_unrefused_call(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return exists (select from fn.unrefused_calls(p_job));
end $$;
