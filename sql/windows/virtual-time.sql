-- Records how much of a rate limit each tenant and queue has had, so that a claim (sql/claim/3-contest) can serve the
-- one that has had the least. This is start-time fair queuing. The tenant's live calls are a separate flow.
--
-- Suppose that a limit allows 100 calls, and flow A takes 10. A's virtual time grows by 0.1, or by 0.05 if its queue
-- has twice the lowest weight. Flow B is still at 0, so it goes next. Times are stored relative to the lowest. So a
-- flow without an entry is at the front, but has no credit for idling.
--
-- The window stores the times in `turns`: {"": {tenant: time}, tenant: {flow name: time}}. So tenants take turns, and
-- then the flows of each tenant. sql/lanes/lanes.sql orders the accounts within a flow.

-- The times of a window after flow f has taken this share. p_rivals: the competing flows, including f.
create function fn.advance_flow(p_times jsonb, f fn.flow, p_rivals fn.flow[], p_share float8) returns jsonb
language plpgsql immutable as $$
declare
  tenants text[];
  groups text[];
  amount float8;
begin
  select array_agg(r.tenant), array_agg(fn.flow_name(r.group_id, r.is_live)) filter (where r.tenant = f.tenant),
         p_share * min(r.weight) / f.weight
    into tenants, groups, amount from unnest(p_rivals) r;
  return (
    select coalesce(jsonb_object_agg(e.key, e.value), '{}') from jsonb_each(p_times) e where e.key = any (tenants)
  ) || jsonb_build_object(
    '', fn.advance_time(p_times -> '', f.tenant, tenants, amount),
    f.tenant, fn.advance_time(p_times -> f.tenant, fn.flow_name(f.group_id, f.is_live), groups, amount));
end $$;

-- Advances one set of times, either for the tenants or for one tenant's flows, after p_who has taken p_amount.
-- p_rivals: all that compete now, including p_who. The lowest rival becomes the new 0 (`front`). p_who stays at most 2
-- ahead, which is twice the whole limit, so the others cannot go first for long. Only the 128 highest times are kept,
-- to bound the size of the row.
create function fn.advance_time(p_times jsonb, p_who text, p_rivals text[], p_amount float8) returns jsonb
language plpgsql immutable as $$
declare
  k_max_ahead constant float8 := 2;
  k_max_kept constant int := 128;
  own float8 := fn.virtual_time(p_times, p_who) + p_amount;
  front float8;
begin
  for nth in 1 .. coalesce(cardinality(p_rivals), 0) loop
    front := least(front, fn.virtual_time(p_times, p_rivals[nth]));
  end loop;
  front := greatest(front, own - k_max_ahead);
  if p_times - p_who = '{}' and own > front then return jsonb_build_object(p_who, own - front); end if;
  return (select coalesce(jsonb_object_agg(x.key, x.time - front), '{}')
            from (select e.key, e.value::float8 as time
                    from jsonb_each_text(coalesce(p_times, '{}') || jsonb_build_object(p_who, own)) e
                   where e.value::float8 > front order by 2 desc limit k_max_kept) x);
end $$;

-- How far flow a is ahead of flow b in a window, as a share of its capacity.
create function fn.lead_over(p_times jsonb, a fn.flow, b fn.flow) returns float8 language sql stable as $$
  select case when a.tenant = b.tenant
              then fn.virtual_time(p_times -> a.tenant, fn.flow_name(a.group_id, a.is_live))
                   - fn.virtual_time(p_times -> a.tenant, fn.flow_name(b.group_id, b.is_live))
              else fn.virtual_time(p_times -> '', a.tenant) - fn.virtual_time(p_times -> '', b.tenant) end
$$;

-- Builds a flow from `lanes.tenant`. That column encodes the tenant, whether the calls are live, and from which
-- upstream they were routed. A claim decodes it only here.
create function fn.flow_of(p_group int, p_lane_tenant text, p_weight float8) returns fn.flow
language sql immutable as $$
  select fn.new_flow(
    group_id => p_group, lane_tenant => p_lane_tenant, tenant => fn.tenant_of(p_lane_tenant),
    is_live => fn.is_live(p_lane_tenant), routed_from => fn.routed_from(p_lane_tenant), weight => p_weight,
    is_active => false, was_served => false)
$$;

-- The name of a flow among the flows of its tenant.
create function fn.flow_name(p_group int, p_is_live boolean) returns text language sql immutable as $$
  select p_group::text || case when p_is_live then ' live' else '' end
$$;

create function fn.virtual_time(p_times jsonb, p_who text) returns float8 language sql immutable as $$
  select coalesce((p_times ->> p_who)::float8, 0)
$$;

create function fn.fair_capacity(r sluice.rate_limits) returns bigint language sql immutable as $$
  select case when r."limit" > 0 then fn.window_capacity(r) else coalesce(r.max_in_flight, fn.nominal_capacity()) end
$$;

-- Stands for the capacity if no limit gives one.
create function fn.nominal_capacity() returns bigint language sql immutable as $$
  select 1024::bigint
$$;
