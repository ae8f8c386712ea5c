-- Keeps the advice to retry failed jobs from breaking their order. Suppose that "create customer 7" has failed with a
-- 400, and the next job, "update customer 7", with a 404. The list of failures has one group for each error. If a
-- person retried the group of the 404 first, the update would go before the creation. This file finds such earlier
-- failures, so that the advice (src/features/advice) can begin with them. passed-jobs.sql covers a retry that would
-- arrive after a later job.
--
-- An *order* is a sequence of jobs that run one at a time. It has either the jobs with one ordering key, or the jobs of
-- one FIFO lane. No job is in both kinds.

-- The p_max largest groups (failures.sql). `jobId` is a group's example: the job that the advice is about, unless a
-- later one of `doubts` is less safe to retry. `facts` decide how to retry the group (`Group` in
-- src/features/advice/read-facts.ts).
create function fn.largest_failure_groups(p_tenant text, p_batch uuid, p_max int, p_jobs uuid[]) returns table (
  cause text, jobs int, "jobId" uuid, "newestId" uuid, "firstAt" timestamptz, "lastAt" timestamptz, facts json)
language plpgsql stable set sluice.plan = 'indexes no_sorts' as $$
begin
  return query
    with each_group as (select * from fn.failure_groups(p_tenant, p_batch, p_jobs)),
    to_retry as (
      select array_agg(id) as jobs, array_agg(g.oldest_id) as groups from each_group g, unnest(g.ordered_ids) id
       where not ((g.key).is_overtaken or (g.key).is_cancelled_alone or (g.key).is_repeated)),
    order_of_group as materialized (select o.* from to_retry r, fn.order_of_groups(r.jobs, r.groups) o)
    select fn.cause_text(g.key), g.jobs, coalesce(g.doubts[1], o.first_in_order, g.oldest_id), g.newest_id,
           g.first_at, g.last_at,
           json_build_object(
             'inDoubt', g.in_doubt, 'doubts', g.doubts, 'kinds', g.kinds, 'isOvertaken', (g.key).is_overtaken,
             'hasFifo', g.has_fifo, 'orderedIds', case when p_jobs is not null then g.ordered_ids end,
             'firstId', coalesce(o.first_in_order, g.oldest_id), 'head', o.head, 'passed', o.passed,
             'followsOutsider', o.follows_outsider is true, 'earlier', coalesce(fn.earlier_doubts(g.ordered_ids), '{}'))
      from each_group g left join order_of_group o on o.group_id = g.oldest_id
     order by g.jobs desc, g.last_at desc limit p_max;
end $$;

-- The order of a job, and its position there. No row: it has none. A FIFO order is identified by a hash of its lane's
-- names, because the lane's row, and so its id, can be deleted.
create function fn.order_of_job(p_job uuid) returns table (order_id uuid, "position" bigint, is_fifo boolean)
language sql stable as $$
  select o.order_id, o.position, false from fn.ordered_job(p_job) o
   union all
  select encode(substr(sha256(convert_to(row(j.tenant, j.queue, j.upstream, j.partition_key)::text, 'UTF8')), 1, 16),
                'hex')::uuid, j.seq, true
    from fn.fifo_job(p_job) j
   limit 1
$$;

create function fn.fifo_job(p_job uuid) returns setof sluice.jobs language sql stable as $$
  select * from sluice.jobs j
   where j.id = p_job and exists (select from fn.fifo_queues()) and j.queue = any (array(select fn.fifo_queues()))
  offset 0
$$;

create function fn.fifo_queues() returns setof text language sql stable as $$
  select q.name from sluice.queues q where q.definition ->> 'ordering' = 'fifo'
$$;

-- The failed jobs that come before these jobs in their ordering keys, and whose calls may have taken effect. A retry of
-- these jobs would overtake them while they are unresolved. An overtaken job is left out, because its retry is refused.
create function fn.earlier_doubts(p_jobs uuid[]) returns uuid[] language plpgsql stable strict
set sluice.plan = 'lookups' as $$
begin
  return array(
    select e.job_id
      from (select o.order_id, max(o.position) as position
              from unnest(p_jobs) u (id) cross join lateral fn.ordered_job(u.id) o
             group by o.order_id) k
     cross join lateral (select true from sluice.ordered_jobs x
                          where x.order_id = k.order_id and x.position < k.position limit 1) has_earlier
     cross join lateral (select x from sluice.ordering_keys x where x.id = k.order_id offset 0) r (key)
     cross join lateral fn.last_doubts(r.key) d (id)
     cross join lateral fn.ordered_job(d.id) e
     where e.position < k.position and (select true from fn.failures() f where f.job_id = e.job_id)
       and e.position >= (select o.at from fn.overtaking_job(r.key) o));
end $$;

