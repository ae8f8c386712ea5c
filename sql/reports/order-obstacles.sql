-- Explains why jobs of a batch wait behind their ordering keys, for fn.batch_obstacles. Only the head of a key can run.
-- Suppose that a batch has a job with the key `customer-7`, and nothing delays its queue. But an earlier job with that
-- key is in another queue, which is paused. The status of the batch must name that job and that pause, or the batch
-- would seem to wait for no reason.

create type fn.key_head as (
  job_id uuid, tenant text, queue text, partition_key text, lane_id bigint,
  state text,            -- ready, running, scheduled, held, or `ended`: it has an outcome, but its call still runs
  parked_at timestamptz, due_at timestamptz,
  is_following boolean,  -- the API has accepted its work, and due_at is only the next poll
  is_blocker boolean     -- one of the sampled jobs waits behind it
);

-- p_jobs is a sample of the batch. Returns a JSON array of `order` obstacles (reports/obstacle.ts) from three cases.
create function fn.order_obstacles(p_batch uuid, p_jobs uuid[], p_now timestamptz) returns jsonb
language plpgsql stable set sluice.plan = 'lookups generic' as $$
declare
  heads fn.key_head[] := array(select h from fn.heads_of_keys(p_jobs) h);
  blockers fn.key_head[] := array(select h from unnest(heads) h where h.is_blocker);
  obstacles jsonb[];
begin
  if blockers = '{}' then return '[]'; end if;
  obstacles := fn.held_blocker(blockers, p_batch) || fn.obstructed_blockers(blockers, p_jobs, p_now);
  if fn.is_all_waiting(heads, p_jobs) then obstacles := obstacles || fn.next_blocker(blockers); end if;
  return to_jsonb(array(select o from unnest(obstacles) o order by (o ->> 'job_id')::uuid));
end $$;

-- The head of each ordering key of the unfinished p_jobs. It may be one of these jobs, or a job of any other batch.
create function fn.heads_of_keys(p_jobs uuid[]) returns setof fn.key_head language plpgsql stable as $$
begin
  return query
    select j.id as job_id, j.tenant::text, j.queue::text, j.partition_key::text, j.lane_id,
           case when (select true from sluice.done_jobs d where d.job_id = j.id) then 'ended'
                when (select true from sluice.running_jobs r where r.job_id = j.id) then 'running'
                else coalesce(p.state, 'ready') end as state,
           p.parked_at, p.due_at, p.reason is not distinct from 'following' as is_following,
           j.id <> any (k.sampled_jobs) as is_blocker  -- a sampled job of the key is not the head, so it waits
      from (select o.order_id, array_agg(distinct o.job_id) as sampled_jobs
              from unnest(p_jobs) u (id) cross join lateral fn.ordered_job(u.id) o
             where o.is_open group by o.order_id) k
     cross join lateral (select fn.next_head(x) as id from sluice.ordering_keys x where x.id = k.order_id offset 0) h
     cross join lateral (select * from sluice.jobs x where x.id = h.id offset 0) j
      left join lateral (select * from sluice.parked_jobs x where x.job_id = j.id offset 0) p on true;
end $$;

-- Case 1: the oldest blocker that waits for a person. The status already counts the held jobs of the batch and of its
-- duplicates.
create function fn.held_blocker(p_blockers fn.key_head[], p_batch uuid) returns jsonb[] language plpgsql stable as $$
begin
  return array(
    select fn.order_obstacle(b, 'held', '[]') from unnest(p_blockers) b
     where b.state = 'held' and not fn.is_in_batch(b.job_id, p_batch) order by b.job_id limit 1);
end $$;

-- Case 2: one blocker of each lane that has obstacles, such as a pause. The caller reports the lanes of p_jobs, so this
-- skips them, unless a 401 has stopped one: a stop may spare a later job that has other headers (fn.passes_stop).
create function fn.obstructed_blockers(p_blockers fn.key_head[], p_jobs uuid[], p_now timestamptz) returns jsonb[]
language plpgsql stable as $$
declare
  k_max_lanes constant int := 10;  -- each lane costs a call of fn.obstacles
begin
  return array(
    with one_of_each_lane as materialized (
      select distinct on (b.lane_id) b as blocker, b.job_id, b.lane_id, b.queue, b.tenant,
             (select true from sluice.stops s where s.lane_id = b.lane_id) is not null as has_stop
        from unnest(p_blockers) b where b.state in ('ready', 'scheduled') order by b.lane_id, b.job_id),
    chosen as (
      select * from one_of_each_lane l
       where l.has_stop or l.lane_id not in (select fn.lanes_of_unfinished(p_jobs))
       -- Queues take turns, so that one with many lanes hides no other.
       order by row_number() over (partition by l.queue order by l.has_stop desc, l.job_id), l.job_id
       limit k_max_lanes)
    select fn.order_obstacle(c.blocker, 'obstructed', of_lane)
      from chosen c, fn.obstacles(fn.lane_refs(array[c.lane_id], array[c.job_id]), c.tenant, p_now) of_lane
     where of_lane <> '[]');
end $$;

-- Case 3, only while nothing is ready or running: the blocker that will move first by itself. An ended one has no time.
create function fn.next_blocker(p_blockers fn.key_head[]) returns jsonb[] language plpgsql stable as $$
begin
  return array(
    select fn.order_obstacle(b, case when b.is_following then 'following' else b.state end, '[]')
      from unnest(p_blockers) b
     where b.state in ('scheduled', 'ended') order by b.due_at nulls first, b.job_id limit 1);
end $$;

-- No head and none of p_jobs is ready or running. A job that is neither done nor parked is one of the two.
create function fn.is_all_waiting(p_heads fn.key_head[], p_jobs uuid[]) returns boolean language plpgsql stable as $$
begin
  if exists (select from unnest(p_heads) h where h.state in ('ready', 'running')) then return false; end if;
  return not exists (
    select from unnest(p_jobs) u (id)
     where case when (select true from sluice.done_jobs d where d.job_id = u.id) then false
                when (select true from sluice.parked_jobs p where p.job_id = u.id) then false
                else (select true from sluice.jobs j where j.id = u.id) end);
end $$;

create function fn.lanes_of_unfinished(p_jobs uuid[]) returns setof bigint language plpgsql stable as $$
begin
  return query
    select j.lane_id from unnest(p_jobs) u (id)
     cross join lateral (select x.lane_id from sluice.jobs x where x.id = u.id offset 0) j
     where (select true from sluice.done_jobs d where d.job_id = u.id) is null;
end $$;

create function fn.order_obstacle(h fn.key_head, p_why text, p_of_lane jsonb) returns jsonb language sql stable as $$
  select jsonb_build_object(
    'is', 'order', 'kind', 'queue', 'name', h.queue, 'partitions', 1, 'partition_keys', array[h.partition_key],
    'since', h.parked_at, 'until', case when p_why <> 'following' then h.due_at end, 'job_id', h.job_id,
    'head', p_why, 'obstacles', p_of_lane)
$$;
