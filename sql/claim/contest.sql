-- A contest gives slots to the flows of one group (turn.sql). If a window of the group lacks room, all groups that wait for
-- this window take part, so the turn belongs to the window. The same holds for the groups that share a pace.
--
-- Flows are served in turn. A flow whose next job does not fit saves room for that job (saved-room.sql), and the later flows
-- get only the rest. Nothing about this is stored: each contest derives it again, so a cancelled job leaves nothing behind.

-- p_starts: the slots on offer. p_has_others: other groups are due too.
create function fn.run_contest(p_claim fn.claim_state, p_group int, p_starts int, p_has_others boolean) returns fn.claim_state
language plpgsql as $$
declare
  -- Turns that take no job leave this many lanes of the claim to the other flows.
  k_spared_lanes constant int := 80;
  v_contest fn.contest := fn.open_contest(p_claim, p_group, p_has_others);
  v_now timestamptz := fn.at_us(v_contest.now_us);
  active int := cardinality(v_contest.flows);
  quantum int := ceil((p_starts + fn.count_of(p_claim.prefetch, p_group))::float8 / greatest(1, active));
  nth int;
  v_flow fn.flow;
  v_member fn.member;
  v_result fn.flow_result;
  starts int;
  jobs int;
  is_live boolean;
  only_live boolean := false;
begin
  p_claim.busy := p_claim.busy or v_contest.busy;
  p_claim.finished := p_claim.finished || v_contest.left_out;
  while active > 0 and p_claim.bytes > 0 and p_claim.lanes_left > 0 loop
    nth := case when cardinality(v_contest.flows) = 1 and not only_live then 1 else fn.next_flow(v_contest.flows, v_contest.turns, only_live) end;
    exit when nth is null;
    v_flow := v_contest.flows[nth];
    v_member := v_contest.members[v_flow.member];
    is_live := fn.is_live(v_flow.tenant);
    -- Tickets get their turn without a slot too, so that room is left for the tickets of other workers.
    starts := case when is_live then greatest(1, p_claim.live_slots) else least(p_starts, fn.slots_open_to(p_claim, v_member.lane_group)) end;
    jobs := starts + case when is_live or v_member.tracks_in_flight or v_member.is_paced
        or starts + fn.count_of(p_claim.used, v_flow.group_id) = 0 then 0
                          else fn.count_of(p_claim.prefetch, v_flow.group_id) end;
    -- The flow keeps its turn until the next offer. Live calls do not wait for that, because they have slots of their own.
    if jobs = 0 and p_starts = 0 then
      exit when p_claim.live_slots = 0;
      only_live := true;
      continue;
    end if;
    if jobs = 0 then
      p_claim.needs_slots := true;
      v_contest.flows[nth].is_active := false;
      active := active - 1;
      continue;
    end if;

    v_result := fn.serve_flow(v_member, v_flow, fn.windows_of(v_contest.windows, v_member.lane_group, active),
                       case when active = 1 then jobs else least(jobs, greatest(1, quantum)) end, starts, p_claim, v_contest.now_us);
    p_claim.busy := p_claim.busy or v_result.busy;
    p_claim.retry_at := least(p_claim.retry_at, v_result.retry_at);
    starts := least(starts, cardinality(v_result.picks));
    if v_result.picks <> '{}' then
      p_claim.leases := p_claim.leases || fn.lease(p_claim.worker_id, p_claim.claim_id, v_flow.group_id, v_result.picks,
          v_result.tracks_in_flight, starts, v_now);
    end if;
    -- Lanes that an intake is filling stay open, and the next turn would find the same ones.
    if v_result.emptied <> '{}' and fn.close_empty_lanes(v_result.emptied, v_now) = 0 and v_result.picks = '{}' then
        v_result.has_more := false; end if;
    p_claim.lanes_left := p_claim.lanes_left - greatest(1, v_result.visited);
    if v_result.picks = '{}' and p_claim.lanes_left < k_spared_lanes then
      if v_result.has_more then
        p_claim.has_more := true;
        v_result.has_more := false;
      elsif (v_result.gate).closed_by <> 'rest' or v_result.retry_at > v_now then
        -- The later flows of the group wait with this one. Otherwise, each claim would end before it has judged them all.
        for v_index in 1 .. cardinality(v_contest.flows) loop
          continue when v_index = nth or v_contest.flows[v_index].member <> v_flow.member or not v_contest.flows[v_index].is_active;
          v_contest.flows[v_index].is_active := false;
          v_contest.flows[v_index].gate := v_result.gate;
          active := active - 1;
        end loop;
        p_claim.lanes_left := p_claim.lanes_left + least(4, greatest(1, v_result.visited));
      end if;
    end if;
    v_contest := fn.record_turn(v_contest, nth, v_result);
    if not v_result.has_more then active := active - 1; end if;
    p_claim.lanes := v_result.lanes;
    p_claim.needs_slots := p_claim.needs_slots or v_result.needs_slots is true;
    p_claim.bytes := p_claim.bytes - v_result.bytes;
    if is_live then
      p_claim.live_slots := p_claim.live_slots - starts;
      -- The next paced start is for the ticket of another worker.
      exit when v_result.left_tickets > 0 and v_member.is_paced;
      continue;
    end if;
    p_claim.free := p_claim.free - starts;
    p_starts := p_starts - starts;
    p_claim.used := p_claim.used || jsonb_build_object(v_flow.group_id, fn.count_of(p_claim.used, v_flow.group_id) + starts);
    p_claim.prefetch := p_claim.prefetch || jsonb_build_object(v_flow.group_id, fn.count_of(p_claim.prefetch,
        v_flow.group_id) + starts - cardinality(v_result.picks));
  end loop;
  return fn.close_contest(p_claim, v_contest);
