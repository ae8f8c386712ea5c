-- Reads and creates lanes. Lanes take turns, so that an account with a million jobs does not delay one with ten. A
-- lane's `virtual_time` grows by the cost of each claimed job. If a tenant's lanes are at 40 and 70, the one at 40 is
-- the *front* and goes next, and a new lane joins at the *back*, at 70. Claims serve only open lanes, whose `closed_by`
-- is null (wake.sql).
--
-- The first functions read that order for claims, within a group. Then fn.lock_or_make_lanes finds the lanes for
-- submitted jobs. Small helpers come last.
--
-- Several indexes of `lanes` begin with the group. So a function that reads a group's first lanes forbids sorts.
-- Otherwise a plan from a time of few lanes could take the smallest index, and read all lanes of the group.

-- The front lane of the first tenant of a group. null: no lane is open.
create function fn.first_open_lane(p_group int) returns bigint language plpgsql
set sluice.plan = 'no_sorts' as $$
begin
  return (select l.id from sluice.lanes l where l.group_id = p_group and l.closed_by is null
           order by l.tenant, l.virtual_time limit 1);
end $$;

-- The first open lane of each of these tenants.
create function fn.front_lanes(p_group int, p_tenants text[]) returns sluice.lanes[] language plpgsql stable
set sluice.plan = 'no_sorts' as $$
begin
  return array(select x.lane from unnest(p_tenants) t (tenant) cross join lateral (
    select l as lane from sluice.lanes l where l.group_id = p_group and l.tenant = t.tenant and l.closed_by is null
     order by l.virtual_time, l.id limit 1) x);
end $$;

-- The lowest virtual time of a tenant's open lanes in a group. null: none is open.
create function fn.front_time(p_group int, p_tenant text) returns float8 language plpgsql stable
set sluice.plan = 'no_sorts' as $$
begin
  return (select l.virtual_time from sluice.lanes l
           where l.group_id = p_group and l.tenant = p_tenant and l.closed_by is null
           order by l.virtual_time limit 1);
end $$;

-- The highest virtual time. It includes closed lanes, unless they are empty.
create function fn.back_time(p_group int, p_tenant text) returns float8 language plpgsql stable
set sluice.plan = 'no_sorts' as $$
begin
  return greatest(0,
    (select l.virtual_time from sluice.lanes l
      where l.group_id = p_group and l.tenant = p_tenant and l.closed_by is null
      order by l.virtual_time desc limit 1),
    (select l.virtual_time from sluice.lanes l
      where l.group_id = p_group and l.tenant = p_tenant and l.closed_by <> 'empty'
      order by l.virtual_time desc limit 1));
end $$;

-- The tenants with an open lane in this group, beginning after the one that was served last.
create function fn.open_tenants(g sluice.lane_groups) returns text[] language plpgsql
set sluice.plan = 'no_sorts' as $$
declare
  tenants text[] := '{}';
  of_next_lanes text[];
  v_after text collate "C" := g.last_tenant;
  has_wrapped boolean := v_after = '';  -- '' sorts before all tenants
begin
  while cardinality(tenants) < fn.max_groups() loop
    -- Finds the next tenant. The second row only shows whether the index ends here, which saves another read.
    of_next_lanes := array(
      select l.tenant from sluice.lanes l
       where l.group_id = g.id and l.closed_by is null and l.tenant > v_after
       order by l.tenant, l.virtual_time limit 2);
    v_after := of_next_lanes[1];
    exit when v_after = any (tenants);
    tenants := tenants || of_next_lanes[:1];
    if cardinality(of_next_lanes) < 2 then
      exit when has_wrapped;
      has_wrapped := true;
      v_after := '';
    end if;
  end loop;
  return tenants;
end $$;

-- Bounds the work of a claim: it reads and compares at most this many groups, and this many tenants in each.
create function fn.max_groups() returns int language sql immutable as $$
  select 32
$$;

-- The ids of these lanes of a tenant, in this order. Creates missing lanes. Locks the others, so that no claim
-- closes them as empty.
create function fn.lock_or_make_lanes(p_tenant text, p_groups int[], p_partitions text[]) returns bigint[]
language plpgsql as $$
declare
  ids bigint[];
