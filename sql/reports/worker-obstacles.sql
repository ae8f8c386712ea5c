-- Finds out whether jobs wait because of Sluice's own workers, for fn.obstacles. Suppose that a limit allows 100 calls
-- a second, and each call takes 2 seconds. That needs 200 calls in flight, but the only worker has 64 slots
-- (sql/claim/2-slots). This file then reports `no_slots`, with the concurrency that is needed. It reports
-- `process_limit` if the workers have used up a limit with the scope `process`, which each worker counts in a bucket of
-- its own.
--
-- The database stores neither reason, because it holds only for one worker. So this file rebuilds each live worker's
-- state, and reports a reason only if none could start the job. It misses the cap on slow calls (fn.limit_slow_lanes),
-- which only the worker knows.
--
-- fn.find_in_workers is the entry, and fn.worker_findings decides. The functions from fn.needed_concurrency on compute
-- the concurrency to advise.

create function fn.find_in_workers(p_lanes fn.lane_ref[], p_now timestamptz) returns setof fn.finding language plpgsql stable as $$
declare
  v_workers fn.claim_state[];
  v_asked record;
  v_lane bigint;
begin
  for v_asked in
    -- One lane stands for each group. An element of p_lanes without a queue means all groups of its upstream.
    select g as lane_group, min(x.lane_id) as lane_id from (
      select y.id, l.lane_id
        from (select r.upstream, r.queue, min(r.id) filter (where r.queue is not null) as lane_id from unnest(p_lanes) r group by 1, 2) l
        join sluice.lane_groups y on y.upstream = l.upstream collate "C" and coalesce(y.queue = l.queue collate "C", true)) x
      join sluice.lane_groups g on g.id = any (array[x.id]) group by g.id
  loop
    v_lane := coalesce(v_asked.lane_id, (select l.id from fn.waiting_lanes((v_asked.lane_group).id, p_now) l limit 1));
    continue when v_lane is null; -- no job of the group is due
    v_workers := coalesce(v_workers, fn.worker_states(p_now));
    return query select * from fn.worker_findings(v_workers, v_asked.lane_group, v_lane, p_now);
  end loop;
end $$;

-- Some lanes of a group that have a due job and may start it. The last part adds the lanes of scheduled jobs that are
-- due, because no claim makes them ready while all slots are taken. Calls through the gateway do not count.
create function fn.waiting_lanes(p_group int, p_now timestamptz) returns setof sluice.lanes language sql stable as $$
  select l.* from ((select * from sluice.lanes x where x.group_id = p_group and x.closed_by is null limit 1000)
                   union all
                   (select * from sluice.lanes x where x.group_id = p_group and x.closed_by <> 'empty' and x.opens_at <= p_now limit 1000)) l
   cross join lateral fn.first_jobs(l.id, 1) r where not fn.is_live(l.tenant)
  union all
  select l.* from fn.lanes_by_id(array(select p.lane_id from sluice.parked_jobs p where p.due_at <= p_now order by p.due_at limit 100)) l
   where l.group_id = p_group
$$;

-- The state with which each live worker would begin a claim: its free slots, its running jobs, and the levels of its
-- buckets (`memory`), which it has stored at its last lease renewal.
create function fn.worker_states(p_now timestamptz) returns fn.claim_state[] language plpgsql stable as $$
begin
  return array(
    with by_lane as materialized (
      select r.worker_id, r.group_id, r.lane_id, count(*) as jobs from sluice.running_jobs r
       where fn.uses_slot(r) group by 1, 2, 3)
    select fn.new_claim(jsonb_build_object(
             'workerId', w.id, 'slots', greatest(0, w.concurrency - coalesce(u.jobs, 0)), 'used', coalesce(u.used, '{}'),
             'lanes', (select coalesce(jsonb_object_agg(l.lane_id, jsonb_build_object('jobs', l.jobs)), '{}')
                         from by_lane l where l.worker_id = w.id),
             'memory', coalesce(w.buckets, '[]')), p_now)
      from sluice.workers w cross join lateral (
        select sum(g.jobs) as jobs, jsonb_object_agg(g.group_id, g.jobs) as used
          from (select l.group_id, sum(l.jobs) as jobs from by_lane l where l.worker_id = w.id group by 1) g) u
     where w.lease_expires_at > p_now);
