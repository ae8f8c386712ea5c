-- A worker asks for jobs with a claim, in which tenants and queues take turns (fn.run_contest). This file is step 4:
-- the visit. It serves one flow.
--
-- Suppose that the visit may take 12 jobs, and three accounts have had equally many calls. It locks their three lanes,
-- and takes four jobs from each (serve-lane.sql). A lane that has had fewer calls has a lower `virtual_time`, and goes
-- first. The windows of the shared rate limits are charged in memory, and fn.close_contest stores them.
--
-- The entry is fn.serve_flow. Its helpers follow roughly in the order of its steps: fn.judge_flow (1),
-- fn.lock_first_lanes (2), fn.add_taken and fn.leave_lane (3), and fn.end_visit (4).

-- Picks up to p_jobs jobs from the flow's lanes. The worker has free slots for p_slots of them. p_member describes the
-- flow's group, for all tenants.
-- The gate of the result is open if the flow can go on, or if only this worker must wait. In the result, `is_over` ends
-- this visit, and `has_more` asks for another.
--
-- Plain jobs need only the four numbered steps. Each exception has its own file:
--   ../next-calls.sql            another worker has opened connections for these jobs, so this worker leaves them
--   slow-lanes.sql               slow calls or large responses limit a lane's share of the worker (`shares`)
--   ../7-take/retry-slots.sql    retries that hang leave some slots free (`retry_slots`)
--   ../7-take/other-tickets.sql  a live flow has no jobs, but tickets
--   ../7-take/packs.sql          several jobs share one bulk call (`pack_entries`, `fills_packs`, `pack_bytes`)
create function fn.serve_flow(
  p_member fn.contender, p_flow fn.flow, p_windows fn.locked_window[], p_jobs int, p_slots int, p_claim fn.claim_state,
  p_now_us bigint
) returns fn.flow_result language plpgsql as $$
declare
  visit fn.visit := fn.judge_flow(p_member, p_flow, p_windows, p_claim, p_now_us);
  shares fn.slot_shares := fn.slot_shares_of(p_claim, p_member, p_flow);
  result fn.flow_result := fn.nothing_served(visit, shares);
  allowance fn.allowance;
  max_lanes int;
  lanes sluice.lanes[];
  lane sluice.lanes;
  taken fn.lane_result;
