-- Shares a scarce rate limit fairly among tenants and queues. This is step 3 of a claim, which leases jobs to a worker.
-- Suppose that tenants A and B wait for one limit of 100 calls a minute. A has had 60 calls, and B 20. When the limit
-- has room again, a loop visits B: it leases a few of B's jobs, adds them to B's usage, and compares again
-- (next-flow.sql). It ends when the worker's slots on offer are filled, or no job can start.
--
-- That loop is the contest. fn.run_contest runs it, and the other functions are helpers. Each competitor is a flow.

-- Leases jobs for the p_starts slots that fn.offer_slots has offered to p_group, and returns the claim with these
-- leases. p_has_others: other groups are due too. Those that wait for the same limit may join, so `members` lists the
-- groups of the contest.
--
-- Plain jobs need only the five numbered steps. Skip the exceptions at first, such as a flow that `is_live`: it has no
-- jobs, but requests that wait at Sluice's HTTP gateway, and these need none of the offered slots.
create function fn.run_contest(p_claim fn.claim_state, p_group int, p_starts int, p_has_others boolean)
returns fn.claim_state language plpgsql as $$
declare
  -- 1. Lock the windows, and find the flows that compete (open.sql).
  v_contest fn.contest := fn.open_contest(p_claim, p_group, p_has_others);
  v_now timestamptz := fn.at_us(v_contest.now_us);
  active_flows int := cardinality(v_contest.flows);
  visit_size int := ceil((p_starts + fn.count_of(p_claim.prefetch, p_group))::float8 / greatest(1, active_flows));
  nth int;
  v_flow fn.flow;
  v_member fn.contender;
  v_result fn.flow_result;
  slots int;   -- that the visit may fill
  jobs int;    -- that it may take, including those that will wait in the worker for a slot
  filled int;
  only_live boolean := false;
begin
  p_claim.busy := p_claim.busy or v_contest.busy;
  p_claim.finished := p_claim.finished || v_contest.left_out;
  while active_flows > 0 and p_claim.bytes > 0 and p_claim.lanes_left > 0 loop
    -- 2. Choose the next flow, and how many jobs it may take.
    nth := case when cardinality(v_contest.flows) = 1 and not only_live then 1
                else fn.next_flow(v_contest.flows, v_contest.times, only_live) end;
    exit when nth is null;
    v_flow := v_contest.flows[nth];
    v_member := v_contest.members[v_flow.member];
    slots := fn.visit_slots(p_claim, v_member, v_flow, p_starts);
    jobs := slots + fn.visit_prefetch(p_claim, v_member, v_flow, slots);

    -- The offered slots are used up, so this flow waits for the next offer. Only live flows can go on.
    if jobs = 0 and p_starts = 0 then
      exit when p_claim.live_slots = 0;
      only_live := true;
      continue;
    end if;
    -- Exception: slots are left, but this group may not use them (../4-visit/free-slots.sql).
    if jobs = 0 then
      p_claim.needs_slots := true;
      v_contest.flows[nth].is_active := false;
      active_flows := active_flows - 1;
      continue;
    end if;

    -- 3. Visit the flow, which picks jobs and charges the windows in memory (../4-visit/visit.sql). If its next job
    -- does not fit, quota is saved for it, and later flows get only the rest (saved-room.sql). That saving is not
    -- stored, so a cancelled job leaves nothing to undo.
    v_result := fn.serve_flow(
      v_member, v_flow, fn.windows_of(v_contest.windows, v_member.lane_group, active_flows, v_flow.is_live),
      case when active_flows = 1 then jobs else least(jobs, greatest(1, visit_size)) end,
      slots, p_claim, v_contest.now_us);

    -- 4. Lease the picked jobs to the worker. fn.record_visit then adds their cost to the flow's usage.
    filled := least(case when v_result.run_stamp is null then slots else 1 end, cardinality(v_result.picks));
    p_claim := fn.lease_visit(p_claim, v_member, v_flow, v_result, filled, v_now);
    -- Exception: the visit has found no more jobs in some lanes, so they are closed (../../lanes/wake.sql). A lane that
    -- is getting new jobs stays open, and must not be visited again and again.
    if v_result.emptied <> '{}' and fn.close_empty_lanes(v_result.emptied, v_now) = 0 and v_result.picks = '{}' then
      v_result.has_more := false;
    end if;
    v_contest := fn.record_visit(v_contest, nth, v_result);

    -- Exception: the claim has read many lanes, so it drops the flows that give no job (scan-budget.sql).
    if fn.must_spare_lanes(p_claim, v_result) then
      p_claim := fn.spare_lanes(p_claim, v_result, v_now);
      v_contest.flows := fn.stop_scanning(v_contest.flows, nth, v_result, v_now);
      active_flows := (select count(*) from unnest(v_contest.flows) f where f.is_active);
    elsif not v_result.has_more then
      active_flows := active_flows - 1;
    end if;
    if v_flow.is_live then
      -- Exception: calls are evenly spaced, and the next start is for a request that waits at another worker.
      exit when v_result.left_tickets > 0 and v_member.is_paced;
    else
      p_starts := p_starts - filled;
    end if;
  end loop;

  -- 5. Store the charged windows, and when each group is due again (close.sql).
  return fn.close_contest(p_claim, v_contest);
