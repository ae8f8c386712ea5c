-- Finds why the calls of an upstream, a rate limit or the whole service wait (src/engine/io/reports/read-obstacles.ts).
-- fn.obstacles finds such reasons for given lanes.
--
-- An upstream with 100,000 accounts has too many lanes to examine them all. So this file starts from the tables that
-- record a trouble: `stops` (as after a 401), `targets` (as after a 429 or in an outage), `tokens`, `pauses` and
-- `rate_windows`. If only `shop-7` has such a row, fn.obstacles examines `shop-7` and the upstream as a whole.

create function fn.service_obstacles(p_now timestamptz) returns jsonb language sql stable as $$
  select fn.obstacles(
    fn.troubled_lanes(array(select u.name from sluice.upstreams u),
                      array(select r.name from sluice.rate_limits r where r.deleted_at is null), null, p_now)
    || array(select fn.new_lane_ref(queue => q.name) from sluice.queues q where fn.is_paused(q.definition)),
    null, p_now)
$$;

-- What fn.obstacles is to examine: each of these upstreams and limits as a whole, and up to 1,000 partition keys for
-- each kind of trouble. p_key: only this partition key; null: all.
create function fn.troubled_lanes(p_upstreams text[], p_limits text[], p_key text, p_now timestamptz)
returns fn.lane_ref[] language plpgsql stable set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  k_max constant int := 1000;
  maybe_stopped bigint[] := case
    when p_key is null then array(select * from fn.last_stopped_lanes(p_upstreams, k_max))
    else array(select unnest(fn.lanes_of_account(u, p_key)) from unnest(p_upstreams) u) end;
begin
  return array(
    select fn.new_lane_ref(upstream => u.name, partition_key => k.partition_key, scope => k.scope, host => k.host)
      from unnest(p_upstreams) u (name) cross join lateral fn.troubled_targets(u.name, p_key, p_now, k_max) k
    union all
    select fn.new_lane_ref(limits => array[r.name], partition_key => k.partition_key)
      from sluice.rate_limits r cross join lateral fn.troubled_windows(r.name, r.by_partition, p_key, k_max) k
     where r.name = any (p_limits)
    union all
    select fn.new_lane_ref(id => l.id, upstream => g.upstream, partition_key => l.partition_key, tenant => l.tenant)
      from fn.lanes_by_id(maybe_stopped) l join sluice.lane_groups g on g.id = any (array[l.group_id])
     where g.upstream = any (p_upstreams) and exists (select from sluice.stops s where s.lane_id = l.id));
end $$;

create function fn.troubled_targets(p_upstream text, p_key text, p_now timestamptz, p_max int)
returns table (partition_key text, scope text, host text) language sql stable as $$
  -- The upstream as a whole, or the partition p_key.
  select p_key, x.scope, r.host
    from fn.route_of(p_upstream, '{}', p_key) r cross join unnest(array[r.scope, fn.partition_scope(p_key)]) x (scope)
  union
  -- Partitions whose calls are paused (`until`), few after a pause (`ramp`), evenly spaced, failing or limited because
  -- the API is slow. `targets` stores the empty key as a space, which btrim removes.
  (select btrim(t.partition_key), t.partition_key, null from sluice.targets t
    where p_key is null and t.name = p_upstream collate "C" and t.kind = 'upstream' and t.partition_key <> ''
      and (t.until > p_now or t.ramp is not null or t.pace_until > p_now or t.failed_job is not null
           or t.overload_in_flight is not null and t.overload_until > p_now)
    limit p_max)
  union
  -- Accounts whose OAuth token cannot be fetched.
  select t.partition_key, null, null
    from (select * from sluice.tokens y
           where p_key is null and y.upstream = p_upstream collate "C" and y.fetch_at is not null
           order by y.fetch_at desc limit p_max) t
   where t.failures > 0
$$;

-- The limit as a whole or its partition p_key, and the partitions that have a window, a pause or a cooldown.
create function fn.troubled_windows(p_limit text, p_by_partition boolean, p_key text, p_max int)
returns table (partition_key text) language sql stable as $$
  select p_key
  union
  (select w.partition_key from sluice.rate_windows w
    where p_key is null and p_by_partition and w.limit_name = p_limit limit p_max)
  union
  (select p.partition_key from sluice.pauses p
    where p_key is null and p.kind = 'limit' and p.name = p_limit limit p_max)
  union
  (select btrim(t.partition_key) from sluice.targets t
    where p_key is null and t.name = p_limit and t.kind = 'limit' and t.partition_key <> '' limit p_max)
$$;

-- The lanes that may have a stop: the lanes in the newest p_max rows of `stops`. If that table has more rows, the stops
-- of another upstream could hide ours. The second part then adds this upstream's lanes that are marked as `stopped`.
-- That mark alone would not do, because it is set only when a worker next tries to lease from the lane.
create function fn.last_stopped_lanes(p_upstreams text[], p_max int) returns setof bigint language sql stable as $$
  (select s.lane_id from sluice.stops s order by s.lane_id desc limit p_max)
  union
  select l.id
    from sluice.lane_groups g
   cross join lateral (select x.id, x.closed_by from sluice.lanes x
                        where x.group_id = g.id and x.closed_by <> 'empty' order by x.opens_at desc limit p_max) l
   where g.upstream = any (p_upstreams) and l.closed_by = 'stopped' and exists (select from sluice.stops offset p_max)
$$;

-- The upstreams whose calls each limit covers.
create function fn.limit_coverage() returns table (name text, by_partition boolean, upstreams text[])
language sql stable as $$
  select r.name::text, r.by_partition,
         array(select unnest(r.upstreams)
               union
               select g.upstream from sluice.lane_groups g where g.queue = any (r.queues)
               order by 1)::text[]
    from sluice.rate_limits r where r.deleted_at is null
$$;
