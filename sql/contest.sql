-- A contest gives slots to the flows of one group (turn.sql). If a window of the group lacks room, all groups that wait for
-- this window take part, so the turn belongs to the window. The same holds for the groups that share a pace.
--
-- Flows are served in turn. A flow whose next job does not fit saves room for that job (saved-room.sql), and the later flows
-- get only the rest. Nothing about this is stored: each contest derives it again, so a cancelled job leaves nothing behind.

-- p_starts: the slots on offer. p_has_others: other groups are due too.
create function fn.run_contest(c fn.claim_state, p_group int, p_starts int, p_has_others boolean) returns fn.claim_state
language plpgsql as $$
declare
  -- Turns that take no job leave this many lanes of the claim to the other flows.
  k_spared_lanes constant int := 80;
  k fn.contest := fn.open_contest(c, p_group, p_has_others);
  v_now timestamptz := fn.at_us(k.now_us);
  active int := cardinality(k.flows);
  quantum int := ceil((p_starts + fn.count_of(c.prefetch, p_group))::float8 / greatest(1, active));
  nth int;
  f fn.flow;
  m fn.member;
  r fn.flow_result;
  starts int;
  jobs int;
  is_live boolean;
  only_live boolean := false;
begin
  c.busy := c.busy or k.busy;
  c.finished := c.finished || k.left_out;
  while active > 0 and c.bytes > 0 and c.lanes_left > 0 loop
    nth := case when cardinality(k.flows) = 1 and not only_live then 1 else fn.next_flow(k.flows, k.turns, only_live) end;
    exit when nth is null;
    f := k.flows[nth];
    m := k.members[f.member];
    is_live := fn.is_live(f.tenant);
    -- Tickets get their turn without a slot too, so that room is left for the tickets of other workers.
    starts := case when is_live then greatest(1, c.live_slots) else least(p_starts, fn.slots_open_to(c, m.lane_group)) end;
    jobs := starts + case when is_live or m.tracks_in_flight or m.is_paced or starts + fn.count_of(c.used, f.group_id) = 0 then 0
                          else fn.count_of(c.prefetch, f.group_id) end;
    -- The flow keeps its turn until the next offer. Live calls do not wait for that, because they have slots of their own.
    if jobs = 0 and p_starts = 0 then
      exit when c.live_slots = 0;
      only_live := true;
      continue;
    end if;
    if jobs = 0 then
      c.needs_slots := true;
      k.flows[nth].is_active := false;
      active := active - 1;
      continue;
    end if;

    r := fn.serve_flow(m, f, fn.windows_of(k.windows, m.lane_group, active),
                       case when active = 1 then jobs else least(jobs, greatest(1, quantum)) end, c, k.now_us);
    c.busy := c.busy or r.busy;
    c.retry_at := least(c.retry_at, r.retry_at);
    starts := least(starts, cardinality(r.picks));
    if r.picks <> '{}' then
      c.leases := c.leases || fn.lease(c.worker_id, c.claim_id, f.group_id, r.picks, r.tracks_in_flight, starts, v_now);
    end if;
    -- Lanes that an intake is filling stay open, and the next turn would find the same ones.
    if r.emptied <> '{}' and fn.close_empty_lanes(r.emptied, v_now) = 0 and r.picks = '{}' then r.has_more := false; end if;
    c.lanes_left := c.lanes_left - greatest(1, r.visited);
    if r.picks = '{}' and c.lanes_left < k_spared_lanes then
      if r.has_more then
        c.has_more := true;
        r.has_more := false;
      elsif (r.gate).closed_by <> 'rest' or r.retry_at > v_now then
        -- The later flows of the group wait with this one. Otherwise, each claim would end before it has judged them all.
        for i in 1 .. cardinality(k.flows) loop
          continue when i = nth or k.flows[i].member <> f.member or not k.flows[i].is_active;
          k.flows[i].is_active := false;
          k.flows[i].gate := r.gate;
          active := active - 1;
        end loop;
        c.lanes_left := c.lanes_left + least(4, greatest(1, r.visited));
      end if;
    end if;
    k := fn.record_turn(k, nth, r);
    if not r.has_more then active := active - 1; end if;
    c.lanes := r.lanes;
    c.needs_slots := c.needs_slots or r.needs_slots is true;
    c.bytes := c.bytes - r.bytes;
    if is_live then
      c.live_slots := c.live_slots - starts;
      -- The next paced start is for the ticket of another worker.
      exit when r.left_tickets > 0 and m.is_paced;
      continue;
    end if;
    c.free := c.free - starts;
    p_starts := p_starts - starts;
    c.used := c.used || jsonb_build_object(f.group_id, fn.count_of(c.used, f.group_id) + starts);
    c.prefetch := c.prefetch || jsonb_build_object(f.group_id, fn.count_of(c.prefetch, f.group_id) + starts - cardinality(r.picks));
  end loop;
  return fn.close_contest(c, k);