end $$;

-- Locks the group, its rivals and their windows, and finds their flows. The clock is read after the locks, so each admission
-- is later than all that are counted.
create function fn.open_contest(p_claim fn.claim_state, p_group int, p_has_others boolean) returns fn.contest language plpgsql as $$
declare
  v_contest fn.contest;
  groups int[] := array[p_group];
  names text[] := '{}';
  v_member fn.member;
  held fn.held_window[];
  locked int[] := '{}';
  rival sluice.lane_groups;
begin
  v_contest := fn.new_contest(members => '{}', windows => '{}', flows => '{}', turns => '{}', left_out => '{}', busy => false);
  for nth in 1 .. fn.max_groups() loop
    exit when nth > cardinality(groups);
    v_member := fn.hold_group(groups[nth]);
    held := case when v_member.weight is not null and not (v_member.gate).busy and (v_member.gate).opens_at is null
                 then fn.hold_windows(fn.rules_of((v_member.lane_group).shared_limits || (v_member.lane_group).process_limits, names),
                     '', p_claim.memory) end;
    if held is null then
      if (v_member.gate).opens_at is null then locked := locked || groups[nth]; else perform fn.close_group(groups[nth], v_member.gate); end if;
      v_contest.left_out := v_contest.left_out || groups[nth];
      continue;
    end if;
    if p_has_others and nth = 1 and held <> '{}' then held := fn.expect_full(held, v_member, p_claim.size); end if;
    for v_index in 1 .. cardinality(held) loop
      names := names || (held[v_index].rule).name::text;
      if (held[v_index].state).full_until > fn.at_us(fn.clock_us()) then
        groups := groups || fn.rivals_among(fn.groups_under(array[(held[v_index].rule).name::text]), groups);
      end if;
    end loop;
    if v_member.is_paced then
      groups := groups || fn.rivals_among(array(select g.id from sluice.lane_groups g where g.upstream = (v_member.lane_group).upstream), groups);
    end if;
    v_contest.members := v_contest.members || v_member;
    v_contest.windows := v_contest.windows || held;
  end loop;
  v_contest.now_us := fn.clock_us();
  v_contest.windows := fn.roll_windows(v_contest.windows, v_contest.now_us);
  v_contest.busy := locked <> '{}';
  if v_contest.busy and v_contest.windows <> '{}' then
    for rival in select * from sluice.lane_groups x where x.id = any (locked) loop
      v_contest.windows := fn.add_waiters(v_contest.windows, rival.shared_limits || rival.process_limits, rival,
                                  fn.held_back_lanes(rival.id) || fn.front_lanes(rival.id, fn.open_tenants(rival)), fn.at_us(v_contest.now_us));
    end loop;
  end if;
  return fn.find_flows(v_contest, p_claim.memory);
end $$;

-- The other groups among these that are due, wait for room or are held back. The one that was served least recently is first.
create function fn.rivals_among(p_groups int[], p_known int[]) returns int[] language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  return array(select g.id from (select * from sluice.lane_groups x where x.id = any (p_groups) and x.id <> all (p_known) offset 0) g
                where g.opens_at <= v_now or g.opens_at < 'infinity' and (g.closed_by = any (fn.waits_for_room() || array['pace'])
                                                                          or g.closed_by = 'rest' and fn.held_back_lanes(g.id) <> '{}')
                order by g.served_at, g.id limit fn.max_groups());
