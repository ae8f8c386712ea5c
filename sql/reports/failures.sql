-- Groups unsuccessful jobs by cause, so that a person can retry, dismiss or replace a whole group
-- (src/features/failures). Suppose that a batch has 300 failed jobs: 280 with "422 email is missing", and 20 with "404
-- User 17 not found" or the like. fn.failure_groups returns two rows, each with a count and the facts for its advice.
-- find-failures.sql collects the failures, and failure-example.sql describes a group by its newest job.
--
-- A job is *in doubt* if one of its calls may have taken effect, as after a timeout. A retry could then act twice.

-- The entry. Returns the p_max largest groups of failures with one state and cause. Jobs that should not be retried
-- get groups of their own: jobs with fn.failure_marks, and *overtaken* jobs. A job is overtaken if a later job of its
-- ordering key is running or may have taken effect, so a retry could overwrite newer data.
-- The columns give a group's extent, its doubts, and its order. `Group` in src/features/advice/read-facts.ts has more.
create function fn.failure_groups(p_tenant text, p_batch uuid, p_max int, p_jobs uuid[] default null)
returns table (
  jobs int, "oldestId" uuid, "jobId" uuid, "firstAt" timestamptz, "lastAt" timestamptz, "isOvertaken" boolean,
  "inDoubt" int, doubts uuid[], kinds json,
  "firstId" uuid, head uuid, passed uuid, "followsOutsider" boolean, earlier uuid[], "hasFifo" boolean)
language plpgsql stable set sluice.plan = 'indexes no_sorts' as $$
declare
  v_may_be_overtaken uuid[] := coalesce(p_jobs, fn.ordered_failures(p_tenant, p_batch));
  v_fifo_queues text[] := array(select fn.fifo_queues());
begin
  return query
    with each_failure as (
      select f.job_id, f.at, f.state, coalesce(f.cause, fn.cause(f.job_id, f.reason, f.status, null)) as cause,
             f.job_id in (select o.job_id from fn.overtaken(v_may_be_overtaken) o) as is_overtaken,
             m.is_cancelled_alone, m.repeated_by is not null as is_repeated,
             j.has_ordering_key, j.queue = any (v_fifo_queues) as is_fifo, d.kind, d.is_in_doubt,
             lpad(fn.us_of(d.since)::text, 20, '0') as sortable_since
        from fn.failures_to_group(p_batch, p_jobs) x, lateral (select (x.f).*) f, lateral (select (x.j).*) j
       cross join lateral fn.failure_marks(j.id, j.batch_id, j.retried_at, f.state, f.at) m
        left join lateral fn.kind_of_doubt(x.f, x.j) d on true
       where j.tenant = p_tenant),
    -- PostgreSQL has no `min` of uuids, but one of arrays. Their first element decides.
    each_kind as (
      select f.state, f.cause, f.is_overtaken, f.is_cancelled_alone, f.is_repeated, f.kind, count(*) as jobs,
             min(array[f.job_id]) as oldest, max(array[f.job_id]) as newest, bool_or(f.is_fifo) as has_fifo,
             min(f.at) as first_at, max(f.at) as last_at, count(*) filter (where f.is_in_doubt) as in_doubt,
             min(array[f.sortable_since, f.job_id::text] collate "C") filter (where f.kind is not null) as first_doubt,
             array_agg(f.job_id) filter (where f.has_ordering_key or f.is_fifo) as ordered
        from each_failure f
       group by f.state, f.cause, f.is_overtaken, f.is_cancelled_alone, f.is_repeated, f.kind),
    each_group as (
      select sum(k.jobs)::int as jobs, (min(k.oldest))[1] as oldest_id, (max(k.newest))[1] as newest_id,
             min(k.first_at) as first_at, max(k.last_at) as last_at, sum(k.in_doubt)::int as in_doubt,
             array_remove(array_agg(k.first_doubt[2]::uuid order by k.first_doubt), null) as doubts,
             case when count(*) > 1 then json_agg(json_build_object(
               'id', coalesce(k.first_doubt[2]::uuid, k.oldest[1]), 'jobs', k.jobs, 'hadNoEffect', k.kind is null,
               'ordered', k.ordered) order by k.oldest) end as kinds,
             fn.concat_ids(k.ordered) as ordered, bool_or(k.has_fifo) as has_fifo, k.is_overtaken,
             not (k.is_overtaken or k.is_cancelled_alone or k.is_repeated) as may_be_retried
        from each_kind k
       group by k.state, k.cause, k.is_overtaken, k.is_cancelled_alone, k.is_repeated),
    -- For jobs that must run in order, find the other failures that a retry of their group would overtake.
    order_of_group as materialized (
      select o.* from (select array_agg(job.id) as jobs, array_agg(g.oldest_id) as groups
                         from each_group g, unnest(g.ordered) job (id) where g.may_be_retried) retried
       cross join lateral fn.order_of_groups(retried.jobs, retried.groups) o)
    select g.jobs, g.oldest_id, g.newest_id, g.first_at, g.last_at, g.is_overtaken,
           g.in_doubt, g.doubts, g.kinds,
           coalesce(o.first_in_order, g.oldest_id), o.head, o.passed, o.follows_outsider is true,
           coalesce(fn.earlier_doubts(g.ordered), '{}'), g.has_fifo
      from each_group g left join order_of_group o on o.first_id = g.oldest_id
     order by g.jobs desc, g.last_at desc limit p_max;