-- Finds, for each group of failures, whether its retry would break an order. p_groups has the group of each job in
-- p_jobs. A group is identified by its oldest job (`group_id`). Each group gets one row:
-- - `head`: the failure to retry first. In the example above, the group of the 404 gets "create customer 7". null: no
--   job of the group follows a failure of another group.
-- - `follows_outsider`: a job of the group follows a failure that is not in p_jobs.
-- - `passed`: like `head`, but set if a later job may take effect before a job of the group (passed-jobs.sql).
-- - `first_in_order`: usually `group_id`. It is another job of the group if that has an earlier position in the same
--   order, as a corrected job can have.
-- `(min(array[id]))[1]` stands for the least of some uuids.
create function fn.order_of_groups(p_jobs uuid[], p_groups uuid[])
returns table (group_id uuid, first_in_order uuid, head uuid, follows_outsider boolean, passed uuid)
language plpgsql stable strict as $$
begin
  return query
    with failure as (
      select x.id, x.group_id, false as is_outsider from unnest(p_jobs, p_groups) x (id, group_id)
       union all
      select a.id, a.id, true from fn.failures_ahead(p_jobs, 1) a (id)
       union all
      select a.id, a.id, true from fn.fifo_failures_before(p_jobs) a (id)),
    in_order as (
      select f.*, first_value(f.id) over w as head, bool_or(f.is_outsider) over w as follows_outsider,
             first_value(f.id) over (partition by o.order_id, f.group_id order by o.position) as first_of_group,
             lag(f.group_id) over w <> f.group_id as follows_other_group,
             f.id in (select fn.passed_jobs(p_jobs)) as is_passed
        from failure f cross join lateral fn.order_of_job(f.id) o
      window w as (partition by o.order_id order by o.position))
    select o.group_id, (min(array[o.first_of_group]) filter (where o.id = o.group_id))[1],
           (min(array[o.head]) filter (where o.follows_other_group))[1], bool_or(o.follows_outsider),
           (min(array[o.head]) filter (where o.is_passed))[1]
      from in_order o where not o.is_outsider group by 1;
end $$;

-- Other failures that a retry of these jobs would overtake: the first p_max of each ordering key, or all (null).
-- - Failures that a later job has already overtaken (fn.overtaking_job) are left out.
-- - So is a job that a person has cancelled by itself, or whose call a newer job has repeated (fn.failure_marks).
-- - Cancelled and expired jobs are rarely wanted again, so they count only ahead of a job in the same state and batch.
-- p_from: maps the id of a key to the position at which the search begins, if the caller knows the earlier failures.
create function fn.failures_ahead(p_jobs uuid[], p_max int, p_from jsonb default '{}') returns setof uuid
language plpgsql stable set sluice.plan = 'lookups generic no_bitmaps' as $$
begin
  return query
    select ahead.job_id
      from (select distinct on (o.order_id) o.order_id, o.position, o.job_id
              from unnest(p_jobs) u (id) cross join lateral fn.ordered_job(u.id) o
             order by o.order_id, o.position desc) last
     cross join lateral (select true from sluice.ordered_jobs x
                          where x.order_id = last.order_id and x.position < last.position
                            and x.job_id not in (select unnest(p_jobs)) limit 1) has_other
     cross join lateral (
       select o.job_id
         from (select x.job_id from sluice.ordered_jobs x
                where x.order_id = last.order_id and x.position < last.position
                  and x.position >= (select e.at from sluice.ordering_keys k cross join lateral fn.overtaking_job(k) e
                                      where k.id = last.order_id)
                  and x.position >= coalesce((p_from ->> last.order_id::text)::bigint, 0)
                  and x.job_id not in (select unnest(p_jobs))
                order by x.position offset 0) o
        cross join lateral (select * from fn.failures() x where x.job_id = o.job_id offset 0) f
        cross join lateral (select * from sluice.jobs x where x.id = o.job_id offset 0) j
        cross join lateral fn.failure_marks(j.id, j.batch_id, j.retried_at, f.state, f.at) m
        where not m.is_cancelled_alone and m.repeated_by is null
          and (f.state in ('failed', 'held')
               or f.state = (select d.state from sluice.done_jobs d where d.job_id = last.job_id)
                  and j.batch_id = (select x.batch_id from sluice.jobs x where x.id = last.job_id))
        limit p_max) ahead;
end $$;

-- Like fn.failures_ahead, for FIFO queues: the other failures from before the last of these jobs. A cancelled or
-- expired job also counts if one of its calls may have taken effect. No index has the failures of a lane, so this reads
-- only the nearest ones. If a retry overtakes an older one, the advice for that job says so.
create function fn.fifo_failures_before(p_jobs uuid[]) returns setof uuid language plpgsql stable
set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  k_max_others constant int := 1000;
  asked record;
begin
  -- `ends` has the state and the batch of each of these jobs, joined into one text.
  select (max(array[j.id]))[1] as last_id, array_agg(distinct d.state || j.batch_id) as ends into asked
    from unnest(p_jobs) u (id) cross join lateral fn.fifo_job(u.id) j
    left join lateral (select x.state from sluice.done_jobs x where x.job_id = j.id offset 0) d on true;
  if asked.last_id is null then return; end if;
  return query
    select j.id
      from unnest('{failed,held,cancelled,expired}'::text[]) s (state)
     cross join lateral fn.failures_before(s.state, asked.last_id, cardinality(p_jobs) + k_max_others) f
     cross join lateral fn.fifo_job(f.job_id) j
     cross join lateral fn.failure_marks(j.id, j.batch_id, j.retried_at, s.state, f.at) m
     where f.job_id not in (select unnest(p_jobs)) and not m.is_cancelled_alone and m.repeated_by is null
       and (s.state in ('failed', 'held') or s.state || j.batch_id = any (asked.ends) or fn.has_unrefused_call(j.id));
end $$;

-- The failures among the last p_max jobs in this state before p_job.
create function fn.failures_before(p_state text, p_job uuid, p_max int) returns table (job_id uuid, at timestamptz)
language sql stable as $$
  select f.job_id, f.at
    from ((select d.job_id, d.ended_at as at, d.dismissed_at from sluice.done_jobs d
            where d.state = p_state and d.state <> 'succeeded' and d.job_id < p_job order by d.job_id desc limit p_max)
          union all
          (select p.job_id, p.parked_at, p.dismissed_at from sluice.parked_jobs p
            where p_state = 'held' and p.state = 'held' and p.job_id < p_job order by p.job_id desc limit p_max)) f
   where f.dismissed_at is null
$$;