end $$;

create function fn.find_flows(p_contest fn.contest, p_memory jsonb) returns fn.contest language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(p_contest.now_us);
  v_group sluice.lane_groups;
  windows fn.held_window[];
  tenants text[];
  contested text[];
  is_full boolean;
begin
  if cardinality(p_contest.members) > 1 then
    p_contest.members := array(select m from unnest(p_contest.members) m order by (m.lane_group).served_at, (m.lane_group).id);
  end if;
  for nth in 1 .. cardinality(p_contest.members) loop
    v_group := p_contest.members[nth].lane_group;
    windows := fn.windows_of(p_contest.windows, v_group, 1);
    is_full := windows <> '{}' and exists (select from unnest(windows) w where (w.state).full_until > v_now);
    -- Before the lanes are read, so that the group can be closed afterwards without missing a new job (wake.sql).
    if windows <> '{}' or (p_contest.members[nth].gate).tracks_in_flight then
      p_contest.members[nth].may_close := fn.try_lock_group(v_group.id);
    end if;
    perform fn.open_due_lanes(v_group.id, v_now);
    tenants := fn.open_tenants(v_group);
    contested := case when is_full or cardinality(tenants) > 1 or cardinality(p_contest.members) > 1
                      then fn.contested_windows(p_contest.members[nth], windows, v_now) else '{}' end;
    for nth_tenant in 1 .. cardinality(tenants) loop
      p_contest.flows := p_contest.flows || fn.new_flow(group_id => v_group.id, tenant => tenants[nth_tenant],
          weight => p_contest.members[nth].weight, member => nth, contested => contested, is_active => true, was_served => false);
    end loop;
    if contested = '{}' then continue; end if;
    if windows <> '{}' and fn.may_hold_back(p_contest.members[nth]) then
      p_contest.windows := fn.add_waiters(p_contest.windows, contested, v_group, fn.held_back_lanes(v_group.id), v_now);
    end if;
    p_contest.turns := p_contest.turns || (select jsonb_object_agg(n, coalesce((select (w.state).turns from unnest(windows) w where
        (w.rule).name = n),
                                                               p_memory -> 'groups' -> n, '{}')) from unnest(contested) n);
  end loop;
  p_contest.windows := fn.count_in_flight(p_contest.windows);
  return p_contest;
end $$;

-- The windows of a group. With several flows, each gets a budget, so that no turn takes much of the capacity.
create function fn.windows_of(p_windows fn.held_window[], g sluice.lane_groups, p_flows int) returns fn.held_window[]
language plpgsql immutable as $$
declare
  windows fn.held_window[] := '{}';
  h fn.held_window;
begin
  foreach h in array p_windows loop
    continue when (h.rule).name <> all (g.shared_limits || g.process_limits);
    h.budget := case when p_flows > 1 then fn.turn_capacity(h.rule) / (4 * p_flows) end;
    windows := windows || h;
  end loop;
  return windows;
end $$;

-- Takes over the windows as a turn has left them, and moves the flow back by what it took.
create function fn.record_turn(p_contest fn.contest, p_nth int, p_result fn.flow_result) returns fn.contest language plpgsql stable as $$
declare
  v_flow fn.flow := p_contest.flows[p_nth];
  name text;
  share float8;
  rivals fn.flow[];
  v_window fn.held_window;
begin
  v_flow.is_active := p_result.has_more;
  v_flow.was_served := v_flow.was_served or p_result.picks <> '{}';
  v_flow.gate := p_result.gate;
  p_contest.flows[p_nth] := v_flow;
  foreach name in array v_flow.contested loop
    exit when p_result.picks = '{}';
    share := cardinality(p_result.picks)::float8 / fn.nominal_capacity();
    rivals := array(select x from unnest(p_contest.flows) x where name = any (x.contested));
    for nth in 1 .. cardinality(p_result.windows) loop
      continue when (p_result.windows[nth].rule).name <> name;
      share := p_result.costs[nth]::float8 / fn.turn_capacity(p_result.windows[nth].rule);
      if p_result.windows[nth].waiters is not null then rivals := rivals || array(select w.flow from
          unnest(p_result.windows[nth].waiters) w); end if;
    end loop;
    p_contest.turns := p_contest.turns || jsonb_build_object(name, fn.charge_turn(p_contest.turns -> name, v_flow, rivals, share));
  end loop;
  foreach v_window in array p_result.windows loop
    v_window.kept := 0;
    if p_result.picks <> '{}' and (v_window.rule).name = any (v_flow.contested) then
        v_window.state.turns := p_contest.turns -> (v_window.rule).name::text; end if;
    for other in 1 .. cardinality(p_contest.windows) loop
      if (p_contest.windows[other].rule).name = (v_window.rule).name then p_contest.windows[other] := v_window; end if;
    end loop;
  end loop;
  return p_contest;