begin
  -- 1. Stop if the gate from fn.judge_flow is closed, as during a cooldown.
  if (visit.gate).busy or (visit.gate).opens_at is not null then return fn.skip_visit(result, visit); end if;
  if fn.is_left_to_other_worker(p_member, p_flow, p_claim, p_now_us) then
    result.retry_at := fn.recheck_at(fn.at_us(p_now_us));
    return fn.skip_visit(result, visit);
  end if;
  -- Exception (slow-lanes.sql): this worker has no memory left for responses from the place that all lanes call.
  if shares.full_targets is not null and not p_member.has_targets then return result; end if;

  -- 2. Lock the first lanes. Ask for at least one job: a job that does not fit must be read to save room for it.
  p_jobs := greatest(1, fn.jobs_with_room(p_windows, least(p_jobs, (visit.gate).calls), (visit.gate).horizon_us));
  max_lanes := greatest(fn.max_blocked_lanes(), least(p_jobs, p_claim.lanes_left));
  lanes := fn.lock_first_lanes(p_member.lane_group, p_flow, shares, max_lanes);
  -- Other transactions have locked all lanes.
  if lanes = '{}' and not result.needs_slots then
    visit.gate := fn.open_gate();
    visit.gate.busy := true;
    return fn.skip_visit(result, visit);
  end if;
  visit := fn.with_lanes(visit, lanes);
  result.has_more := cardinality(lanes) = max_lanes;
  if p_flow.is_live then  -- exceptions: live calls and packs
    allowance.tickets := case when p_claim.live_slots > 0 then p_claim.tickets else '{}' end;
  else
    allowance.pack_entries := p_member.pack_entries;
  end if;
  allowance.fills_packs := p_claim.fills_packs;
  allowance.pack_bytes := p_claim.pack_bytes;

  for nth in 1 .. cardinality(lanes) loop
    lane := lanes[nth];
    -- The allowance is the most that this lane may take: what the lanes before it have left. To share that fairly, it
    -- also has the number of lanes still to serve, and how much more the next lane has already had (`lead`).
    allowance.jobs := p_jobs - cardinality(result.picks);
    allowance.bookings := p_slots - cardinality(result.picks);
    allowance.retries := result.retry_slots;
    allowance.bytes := p_claim.bytes - result.bytes;
    allowance.lanes := cardinality(lanes) - nth + 1;
    allowance.lead := lanes[nth + 1].virtual_time - lane.virtual_time;
    if allowance.jobs < 1 or allowance.bytes <= 0 or nth > 1 and fn.belongs_to_next_visit(lane, result, visit) then
      result.has_more := true;
      exit;
    end if;
    if shares.are_in_force then  -- exception: slow lanes
      allowance.jobs := fn.jobs_within_share(shares, lane, allowance.jobs);
      result.needs_slots := result.needs_slots or allowance.jobs < 1;
      continue when allowance.jobs < 1;
    end if;

    result.lanes_read := nth;
    -- 3. Take jobs from each lane in turn, up to its allowance (serve-lane.sql, which calls fn.take).
    taken := fn.serve_lane(visit, lane, result.windows, allowance);
    result := fn.leave_lane(fn.add_taken(result, visit, lane, taken), visit, lane, taken);
    if shares.are_in_force and taken.picks <> '{}' then
      shares := fn.use_share(shares, lane, cardinality(taken.picks));
      result.lane_loads := shares.lane_loads;
    end if;
    exit when result.is_over;
  end loop;

  -- 4. Return the picked jobs and the flow's gate.
  return fn.end_visit(result, visit);
end $$;

-- Whether another worker has reserved this upstream, because it has opened connections for the next calls
-- (next-calls.sql). PostgreSQL inlines this function.
create function fn.is_left_to_other_worker(m fn.contender, f fn.flow, c fn.claim_state, p_now_us bigint) returns boolean
language sql stable as $$
  select case when (m.pace_mode is not null or m.has_hosts) and not f.is_live and (m.lane_group).process_limits = '{}'
              then fn.reserved_for((m.lane_group).upstream, fn.at_us(p_now_us)) <> c.worker_id end
$$;

-- A visit ends after this many lanes whose first job does not fit, even if a later lane has a cheaper job.
create function fn.max_blocked_lanes() returns int language sql immutable as $$
  select 4
$$;

-- Begins a visit with the gate that all lanes of the flow share.
create function fn.judge_flow(
  p_member fn.contender, p_flow fn.flow, p_windows fn.locked_window[], p_claim fn.claim_state, p_now_us bigint
) returns fn.visit language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(p_now_us);
  gate fn.gate := p_member.gate;
begin
  -- Only for gateway calls that were routed here from another upstream: they use that upstream's credentials. The group
  -- does not know whether those are OAuth tokens, so each lane must check.
  if p_flow.routed_from is not null then
    p_member.has_tokens := true;
    p_member.has_lane_gates := true;
  end if;
  -- Only after a 429 or in an outage: compute the group's gate again. After a 429, only a few calls may start, and an
  -- earlier visit may have used them. And p_member.gate ignores outages.
  if gate.tracks_in_flight then  -- fn.judge_targets sets this flag in both cases
    gate := fn.judge_group(p_member, v_now, p_flow.is_live);
    p_member.gate := gate;
    p_member.has_lane_gates := p_member.has_lane_gates or (gate.choice).avoids is not null
      or (gate.choice).kind <> 'in_order';
  end if;
  gate := fn.both(gate, fn.judge_windows(p_windows, p_now_us, p_claim.permit_ms));
  -- A rate limit or a pace may delay calls. The claim can then book a job for a start up to `horizon_us`. That depends
  -- on how often workers claim (`beat`). `permit_ms` is the time within which an admitted call must leave.
  if gate.permit_ms is not null or p_member.has_targets or p_member.is_paced then
    if fn.may_book(p_member, p_windows) then p_member.beat := p_claim.beat; end if;
    p_windows := fn.with_permit(p_windows, gate.permit_ms);
    gate.horizon_us := fn.horizon_us(p_member.beat, p_now_us);
  end if;
  if p_member.is_paced then gate := fn.both(gate, fn.judge_pace(p_member, '', v_now, p_claim.permit_ms)); end if;
  gate.tracks_in_flight := gate.tracks_in_flight or p_member.tracks_in_flight;
  return fn.new_visit(
    member => p_member, flow => p_flow, gate => gate, windows => p_windows, wanted_permit_ms => p_claim.permit_ms,
    longer_permits => p_claim.longer_permits, runs => p_claim.runs, now_us => p_now_us);