end $$;

-- Locks the group, its rivals and their windows, and finds their flows. The clock is read after the locks, so each admission
-- is later than all that are counted.
create function fn.open_contest(c fn.claim_state, p_group int, p_has_others boolean) returns fn.contest language plpgsql as $$
declare
  k fn.contest;
  groups int[] := array[p_group];
  names text[] := '{}';
  m fn.member;
  held fn.held_window[];
  locked int[] := '{}';
  rival sluice.lane_groups;
begin
  k := row('{}', '{}', '{}', '{}', '{}', false, null);
  for nth in 1 .. fn.max_groups() loop
    exit when nth > cardinality(groups);
    m := fn.hold_group(groups[nth]);
    held := case when m.weight is not null and not (m.gate).busy and (m.gate).opens_at is null
                 then fn.hold_windows(fn.rules_of((m.lane_group).shared_limits || (m.lane_group).process_limits, names), '', c.memory) end;
    if held is null then
      if (m.gate).opens_at is null then locked := locked || groups[nth]; else perform fn.close_group(groups[nth], m.gate); end if;
      k.left_out := k.left_out || groups[nth];
      continue;
    end if;
    if p_has_others and nth = 1 and held <> '{}' then held := fn.expect_full(held, m, c.size); end if;
    for i in 1 .. cardinality(held) loop
      names := names || (held[i].rule).name::text;
      if (held[i].state).full_until > fn.at_us(fn.clock_us()) then
        groups := groups || fn.rivals_among(fn.groups_under(array[(held[i].rule).name::text]), groups);
      end if;
    end loop;
    if m.is_paced then
      groups := groups || fn.rivals_among(array(select g.id from sluice.lane_groups g where g.upstream = (m.lane_group).upstream), groups);
    end if;
    k.members := k.members || m;
    k.windows := k.windows || held;
  end loop;
  k.now_us := fn.clock_us();
  k.windows := fn.roll_windows(k.windows, k.now_us);
  k.busy := locked <> '{}';
  if k.busy and k.windows <> '{}' then
    for rival in select * from sluice.lane_groups x where x.id = any (locked) loop
      k.windows := fn.add_waiters(k.windows, rival.shared_limits || rival.process_limits, rival,
                                  fn.held_back_lanes(rival.id) || fn.front_lanes(rival.id, fn.open_tenants(rival)), fn.at_us(k.now_us));
    end loop;
  end if;
  return fn.find_flows(k, c.memory);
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

create function fn.find_flows(k fn.contest, p_memory jsonb) returns fn.contest language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(k.now_us);
  g sluice.lane_groups;
  windows fn.held_window[];
  tenants text[];
  contested text[];
  is_full boolean;
begin
  if cardinality(k.members) > 1 then
    k.members := array(select m from unnest(k.members) m order by (m.lane_group).served_at, (m.lane_group).id);
  end if;
  for i in 1 .. cardinality(k.members) loop
    g := k.members[i].lane_group;
    windows := fn.windows_of(k.windows, g, 1);
    is_full := windows <> '{}' and exists (select from unnest(windows) w where (w.state).full_until > v_now);
    -- Before the lanes are read, so that the group can be closed afterwards without missing a new job (wake.sql).
    if windows <> '{}' then k.members[i].may_close := fn.try_lock_group(g.id); end if;
    perform fn.open_due_lanes(g.id, v_now);
    tenants := fn.open_tenants(g);
    contested := case when is_full or cardinality(tenants) > 1 or cardinality(k.members) > 1
                      then fn.contested_windows(k.members[i], windows, v_now) else '{}' end;
    for t in 1 .. cardinality(tenants) loop
      k.flows := k.flows || row(g.id, tenants[t], k.members[i].weight, i, contested, true, false, null)::fn.flow;
    end loop;
    if contested = '{}' then continue; end if;
    if windows <> '{}' and fn.may_hold_back(k.members[i]) then
      k.windows := fn.add_waiters(k.windows, contested, g, fn.held_back_lanes(g.id), v_now);
    end if;
    k.turns := k.turns || (select jsonb_object_agg(n, coalesce((select (w.state).turns from unnest(windows) w where (w.rule).name = n),
                                                               p_memory -> 'groups' -> n, '{}')) from unnest(contested) n);
  end loop;
  k.windows := fn.count_in_flight(k.windows);
  return k;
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
create function fn.record_turn(k fn.contest, p_nth int, r fn.flow_result) returns fn.contest language plpgsql stable as $$
declare
  f fn.flow := k.flows[p_nth];
  name text;
  share float8;
  rivals fn.flow[];
  h fn.held_window;
