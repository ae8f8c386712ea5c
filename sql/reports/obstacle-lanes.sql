-- Finds why a batch, an upstream or the whole service waits (src/engine/io/reports/read-obstacles.ts). fn.obstacles
-- gives the reasons for a list of lanes. There can be too many to judge them all, so this file chooses some, and
-- describes each as a fn.lane_ref (sql/basics/types.sql). A lane has a *stop* if the API refuses all its calls, for
-- example with a 401.

-- The obstacles of a batch, from a sample of its items. sampled: `state` of fn.lanes_of_jobs. Two searches add to it:
-- * If no sampled job waits, the batch is searched for waiting jobs, because its last few are often stuck.
-- * All stops are searched for missed lanes, unless there are over 200 and the sample has found one.
-- p_is_brief: the sample is smaller, the first search is left out, and among many stops a sample replaces the second.
create function fn.batch_obstacles(p_batch uuid, p_is_brief boolean, p_now timestamptz, out obstacles jsonb, out sampled text)
language plpgsql stable
set sluice.plan = 'lookups generic' as $$
declare
  batch sluice.batches := (select b from sluice.batches b where b.id = p_batch);
  sample_size int := case when p_is_brief then 20 else 200 end;
  has_few_stops boolean := not exists (select from sluice.stops offset 200);
  reads_all_stops boolean := false;
  jobs uuid[] := fn.sample_jobs(p_batch, sample_size);
  lanes fn.lane_ref[];
  missed fn.lane_ref[];
  of_jobs jsonb;
begin
  select * into lanes, sampled from fn.lanes_of_jobs(jobs);
  if sampled is null and not p_is_brief then
    jobs := fn.search_waiting_jobs(p_batch, sample_size);
    select * into lanes, sampled from fn.lanes_of_jobs(jobs);
  end if;
  of_jobs := fn.order_obstacles(p_batch, jobs, p_now) || fn.failing_among(jobs, p_now);
  obstacles := fn.obstacles(lanes, batch.tenant, p_now) || of_jobs;
  if batch.total <= sample_size then return; end if;
  if has_few_stops or not obstacles @> '[{"is": "stop"}]' then
    reads_all_stops := has_few_stops or not p_is_brief;
    if reads_all_stops then
      missed := fn.lane_refs(array(select s.lane_id from fn.batch_stops(p_batch) s group by s.lane_id order by max(s.at) desc limit 1000));
    else
      missed := (fn.lanes_of_jobs(array(
        select i.id from unnest(fn.sample_jobs(p_batch, 200)) i (id)
         where exists (select from sluice.stops s where s.lane_id = (select j.lane_id from sluice.jobs j where j.id = i.id))))).lanes;
    end if;
    missed := array(select m from unnest(missed) m where not exists (select from unnest(lanes) l where l.id = m.id));
    if missed <> '{}' then obstacles := fn.obstacles(lanes || missed, batch.tenant, p_now) || of_jobs; end if;
  end if;
  -- An obstacle from a sample may concern more accounts than it lists.
  obstacles := (select coalesce(jsonb_agg(case when reads_all_stops and o ->> 'is' = 'stop' then o else o || '{"has_more": true}' end), '[]')
                  from jsonb_array_elements(obstacles) o);
end $$;

create function fn.service_obstacles(p_now timestamptz) returns jsonb language sql stable as $$
  select fn.obstacles(
    fn.troubled_lanes(array(select u.name from sluice.upstreams u), array(select r.name from sluice.rate_limits r where r.deleted_at is null), null, p_now)
    || array(select jsonb_populate_record(null::fn.lane_ref, jsonb_build_object('queue', q.name)) from sluice.queues q where fn.is_paused(q.definition)),
    null, p_now)
$$;