end $$;

-- The `process_limit` and `no_slots` reports for one lane. No row: some worker could start its next job.
create function fn.worker_findings(p_workers fn.claim_state[], g sluice.lane_groups, p_lane bigint, p_now timestamptz)
returns setof fn.finding language plpgsql stable as $$
declare
  v_lane sluice.lanes := (select l from sluice.lanes l where l.id = p_lane);
  worker fn.claim_state;
  open_slots int;
  drained text[];
  limits text[] := '{}';
  slots int := 0;
  kept int := 0; -- free slots that only other upstreams, queues or accounts may use
  full_workers int := 0;
begin
  foreach worker in array p_workers loop
    drained := case when g.process_limits = '{}' then '{}' else fn.drained_buckets(worker, g, v_lane) end;
    limits := limits || drained;
    continue when drained <> '{}'; -- this worker lacks quota, so its slots do not matter
    open_slots := fn.slots_of_account(worker, g, v_lane, fn.slots_open_to(worker, g));
    -- This worker could start the job, so there is nothing to report. Even a busy worker has a few free slots between
    -- two calls. So a worker with 128 slots counts as full unless more than 2 are free.
    if open_slots > worker.size / 64 then return; end if;
    full_workers := full_workers + 1;
    slots := slots + worker.size;
    kept := kept + worker.free - open_slots;
  end loop;
  return query
    select f.* from sluice.rate_limits r cross join lateral fn.new_finding(
      'process_limit', 'limit', r.name, null, jsonb_build_object('limit', r."limit", 'per', r.per_seconds)) f
     where r.name = any (limits) and r."limit" > 0;
  if full_workers = 0 then return; end if;
  return query select * from fn.new_finding(
    'no_slots', 'upstream', g.upstream, null,
    jsonb_build_object('queue', g.queue, 'workers', full_workers, 'slots', slots, 'kept', kept,
                       'is_overloaded', exists (select from fn.targets_over(array[p_lane]) t
                                                 where fn.overload_limit(t, p_now) is not null),
                       'needed', fn.needed_concurrency(p_workers, g, v_lane, p_now)), variant => g.queue::text collate "default");
end $$;

-- How many of p_slots the lane may use. If accounts have their own limits or hosts, one lane must leave some slots to
-- the other accounts. Otherwise, it may use all.
create function fn.slots_of_account(c fn.claim_state, g sluice.lane_groups, l sluice.lanes, p_slots int) returns int
language plpgsql stable as $$
declare
  shares fn.slot_shares := fn.new_slot_shares(
    upstream => g.upstream, lane_loads => c.lane_loads, for_one_lane => fn.seven_eighths(c.upstream_slots));
begin
  return case when g.partition_limits <> '{}' or exists (select from sluice.accounts a where a.upstream = g.upstream and a.base_url is not null)
              then greatest(0, fn.jobs_within_share(shares, l, p_slots)) else p_slots end;
end $$;

-- The `process` limits whose bucket in this worker has too few tokens (`unused`) for the next job of the lane.
create function fn.drained_buckets(c fn.claim_state, g sluice.lane_groups, l sluice.lanes) returns text[] language plpgsql stable as $$
begin
  return array(
    select r.name::text from jsonb_to_recordset(c.memory) b (name text, "limit" bigint, per int, unused float8)
      join sluice.rate_limits r on r.name = b.name collate "C" and r."limit" = b."limit" and r.per_seconds = b.per
     where r.name = any (g.process_limits) and b.unused < coalesce(fn.next_cost(l.id, r, l.partition_key), 1));
end $$;

