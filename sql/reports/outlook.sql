-- Finds out whether a person can still do something for a batch that has not fully succeeded. If so, the `conclusion`
-- in its status is `action_required`, and otherwise `failure` (src/features/advice/outlook.ts). This file has the facts
-- for two cases that the batch's advice leaves open:
--
-- - fn.has_open_failure: a failed job can be retried or corrected, so it needs a person. A job that was cancelled
--   before its first call does not.
-- - fn.open_replacements: job 7 has failed, and a corrected job in another batch has replaced it. The conclusion then
--   depends on that job, which may still wait, or may have failed too.
--
-- Indexes used: done_jobs_closed, batch_items_duplicates.

-- Whether a batch has a failure that needs a person. A cancelled or expired job needs one only if it is in doubt, or
-- replaces a job that is.
create function fn.has_open_failure(p_batch uuid) returns boolean language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  ends record := fn.ends_of_batch(p_batch);
begin
  return exists (
    select from fn.failures_between(ends.first_id, ends.last_id) f
     where case when fn.is_open_failure(f) then fn.is_in_batch(f.job_id, p_batch) end
    union all
    -- Replacements of a job in doubt. Starting from the replaced jobs saves a read for each job of a cancelled batch.
    select from sluice.done_jobs d
     cross join lateral (select from fn.failures() x where x.job_id = d.replaced_by offset 0) f
     where d.replaced_by between ends.first_id and ends.last_id and d.reason <> 'superseded'
       and fn.is_in_batch(d.replaced_by, p_batch) and fn.inherited_doubt_at(d.replaced_by) is not null
    union all
    -- Failed jobs of other batches whose idempotency keys this batch repeats.
    select from fn.duplicate_failures(p_batch) f
     where fn.is_open_failure(f) or fn.inherited_doubt_at(f.job_id) is not null);
end $$;

create function fn.is_open_failure(f fn.failure) returns boolean language sql stable as $$
  select f.state in ('failed', 'held') or f.outcome_unknown
      or f.may_have_unrefused_call and fn.own_doubt(f.job_id, false) is not null
$$;

-- Follows each replaced job of a batch to its last replacement. Returns the replacements that are in other batches and
-- have no clear success, up to p_max in each state. The state `suspect` is a success that looks like an error, and
-- `unsent` means cancelled or expired, and not in doubt.
-- p_closed: the complete result of fn.closed_jobs, which includes the replaced jobs. null: this must search for them.
create function fn.open_replacements(p_batch uuid, p_closed uuid[], p_max int)
returns table (job_id uuid, batch_id uuid, state text)
language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  ends record := fn.ends_of_batch(p_batch);
  v_counts jsonb := '{}';
  v_count int;
begin
  if not exists (select from sluice.done_jobs d where d.replaced_by is not null and d.reason <> 'superseded') then
    return;
  end if;
  for job_id, batch_id, state in
    with replaced as (
      select d.job_id from sluice.done_jobs d
       where p_closed is null
         and d.job_id between ends.first_id and ends.last_id and fn.is_closed(d) and d.replaced_by is not null
         and (select fn.is_plain_success(r) from sluice.done_jobs r where r.job_id = d.replaced_by) is not true
         and (select j.batch_id from sluice.jobs j where j.id = d.job_id) = p_batch
      union all
      select i.job_id
        from (select x.job_id from fn.duplicated_jobs(p_batch) x where p_closed is null
              union all
              select unnest(p_closed)) i
       where (select d.replaced_by from sluice.done_jobs d where d.job_id = i.job_id) is not null
      offset 0)
    select l.job_id, l.batch_id,
           case when fn.is_held(l.job_id) then 'held'
                when done.state = 'succeeded' then 'suspect'
                when done.dismissed_at is not null then 'dismissed'
                when done.job_id is not null then
                  case when (select fn.is_open_failure(f) from fn.failures() f where f.job_id = l.job_id)
                         or fn.inherited_doubt_at(l.job_id) is not null then 'failed' else 'unsent' end
                when (select true from sluice.running_jobs x where x.job_id = l.job_id) then 'running'
                else 'waiting' end
      from replaced r
     cross join lateral fn.last_replacement(r.job_id) l
      left join lateral (select x.job_id, x.state, x.dismissed_at from sluice.done_jobs x
                          where x.job_id = l.job_id offset 0) done on true
     where l.result = 'open' and l.batch_id <> p_batch
  loop
    v_count := coalesce((v_counts ->> state)::int, 0) + 1;
    continue when v_count > p_max;
    v_counts := v_counts || jsonb_build_object(state, v_count);
    return next;
    -- With p_max jobs in one of these states, the conclusion cannot be `failure`, so the search ends. After p_max jobs
    -- in another state it goes on, because a later job may still need a person.
    exit when v_count = p_max and state in ('held', 'failed', 'running', 'waiting');
  end loop;
end $$;
