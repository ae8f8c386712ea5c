-- Whether a call may have taken effect, and nothing has decided it. A cancel, an expiry, a dismissal, a retry, the
-- refusal of a later call and a changed definition decide nothing. See `inDoubtOfRows` in job-state.ts.

-- The calls of a job that got no usable response, or a 5xx other than 503 that no rule explains. A later search that
-- proves an absence decides such a call, and so does the job's own element in the response to a repeat of its pack.
create function fn.undecided_calls(p_job uuid) returns setof sluice.attempts language sql stable as $$
  select a.*
    from sluice.attempts a
   where a.job_id = p_job and fn.effect_of(a) = 'in_doubt'
     and (a.outcome <> 'error' or a.status >= 500 and a.rule is null)
     and (select true from sluice.reconciliations q
           where q.job_id = a.job_id and q.epoch > a.epoch and q.verdict = 'absent' limit 1) is null
     and (select true from sluice.attempts b
           where b.job_id = a.job_id and b.number > a.number and b.pack_id = a.pack_id and b.pack_list is not null
           limit 1) is null
$$;

-- For a job that has not succeeded. p_is_marked: its row has `outcome_unknown`, or says why it holds a replacement.
-- That mark also covers an operation without a result, and a search at an address that has changed.
create function fn.is_in_doubt(p_job uuid, p_is_marked boolean) returns boolean language plpgsql stable as $$
begin
  return p_is_marked is true or exists (select from fn.undecided_calls(p_job)) or fn.replaces_doubt(p_job);
end $$;

-- Whether the job replaces one that is in doubt. To supersede a job is not to replace it.
create function fn.replaces_doubt(p_job uuid) returns boolean language plpgsql stable set sluice.plan = 'lookups' as $$
begin
  return exists (
    with recursive replaced as (
      select p_job as job_id, false as outcome_unknown
       union
      select d.job_id, d.outcome_unknown
        from replaced r
       cross join lateral (select * from sluice.done_jobs x
                            where x.replaced_by = r.job_id and x.reason <> 'superseded' offset 0) d)
    select from replaced r
     where r.job_id <> p_job and (r.outcome_unknown or exists (select from fn.undecided_calls(r.job_id))));
end $$;

-- The jobs of these ordering keys that can be in doubt without being overtaken: those at the position of the last
-- effect, which a replacement shares, and the first open one.
create function fn.last_doubts_of(p_orders uuid[]) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return array(
    select o.job_id
      from sluice.ordering_keys k
     cross join lateral fn.last_effect(k) e
     cross join lateral (
       select x.job_id from sluice.ordered_jobs x where x.order_id = k.id and x.position = e.at
        union
       (select x.job_id from sluice.ordered_jobs x where x.order_id = k.id and x.is_open order by x.position limit 1)) o
     where k.id = any (p_orders));
end $$;
