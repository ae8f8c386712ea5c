-- Keeps one account's slow calls or large responses from blocking a worker. Suppose that a worker has 32 slots, and one
-- account's calls take 20 s, while the others take 50 ms. The slow calls would soon fill all slots. So a claim
-- (fn.serve_flow) applies three rules to each lane. The first two apply only if accounts have their own hosts, or under
-- a `by_partition` limit.
-- - Slow lanes leave the slots that fast lanes need, and at least a quarter: here, they get 24 at most. The worker
--   measures both kinds (src/engine/worker/slot-shares.ts).
-- - Any lane may turn out slow, so it gets at most 7/8 of its upstream's slots if there are other accounts or tenants.
-- - A target is *full* if its responses have filled their memory in this worker (src/engine/worker/answer-memory.ts).
--   This worker then takes none of its jobs, but other workers may.
--
-- Each visit begins with fn.slot_shares_of, which counts the slots that are left. For each lane, fn.jobs_within_share
-- says how many jobs it may start, and fn.use_share subtracts them. The last two functions serve the third rule.

-- The slots that the lanes of one tenant (f) in one queue and upstream (m) may still get. c has what the worker has
-- measured. No rule applies to calls through the gateway (`is_live`), which have slots of their own.
create function fn.slot_shares_of(c fn.claim_state, m fn.contender, f fn.flow) returns fn.slot_shares
language plpgsql stable as $$
declare
  shares fn.slot_shares := fn.new_slot_shares(
    are_in_force => false, lane_loads => c.lane_loads, for_retries => c.retry_slots);
begin
  if f.is_live then return shares; end if;
  if c.full_targets is not null then shares.full_targets := fn.full_targets_of(c.full_targets, m); end if;
  if not m.has_targets then return shares; end if;  -- the first two rules do not apply
  shares.upstream := (m.lane_group).upstream;
  -- null: no lane is slow. Otherwise, a lane is slow if its calls take at least `fromS` seconds, unless it is the lane
  -- `fastest`. All slow lanes together get the fraction `share` of the slots.
  shares.slow_lanes := c.slow -> shares.upstream;
  -- The worker fetches jobs ahead only for calls that are fast, so such lanes need no bound of 7/8.
  if fn.count_of(c.prefetching, f.group_id) = 0 then shares.for_one_lane := fn.seven_eighths(c.upstream_slots); end if;
  shares.are_in_force := shares.slow_lanes is not null or shares.for_one_lane is not null;
  if shares.slow_lanes is null then return shares; end if;
  return fn.limit_slow_lanes(shares, c.upstream_slots);
end $$;

create function fn.seven_eighths(p_slots int) returns int language sql immutable as $$
  select p_slots - p_slots / 8
$$;

-- Sets the slots that are left for slow lanes, and for lanes whose speed is still unknown. Hundreds of new lanes can
-- turn out slow at once, so both kinds together get at most 7/8 of the slots: 28 of 32.
-- One exception: if only one or two slow lanes (one per 16 slots) use all 28, one new lane at a time may try one call.
-- Otherwise it could not show that it is fast.
create function fn.limit_slow_lanes(p_shares fn.slot_shares, p_slots int) returns fn.slot_shares
language plpgsql stable as $$
declare
  max_slow int := greatest(1, floor(p_slots * (p_shares.slow_lanes ->> 'share')::float8));
  busy record;
  left_for_both int;
  may_try boolean;
begin
  select coalesce(sum(x.jobs) filter (where x.speed = 'slow'), 0) as slow_jobs,
         coalesce(sum(x.jobs) filter (where x.speed = 'unknown'), 0) as unknown_jobs,
         count(*) filter (where x.speed = 'slow') as slow_lanes,
         count(*) filter (where x.speed = 'unknown') as unknown_lanes
    into busy
    from (select (e.value ->> 'jobs')::int as jobs, fn.speed_of(p_shares, l.id, l.call_s) as speed
            from jsonb_each(p_shares.lane_loads) e
           cross join lateral fn.lanes_by_id(array[e.key::bigint]) l
            join sluice.lane_groups g on g.id = any (array[l.group_id])
           where g.upstream = p_shares.upstream) x;
  left_for_both := fn.seven_eighths(p_slots) - busy.slow_jobs - busy.unknown_jobs;
  may_try := busy.slow_lanes <= greatest(1, p_slots / 16) and busy.unknown_lanes = 0;
  p_shares.for_slow := least(left_for_both, max_slow - busy.slow_jobs);
  p_shares.for_unknown := greatest(left_for_both, may_try::int);
  return p_shares;
end $$;

-- A call that takes fewer seconds never counts as slow.
create function fn.slow_s() returns float8 language sql immutable as $$
  select 0.25::float8
$$;

-- `slow`, `fast`, or `unknown` if no call of the lane has ended. p_call_s: how long its calls take.
create function fn.speed_of(s fn.slot_shares, p_lane bigint, p_call_s float8) returns text language sql stable as $$
  select case
    when s.slow_lanes is null or p_lane = (s.slow_lanes ->> 'fastest')::bigint then 'fast'
    when greatest(p_call_s, (s.lane_loads -> p_lane::text ->> 'seconds')::float8) >= (s.slow_lanes ->> 'fromS')::float8
      then 'slow'
    when p_call_s is null then 'unknown'
    else 'fast'
  end
