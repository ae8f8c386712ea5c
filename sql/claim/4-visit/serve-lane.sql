-- Takes jobs from one lane during a claim.
-- The caller, fn.serve_flow, has checked the rules that all accounts share. This file adds the lane's own rules, such
-- as its FIFO order, its OAuth token and the rate limits that count each account (partition key) separately.
--
-- Suppose that each account may make 10 calls a minute, and this one has made 8. fn.serve_lane takes two jobs, and
-- stores 10 in the limit's window. It then closes the lane, so that claims skip it until the limit has room. Other
-- accounts go on.
--
-- fn.serve_lane is the entry. Its helpers follow in the order of its three steps.

-- Returns the jobs that it has taken from p_lane, whose row the caller has locked.
-- - p_visit: the caller's pass over one tenant's lanes. Its `member` describes their queue and upstream. Its `gate` is
--   the verdict of the rules so far: `opens_at` forbids calls until then, and `starts_at` spaces them evenly from then
--   on.
-- - p_shared: the windows that all accounts share. They are charged here, but stored later.
-- - p_allowance: the most jobs and bytes that this lane may take.
create function fn.serve_lane(
  p_visit fn.visit, p_lane sluice.lanes, p_shared fn.locked_window[], p_allowance fn.allowance
) returns fn.lane_result language plpgsql as $$
declare
  judged fn.judged_lane := fn.new_judged_lane(gate => p_visit.gate, windows => '{}', now_us => p_visit.now_us);
  taken fn.lane_result;
  run_size int;
  v_stamp text;
begin
  -- 1. Check the lane's own rules. Two special cases come first, and usually neither applies.
  if p_visit.longer_permits is not null then
    p_visit := fn.with_longer_permit(p_visit, p_lane);
    p_shared := fn.with_permit(p_shared, (p_visit.gate).permit_ms);
    judged.gate := p_visit.gate;
  end if;
  -- Only if other lanes send one call at a time (`waiters`): leave them their part of the quota (spaced-lanes.sql).
  for nth in 1 .. cardinality(p_shared) loop
    continue when p_shared[nth].waiters is null;
    p_shared[nth] := fn.keep_room(p_shared[nth], p_visit.flow, p_lane, fn.lane_time_unit(p_shared), p_visit.now_us);
  end loop;
  if (p_visit.member).has_lane_gates then judged := fn.judge_own_gates(p_visit, p_lane); end if;
  if (judged.gate).busy then
    taken := fn.nothing_taken(p_shared);
    taken.busy := true;
    return taken;
  end if;

  -- 2. Take jobs if the gate is open, and charge them to the windows.
  if (judged.gate).opens_at is not null then
    taken := fn.nothing_taken(p_shared);
  else
    if judged.windows <> '{}' then judged := fn.yield_to_siblings(judged, p_visit.flow, p_lane); end if;
    -- Only for a FIFO lane: its next jobs may come along, and share the slot of the first (fifo-run.sql).
    if (p_visit.member).lane_group.fifo and p_visit.runs ? p_lane.id::text then
      run_size := fn.size_of_run(p_visit, p_lane, judged);
      if run_size > 1 then
        v_stamp := fn.run_stamp((p_visit.member).lane_group, p_lane, fn.at_us(judged.now_us));
      end if;
      if v_stamp is not null then
        judged.gate.calls := run_size;
        p_allowance.jobs := run_size;
        p_allowance.bookings := 1;
      end if;
    end if;
    taken := fn.take(p_lane, judged.gate, p_shared || judged.windows, p_allowance, p_visit.now_us);
    taken.run_stamp := v_stamp;
    if (judged.gate).starts_at is not null and taken.picks <> '{}' then
      perform fn.charge_paces(
        p_visit.member, p_lane, taken.picks[cardinality(taken.picks)].starts_at, fn.at_us(judged.now_us));
    end if;
    if judged.windows <> '{}' then
      judged := fn.charge_own_windows(judged, p_visit, taken, cardinality(p_shared));
      taken.windows := taken.windows[:cardinality(p_shared)];
      taken.retry_at := least(taken.retry_at, judged.retry_at);
    end if;
  end if;

  -- 3. Store the lane's own windows, and close the lane if its next job must wait.
  for nth in 1 .. cardinality(judged.windows) loop
    continue when judged.windows[nth].is_changed is not true;
    perform fn.store_window(judged.windows[nth].state, judged.windows[nth].is_new);
  end loop;
  if (judged.gate).opens_at is not null then
    taken.is_closed := true;
    taken.is_spaced := fn.is_spacing((judged.gate).closed_by);
    perform fn.close_judged_lane(p_visit, p_lane, judged, taken);
  end if;
  return taken;
