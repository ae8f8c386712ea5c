-- A job is *in doubt* if one of its calls may have taken effect, as after a timeout, and no evidence has decided that.
-- A cancel, an expiry, a dismissal, a retry, the refusal of a later call and a changed definition are no evidence.
-- Retries, cancels, expiry, replacements and reports all use this definition.
--
-- Doubt is derived from `attempts` and `reconciliations` (the lookups and polls), because every
-- release writes those, and a success needs no further write. The worker's flag `outcome_unknown` also counts.

-- The calls of a job that got no usable response, or a 5xx other than 503 that no rule explains.
create function fn.undecided_calls(p_job uuid) returns setof sluice.attempts language sql stable as $$
  select a.*
    from sluice.attempts a
   where a.job_id = p_job and fn.effect_of(a) = 'in_doubt'
     and (a.outcome <> 'error' or a.status >= 500 and a.rule is null)
     -- A later lookup decides the call if it finds no record or a failed one.
     and (select true from sluice.reconciliations q
           where q.job_id = a.job_id and q.epoch > a.epoch and q.verdict in ('absent', 'failed') limit 1) is null
     -- So does a repeat of the same pack, if its response lists the job.
     and (select true from sluice.attempts b
           where b.job_id = a.job_id and b.number > a.number and b.pack_id = a.pack_id and b.pack_list is not null
           limit 1) is null
$$;

-- The doubt about the own calls of a job that has not succeeded. null: none. `error`: each undecided call got a 5xx
-- that Sluice may repeat. `unknown`: some call got no usable response, or a 5xx that needs a lookup (`unconfirmed`).
-- p_is_noted: `outcome_unknown`. It also covers an operation without a result, and a lookup at a changed address.
create function fn.own_doubt(p_job uuid, p_is_noted boolean) returns text language plpgsql stable as $$
begin
  if p_is_noted then return 'unknown'; end if;
  return (select case bool_and(a.outcome = 'error' and a.code is distinct from 'unconfirmed')
                   when true then 'error' when false then 'unknown' end
            from fn.undecided_calls(p_job) a);
end $$;

-- When the last call in doubt ended among the jobs that this one replaces; null: none. Superseded jobs do not count.
-- Release 1.2.0 does not store the time, so this also reads the replaced jobs.
create function fn.inherited_doubt_at(p_job uuid) returns timestamptz language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return (
    with recursive chain as (
      select p_job as job_id, null::timestamptz as at
       union
      select d.job_id,
             case when fn.own_doubt(d.job_id, d.outcome_unknown) is not null
                  then coalesce(fn.last_doubt_at(d.job_id), d.ended_at) end
        from chain c
       cross join lateral (select * from sluice.done_jobs x
                            where x.replaced_by = c.job_id and x.reason <> 'superseded' offset 0) d)
    select max(greatest(c.at, (select j.inherited_doubt_at from sluice.jobs j where j.id = c.job_id))) from chain c);
end $$;

-- Stores the doubt that these jobs inherit, so that it outlasts the jobs that they replace.
create function fn.store_inherited_doubts(p_jobs uuid[]) returns void language plpgsql strict as $$
begin
  update sluice.jobs j set inherited_doubt_at = d.at
    from (select u.id, fn.inherited_doubt_at(u.id) as at from unnest(p_jobs) u (id) offset 0) d
   where j.id = any (array[d.id]) and j.inherited_doubt_at is distinct from d.at;
end $$;
