-- One turn of a flow: takes jobs from its open lanes in the order of their virtual times (lanes.sql), and charges the
-- windows. Windows of partition keys are stored here. The contest stores the windows that all lanes share.

-- The gate of the result says why the flow cannot go on. It is open if the flow can, or if only this worker must wait.
create function fn.serve_flow(m fn.member, f fn.flow, p_windows fn.held_window[], p_jobs int, c fn.claim_state, p_now_us bigint)
returns fn.flow_result language plpgsql as $$
declare
  -- Lanes behind this many blocked ones do not get the room that those cannot use.
  k_max_blocked constant int := 4;
  -- About the time that another worker needs to claim its ticket.
  k_ticket_recheck constant interval := '10 milliseconds';
  is_live boolean := fn.is_live(f.tenant);
  g sluice.lane_groups := m.lane_group;
  v_now timestamptz := fn.at_us(p_now_us);
  r fn.flow_result;
  gate fn.gate := m.gate;
  lanes sluice.lanes[];
  closable bigint[] := '{}';
  l sluice.lanes;
  t fn.lane_result;
  a fn.allowance;
  wait fn.wait;
  blocked int := 0;
  is_kept boolean := false;
  max_lanes int;
  v_slow jsonb := c.slow -> (m.lane_group).upstream::text;
  slow_slots int[] := case when not is_live then fn.slots_by_slowness(c, m) end;
  -- Prefetched jobs show that the calls are fast.
  shares_slots boolean := not is_live and m.has_targets and (slow_slots is not null or fn.count_of(c.prefetching, g.id) = 0);
  slowness int;
  shares_probes boolean := false;
  front float8;  -- the lowest time of the lanes that were served and have more jobs