end $$;

-- Only for a slow worker. A claimed call must be sent within its permit. If the worker was too slow for that, it asks
-- for more milliseconds, by lane (`lanes`) or by queue and upstream (`groups`). This applies the larger request to `v`.
-- If one of the lane's limits is a token bucket, the requests under `buckets` count instead.
create function fn.with_longer_permit(v fn.visit, l sluice.lanes) returns fn.visit language plpgsql as $$
declare
  rules sluice.rate_limits[] := fn.partition_rules(v.member, l, (v.flow).is_live);
  asked jsonb := v.longer_permits;
  wanted_ms float8;
begin
  for nth in 1 .. cardinality(v.windows) loop
    rules := rules || v.windows[nth].rule;
  end loop;
  for nth in 1 .. cardinality(rules) loop
    continue when rules[nth].algorithm <> 'token_bucket' or rules[nth]."limit" is null;
    asked := v.longer_permits -> 'buckets';
  end loop;
  wanted_ms := greatest((asked -> 'groups' -> l.group_id::text)::float8, (asked -> 'lanes' -> l.id::text)::float8);
  if wanted_ms > v.wanted_permit_ms then
    v.wanted_permit_ms := wanted_ms;
    v.gate.permit_ms := (fn.judge_windows(v.windows, v.now_us, wanted_ms)).permit_ms;
  end if;
  return v;
end $$;

create function fn.nothing_taken(p_windows fn.locked_window[]) returns fn.lane_result language sql immutable as $$
  select fn.new_lane_result(
    picks => '{}', costs => '{}', windows => p_windows, virtual_cost => 0, bytes => 0, is_drained => false,
    is_closed => false, tracks_in_flight => false, busy => false, is_spaced => false, left_tickets => 0)
$$;

-- Locks the windows of the lane's account, and adds the verdicts of the lane's own rules to `v.gate`.
create function fn.judge_own_gates(v fn.visit, l sluice.lanes) returns fn.judged_lane language plpgsql as $$
declare
  own fn.locked_window[] := fn.try_lock_windows(
    fn.partition_rules(v.member, l, (v.flow).is_live), l.partition_key, null);
  v_now_us bigint := greatest(v.now_us, fn.clock_us());
  gate fn.gate;
begin
  -- Another transaction has locked one of the windows, so the lane is `busy`, and gives no jobs this time.
  if own is null then return fn.new_judged_lane(gate => fn.busy_gate(), windows => null); end if;
  own := fn.count_in_flight(fn.roll_windows(own, v_now_us));
  gate := fn.both(v.gate, fn.judge_windows(own, v_now_us, v.wanted_permit_ms));
  gate := fn.both(gate, fn.judge_lane(v.member, l, (v.flow).is_live, fn.at_us(v_now_us), v.wanted_permit_ms));
  own := fn.with_permit(own, gate.permit_ms);
  if (v.member).has_tokens and gate.opens_at is null then
    gate := fn.both(gate, fn.judge_token((v.member).lane_group, l, fn.at_us(v_now_us)));
  end if;
  return fn.new_judged_lane(gate => gate, windows => own, now_us => v_now_us);
end $$;