end $$;

-- The result before any lane is served.
create function fn.nothing_served(v fn.visit, s fn.slot_shares) returns fn.flow_result language sql immutable as $$
  select fn.new_flow_result(
    picks => '{}', windows => v.windows, costs => array_fill(0, array[cardinality(v.windows)]), bytes => 0,
    tracks_in_flight => false, has_more => false, busy => false, lanes_read => 0, gate => fn.open_gate(),
    has_closed_lanes => false, emptied => '{}', lane_loads => s.lane_loads, retry_slots => s.for_retries,
    needs_slots => not (v.flow).is_live and (least(s.for_slow, s.for_retries) < 1 or s.full_targets is not null),
    left_tickets => 0, blocked => 0, stays_open => false, shares_probes => false, is_over => false)
$$;

-- Ends a visit that takes no job. If only a pace, a lock or another worker's reservation delays the flow, it can go on
-- soon. So the windows that it shares with other flows (`contested`) keep quota for it (spaced-lanes.sql).
create function fn.skip_visit(p_result fn.flow_result, v fn.visit) returns fn.flow_result language plpgsql as $$
begin
  p_result.busy := (v.gate).busy;
  p_result.gate := v.gate;
  if (p_result.busy or coalesce((v.gate).closed_by, 'pace') = 'pace') and (v.flow).contested <> '{}' then
    p_result.windows := fn.add_waiters(
      p_result.windows, (v.flow).contested, (v.member).lane_group,
      fn.front_lanes((v.flow).group_id, array[(v.flow).lane_tenant]), fn.at_us(v.now_us));
  end if;
  return p_result;
end $$;

-- The open lanes with the lowest virtual times, except for those that another transaction has locked.
create function fn.lock_first_lanes(g sluice.lane_groups, f fn.flow, s fn.slot_shares, p_max int)
returns sluice.lanes[] language plpgsql as $$
begin
  return array(
    select l
      from sluice.lanes l
     where l.group_id = g.id and l.tenant = f.lane_tenant and l.closed_by is null
       and not fn.has_used_share(s, l.id, l.call_s)
       and (s.for_retries > 0 or not fn.has_only_hanging_retries(l))
       and (s.full_targets is null or fn.target_name(g, l.partition_key) <> all (s.full_targets))
       and fn.try_share_partition(g.upstream, fn.partition_scope(l.partition_key))
     order by l.virtual_time, l.id
     limit p_max
       for no key update skip locked);
end $$;

-- Notes in the visit what follows from the lanes that it has locked. A lane with a row in `stops` has had its
-- credentials refused, so it needs a gate of its own.
create function fn.with_lanes(p_visit fn.visit, p_lanes sluice.lanes[]) returns fn.visit language plpgsql as $$
declare
  v_ids bigint[] := '{}';