begin
  f.is_active := r.has_more;
  f.was_served := f.was_served or r.picks <> '{}';
  f.gate := r.gate;
  k.flows[p_nth] := f;
  foreach name in array f.contested loop
    exit when r.picks = '{}';
    share := cardinality(r.picks)::float8 / fn.nominal_capacity();
    rivals := array(select x from unnest(k.flows) x where name = any (x.contested));
    for i in 1 .. cardinality(r.windows) loop
      continue when (r.windows[i].rule).name <> name;
      share := r.costs[i]::float8 / fn.turn_capacity(r.windows[i].rule);
      if r.windows[i].waiters is not null then rivals := rivals || array(select w.flow from unnest(r.windows[i].waiters) w); end if;
    end loop;
    k.turns := k.turns || jsonb_build_object(name, fn.charge_turn(k.turns -> name, f, rivals, share));
  end loop;
  foreach h in array r.windows loop
    h.kept := 0;
    if r.picks <> '{}' and (h.rule).name = any (f.contested) then h.state.turns := k.turns -> (h.rule).name::text; end if;
    for j in 1 .. cardinality(k.windows) loop
      if (k.windows[j].rule).name = (h.rule).name then k.windows[j] := h; end if;
    end loop;
  end loop;
  return k;
end $$;

-- Stores the windows and the turns, and closes the groups in which no flow can go on.
create function fn.close_contest(c fn.claim_state, k fn.contest) returns fn.claim_state language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(k.now_us);
  h fn.held_window;
  g sluice.lane_groups;
  f fn.flow;
  gate fn.gate;
  flows int;
  goes_on boolean;
  stays_open boolean;
  was_served boolean;
  last_tenant text;
  lane_opens timestamptz;
begin
  foreach h in array k.windows loop
    if (h.rule).scope = 'process' then c.memory := fn.keep_bucket(c.memory, h);
    elsif h.is_changed then perform fn.store_window(h.state, h.is_new); end if;
  end loop;
  for i in 1 .. cardinality(k.members) loop
    g := k.members[i].lane_group;
    gate := null;
    flows := 0;
    goes_on := false;
    stays_open := false;
    was_served := false;
    last_tenant := null;
    foreach f in array k.flows loop
      continue when f.member <> i;
      flows := flows + 1;
      -- The next contest begins with the first tenant that has not had its turn.
      if f.was_served and (flows = 1 or last_tenant is not null and was_served) then last_tenant := f.tenant; end if;
      was_served := f.was_served;
      goes_on := goes_on or f.is_active;
      stays_open := stays_open or (f.gate).opens_at is null;
      if gate.opens_at is null or (f.gate).opens_at < gate.opens_at then gate := f.gate; end if;
    end loop;
    c.memory := jsonb_set(c.memory, '{groups}', jsonb_strip_nulls(
                  coalesce(c.memory -> 'groups', '{}') || jsonb_build_object(fn.own_turns(k.members[i]), k.turns -> fn.own_turns(k.members[i]))));
    if k.turns <> '{}' and exists (select from unnest(k.flows) x where x.member = i and x.was_served) then
      perform fn.note_served(g.id, case when flows > 1 then coalesce(last_tenant, g.last_tenant) else '' end, v_now);
    end if;
    lane_opens := fn.next_lane_opens(g.id);
    if not goes_on then
      c.finished := c.finished || g.id;
      -- The group may have more tenants than the contest has seen.
      if flows = fn.max_groups() and exists (select from unnest(k.flows) x where x.member = i and x.was_served) then c.has_more := true; end if;
    end if;
    if goes_on or stays_open then
      c.retry_at := least(c.retry_at, lane_opens, gate.opens_at);
      -- The flows of a rival can wait for a slot, or for a bucket of this worker.
      if g.opens_at > v_now then perform fn.wake_groups(array[g.id]); end if;
      if goes_on then c.needs_slots := true; end if;
    elsif gate.closed_by is null or gate.closed_by = 'rest' then
      if not fn.rest_group(g.id) then c.retry_at := least(c.retry_at, fn.recheck_at(v_now)); end if;
      c.retry_at := least(c.retry_at, lane_opens);
      c.has_more := c.has_more or flows = fn.max_groups();
    else
      gate.opens_at := least(gate.opens_at, lane_opens, case when not k.members[i].may_close then fn.recheck_after_waker(gate, v_now) end);
      perform fn.close_group(g.id, gate);
      c.retry_at := least(c.retry_at, gate.opens_at);
    end if;
  end loop;
  return c;
end $$;

create function fn.note_served(p_group int, p_last_tenant text, p_now timestamptz) returns void language plpgsql as $$
begin
  update sluice.lane_groups x set served_at = p_now, last_tenant = p_last_tenant, opens_at = least(x.opens_at, p_now)
   where x.id = (select g.id from sluice.lane_groups g where g.id = p_group for no key update skip locked);
end $$;