-- References to these upstreams and limits: each as a whole, and up to 1,000 partitions for each kind of trouble.
-- p_key: only this partition; null: all.
create function fn.troubled_lanes(p_upstreams text[], p_limits text[], p_key text, p_now timestamptz) returns fn.lane_ref[]
language plpgsql stable set sluice.plan = 'lookups no_bitmaps' as $$
declare
  k_max constant int := 1000;
  -- A claim closes a stopped lane. Until it has, only the table of stops knows the lane. If that table has more than
  -- k_max rows, the closed lanes of each group add to them.
  stopped bigint[] := case when p_key is not null then array(select unnest(fn.lanes_of_account(u, p_key)) from unnest(p_upstreams) u) else array(
    (select s.lane_id from sluice.stops s order by s.lane_id desc limit k_max)
    union
    select l.id from sluice.lane_groups g cross join lateral (
      select x.id, x.closed_by from sluice.lanes x
       where x.group_id = g.id and x.closed_by <> 'empty' order by x.opens_at desc limit k_max) l
     where g.upstream = any (p_upstreams) and l.closed_by = 'stopped' and exists (select from sluice.stops offset k_max)) end;
begin
  return array(
    select jsonb_populate_record(null::fn.lane_ref, to_jsonb(x)) from (
      select u.name as upstream, k.partition_key, k.scope, k.host from unnest(p_upstreams) u (name) cross join lateral (
        -- The upstream as a whole, or the partition p_key.
        select p_key, x.scope, r.host from fn.route_of(u.name, '{}', p_key) r
         cross join unnest(array[r.scope, fn.partition_scope(p_key)]) x (scope)
        union
        -- Partitions that are closed, recovering, paced or failing. A space stands for jobs without a key.
        (select btrim(t.partition_key), t.partition_key, null from sluice.targets t
          where p_key is null and t.name = u.name collate "C" and t.kind = 'upstream' and t.partition_key <> ''
            and (t.until > p_now or t.ramp is not null or t.pace_until > p_now or t.failed_job is not null) limit k_max)
        union
        -- Accounts whose OAuth token cannot be fetched.
        select t.partition_key, null, null from (
          select * from sluice.tokens y where p_key is null and y.upstream = u.name collate "C" and y.fetch_at is not null
           order by y.fetch_at desc limit k_max) t where t.failures > 0) k (partition_key, scope, host)) x
    union all
    -- Each limit, and its partitions that have a window, a pause or a cooldown.
    select jsonb_populate_record(null::fn.lane_ref, jsonb_build_object('limits', array[r.name], 'partition_key', k.key))
      from sluice.rate_limits r cross join lateral (
        select p_key
        union (select w.partition_key from sluice.rate_windows w where p_key is null and r.by_partition and w.limit_name = r.name limit k_max)
        union (select p.partition_key from sluice.pauses p where p_key is null and p.kind = 'limit' and p.name = r.name limit k_max)
        union (select btrim(t.partition_key) from sluice.targets t
                where p_key is null and t.name = r.name and t.kind = 'limit' and t.partition_key <> '' limit k_max)) k (key)
     where r.name = any (p_limits)
    union all
    select jsonb_populate_record(null::fn.lane_ref, jsonb_build_object('id', l.id, 'upstream', g.upstream, 'partition_key', l.partition_key,
                                                                       'tenant', l.tenant))
      from fn.lanes_by_id(stopped) l join sluice.lane_groups g on g.id = any (array[l.group_id])
     where g.upstream = any (p_upstreams) and exists (select from sluice.stops s where s.lane_id = l.id));
end $$;

-- The lanes in which these jobs wait. state: `due` if one job is, else `following` or `scheduled`; null: none waits.
-- That order is alphabetical, so `min` finds it. A parked job is `ready` if it is due, but behind its ordering key.
create function fn.lanes_of_jobs(p_jobs uuid[], out lanes fn.lane_ref[], out state text) language sql stable as $$
  select fn.lane_refs(array_agg(x.lane_id), array_agg(x.job_id)), min(x.state) from (
    select j.lane_id, (array_agg(j.id order by j.seq))[1] as job_id, min(s.state) as state
      from unnest(p_jobs) i (id) cross join lateral (select * from sluice.jobs y where y.id = i.id offset 0) j
     cross join lateral (
       select 'due' from sluice.ready_jobs r where r.lane_id = j.lane_id and r.rank = j.rank and r.seq = j.seq and r.job_id = j.id
       union all select case when p.state = 'ready' then 'due' when p.reason = 'following' then p.reason else p.state end
                   from sluice.parked_jobs p
                  where p.job_id = j.id and p.state <> 'held' limit 1) s (state)
     group by j.lane_id) x
$$;