begin
  r := row('{}', p_windows, array_fill(0, array[cardinality(p_windows)]), 0, false, false, false, 0, null, null, '{}', c.lanes, slow_slots[1] < 1, 0);
  if is_live then a.tickets := case when c.live_slots > 0 then c.tickets else '{}' end; end if;
  -- An earlier turn may have used the calls that a cooldown allows.
  if gate.tracks_in_flight then gate := fn.judge_group(m, v_now); end if;
  gate := fn.both(gate, fn.judge_windows(p_windows, p_now_us, c.permit_ms));
  if m.is_paced then
    gate := fn.within_permit(fn.both(gate, fn.judge_pace(m, '', v_now, c.permit_ms)), g.upstream, v_now);
  end if;
  r.busy := gate.busy;
  r.gate := gate;
  if (gate.busy or gate.closed_by = 'pace') and f.contested <> '{}' then
    r.windows := fn.add_waiters(r.windows, f.contested, g, fn.front_lanes(g.id, array[f.tenant]), v_now);
  end if;
  if gate.busy or gate.opens_at is not null then return r; end if;
  r.gate := fn.open_gate();
  gate.tracks_in_flight := gate.tracks_in_flight or m.tracks_in_flight;
  p_jobs := greatest(1, least(p_jobs, gate.calls, fn.least_room(p_windows)));
  max_lanes := greatest(k_max_blocked, least(p_jobs, c.lanes_left));
  lanes := array(select x from sluice.lanes x where x.group_id = g.id and x.tenant = f.tenant and x.closed_by is null
                    and (r.needs_slots is not true or (slow_slots[fn.slowness(x.id, x.call_s, v_slow, c.lanes)] < 1) is not true)
                    and fn.try_share_partition(g.upstream, fn.partition_scope(x.partition_key))
                  order by x.virtual_time, x.id limit max_lanes for no key update skip locked);
  -- Other transactions have locked all lanes.
  r.busy := lanes = '{}' and r.needs_slots is not true;
  if r.busy and f.contested <> '{}' then
    r.windows := fn.add_waiters(r.windows, f.contested, g, fn.front_lanes(g.id, array[f.tenant]), v_now);
  end if;
  m.has_lane_gates := m.has_lane_gates or exists (select from sluice.stops s where s.lane_id = any (array(select x.id from unnest(lanes) x)));
  if m.has_lane_gates then closable := fn.lock_to_close(array(select x.id from unnest(lanes) x)); end if;
  -- Another lane can supply the probe of the whole upstream, but not the probe of a partition.
  gate.probe_needs_other_job := gate.probe_excludes is not null and cardinality(lanes) > 1;
  r.has_more := cardinality(lanes) = max_lanes;

  for i in 1 .. cardinality(lanes) loop
    l := lanes[i];
    a.jobs := p_jobs - cardinality(r.picks);
    a.bytes := c.bytes - r.bytes;
    -- The next turn judges when the paced calls of the next lane start, and how many probes are left for it.
    if a.jobs < 1 or a.bytes <= 0 or l.virtual_time > front or i > 1 and fn.is_over_budget(r.windows, r.costs)
       or gate.starts_at is not null and r.picks <> '{}' or shares_probes then
      r.has_more := true;
      exit;
    end if;
    if shares_slots then
      slowness := fn.slowness(l.id, l.call_s, v_slow, r.lanes);
      a.jobs := least(case when fn.count_of(c.prefetching, g.id) = 0 then fn.slots_of_lane(c, g, l, r.lanes, a.jobs) else a.jobs end,
                      slow_slots[slowness]);
      r.needs_slots := r.needs_slots or a.jobs < 1;
      continue when a.jobs < 1;
    end if;
    a.lanes := cardinality(lanes) - i + 1;
    a.lead := lanes[i + 1].virtual_time - l.virtual_time;
    r.visited := i;
    for w in 1 .. cardinality(p_windows) loop
      if r.windows[w].waiters is not null then r.windows[w] := fn.keep_room(r.windows[w], f, l, fn.turn_unit(p_windows), p_now_us); end if;
    end loop;
    t := fn.serve_lane(m, f, l, gate, r.windows, a, l.id = any (closable), c.permit_ms, p_now_us);
    r.busy := r.busy or t.busy;
    r.retry_at := least(r.retry_at, t.retry_at);
    if t.picks <> '{}' then
      r.picks := r.picks || t.picks;
      r.bytes := r.bytes + t.bytes;
      if shares_slots then
        r.lanes := r.lanes || jsonb_build_object(l.id, jsonb_build_array(
                     coalesce((r.lanes -> l.id::text ->> 0)::int, 0) + cardinality(t.picks), r.lanes -> l.id::text -> 1));
        if slow_slots[slowness] is not null then
          slow_slots[slowness] := slow_slots[slowness] - cardinality(t.picks);
          if slowness = 1 then slow_slots[2] := slow_slots[2] - cardinality(t.picks); end if;
          slow_slots[1] := least(slow_slots[1], slow_slots[2]);
        end if;
      end if;
      r.tracks_in_flight := r.tracks_in_flight or t.tracks_in_flight;
      if m.has_hosts and t.tracks_in_flight then shares_probes := fn.shares_probes(l.id); end if;
      for w in 1 .. cardinality(p_windows) loop
        r.windows[w] := fn.charge(r.windows[w], p_now_us, gate.permit_ms, t.costs[w], cardinality(t.picks));
        r.costs[w] := r.costs[w] + t.costs[w];
      end loop;
    end if;
    if t.left_tickets > 0 then
      r.left_tickets := r.left_tickets + t.left_tickets;
      r.windows := fn.leave_room(r.windows, t.left_costs, t.left_tickets);
    end if;
    if (t.busy or t.is_held_back) and f.contested <> '{}' then
      r.windows := fn.add_waiters(r.windows, f.contested, g, array(select x from sluice.lanes x where x.id = l.id), v_now);
    end if;
    continue when t.busy or t.is_closed;
    if t.is_drained then
      -- The only lane stays open until a claim finds no job in it, so that it is not closed and opened for each job.
      if cardinality(lanes) > 1 or t.picks = '{}' then r.emptied := r.emptied || l.id; else is_kept := true; end if;
    elsif t.picks <> '{}' then
      r.has_more := true;
      front := least(front, l.virtual_time + t.turn);
      if cardinality(lanes) > 1 or m.has_lane_gates then perform fn.end_lane_turn(l, t.turn, lanes[1], p_windows); end if;
    elsif t.left_tickets > 0 then
      -- No gate is stored, because it would close the lane for the workers of these tickets too.
      is_kept := true;
      r.retry_at := least(r.retry_at, v_now + k_ticket_recheck);
    elsif t.next_costs is not null then
      -- A lane can save room only in the turn of its flow, and this flow has had its turn.
      if r.picks <> '{}' then
        r.has_more := true;
        exit;
      end if;
      wait := fn.wait_for_room(r.windows, t.next_costs, p_now_us);
      r.windows := fn.save_room(r.windows, t.next_costs, wait, g.served_at, p_now_us);
      r.retry_at := least(r.retry_at, wait.retry_at);
      if blocked = 0 or coalesce((wait.gate).opens_at, '-infinity') < (r.gate).opens_at then r.gate := wait.gate; end if;
      blocked := blocked + 1;
      exit when blocked = k_max_blocked;
    else
      -- The lane has ended jobs that were too large, or has left the probe to another lane.
      r.retry_at := least(r.retry_at, case when gate.probe_needs_other_job then fn.recheck_at(v_now) else v_now end);
    end if;
  end loop;

  if r.picks = '{}' and (blocked > 0 or r.busy or r.retry_at is not null) then r.has_more := false; end if;
  -- The next turn of the flow finds these tickets again.
  if r.has_more and r.left_tickets > 0 then
    for w in 1 .. cardinality(p_windows) loop
      r.windows[w].saved := p_windows[w].saved;
      r.windows[w].places := r.windows[w].places + r.left_tickets;
    end loop;
    r.left_tickets := 0;
  end if;
  if r.has_more or r.busy or is_kept or r.retry_at <= v_now then r.gate := fn.open_gate();
  elsif blocked = 0 and r.needs_slots then r.gate := fn.open_gate();
  elsif blocked = 0 and r.retry_at is not null then r.gate := fn.closed_gate(r.retry_at, 'probing', g.upstream);
  elsif blocked = 0 then r.gate := fn.closed_gate('infinity', 'rest', null); end if;
  return r;