$$;

-- How many more jobs the lanes with the speed of this one may get. null: any number.
create function fn.left_for_speed(s fn.slot_shares, p_lane bigint, p_call_s float8) returns int
language sql stable as $$
  select case fn.speed_of(s, p_lane, p_call_s) when 'slow' then s.for_slow when 'unknown' then s.for_unknown end
$$;

-- `for_unknown` is never below `for_slow`, so the lane's speed matters only once `for_slow` is used up.
create function fn.has_used_share(s fn.slot_shares, p_lane bigint, p_call_s float8) returns boolean
language sql stable as $$
  select (s.for_slow < 1) is true and (fn.left_for_speed(s, p_lane, p_call_s) < 1) is true
$$;

-- A claim reads only the next tenants in turn. Once slow lanes or retries have used their share, these may all be
-- unable to start a job, so it also reads some tenants that can. They replace at most half of the others.
create function fn.tenants_with_share_left(c fn.claim_state, m fn.contender) returns text[] language plpgsql stable
set sluice.plan = 'no_sorts' as $$
declare
  shares fn.slot_shares := fn.slot_shares_of(c, m, fn.flow_of((m.lane_group).id, '', 1));
  tenants text[] := '{}';
  v_tenant text collate "C" := '';
begin
  while least(shares.for_slow, shares.for_retries) < 1 and cardinality(tenants) < fn.max_groups() / 2 loop
    select l.tenant into v_tenant
      from sluice.lanes l
     where l.group_id = (m.lane_group).id and l.closed_by is null and l.tenant > v_tenant
       and not fn.has_used_share(shares, l.id, l.call_s)
       and (shares.for_retries > 0 or not fn.has_only_hanging_retries(l))
     order by l.tenant, l.virtual_time limit 1;
    exit when not found;
    tenants := tenants || v_tenant;
  end loop;
  return tenants;
end $$;

create function fn.jobs_of_lane(s fn.slot_shares, p_lane bigint) returns int language sql stable as $$
  select coalesce((s.lane_loads -> p_lane::text ->> 'jobs')::int, 0)
$$;

-- How many of p_jobs a lane may get. It may turn out slow, so it leaves slots to other partitions and tenants.
create function fn.jobs_within_share(s fn.slot_shares, l sluice.lanes, p_jobs int) returns int
language plpgsql stable as $$
declare
  max_jobs int := s.for_one_lane - fn.jobs_of_lane(s, l.id);
begin
  if max_jobs < p_jobs and fn.has_neighbours(s.upstream, l.partition_key) then
    p_jobs := max_jobs;
  end if;
  return least(p_jobs, fn.left_for_speed(s, l.id, l.call_s));
end $$;

-- Whether another account or tenant may need slots at this upstream. Before its first job it has no lane, so this also
-- looks for other accounts, and for `*` or a second name in the upstream's `tenants`.
create function fn.has_neighbours(p_upstream text, p_partition text) returns boolean
language plpgsql stable as $$
begin
  return exists (select
                   from sluice.lane_groups g
                   join sluice.lanes l on l.group_id = g.id
                  where g.upstream = p_upstream and l.partition_key <> p_partition)
      or exists (select
                   from sluice.accounts a
                  where a.upstream = p_upstream and a.partition_key not in ('', p_partition))
      or exists (select
                   from sluice.upstreams u
                  where u.name = p_upstream and u.definition @? '$.tenants[*] ? (@ == "*" || @ != $.tenants[0])');
end $$;

-- The slots that are left after the claim has taken p_jobs jobs from this lane.
create function fn.use_share(p_shares fn.slot_shares, l sluice.lanes, p_jobs int) returns fn.slot_shares
language plpgsql stable as $$
declare
  speed text := fn.speed_of(p_shares, l.id, l.call_s);
  lane_load jsonb := coalesce(p_shares.lane_loads -> l.id::text, '{}');
begin
  lane_load := lane_load || jsonb_build_object('jobs', fn.jobs_of_lane(p_shares, l.id) + p_jobs);
  p_shares.lane_loads := p_shares.lane_loads || jsonb_build_object(l.id, lane_load);
  if speed = 'fast' then return p_shares; end if;
  if speed = 'slow' then p_shares.for_slow := p_shares.for_slow - p_jobs; end if;
  p_shares.for_unknown := p_shares.for_unknown - p_jobs;  -- slow and unknown lanes share this budget
  p_shares.for_slow := least(p_shares.for_slow, p_shares.for_unknown);
  return p_shares;
end $$;

-- The full targets to which lanes of this group can belong. null: none.
create function fn.full_targets_of(p_full text[], m fn.contender) returns text[] language plpgsql immutable as $$
begin
  return (select array_agg(f.name)
            from unnest(p_full) f (name)
           where f.name = (m.lane_group).upstream
              or m.has_targets and starts_with(f.name, (m.lane_group).upstream || '/'));
end $$;

-- Must give the same names as `targetOf` (src/engine/worker/seen-responses.ts).
create function fn.target_name(g sluice.lane_groups, p_partition text) returns text language plpgsql stable as $$
begin
  return (select g.upstream || case when r.scope = '' then '' else '/' || p_partition end
            from fn.route_of(g.upstream, g.partition_limits, p_partition) r);
end $$;