-- Other queues or tenants may have sibling lanes with the same partition key, which charge the same windows. If a
-- window is full or calls are evenly spaced, this leaves the siblings their share (siblings.sql).
create function fn.yield_to_siblings(p_judged fn.judged_lane, f fn.flow, l sluice.lanes) returns fn.judged_lane
language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(p_judged.now_us);
  is_paced boolean := (p_judged.gate).starts_at is not null;
begin
  for nth in 1 .. cardinality(p_judged.windows) loop
    continue when not is_paced and ((p_judged.windows[nth].state).full_until > v_now) is not true;
    p_judged.windows[nth] := fn.leave_room_to_siblings(
      p_judged.windows[nth], p_judged.windows, f, l, is_paced, p_judged.now_us);
    if p_judged.windows[nth].has_woken then p_judged.retry_at := v_now; end if;
  end loop;
  return p_judged;
end $$;

-- Copies the charges of the taken jobs into the lane's own windows, and closes its gate if the next job does not fit.
-- p_shared: how many shared windows come first in p_taken.
create function fn.charge_own_windows(p_judged fn.judged_lane, v fn.visit, p_taken fn.lane_result, p_shared int)
returns fn.judged_lane language plpgsql as $$
declare
  own fn.locked_window[] := p_taken.windows[p_shared + 1:];
  next_costs bigint[] := p_taken.next_costs[p_shared + 1:];
begin
  for nth in 1 .. cardinality(own) loop
    exit when p_taken.picks = '{}';
    if cardinality(own[nth].rivals) > 1 then  -- the lane has siblings, so record its usage for the fair order
      own[nth].state.turns := fn.advance_flow(
        (own[nth].state).turns, v.flow, own[nth].rivals,
        p_taken.costs[p_shared + nth]::float8 / fn.fair_capacity(own[nth].rule));
    end if;
  end loop;
  -- If a job is left (`next_costs`), the gate closes until that job fits. There are two exceptions: the quota is kept
  -- for gateway calls that wait at another worker (`left_tickets`), or this claim can still lease the job for a later
  -- start (`can_book`).
  if next_costs is not null and p_taken.left_tickets = 0 and p_taken.can_book is not true then
    p_judged.gate := (fn.wait_for_room(own, next_costs, p_judged.now_us, (v.member).beat)).gate;
    own := fn.note_full(own, next_costs, p_judged.now_us);
  end if;
  p_judged.windows := own;
  return p_judged;
end $$;

-- Stores until when claims skip the lane, and its usage so far (`virtual_time`). The lane with the lowest goes first.
create function fn.close_judged_lane(v fn.visit, l sluice.lanes, p_judged fn.judged_lane, p_taken fn.lane_result)
returns void language plpgsql as $$
declare
  gate fn.gate := p_judged.gate;
  v_time float8 := l.virtual_time + p_taken.virtual_cost;
begin
  -- Another transaction is changing the lane's jobs, so close it only briefly (sql/lanes/wake.sql).
  if l.id <> all (v.closable) then
    gate.opens_at := least(gate.opens_at, fn.recheck_after_waker(gate, fn.at_us(p_judged.now_us)));
  end if;
  -- A lane that waits for its FIFO order, its spacing or a test call (`probing`) keeps its low usage when it reopens.
  -- After a long wait, it would go first for a long time, so bound how far it falls behind. Only if accounts have their
  -- own hosts, fn.advance_lane applies the bound for `probing` instead.
  if p_taken.is_spaced or gate.closed_by = 'probing' and not (v.member).has_hosts then
    v_time := greatest(v_time, fn.earliest_time(l, v.windows));
  end if;
  perform fn.close_lane(l.id, gate, v_time);
end $$;

-- The lowest virtual time that a lane may have: the highest among its tenant's lanes, less two windows' worth of calls.
-- So a lane that has waited may catch up, but only by that much.
create function fn.earliest_time(l sluice.lanes, p_windows fn.locked_window[]) returns float8 language sql stable as $$
  select fn.back_time(l.group_id, l.tenant) - 2 * fn.lane_time_unit(p_windows)
$$;