end $$;

-- The slots that a visit may fill. A live flow is always visited, so that quota is left for the requests that wait at
-- other workers (../7-take/other-tickets.sql). PostgreSQL inlines this function and the next, so they copy no argument.
create function fn.visit_slots(c fn.claim_state, m fn.contender, f fn.flow, p_offered int) returns int
language sql stable as $$
  select case when f.is_live then greatest(1, c.live_slots) else least(p_offered, fn.slots_open_to(c, m.lane_group)) end
$$;

-- How many extra jobs a visit may prefetch. They wait in the worker for a slot of their group, so the group must have a
-- slot. Calls that are evenly spaced or counted in flight must not wait there. Jobs for bulk calls stay in the
-- database, where more jobs can join them.
create function fn.visit_prefetch(c fn.claim_state, m fn.contender, f fn.flow, p_starts int) returns int
language sql stable as $$
  select case when f.is_live or m.tracks_in_flight or m.is_paced or p_starts + fn.count_of(c.used, f.group_id) = 0
                or m.pack_entries is not null
              then 0
              else fn.count_of(c.prefetch, f.group_id) end
$$;

-- Leases the jobs of a visit, and subtracts them from the claim's budgets. p_starts of these jobs have a slot.
create function fn.lease_visit(
  p_claim fn.claim_state, m fn.contender, p_flow fn.flow, p_result fn.flow_result, p_starts int, p_now timestamptz
) returns fn.claim_state language plpgsql as $$
declare
  g sluice.lane_groups := m.lane_group;
begin
  if p_result.picks <> '{}' then
    p_claim.leases := p_claim.leases || fn.lease(
      p_claim.worker_id, p_claim.claim_id, p_flow.group_id,
      case when m.pack_entries is null then p_result.picks else fn.with_packed_jobs(p_result.picks) end,
      p_result.tracks_in_flight, nullif(p_starts, cardinality(p_result.picks)), p_result.run_stamp, p_now);
    p_claim.has_prefetched := p_claim.has_prefetched
      or cardinality(p_result.picks) > p_starts and p_result.run_stamp is null;
    p_claim.upstreams := array_remove(p_claim.upstreams, g.upstream::text) || g.upstream::text;
    if p_flow.routed_from is not null then p_claim.upstreams := p_claim.upstreams || p_flow.routed_from; end if;
    if g.partition_limits <> '{}' then p_claim.partitioned := array_remove(p_claim.partitioned, g.id) || g.id; end if;
  end if;
  p_claim.busy := p_claim.busy or p_result.busy;
  p_claim.retry_at := least(p_claim.retry_at, p_result.retry_at);
  p_claim.needs_slots := p_claim.needs_slots or p_result.needs_slots;
  p_claim.lane_loads := p_result.lane_loads;
  p_claim.retry_slots := p_result.retry_slots;
  p_claim.lanes_left := p_claim.lanes_left - greatest(1, p_result.lanes_read);
  p_claim.bytes := p_claim.bytes - p_result.bytes;
  if p_flow.is_live then
    p_claim.live_slots := p_claim.live_slots - p_starts;
  else
    p_claim.free := p_claim.free - p_starts;
    p_claim.used := fn.add_count(p_claim.used, p_flow.group_id, p_starts);
    p_claim.prefetch := fn.add_count(p_claim.prefetch, p_flow.group_id, p_starts - cardinality(p_result.picks));
  end if;
  return p_claim;
