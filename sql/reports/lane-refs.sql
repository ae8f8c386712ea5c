-- Builds the input for fn.obstacles, which explains why jobs wait. Given the id of a lane, fn.lane_refs collects the
-- names under which a reason may be stored: for example the queue `default`, the upstream `shop`, the account `shop-7`,
-- its host and its rate limits. The result is a fn.lane_ref (sql/basics/types.sql). fn.planned_lane does the same for
-- jobs that are not yet submitted.
--
-- batch-obstacles.sql and troubled-lanes.sql choose the lanes.

-- p_jobs: an example job for each lane, or null. fn.obstacles leaves out a reason that does not apply to that job.
create function fn.lane_refs(p_lanes bigint[], p_jobs uuid[] default null) returns fn.lane_ref[] language plpgsql stable
set sluice.plan = 'lookups generic' as $$
begin
  return array(select ref from unnest(p_lanes, p_jobs) x (id, job_id) cross join lateral fn.lanes_by_id(array[x.id]) l
                 join sluice.lane_groups g on g.id = any (array[l.group_id])
                cross join lateral fn.ref_of(g, l.id, l.partition_key, l.tenant, x.job_id) ref);
end $$;

-- The lane of jobs that are not yet submitted. It has no id, so fn.obstacles does not report that an existing lane is
-- stopped, as after a 401. New jobs may have other headers, and then are not stopped.
create function fn.planned_lane(p_queue text, p_upstream text, p_partition_key text, p_tenant text) returns fn.lane_ref
language plpgsql stable as $$
declare
  g sluice.lane_groups;
begin
  select p_queue, p_upstream, coalesce(array_agg(r.name) filter (where not r.by_partition), '{}'),
         coalesce(array_agg(r.name) filter (where r.by_partition), '{}')
    into g.queue, g.upstream, g.shared_limits, g.partition_limits
    from sluice.rate_limits r
   where r.deleted_at is null and (p_upstream = any (r.upstreams) or p_queue = any (r.queues));
  return (select ref from fn.ref_of(g, null, p_partition_key, p_tenant, null) ref);
end $$;

create function fn.ref_of(g sluice.lane_groups, p_lane bigint, p_partition_key text, p_tenant text, p_job uuid)
returns setof fn.lane_ref language sql stable as $$
  select p_lane, g.queue::text, g.upstream::text, p_partition_key, p_tenant, r.scope, r.host,
         fn.obeyed_limits(fn.is_live(p_tenant), g.shared_limits || g.partition_limits) || g.process_limits, p_job
    from fn.route_of(g.upstream, g.partition_limits, p_partition_key) r
$$;
