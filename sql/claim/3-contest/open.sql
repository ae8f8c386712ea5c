-- Finds and locks everything that competes for a rate limit, before a claim divides that limit (fn.run_contest).
--
-- Suppose that a worker is about to take jobs from the queue `mail`. Its rate limit is full, and the queue `reports`
-- waits for the same limit. If `mail` were served alone, it would take each call that becomes free. So this file locks
-- the limit's window, adds `reports` as a rival, and lists the tenants of both with their past usage.
--
-- fn.open_contest is the entry. It collects the rivals with fn.rivals_among, and then their tenants with fn.find_flows.

-- The contest's `members` are p_group and its rivals, as far as they can be locked and may send. p_has_others: the
-- claim has found other groups with due jobs too.
create function fn.open_contest(p_claim fn.claim_state, p_group int, p_has_others boolean) returns fn.contest
language plpgsql as $$
declare
  v_contest fn.contest;
  groups int[] := array[p_group];
  locked_limits text[] := '{}';
  v_member fn.contender;
  limits text[];
  new_windows fn.locked_window[];
  busy_groups int[] := '{}';
  rival sluice.lane_groups;
begin
  v_contest := fn.new_contest(
    members => '{}', windows => '{}', flows => '{}', times => '{}', left_out => '{}', busy => false);
  for nth in 1 .. fn.max_groups() loop
    exit when nth > cardinality(groups);  -- the loop appends the rivals that it finds
    v_member := fn.try_lock_member(groups[nth], p_claim.first_due);
    limits := (v_member.lane_group).shared_limits || (v_member.lane_group).process_limits;
    -- Lock the group's windows. Leave the group out (null) if another transaction holds one of its locks (no `weight`,
    -- or `busy`), or if all its calls must wait until `opens_at`, as during a pause.
    new_windows := case
      when v_member.weight is not null and not (v_member.gate).busy and (v_member.gate).opens_at is null
      then fn.try_lock_windows(fn.rules_of(limits, locked_limits), '', p_claim.memory) end;
    if new_windows is null then
      if (v_member.gate).opens_at is null then
        busy_groups := busy_groups || groups[nth];
      else
        perform fn.close_group(groups[nth], v_member.gate);
      end if;
      v_contest.left_out := v_contest.left_out || groups[nth];
      continue;
    end if;
    -- Other groups are due too, but they become rivals only under a full window. So treat a window as full if this
    -- group could fill it at once.
    if p_has_others and nth = 1 and new_windows <> '{}' then
      new_windows := fn.expect_full(new_windows, v_member, p_claim.size);
    end if;
    -- Under a full window, the other groups of that limit are rivals.
    for v_index in 1 .. cardinality(new_windows) loop
      locked_limits := locked_limits || (new_windows[v_index].rule).name::text;
      if (new_windows[v_index].state).full_until > fn.at_us(fn.clock_us()) then
        groups := groups || fn.rivals_among(fn.groups_under_rules(array[new_windows[v_index].rule]), groups);
      end if;
    end loop;
    -- If the upstream has a pace, its other groups are rivals too.
    if v_member.is_paced then
      groups := groups || fn.rivals_among(
        array(select g.id from sluice.lane_groups g where g.upstream = (v_member.lane_group).upstream), groups);
    end if;
    v_contest.members := v_contest.members || v_member;
    v_contest.windows := v_contest.windows || new_windows;
  end loop;
  -- The clock is read after the locks, so that a new charge is later than every charge in the windows.
  v_contest.now_us := fn.clock_us();
  v_contest.windows := fn.roll_windows(v_contest.windows, v_contest.now_us);
  v_contest.busy := busy_groups <> '{}';
  -- A group that another transaction has locked must not lose its share. So the windows keep quota for its next jobs
  -- (spaced-lanes.sql).
  if v_contest.busy and v_contest.windows <> '{}' then
    for rival in select * from sluice.lane_groups x where x.id = any (busy_groups) loop
      v_contest.windows := fn.add_waiters(
        v_contest.windows, rival.shared_limits || rival.process_limits, rival,
        fn.spaced_lanes(rival.id) || fn.front_lanes(rival.id, fn.open_tenants(rival)), fn.at_us(v_contest.now_us));
    end loop;
  end if;
  v_contest := fn.find_flows(v_contest, p_claim);
  if not p_has_others and cardinality(groups) = 1 and cardinality(v_contest.flows) = 1 then
    v_contest.members[1].is_alone := true;
  end if;
  return v_contest;
end $$;

-- The groups among p_groups, other than p_known, that could use the limit: they are due, or wait only for quota, a pace
-- or a FIFO order. If all its lanes must wait (`rest`), the group counts only if one of them sends one call at a time
-- (spaced-lanes.sql).
create function fn.rivals_among(p_groups int[], p_known int[]) returns int[] language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  if p_groups <@ p_known then return '{}'; end if;
  return array(
    select g.id
      from (select * from sluice.lane_groups x where x.id = any (p_groups) and x.id <> all (p_known) offset 0) g
     where g.opens_at <= v_now
        or g.opens_at < 'infinity'
           and (g.closed_by = any (fn.waits_for_room() || array['pace'])
                or g.closed_by = 'rest' and fn.spaced_lanes(g.id) <> '{}')
     order by g.served_at, g.id limit fn.max_groups());