end $$;

create aggregate fn.concat_ids(uuid[]) (sfunc = array_cat, stype = uuid[]); -- cspell:ignore sfunc stype

-- Two facts that speak against retrying a failure with the others of its cause.
-- `is_cancelled_alone`: a person has cancelled this job by itself, and not with its batch.
-- `repeated_by`: a newer job has made the same call. That is possible only after an idempotency key has expired, which
-- leaves a row in `former_keys`.
create function fn.failure_marks(p_job uuid, p_batch uuid, p_retried_at timestamptz, p_state text, p_at timestamptz)
returns table (is_cancelled_alone boolean, repeated_by uuid) language sql stable as $$
  select p_state = 'cancelled'
           and (select b.cancelled_at between coalesce(p_retried_at, '-infinity') and p_at
                  from sluice.batches b where b.id = p_batch) is not true,
         case when exists (select from sluice.former_keys) then fn.repeated_by(p_job) end
$$;

-- Classifies a failure that may have taken effect. No row: it has surely had no effect.
-- `kind` is a text of all facts that decide whether a repeat is safe, except for the job's age
-- (src/engine/io/jobs/repeats.ts). So if an outage leaves thousands of jobs in doubt, the advice needs to examine only
-- the oldest job of each kind.
create function fn.kind_of_doubt(f fn.failure, j fn.job_traits)
returns table (kind text, since timestamptz, is_in_doubt boolean) language sql stable as $$
  select row(j.method, j.supersede, j.max_attempts, j.has_operation, f.outcome_unknown, i.inherits, c.calls,
             j.fresh_keys > 0 and c.first_at < j.retried_at,
             case when j.has_account then fn.has_same_target(j.id, c.first_at) end,
             case when c.was_repeatable then fn.has_repeatable_entry(j.id) end)::text,
         coalesce(c.first_at, f.first_sent_at), f.outcome_unknown or i.inherits or c.is_in_doubt is true
    from (
     select min(a.started_at) as first_at, bool_or(fn.leaves_doubt(a)) as is_in_doubt,
            array_agg(distinct row(a.outcome, a.status, a.rule, a.code, pack.is_repeatable)::text) as calls,
            bool_and(pack.is_repeatable) as was_repeatable
       from fn.unrefused_calls(j.id) a
      cross join lateral (
        select (select p.is_repeatable from sluice.packs p where p.id = a.pack_id) as is_repeatable offset 0) pack
      -- If a job is held because its outcome is unknown, its calls prove nothing, so they are not read.
      where f.may_have_unrefused_call and (f.outcome_unknown and f.reason = 'outcome_unknown') is not true) c
   cross join lateral (
     -- inherits: the job is the correction of an earlier job whose call may have taken effect.
     select j.inherited_doubt_at is not null or f.reason = 'replaced_outcome_unknown' as inherits
     offset 0) i
   where f.outcome_unknown or i.inherits or c.calls is not null
  offset 0
$$;

-- The causes of these failures, as fn.failure_groups sees them.
create function fn.failure_causes(p_tenant text, p_jobs uuid[])
returns table ("jobId" uuid, cause text) language sql stable as $$
  select f.job_id, f.state || coalesce(f.cause, fn.cause(f.job_id, f.reason, f.status, null))::text
                   || case when f.job_id in (select o.job_id from fn.overtaken(p_jobs) o) then ' overtaken' else '' end
                   || row(m.is_cancelled_alone, m.repeated_by is not null)::text
    from unnest(p_jobs) asked (id)
   cross join lateral (select * from fn.failures() x where x.job_id = asked.id offset 0) f
   cross join lateral (select * from sluice.jobs x where x.id = asked.id offset 0) j
   cross join lateral fn.failure_marks(j.id, j.batch_id, j.retried_at, f.state, f.at) m
   where j.tenant = p_tenant
$$;
