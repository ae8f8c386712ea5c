-- Reads what admins have defined: upstreams, queues, rate limits and accounts. sql/actions applies their changes.

-- p_definition: of an upstream or a queue.
create function fn.is_paused(p_definition jsonb) returns boolean language sql immutable as $$
  select (p_definition ->> 'paused')::boolean
$$;

-- The weight of a queue. It has a floor, because a division by nearly 0 would overflow.
create function fn.weight_of(p_queue jsonb) returns float8 language sql immutable as $$
  select greatest(1e-9, coalesce((p_queue ->> 'weight')::float8, 1))
$$;

-- An upstream as the worker receives it: `StoredUpstream` in src/engine/io/claim/claim-jobs.ts.
create function fn.stored_upstream(u sluice.upstreams, p_accounts json default null) returns json
language sql stable as $$
  select json_build_object(
    'name', u.name, 'updatedAt', date_part('epoch', u.updated_at), 'definition', u.definition, 'accounts', p_accounts)
$$;

-- One account, by its key. Without statistics, a join or a further condition could read all accounts of the upstream.
create function fn.account(p_upstream text, p_partition text) returns setof sluice.accounts language sql stable as $$
  select * from sluice.accounts a where a.upstream = p_upstream collate "C" and a.partition_key = p_partition collate "C" offset 0
$$;

-- The rows of these rate limits, except those in p_known, in the order of their names.
create function fn.rules_of(p_limits text[], p_known text[] default '{}') returns sluice.rate_limits[]
language plpgsql as $$
begin
  if p_limits = '{}' then return '{}'; end if;
  return array(
    select r from sluice.rate_limits r where r.name = any (p_limits) and r.name <> all (p_known) order by r.name);
end $$;

-- The upstreams that route calls to this one. The intake turns bitmap scans off, but the GIN index needs one.
create function fn.route_sources(p_upstream text) returns text[] language plpgsql stable
set sluice.plan = 'indexes generic bitmaps' as $$
begin
  return array(select u.name::text from sluice.upstreams u
                where u.definition -> 'routes' @> jsonb_build_array(jsonb_build_object('upstream', p_upstream)));
end $$;

-- The order, limits and pause that apply to a queue at an upstream. The limits come in three lists: those that all its
-- jobs share, those counted for each partition key, and those counted by each process. `counted`: its calls in flight
-- must be counted. The one row is returned as a set, so that PostgreSQL can inline the function.
create function fn.coverage_of(p_queue text, p_upstream text)
returns table (fifo boolean, shared_limits text[], partition_limits text[], process_limits text[], counted boolean, paused_by text, paused_name text)
language sql stable as $$
  select coalesce((select q.definition->>'ordering' = 'fifo' from sluice.queues q where q.name = p_queue), false),
         coalesce(array_agg(l.name::text order by l.name) filter (where not l.by_partition and l.scope = 'fleet'), '{}'),
         coalesce(array_agg(l.name::text order by l.name) filter (where l.by_partition), '{}'),
         coalesce(array_agg(l.name::text order by l.name) filter (where l.scope = 'process'), '{}'),
         coalesce(bool_or(l.max_in_flight is not null), false)
           -- The API reports its remaining quota in headers, which cannot include the calls in flight.
           or exists (select 1 from sluice.upstreams u where u.name = p_upstream and u.definition ->> 'rate_headers' not in ('off', 'auto')),
         p.by, p.name
    from (select 'queue_paused', p_queue from sluice.queues q where q.name = p_queue and fn.is_paused(q.definition)
          union all
          select 'upstream_paused', p_upstream from sluice.upstreams u
           where u.name = p_upstream and fn.is_paused(u.definition)
          union all
          select null, null  -- neither is paused
          limit 1) p (by, name)
    left join sluice.rate_limits l on l.deleted_at is null
      and (l.upstreams @> array[p_upstream collate "default"] or l.queues @> array[p_queue collate "default"])
   group by p.by, p.name
$$;

-- Returns the groups to which any of these limits applies.
create function fn.groups_under(p_limits text[]) returns int[] language plpgsql stable as $$
begin
  return fn.groups_under_rules(array(select r from sluice.rate_limits r where r.name = any (p_limits)));
end $$;

create function fn.groups_under_rules(p_rules sluice.rate_limits[]) returns int[] language plpgsql stable as $$
declare
  v_upstreams text[] := '{}';
  v_queues text[] := '{}';
begin
  for nth in 1 .. cardinality(p_rules) loop
    v_upstreams := v_upstreams || p_rules[nth].upstreams;
    v_queues := v_queues || p_rules[nth].queues;
  end loop;
  return array(
    select g.id from sluice.lane_groups g
     where g.upstream = any (v_upstreams) or g.queue = any (v_queues) order by g.id);
end $$;