begin
  for nth in 1 .. cardinality(p_lanes) loop
    v_ids := v_ids || p_lanes[nth].id;
  end loop;
  if not (p_visit.member).has_lane_gates then
    p_visit.member.has_lane_gates := exists (select from sluice.stops s where s.lane_id = any (v_ids));
  end if;
  -- A lane whose own gate makes it wait gets closed. That is allowed only if no other transaction is waking it.
  p_visit.closable := case when (p_visit.member).has_lane_gates then fn.lock_to_close(v_ids) else '{}' end;
  p_visit.front_time := p_lanes[1].virtual_time;
  p_visit.has_several_lanes := cardinality(p_lanes) > 1;
  -- Only at a failing API: the next call is a probe, which should avoid certain jobs, such as the one that was refused.
  -- A lane with only such jobs leaves the probe to another lane, if there is one.
  if (p_visit.gate).choice.avoids is not null then
    p_visit.gate.choice.needs_other_job := p_visit.has_several_lanes;
  end if;
  return p_visit;
end $$;

-- Whether this lane must wait for the next visit, because of what the lanes before it have taken.
create function fn.belongs_to_next_visit(l sluice.lanes, r fn.flow_result, v fn.visit) returns boolean
language sql immutable as $$
  select l.virtual_time > r.next_time  -- a lane that was served has still had less, so it goes first again
      or fn.is_over_budget(r.windows, r.costs)
      or (v.gate).starts_at is not null and r.picks <> '{}'  -- the next paced start must be computed anew
      or r.shares_probes  -- so must the number of probes that are left
$$;

-- A window's `budget` is the most that one visit takes from it while other flows wait.
create function fn.is_over_budget(p_windows fn.locked_window[], p_costs bigint[]) returns boolean
language plpgsql immutable as $$
begin
  for nth in 1 .. cardinality(p_windows) loop
    if p_costs[nth] > 0 and p_costs[nth] >= p_windows[nth].budget then return true; end if;
  end loop;
  return false;
end $$;

-- Adds one lane's jobs to the result. Room is kept for a lane that a FIFO order or a pace delays (spaced-lanes.sql).
create function fn.add_taken(p_result fn.flow_result, v fn.visit, l sluice.lanes, p_taken fn.lane_result)
returns fn.flow_result language plpgsql as $$
begin
  p_result.busy := p_result.busy or p_taken.busy;
  p_result.retry_at := least(p_result.retry_at, p_taken.retry_at);
  p_result.windows := p_taken.windows;
  p_result.left_tickets := p_result.left_tickets + p_taken.left_tickets;
  if p_taken.picks <> '{}' then
    p_result.picks := p_result.picks || p_taken.picks;
    p_result.bytes := p_result.bytes + p_taken.bytes;
    p_result.run_stamp := p_taken.run_stamp;
    p_result.retry_slots := p_result.retry_slots - least(coalesce(p_taken.hanging, 0), cardinality(p_taken.picks));
    p_result.tracks_in_flight := p_result.tracks_in_flight or p_taken.tracks_in_flight;
    if (v.member).has_hosts and p_taken.tracks_in_flight then p_result.shares_probes := fn.shares_probes(l.id); end if;
    for nth in 1 .. cardinality(p_result.costs) loop
      p_result.costs[nth] := p_result.costs[nth] + p_taken.costs[nth];
    end loop;
  end if;
  if (p_taken.busy or p_taken.is_spaced) and (v.flow).contested <> '{}' then
    p_result.windows := fn.add_waiters(
      p_result.windows, (v.flow).contested, (v.member).lane_group,
      array(select x from sluice.lanes x where x.id = l.id), fn.at_us(v.now_us));
  end if;
  return p_result;
end $$;

