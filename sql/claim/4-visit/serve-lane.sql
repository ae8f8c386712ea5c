-- One lane in the turn of its flow (visit.sql): judges the gates that only this lane has, takes its jobs (take.sql),
-- and stores the windows of its partition key.

-- Closes the lane if one of its own gates holds the next job. Its row is locked. p_shared: the windows of all lanes.
create function fn.serve_lane(t fn.turn, p_lane sluice.lanes, p_shared fn.held_window[], p_allowance fn.allowance)
returns fn.lane_result language plpgsql as $$
declare
  visit fn.visit := fn.new_visit(gate => t.gate, windows => '{}', now_us => t.now_us);
  taken fn.lane_result;
begin
  for nth in 1 .. cardinality(p_shared) loop
    continue when p_shared[nth].waiters is null;
    p_shared[nth] := fn.keep_room(p_shared[nth], t.flow, p_lane, fn.lane_time_unit(p_shared), t.now_us);
  end loop;
  if (t.member).has_lane_gates then visit := fn.judge_visit(t, p_lane); end if;
  if (visit.gate).busy then
    taken := fn.nothing_taken(p_shared);
    taken.busy := true;
    return taken;
  end if;

  if (visit.gate).opens_at is not null then
    taken := fn.nothing_taken(p_shared);
  else
    if visit.windows <> '{}' then visit := fn.yield_to_siblings(visit, t.flow, p_lane); end if;
    taken := fn.take(p_lane, visit.gate, p_shared || visit.windows, p_allowance, t.now_us);
    if (visit.gate).starts_at is not null and taken.picks <> '{}' then
      perform fn.charge_paces(
        t.member, p_lane, taken.picks[cardinality(taken.picks)].starts_at, fn.at_us(visit.now_us));
    end if;
    if visit.windows <> '{}' then
      visit := fn.charge_visit(visit, t, taken, cardinality(p_shared));
      taken.windows := taken.windows[:cardinality(p_shared)];
      taken.retry_at := least(taken.retry_at, visit.retry_at);
    end if;
  end if;

  for nth in 1 .. cardinality(visit.windows) loop
    continue when visit.windows[nth].is_changed is not true;
    perform fn.store_window(visit.windows[nth].state, visit.windows[nth].is_new);
  end loop;
  if (visit.gate).opens_at is not null then
    taken.is_closed := true;
    taken.is_held_back := fn.holds_back((visit.gate).closed_by);
    perform fn.close_visited_lane(t, p_lane, visit, taken);
  end if;
  return taken;
end $$;

create function fn.nothing_taken(p_windows fn.held_window[]) returns fn.lane_result language sql immutable as $$
  select fn.new_lane_result(
    picks => '{}', costs => '{}', windows => p_windows, virtual_cost => 0, bytes => 0, is_drained => false,
    is_closed => false, tracks_in_flight => false, busy => false, is_held_back => false, left_tickets => 0)
$$;

-- Locks the windows of the lane's partition key, and adds the lane's own gates to the gate of its flow.
create function fn.judge_visit(t fn.turn, l sluice.lanes) returns fn.visit language plpgsql as $$
declare
  own fn.held_window[] := fn.hold_windows(fn.partition_rules(t.member, l, (t.flow).is_live), l.partition_key, null);
  v_now_us bigint := greatest(t.now_us, fn.clock_us());
  gate fn.gate;
begin
  if own is null then return fn.new_visit(gate => fn.busy_gate()); end if;
  own := fn.count_in_flight(fn.roll_windows(own, v_now_us));
  gate := fn.both(t.gate, fn.judge_windows(own, v_now_us, t.wanted_permit_ms));
  gate := fn.both(gate, fn.judge_lane(t.member, l, (t.flow).is_live, fn.at_us(v_now_us), t.wanted_permit_ms));
  own := fn.with_permit(own, gate.permit_ms);
  if (t.member).has_tokens and gate.opens_at is null then
    gate := fn.both(gate, fn.judge_token((t.member).lane_group, l, fn.at_us(v_now_us)));
  end if;
  return fn.new_visit(gate => gate, windows => own, now_us => v_now_us);
end $$;

-- In each window that is full or paced, leaves room to the other lanes with the same partition key (siblings.sql).
create function fn.yield_to_siblings(p_visit fn.visit, f fn.flow, l sluice.lanes) returns fn.visit
language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(p_visit.now_us);
  is_paced boolean := (p_visit.gate).starts_at is not null;
begin
  for nth in 1 .. cardinality(p_visit.windows) loop
    continue when not is_paced and ((p_visit.windows[nth].state).full_until > v_now) is not true;
    p_visit.windows[nth] := fn.leave_room_to_siblings(
      p_visit.windows[nth], p_visit.windows, f, l, is_paced, p_visit.now_us);
    if p_visit.windows[nth].has_woken then p_visit.retry_at := v_now; end if;
  end loop;
  return p_visit;
end $$;

-- The visit with its windows as the taken jobs have left them. Its gate closes if they lack room for the next job.
-- p_shared: how many windows of all lanes come first in p_taken.
create function fn.charge_visit(p_visit fn.visit, t fn.turn, p_taken fn.lane_result, p_shared int) returns fn.visit
language plpgsql as $$
declare
  own fn.held_window[] := p_taken.windows[p_shared + 1:];
  next_costs bigint[] := p_taken.next_costs[p_shared + 1:];
begin
  for nth in 1 .. cardinality(own) loop
    exit when p_taken.picks = '{}';
    own[nth] := fn.advance_among_siblings(own[nth], t.flow, p_taken.costs[p_shared + nth]);
  end loop;
  if next_costs is not null and p_taken.left_tickets = 0 and p_taken.can_book is not true then
    p_visit.gate := (fn.wait_for_room(own, next_costs, p_visit.now_us, (t.member).beat)).gate;
    own := fn.note_full(own, next_costs, p_visit.now_us);
  end if;
  p_visit.windows := own;
  return p_visit;
end $$;

create function fn.close_visited_lane(t fn.turn, l sluice.lanes, p_visit fn.visit, p_taken fn.lane_result)
returns void language plpgsql as $$
declare
  gate fn.gate := p_visit.gate;
  v_time float8 := l.virtual_time + p_taken.virtual_cost;
begin
  -- Another transaction is changing the jobs of the lane (wake.sql).
  if l.id <> all (t.closable) then
    gate.opens_at := least(gate.opens_at, fn.recheck_after_waker(gate, fn.at_us(p_visit.now_us)));
  end if;
  -- A lane that is held back keeps its lag, up to two capacities.
  if p_taken.is_held_back then
    v_time := greatest(v_time, fn.back_time(l.group_id, l.tenant) - 2 * fn.lane_time_unit(t.windows));
  end if;
  perform fn.close_lane(l.id, gate, v_time);
end $$;
