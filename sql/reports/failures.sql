-- Groups failures by cause, so that a person can retry or dismiss a whole group. Suppose that 280 jobs of a batch have
-- failed with "422 email is missing", and 20 with a timeout. fn.failure_groups returns two rows:
--   jobs = 280, in_doubt = 0,  doubts = {}
--   jobs = 20,  in_doubt = 20, doubts = {the job that timed out first}
-- The retry of a job in doubt could act twice. Jobs whose calls went alike are of one kind (kind-of-doubt.sql). The
-- advice examines one job of each kind, so `doubts` lists one job here, and not 20.

-- Failures with equal keys form a group. Each of the three flags marks jobs that a person should not retry.
create type fn.group_key as (
  state text, cause bigint,    -- such as 'failed', and a hash of "422 email is missing"
  is_overtaken boolean,        -- a later job of its ordering key runs or may have acted: a retry could undo that work
  is_cancelled_alone boolean,  -- a person has cancelled this job, and not its whole batch
  is_repeated boolean);        -- a newer job has made the same call

-- A short opaque name for a group, which stays the same while its jobs come and go.
create function fn.cause_text(p_key fn.group_key) returns text language sql stable as $$
  select left(encode(sha256(convert_to(p_key::text, 'UTF8')), 'hex'), 12)
$$;

-- Groups the failures of p_batch, or the jobs p_jobs, or, if both are null, all failed and held jobs of the tenant.
create function fn.failure_groups(p_tenant text, p_batch uuid, p_jobs uuid[]) returns table (
  key fn.group_key, jobs int, oldest_id uuid, newest_id uuid, first_at timestamptz, last_at timestamptz,
  in_doubt int, doubts uuid[], kinds json,  -- `kinds` splits the group by kind. null: it has only one
  ordered_ids uuid[], has_fifo boolean)     -- its jobs that must run in order, for failure-order.sql
language plpgsql stable set sluice.plan = 'indexes no_sorts' as $$
declare
  v_may_be_overtaken uuid[] := coalesce(p_jobs, fn.ordered_failures(p_tenant, p_batch));
  v_fifo_queues text[] := array(select fn.fifo_queues());
begin
  return query
    with each_failure as (
      select group_key, job.id, job.id::text collate "C" as id_text,  -- PostgreSQL has no min or max of uuids
             (found.failure).at, job.has_ordering_key, job.queue = any (v_fifo_queues) as is_fifo,
             doubt.kind, doubt.since, doubt.is_in_doubt               -- all null if the job surely had no effect
        from fn.failures_to_group(p_batch, p_jobs) found (failure, traits), lateral (select (found.traits).*) job
       cross join lateral fn.group_key_of(found.failure, found.traits, v_may_be_overtaken) group_key
        left join lateral fn.kind_of_doubt(found.failure, found.traits) doubt on true
       where job.tenant = p_tenant),
    each_kind as (
      select f.group_key, count(*) as jobs, min(f.id_text) as oldest_id, max(f.id_text) as newest_id,
             min(f.at) as first_at, max(f.at) as last_at, count(*) filter (where f.is_in_doubt) as in_doubt,
             fn.earliest((f.since, f.id)::fn.doubt) filter (where f.kind is not null) as first_doubt,
             array_agg(f.id) filter (where f.has_ordering_key or f.is_fifo) as ordered_ids,
             bool_or(f.is_fifo) as has_fifo, f.kind is null as had_no_effect
        from each_failure f group by f.group_key, f.kind)
    select k.group_key, sum(k.jobs)::int as jobs, min(k.oldest_id)::uuid, max(k.newest_id)::uuid,
           min(k.first_at), max(k.last_at), sum(k.in_doubt)::int as in_doubt,
           array_remove(array_agg((k.first_doubt).job_id order by k.first_doubt), null) as doubts,
           case when count(*) > 1 then json_agg(json_build_object(
             'id', coalesce((k.first_doubt).job_id, k.oldest_id::uuid), 'jobs', k.jobs,
             'hadNoEffect', k.had_no_effect, 'ordered', k.ordered_ids) order by k.oldest_id) end as kinds,
           fn.concat_ids(k.ordered_ids), bool_or(k.has_fifo)
      from each_kind k group by k.group_key;
end $$;

create aggregate fn.concat_ids(uuid[]) (sfunc = array_cat, stype = uuid[]); -- cspell:ignore sfunc stype

-- The key of one failure. If it has no stored cause, fn.cause computes one.
create function fn.group_key_of(f fn.failure, j fn.job_traits, p_may_be_overtaken uuid[]) returns setof fn.group_key
language sql stable as $$
  select f.state, coalesce(f.cause, fn.cause(f.job_id, f.reason, f.status, null)) as cause,
         f.job_id in (select o.job_id from fn.overtaken(p_may_be_overtaken) o) as is_overtaken,
         marks.is_cancelled_alone, marks.repeated_by is not null as is_repeated
    from fn.failure_marks(j.id, j.batch_id, j.retried_at, f.state, f.at) marks
$$;

-- A job was cancelled alone unless its batch was cancelled between the job's last retry and its end (p_at).
-- A newer job can repeat a call only after an idempotency key has expired, which leaves a row in `former_keys`.
create function fn.failure_marks(p_job uuid, p_batch uuid, p_retried_at timestamptz, p_state text, p_at timestamptz)
returns table (is_cancelled_alone boolean, repeated_by uuid) language sql stable as $$
  select p_state = 'cancelled' and not exists (
           select from sluice.batches b
            where b.id = p_batch and b.cancelled_at between coalesce(p_retried_at, '-infinity') and p_at),
         case when exists (select from sluice.former_keys) then fn.repeated_by(p_job) end
$$;

-- The key of each of these failures as a text, so that a bulk action can select the jobs of one group.
create function fn.failure_causes(p_tenant text, p_jobs uuid[])
returns table ("jobId" uuid, cause text) language sql stable as $$
  select (found.traits).id, group_key::text from fn.failures_to_group(null, p_jobs) found (failure, traits)
   cross join lateral fn.group_key_of(found.failure, found.traits, p_jobs) group_key
   where (found.traits).tenant = p_tenant
$$;