-- Notes why a lane has given no more jobs. The usual reasons are that it is empty (`is_drained`), that it has used its
-- allowance (it has picks), or that its first job does not fit into a window (`next_costs`). `busy` means that a row
-- was locked. A lane that stays open with jobs left gets its new virtual time here.
create function fn.leave_lane(p_result fn.flow_result, v fn.visit, l sluice.lanes, p_taken fn.lane_result)
returns fn.flow_result language plpgsql as $$
begin
  if p_taken.busy or p_taken.is_closed then
    p_result.has_closed_lanes := p_result.has_closed_lanes or p_taken.is_closed;
  elsif p_taken.is_drained and (v.has_several_lanes or p_taken.picks = '{}') then
    p_result.emptied := p_result.emptied || l.id;
  elsif p_taken.is_drained then
    -- The only lane stays open until a claim finds no job in it, so that it is not closed and opened for each job.
    p_result.stays_open := true;
  elsif p_taken.picks <> '{}' then
    p_result.has_more := true;
    p_result.next_time := least(p_result.next_time, l.virtual_time + p_taken.virtual_cost);
    if fn.awaits_short_call(v, l, p_taken.windows) then
      p_result := fn.leave_flow_open(p_result, (v.member).lane_group, fn.at_us(v.now_us));
      if fn.has_one_lane(v) then return p_result; end if;  -- its virtual time is compared with no other
    end if;
    if v.has_several_lanes or (v.member).has_lane_gates then
      perform fn.advance_lane(v, l, p_taken.virtual_cost);
    end if;
  elsif p_taken.left_tickets > 0 then
    -- The lane's next gateway calls wait at other workers. No gate is stored, because it would stop those workers too.
    p_result.stays_open := true;
    -- They need about this long to claim them.
    p_result.retry_at := least(p_result.retry_at, fn.at_us(v.now_us) + interval '10 milliseconds');
  elsif p_taken.next_costs is not null then
    return fn.block_lane(p_result, v, p_taken.next_costs);
  elsif p_taken.has_cancelled then
    -- This counts as a turn, or the lanes of a cancelled batch would keep the first places. The next claim need not
    -- hurry, because the cancel ends jobs much faster, and wakes the lane after each of its steps.
    if v.has_several_lanes then perform fn.advance_lane(v, l, 1); end if;
    p_result.retry_at := least(p_result.retry_at, fn.recheck_at(fn.at_us(v.now_us)));
  elsif (v.gate).choice.needs_other_job or p_taken.retry_at is not null then
    -- The lane has left the probe to another lane, or has only jobs that must wait for a running one.
    p_result.retry_at := least(p_result.retry_at, fn.recheck_at(fn.at_us(v.now_us)));
  else
    -- The lane has ended jobs that were too large, or has parked the jobs of a bulk call (sealed-packs.sql).
    p_result.retry_at := least(p_result.retry_at, fn.at_us(v.now_us));
  end if;
  return p_result;
end $$;

-- Whether a FIFO order or `max_in_flight` makes the flow wait for a call that will end soon. Another visit would close
-- the flow, and the end of that call would have to open it again, so the flow is left open. A flow that has competitors
-- needs that visit all the same, to save quota for its next job.
create function fn.awaits_short_call(v fn.visit, l sluice.lanes, p_windows fn.locked_window[]) returns boolean
language plpgsql immutable as $$
begin
  if not (v.member).is_alone or (v.flow).is_live or l.call_s >= fn.slow_s() then return false; end if;
  if (v.member).lane_group.fifo then return fn.has_one_lane(v); end if;
  for nth in 1 .. cardinality(p_windows) loop
    if p_windows[nth].calls_allowed < 1 then return true; end if;
  end loop;
  return false;
end $$;

-- Ends the visits of a flow that awaits a short call. If the call turns out slow, the claim at `retry_at` closes it.
create function fn.leave_flow_open(p_result fn.flow_result, g sluice.lane_groups, p_now timestamptz)
returns fn.flow_result language plpgsql as $$
begin
  p_result.has_more := false;
  p_result.is_over := true;
  p_result.stays_open := true;
  p_result.retry_at := least(p_result.retry_at, p_now + fn.slow_s() * interval '1 second');
  -- Reports take an old `opens_at` to mean that jobs wait for a worker (fn.oldest_waiting). These jobs only wait for a
  -- call to end, so move that time forward.
  if g.opens_at < p_now - interval '1 second' then perform fn.postpone_groups(array[g.id], p_now); end if;
  return p_result;
end $$;

create function fn.has_one_lane(v fn.visit) returns boolean language sql immutable as $$
  select not v.has_several_lanes and not (v.member).has_closed_lanes
$$;

