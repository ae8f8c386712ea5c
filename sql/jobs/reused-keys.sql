-- Keeps a retry of many jobs from repeating work that a newer job has done. Suppose that the job with the idempotency
-- key `inv-4` fails, and its key later expires. A program submits the same item again, which makes a second job, and
-- that job succeeds. If a person then retried all failed jobs, the first job would create the invoice once more.
-- fn.repeated_by finds the second job, so that the retry can skip the first.

-- Whether two jobs have the same request. Their fingerprints (src/engine/decisions/items/idempotency.ts) would say so,
-- but a fingerprint is deleted with its key. A request that is erased, or that PostgreSQL cannot read, counts as the
-- same.
create function fn.may_be_same_request(a sluice.jobs, b sluice.jobs) returns boolean language plpgsql stable as $$
begin
  if a.erased_at is not null or b.erased_at is not null then return true; end if;
  if (a.upstream, a.method, a.path, a.body_is_text, a.body_is_base64)
     <> (b.upstream, b.method, b.path, b.body_is_text, b.body_is_base64) then
    return false;
  end if;
  return fn.mask_refused_escapes(coalesce(a.headers, '{}'))::jsonb
         = fn.mask_refused_escapes(coalesce(b.headers, '{}'))::jsonb
     and fn.mask_refused_escapes(a.body)::jsonb is not distinct from fn.mask_refused_escapes(b.body)::jsonb;
exception when data_exception or program_limit_exceeded then
  return true;
end $$;

-- Whether a job may have done its work since this time: it has succeeded, a corrected job has replaced it, or one of
-- its calls may have taken effect, as after a timeout (doubts.sql).
create function fn.may_have_acted_since(j sluice.jobs, p_since timestamptz) returns boolean
language plpgsql stable as $$
declare
  done sluice.done_jobs := (select d from sluice.done_jobs d where d.job_id = j.id);
begin
  -- The time of a replacement is not stored, so the job's end stands for it. That suffices: a job can be replaced only
  -- while it has its key, so never after another job has taken that key.
  if done.state = 'succeeded' or done.replaced_by is not null and done.reason <> 'superseded' then
    return coalesce(done.ended_again_at, done.ended_at) >= p_since;
  end if;
  if j.created_at < p_since then
    return exists (select from fn.undecided_calls(j.id) a where a.ended_at >= p_since);
  end if;
  return fn.own_doubt(j.id, done.outcome_unknown) is not null or j.inherited_doubt_at is not null;
end $$;

-- The newest other job with this job's key and request that may have done its work since it was accepted; null: none.
create function fn.repeated_by(p_job uuid) returns uuid language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return (
    select k.job_id
      from sluice.jobs j
     cross join lateral (
       select x.job_id from sluice.idempotency_keys x
        where x.tenant = j.tenant and x.key = j.idempotency_key and x.job_id <> j.id
       union all
       select x.job_id from sluice.former_keys x
        where x.tenant = j.tenant and x.key = j.idempotency_key and x.job_id <> j.id offset 0) k
     where j.id = p_job
       and (select fn.may_have_acted_since(o, j.created_at) and fn.may_be_same_request(o, j)
              from sluice.jobs o where o.id = k.job_id)
     order by k.job_id desc
     limit 1);
end $$;