create function fn.ref_of(g sluice.lane_groups, p_lane bigint, p_partition_key text, p_tenant text, p_job uuid) returns setof fn.lane_ref
language sql stable as $$
  select p_lane, g.queue::text, g.upstream::text, p_partition_key, p_tenant, r.scope, r.host,
         fn.obeyed_limits(fn.is_live(p_tenant), g.shared_limits || g.partition_limits) || g.process_limits, p_job
    from fn.route_of(g.upstream, g.partition_limits, p_partition_key) r
$$;

-- p_jobs: a job of each lane, or null (see fn.lane_ref).
create function fn.lane_refs(p_lanes bigint[], p_jobs uuid[] default null) returns fn.lane_ref[] language plpgsql stable
set sluice.plan = 'lookups generic' as $$
begin
  return array(select ref from unnest(p_lanes, p_jobs) x (id, job_id) cross join lateral fn.lanes_by_id(array[x.id]) l
                 join sluice.lane_groups g on g.id = any (array[l.group_id])
                cross join lateral fn.ref_of(g, l.id, l.partition_key, l.tenant, x.job_id) ref);
end $$;

-- The lane of jobs that are not yet submitted. It has no id, because an existing stop need not apply to new jobs.
create function fn.planned_lane(p_queue text, p_upstream text, p_partition_key text, p_tenant text) returns fn.lane_ref
language plpgsql stable as $$
declare
  g sluice.lane_groups;
begin
  select p_queue, p_upstream, coalesce(array_agg(r.name) filter (where not r.by_partition), '{}'),
         coalesce(array_agg(r.name) filter (where r.by_partition), '{}')
    into g.queue, g.upstream, g.shared_limits, g.partition_limits
    from sluice.rate_limits r where r.deleted_at is null and (p_upstream = any (r.upstreams) or p_queue = any (r.queues));
  return (select ref from fn.ref_of(g, null, p_partition_key, p_tenant, null) ref);
end $$;

-- Up to p_max due or scheduled jobs of a batch, including jobs of its duplicates. It may read the whole batch, like fn.count_batch_jobs.
create function fn.search_waiting_jobs(p_batch uuid, p_max int) returns uuid[] language plpgsql stable as $$
declare
  k_large constant int := 20000;
  batch sluice.batches := (select b from sluice.batches b where b.id = p_batch);
begin
  return array(
    select x.id from (
      select j.id from sluice.jobs j where batch.accepted < k_large and j.batch_id = p_batch
      union all select fn.unended_by_merge(p_batch) where batch.accepted >= k_large
      union all select i.job_id from sluice.stored_items i where batch.duplicate > 0 and i.batch_id = p_batch and i.verdict = 'duplicate') x (id)
     -- A job waits if it still exists and is not ended, held or running.
     where case when (select true from sluice.done_jobs d where d.job_id = x.id) then false
                else coalesce((select p.state <> 'held' from sluice.parked_jobs p where p.job_id = x.id),
                              (select false from sluice.running_jobs r where r.job_id = x.id),
                              (select true from sluice.jobs j where j.id = x.id)) end
     limit p_max);
end $$;

-- The jobs of a large batch that have not ended and are not held, in one pass (see fn.count_by_merge).
create function fn.unended_by_merge(p_batch uuid) returns setof uuid language plpgsql stable
set sluice.plan = 'merges' as $$
declare
  ends record := fn.ends_of_batch(p_batch);
begin
  return query
    select j.id from sluice.jobs j
     where j.batch_id = p_batch and j.item_index = -1
       and not exists (select from sluice.done_jobs d where d.job_id = j.id and d.job_id between ends.first_id and ends.last_id)
       and not exists (select from sluice.parked_jobs p
                        where p.job_id = j.id and p.state = 'held' and p.job_id between ends.first_id and ends.last_id);
end $$;

-- The upstreams whose calls each limit covers.
create function fn.limit_coverage() returns table (name text, by_partition boolean, upstreams text[]) language sql stable as $$
  select r.name::text, r.by_partition,
         array(select unnest(r.upstreams) union select g.upstream from sluice.lane_groups g where g.queue = any (r.queues) order by 1)::text[]
    from sluice.rate_limits r where r.deleted_at is null
$$;