end $$;

-- Adds a flow for each tenant of each member. If flows must compete, it also loads their past usage from the windows'
-- column `turns` into `times`.
create function fn.find_flows(p_contest fn.contest, p_claim fn.claim_state) returns fn.contest language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(p_contest.now_us);
  v_group sluice.lane_groups;
  windows fn.locked_window[];
  tenants text[];
  owed text[];
  out_of_turn text[];
  contested text[];
  is_full boolean;
  lane_opens timestamptz;
  v_flow fn.flow;
begin
  if cardinality(p_contest.members) > 1 then
    p_contest.members := array(
      select m from unnest(p_contest.members) m order by (m.lane_group).served_at, (m.lane_group).id);
  end if;
  for nth in 1 .. cardinality(p_contest.members) loop
    v_group := p_contest.members[nth].lane_group;
    windows := fn.windows_of(p_contest.windows, v_group, 1);
    is_full := false;
    for nth_window in 1 .. cardinality(windows) loop
      is_full := is_full or (windows[nth_window].state).full_until > v_now;
    end loop;
    -- Lock the group before its lanes are read. No other transaction can then open a lane for a new job, so the claim
    -- can close the group afterwards without missing that job (wake.sql).
    if windows <> '{}' or (p_contest.members[nth].gate).tracks_in_flight then
      p_contest.members[nth].blocks_wakers := fn.try_lock_group(v_group.id);
    end if;
    lane_opens := fn.next_lane_opens(v_group.id);
    p_contest.members[nth].has_closed_lanes := lane_opens is not null;
    if lane_opens <= v_now then perform fn.open_due_lanes(v_group.id, v_now); end if;
    -- List the tenants that have jobs. If they must compete, `contested` names the windows whose usage orders them.
    tenants := fn.open_tenants(v_group);
    contested := case when is_full or cardinality(tenants) > 1 or cardinality(p_contest.members) > 1
                      then fn.contested_windows(p_contest.members[nth], windows, v_now) else '{}' end;
    -- The list has only the next tenants in turn. Add the tenants that have lost a turn. If the list is full, also add
    -- some whose slow calls have not used up their share of the slots (slow-lanes.sql).
    owed := case when contested <> '{}' then fn.tenants_owed_a_turn(v_group.id, v_now) else '{}' end;
    out_of_turn := owed;
    if cardinality(tenants) = fn.max_groups() then
      out_of_turn := owed || fn.tenants_with_share_left(p_claim, p_contest.members[nth]);
    end if;
    if not out_of_turn <@ tenants then
      tenants := tenants[:fn.max_groups() - cardinality(out_of_turn)];
      tenants := tenants || array(select distinct x from unnest(out_of_turn) x where x <> all (tenants));
    end if;
    -- Make a flow for each tenant.
    for nth_tenant in 1 .. cardinality(tenants) loop
      v_flow := fn.flow_of(v_group.id, tenants[nth_tenant], p_contest.members[nth].weight);
      v_flow.member := nth;
      v_flow.contested := contested;
      v_flow.is_active := true;
      v_flow.is_owed := tenants[nth_tenant] = any (owed);
      p_contest.flows := p_contest.flows || v_flow;
    end loop;
    continue when contested = '{}';  -- a lone flow with room needs no fair order
    -- Keep quota for lanes that send one call at a time (spaced-lanes.sql), and load the flows' past usage.
    if windows <> '{}' and fn.may_space_calls(p_contest.members[nth]) then
      p_contest.windows := fn.add_waiters(p_contest.windows, contested, v_group, fn.spaced_lanes(v_group.id), v_now);
    end if;
    p_contest.times := p_contest.times || (
      select jsonb_object_agg(n, coalesce(
               (select (w.state).turns from unnest(windows) w where (w.rule).name = n),
               p_claim.memory -> 'groups' -> n, '{}'))
        from unnest(contested) n);
  end loop;
  p_contest.windows := fn.count_in_flight(p_contest.windows);
  return p_contest;
end $$;

-- The tenants that go first because they have lost a turn: a worker has claimed a job, could not send it in time, and
-- has returned it (`missed_permits`). fn.return_turns has then moved the job's lane to the front of its flow. Only a
-- lane's first miss counts, and only until the lane has tried again.
create function fn.tenants_owed_a_turn(p_group int, p_now timestamptz) returns text[] language plpgsql as $$
begin
  return array(
    select l.tenant from sluice.missed_permits m join sluice.lanes l on l.id = any (array[m.lane_id])
     where m.group_id = p_group and m.last_at > p_now - interval '2 minutes' and m.first_at = m.last_at
       and l.closed_by is null and l.virtual_time <= fn.front_time(p_group, l.tenant)
       and not exists (select from sluice.running_jobs r where r.lane_id = l.id and r.admitted_at >= m.last_at)
     limit 4);
end $$;