-- The concurrency to advise for each worker, so that the group can use its rate limit in full. null: there is no
-- advice, because the need is unknown, or each worker already has enough slots.
create function fn.needed_concurrency(p_workers fn.claim_state[], g sluice.lane_groups, l sluice.lanes, p_now timestamptz) returns bigint
language plpgsql stable as $$
declare
  -- Rounding up keeps the advice steady while the length of calls varies.
  k_step constant int := 16;
  calls float8 := ceil(fn.calls_at_quota(g, l, cardinality(p_workers), p_now) / cardinality(p_workers));
  reserved int := (select coalesce(sum((q.definition->>'reserved_slots')::int), 0) from sluice.queues q where q.name <> g.queue);
  -- A worker keeps some slots for others: of 64, one upstream may get only 56, and one account 49. So 49 calls of one
  -- account need 64 slots. `idle` is a made-up worker with 64 free slots, which shows the share that applies here.
  k_size constant int := 64;
  idle fn.claim_state;
  needed float8;
begin
  idle.upstream_slots := fn.slots_of_one_upstream(k_size);
  needed := greatest(calls + reserved, calls * k_size / fn.slots_of_account(idle, g, l, idle.upstream_slots));
  return case when needed > (select min(w.size) from unnest(p_workers) w) then ceil(needed / k_step) * k_step end;
end $$;

-- The calls in flight when the group uses its tightest limit in full: calls per second times the length of a call. The next job of
-- the lane stands for all. null: the group has no limit, or none of its calls has ended.
create function fn.calls_at_quota(g sluice.lane_groups, l sluice.lanes, p_workers int, p_now timestamptz) returns float8
language plpgsql stable as $$
declare
  limits text[] := g.shared_limits || g.partition_limits || g.process_limits;
  v_call_s float8 := case when limits <> '{}' then coalesce(fn.recent_call_s(l), l.call_s) end;
  accounts int;
  pack_size int;
begin
  if v_call_s is null then return null; end if;
  pack_size := fn.next_pack_size(g, l.id);
  if g.fifo or g.partition_limits <> '{}' then
    accounts := (select greatest(1, count(distinct x.partition_key)) from fn.waiting_lanes(g.id, p_now) x);
  end if;
  return (
    -- The calls in flight that one counter of the limit allows, times the number of counters: one for each worker, one
    -- for each account, or a single one. A FIFO queue has at most one call for each account.
    select least(min(least(v_call_s * own."limit" / own.per_seconds / greatest(1, fn.next_cost(l.id, r, l.partition_key))
                             / case when fn.sums_items(r) then pack_size else 1 end, own.max_in_flight)
                     * case when r.scope = 'process' then p_workers when r.by_partition then accounts else 1 end),
                 case when g.fifo then accounts end)
      from sluice.rate_limits r cross join lateral fn.sized(r, l.partition_key) own where r.name = any (limits));
end $$;

-- The mean length of the successful calls just before a lane's first job; ids ascend with time. null: there is none.
create function fn.recent_call_s(l sluice.lanes) returns float8 language plpgsql stable as $$
declare
  k_max constant int := 100;
  k_last_id constant uuid := 'ffffffff-ffff-ffff-ffff-ffffffffffff';
  v_head uuid := coalesce((select r.job_id from fn.first_jobs(l.id, 1) r), k_last_id);
  v_kind bigint := (select fn.jobs_kind(fn.tenant_of(l.tenant), g.queue, g.upstream)
                      from sluice.lane_groups g where g.id = l.group_id);
  -- v_kind is a hash of tenant, queue and upstream. Ordering by it makes PostgreSQL use the index jobs_newest, so the
  -- 100 jobs that are read all belong to that tenant, queue and upstream.
  v_jobs uuid[] := array(
    select earlier.id
      from (select j.id from sluice.jobs j
             where fn.jobs_kind(j.tenant, j.queue, j.upstream) >= v_kind
               and (fn.jobs_kind(j.tenant, j.queue, j.upstream), j.id) < (v_kind, v_head)
             order by fn.jobs_kind(j.tenant, j.queue, j.upstream) desc, j.id desc limit k_max) earlier
     where (select d.state from sluice.done_jobs d where d.job_id = earlier.id) = 'succeeded');
begin
  return (select p.call_ms / 1000 from fn.recent_speed(v_jobs, k_max) p);
end $$;