-- The first job of a lane has these costs, and does not fit into the shared windows. The windows then keep their
-- returning room for it, so that cheaper jobs cannot overtake it for ever (saved-room.sql).
create function fn.block_lane(p_result fn.flow_result, v fn.visit, p_costs bigint[]) returns fn.flow_result
language plpgsql as $$
declare
  wait fn.wait;
begin
  -- The flow has taken jobs, so another flow may now be first in the fair order. Only its next visit may save room.
  if p_result.picks <> '{}' then
    p_result.has_more := true;
    p_result.is_over := true;
    return p_result;
  end if;
  wait := fn.wait_for_room(p_result.windows, p_costs, v.now_us, (v.member).beat);
  p_result.windows := fn.save_room(p_result.windows, p_costs, wait, (v.member).lane_group.served_at, v.now_us);
  p_result.retry_at := least(p_result.retry_at, wait.retry_at);
  -- The flow waits for the blocked lane that opens first.
  if p_result.blocked = 0 or coalesce((wait.gate).opens_at, '-infinity') < (p_result.gate).opens_at then
    p_result.gate := wait.gate;
  end if;
  p_result.blocked := p_result.blocked + 1;
  p_result.is_over := p_result.blocked = fn.max_blocked_lanes();
  return p_result;
end $$;

-- Decides whether the flow gets another visit, and what it waits for otherwise.
create function fn.end_visit(p_result fn.flow_result, v fn.visit) returns fn.flow_result language plpgsql as $$
declare
  paced fn.gate;
begin
  -- Only under a pace: the flow has booked all the starts that it may. If no other flow competes (`is_alone`), another
  -- visit would only find when the next start is due, so that is done here.
  if p_result.has_more and (v.member).is_paced and (v.member).is_alone and not (v.flow).is_live
     and not (v.gate).tracks_in_flight and cardinality(p_result.picks) = (v.gate).calls then
    paced := fn.judge_pace(v.member, '', fn.at_us(v.now_us), v.wanted_permit_ms);
    if paced.opens_at is not null then
      p_result.has_more := false;
      p_result.gate := paced;
      return p_result;
    end if;
  end if;
  if p_result.picks = '{}' and (p_result.blocked > 0 or p_result.busy or p_result.retry_at is not null) then
    p_result.has_more := false;
  end if;
  -- Only for gateway calls: give back the quota that was set aside for other workers' calls, because the next visit
  -- sets it aside again.
  if p_result.has_more and p_result.left_tickets > 0 then
    p_result.windows := fn.without_tickets(p_result.windows, v.windows, p_result.left_tickets);
    p_result.left_tickets := 0;
  end if;
  -- `probing` is the reason for any short wait. `rest` means that the flow has no open lane left.
  p_result.gate := case
    when p_result.has_more or p_result.busy or p_result.stays_open then fn.open_gate()
    when p_result.retry_at <= fn.at_us(v.now_us) then fn.open_gate()
    when p_result.blocked > 0 then p_result.gate
    when p_result.needs_slots then fn.open_gate()
    when p_result.retry_at is not null then fn.closed_gate(p_result.retry_at, 'probing', (v.member).lane_group.upstream)
    else fn.closed_gate('infinity', 'rest', null)
  end;
  return p_result;
end $$;

-- Adds what a lane has taken to its virtual time. While the first lane (`front_time`) is blocked, the others go on.
-- Their lead over it is cut to twice the capacity of the smallest shared limit: to 200 calls under a limit of 100.
create function fn.advance_lane(v fn.visit, l sluice.lanes, p_virtual_cost float8) returns void language plpgsql as $$
declare
  v_start float8 := least(l.virtual_time, v.front_time + 2 * fn.lane_time_unit(v.windows));
begin
  -- Only if accounts have their own hosts: those at a failing host get few calls, and fall behind the others. They may
  -- catch up only by a bounded amount. The bound applies at a lane's turn, because waiting lanes would all tie at it.
  if (v.member).has_hosts then v_start := greatest(v_start, fn.earliest_time(l, v.windows)); end if;
  update sluice.lanes x set virtual_time = v_start + p_virtual_cost where x.id = l.id;
end $$;