begin
  for tries in 1 .. 3 loop  -- repeats if another submission creates one of the lanes first
    -- The comparison of pairs makes PostgreSQL use the index of the names. A plan from a time when the table was empty
    -- could use another index, and read all lanes of the group.
    ids := array(
      select (select x.id from sluice.lanes x
               where x.group_id = k.group_id and (x.partition_key, x.tenant) >= (k.partition_key, p_tenant)
                 and (x.partition_key, x.tenant) <= (k.partition_key, p_tenant)
               order by x.partition_key desc, x.tenant desc limit 1 for key share)
        from unnest(p_groups, p_partitions) with ordinality k (group_id, partition_key, nth) order by k.nth);
    if array_position(ids, null) is not null then ids := fn.make_lanes(p_tenant, p_groups, p_partitions, ids); end if;
    if ids is not null then return ids; end if;
  end loop;
  raise exception 'lanes were deleted while jobs were put into them' using errcode = 'serialization_failure';
end $$;

-- Creates the lanes whose id is null, and returns all ids. null: another transaction has created one of these lanes.
create function fn.make_lanes(p_tenant text, p_groups int[], p_partitions text[], p_ids bigint[]) returns bigint[]
language plpgsql as $$
declare
  ids bigint[];
begin
  perform fn.require_sequences();
  with lane as materialized (
    select k.*, coalesce(k.old_id, nextval('sluice.lanes_id_seq')) as id
      from unnest(p_groups, p_partitions, p_ids) with ordinality k (group_id, partition_key, old_id, nth)),
  missing as materialized (select * from lane l where l.old_id is null),
  back as materialized (
    select g.group_id, fn.back_time(g.group_id, p_tenant) as time from (select distinct m.group_id from missing m) g),
  made as (
    -- Sorted, to prevent a deadlock between two submissions that create the same lanes.
    insert into sluice.lanes (id, group_id, tenant, partition_key, virtual_time) overriding system value
    select m.id, m.group_id, p_tenant, m.partition_key, b.time
      from missing m join back b on b.group_id = m.group_id
     order by m.group_id, m.partition_key collate "C"
        on conflict (group_id, partition_key, tenant) do nothing returning 1)
  -- If a lane was neither found nor made, there is no row, and `ids` is null.
  select array_agg(l.id order by l.nth) into ids from lane l
  having count(l.old_id) + (select count(*) from made) = count(*);
  return ids;
end $$;

-- Reads lanes by key. With old statistics, a plain join with their groups could read all lanes of those groups.
create function fn.lanes_by_id(p_lanes bigint[]) returns setof sluice.lanes language sql stable as $$
  select * from sluice.lanes l where l.id = any (p_lanes) offset 0
$$;

-- The lanes of a partition key at an upstream, of all queues and tenants.
create function fn.lanes_of_account(p_upstream text, p_partition text) returns bigint[] language plpgsql stable
set sluice.plan = 'lookups generic' as $$
begin
  return array(select l.id from sluice.lane_groups g
                cross join lateral (select x.id from sluice.lanes x where x.group_id = g.id and x.partition_key = p_partition offset 0) l
                where g.upstream = p_upstream);
end $$;

create function fn.have_jobs(p_lanes bigint[]) returns boolean language plpgsql stable as $$
begin
  if p_lanes = '{}' then return false; end if;
  return exists (select from sluice.ready_jobs j where j.lane_id = any (p_lanes))
      or exists (select from sluice.parked_jobs j where j.lane_id = any (p_lanes))
      or exists (select from sluice.running_jobs j where j.lane_id = any (p_lanes));
end $$;

-- Makes the next claim read these groups last. Returns how many are still due.
create function fn.postpone_groups(p_groups int[], p_now timestamptz) returns int language plpgsql as $$
begin
  update sluice.lane_groups x set opens_at = p_now, closed_by = null, closed_name = null
   where x.id = any (array(select g.id from sluice.lane_groups g where g.id = any (p_groups) and g.opens_at <= p_now
                              for no key update skip locked));
  return (select count(*) from sluice.lane_groups g where g.id = any (p_groups) and g.opens_at <= p_now);
end $$;