end $$;

-- Stores the windows and the turns, and closes the groups in which no flow can go on.
create function fn.close_contest(p_claim fn.claim_state, p_contest fn.contest) returns fn.claim_state language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(p_contest.now_us);
  v_window fn.held_window;
  v_group sluice.lane_groups;
  v_flow fn.flow;
  gate fn.gate;
  flows int;
  goes_on boolean;
  stays_open boolean;
  was_served boolean;
  last_tenant text;
  lane_opens timestamptz;
begin
  foreach v_window in array p_contest.windows loop
    if (v_window.rule).scope = 'process' then p_claim.memory := fn.keep_bucket(p_claim.memory, v_window);
    elsif v_window.is_changed then perform fn.store_window(v_window.state, v_window.is_new); end if;
  end loop;
  for nth in 1 .. cardinality(p_contest.members) loop
    v_group := p_contest.members[nth].lane_group;
    gate := null;
    flows := 0;
    goes_on := false;
    stays_open := false;
    was_served := false;
    last_tenant := null;
    foreach v_flow in array p_contest.flows loop
      continue when v_flow.member <> nth;
      flows := flows + 1;
      -- The next contest begins with the first tenant that has not had its turn.
      if v_flow.was_served and (flows = 1 or last_tenant is not null and was_served) then last_tenant := v_flow.tenant; end if;
      was_served := v_flow.was_served;
      goes_on := goes_on or v_flow.is_active;
      stays_open := stays_open or (v_flow.gate).opens_at is null;
      if gate.opens_at is null or (v_flow.gate).opens_at < gate.opens_at then gate := v_flow.gate; end if;
    end loop;
    p_claim.memory := jsonb_set(p_claim.memory, '{groups}', jsonb_strip_nulls(
                  coalesce(p_claim.memory -> 'groups', '{}') || jsonb_build_object(fn.own_turns(p_contest.members[nth]),
                      p_contest.turns -> fn.own_turns(p_contest.members[nth]))));
    if p_contest.turns <> '{}' and exists (select from unnest(p_contest.flows) x where x.member = nth and x.was_served) then
      perform fn.note_served(v_group.id, case when flows > 1 then coalesce(last_tenant, v_group.last_tenant) else '' end, v_now);
    end if;
    lane_opens := fn.next_lane_opens(v_group.id);
    if not goes_on then
      p_claim.finished := p_claim.finished || v_group.id;
      -- The group may have more tenants than the contest has seen.
      if flows = fn.max_groups() and exists (select from unnest(p_contest.flows) x where x.member = nth and x.was_served) then
          p_claim.has_more := true; end if;
    end if;
    if goes_on or stays_open then
      p_claim.retry_at := least(p_claim.retry_at, lane_opens, gate.opens_at);
      -- The flows of a rival can wait for a slot, or for a bucket of this worker.
      if v_group.opens_at > v_now then perform fn.wake_groups(array[v_group.id]); end if;
      if goes_on then p_claim.needs_slots := true; end if;
    elsif gate.closed_by is null or gate.closed_by = 'rest' then
      if not fn.rest_group(v_group.id) then p_claim.retry_at := least(p_claim.retry_at, fn.recheck_at(v_now)); end if;
      p_claim.retry_at := least(p_claim.retry_at, lane_opens);
      p_claim.has_more := p_claim.has_more or flows = fn.max_groups();
    else
      gate.opens_at := least(gate.opens_at, lane_opens, case when not p_contest.members[nth].may_close then
          fn.recheck_after_waker(gate, v_now) end);
      perform fn.close_group(v_group.id, gate);
      p_claim.retry_at := least(p_claim.retry_at, gate.opens_at);
    end if;
  end loop;
  return p_claim;
end $$;

create function fn.note_served(p_group int, p_last_tenant text, p_now timestamptz) returns void language plpgsql as $$
begin
  update sluice.lane_groups x set served_at = p_now, last_tenant = p_last_tenant, opens_at = least(x.opens_at, p_now)
   where x.id = (select g.id from sluice.lane_groups g where g.id = p_group for no key update skip locked);
end $$;