end $$;

-- Takes jobs from one lane, whose row is locked, and closes it if one of its own gates holds the next job. p_shared: the
-- windows of all lanes. p_may_close: no other transaction is changing the jobs of the lane (wake.sql).
create function fn.serve_lane(m fn.member, f fn.flow, l sluice.lanes, p_gate fn.gate, p_shared fn.held_window[], a fn.allowance,
  p_may_close boolean, p_permit_ms float8, p_now_us bigint) returns fn.lane_result language plpgsql as $$
declare
  g sluice.lane_groups := m.lane_group;
  shared int := cardinality(p_shared);
  gate fn.gate := p_gate;
  own fn.held_window[] := '{}';
  own_us bigint := p_now_us;
  t fn.lane_result := fn.nothing_taken();
  wait fn.wait;
  retry_at timestamptz;
begin
  if m.has_lane_gates then
    own := fn.hold_windows(fn.partition_rules(m, l.partition_key), l.partition_key, null);
    if own is not null then
      own_us := greatest(p_now_us, fn.clock_us());
      own := fn.count_in_flight(fn.roll_windows(own, own_us));
      gate := fn.both(fn.both(gate, fn.judge_windows(own, own_us, p_permit_ms)), fn.judge_lane(m, l, fn.at_us(own_us), p_permit_ms));
      if gate.starts_at is not null then gate := fn.within_permit(gate, g.upstream, fn.at_us(own_us)); end if;
      if m.has_tokens and gate.opens_at is null then gate := fn.both(gate, fn.judge_token(g, l, fn.at_us(own_us))); end if;
    end if;
    t.busy := own is null or gate.busy;
    if t.busy then return t; end if;
  end if;

  if gate.opens_at is null then
    for i in 1 .. cardinality(own) loop
      continue when gate.starts_at is null and ((own[i].state).full_until > fn.at_us(own_us)) is not true;
      own[i] := fn.leave_room_to_siblings(own[i], own, f, l, gate.starts_at is not null, own_us);
      if own[i].has_woken then retry_at := fn.at_us(own_us); end if;
    end loop;
    -- The first job of a FIFO lane can return to a place before the mark (take.sql), and so can a ticket.
    if g.fifo or a.tickets is not null then l.from_until := null; end if;
    t := fn.take(l, gate, p_shared || own, a, fn.charge_marks(p_shared, p_now_us, p_gate.permit_ms) || fn.charge_marks(own, own_us, gate.permit_ms),
                 fn.at_us(p_now_us));
    t.retry_at := retry_at;
    if gate.starts_at is not null and t.picks <> '{}' then
      perform fn.charge_paces(m, l, t.picks[cardinality(t.picks)].starts_at, fn.at_us(own_us));
    end if;
    for i in 1 .. cardinality(own) loop
      exit when t.picks = '{}';
      own[i] := fn.charge_sibling_turn(fn.charge(own[i], own_us, gate.permit_ms, t.costs[shared + i], cardinality(t.picks)), f, t.costs[shared + i]);
    end loop;
    if own <> '{}' and t.next_costs is not null and t.left_tickets = 0 then
      wait := fn.wait_for_room(own, t.next_costs[shared + 1:], own_us);
      own := fn.note_full(own, t.next_costs[shared + 1:], own_us);
      gate := wait.gate;
    end if;
  end if;
  for i in 1 .. cardinality(own) loop
    if own[i].is_changed then perform fn.store_window(own[i].state, own[i].is_new); end if;
  end loop;
  if gate.opens_at is not null then
    if not p_may_close then gate.opens_at := least(gate.opens_at, fn.recheck_after_waker(gate, fn.at_us(own_us))); end if;
    t.is_closed := true;
    t.is_held_back := fn.holds_back(gate.closed_by);
    -- A lane that is held back keeps its lag, up to two capacities.
    perform fn.close_lane(l.id, gate, greatest(l.virtual_time + t.turn,
                                               case when t.is_held_back then fn.back_time(g.id, l.tenant) - 2 * fn.turn_unit(p_shared) end));
  end if;
  return t;
end $$;

create function fn.nothing_taken() returns fn.lane_result language sql immutable as $$
  select row('{}', '{}', null, 0, 0, false, false, false, false, null, false, 0, null)::fn.lane_result
$$;

-- The most jobs that these windows can admit. null: there is no window.
create function fn.least_room(p_windows fn.held_window[]) returns bigint language plpgsql immutable as $$
declare
  room bigint;
begin
  for i in 1 .. cardinality(p_windows) loop
    room := least(room, fn.free_room(p_windows[i]), p_windows[i].places);
  end loop;
  return room;
end $$;

create function fn.is_over_budget(p_windows fn.held_window[], p_costs bigint[]) returns boolean language plpgsql immutable as $$
begin
  for i in 1 .. cardinality(p_windows) loop
    if p_costs[i] > 0 and p_costs[i] >= p_windows[i].budget then return true; end if;
  end loop;
  return false;
end $$;