end $$;

-- The windows that a group or flow obeys. If several flows compete, one visit may take a quarter of an equal share
-- (`budget`): 10 calls, if three flows share a limit of 120.
create function fn.windows_of(
  p_windows fn.locked_window[], g sluice.lane_groups, p_flows int, p_is_live boolean default false
) returns fn.locked_window[] language plpgsql immutable as $$
declare
  windows fn.locked_window[] := '{}';
  h fn.locked_window;
begin
  foreach h in array p_windows loop
    continue when (h.rule).name <> all (g.shared_limits || g.process_limits) or not fn.obeys(p_is_live, (h.rule).name);
    h.budget := case when p_flows > 1 then fn.fair_capacity(h.rule) / (4 * p_flows) end;
    windows := windows || h;
  end loop;
  return windows;
end $$;

-- Updates the contest after a visit to its flow number p_nth. A flow's usage decides who is next, and is kept for each
-- limit in `times`. A visit that took 10 calls of a limit of 100 adds a `share` of 0.1 to it.
create function fn.record_visit(p_contest fn.contest, p_nth int, p_result fn.flow_result) returns fn.contest
language plpgsql stable as $$
declare
  v_flow fn.flow := p_contest.flows[p_nth];
  name text;
  share float8;
  rivals fn.flow[];
  v_window fn.locked_window;
begin
  -- 1. Note whether the flow can go on, and if not, why (`gate`).
  v_flow.is_active := p_result.has_more;
  v_flow.was_served := v_flow.was_served or p_result.picks <> '{}';
  v_flow.gate := p_result.gate;
  p_contest.flows[p_nth] := v_flow;
  p_contest.flows[p_nth].is_owed := false;
  if p_result.has_closed_lanes then p_contest.members[v_flow.member].has_closed_lanes := true; end if;
  -- 2. Add to the flow's usage of each limit for which it competes (`contested`). `rivals` are the flows that compete
  -- for that limit. Exception: the visit is free if it makes up for a call that could not leave in time (`is_owed`).
  foreach name in array v_flow.contested loop
    exit when p_result.picks = '{}' or v_flow.is_owed;
    share := cardinality(p_result.picks)::float8 / fn.nominal_capacity();  -- the default, if no window has this name
    rivals := p_contest.flows;
    if cardinality(rivals) > 1 then
      rivals := array(select x from unnest(rivals) x where name = any (x.contested));
    end if;
    for nth in 1 .. cardinality(p_result.windows) loop
      continue when (p_result.windows[nth].rule).name <> name;
      share := p_result.costs[nth]::float8 / fn.fair_capacity(p_result.windows[nth].rule);
      if p_result.windows[nth].waiters is not null then
        rivals := rivals || array(select w.flow from unnest(p_result.windows[nth].waiters) w);
      end if;
    end loop;
    p_contest.times := p_contest.times || jsonb_build_object(
      name, fn.advance_flow(p_contest.times -> name, v_flow, rivals, share));
  end loop;
  -- 3. Copy the charged windows back, each with the new usage, which is stored in its column `turns`. fn.parent_limit
  -- is usually the limit itself. If `live_reserve` has split off a part of a limit for jobs, it is the whole limit.
  foreach v_window in array p_result.windows loop
    v_window.kept := 0;  -- the quota that the visit's last lane had to leave to others
    if p_result.picks <> '{}' and fn.parent_limit((v_window.rule).name) = any (v_flow.contested) then
      v_window.state.turns := p_contest.times -> fn.parent_limit((v_window.rule).name);
    end if;
    for other in 1 .. cardinality(p_contest.windows) loop
      if (p_contest.windows[other].rule).name = (v_window.rule).name then p_contest.windows[other] := v_window; end if;
    end loop;
  end loop;
  return p_contest;
end $$;
