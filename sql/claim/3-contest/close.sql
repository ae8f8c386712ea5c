-- Writes the results of fn.run_contest, the loop in which a claim leases jobs under rate limits. It stores the windows,
-- and decides when claims should next read each group.
--
-- Suppose that the claim has used the last two calls of a limit of 100 a minute, and three jobs are left. This file
-- stores the count of 100, and closes the group: `closed_by` is `window`, and `opens_at` is about when room returns.
-- Claims skip the group until then. If the jobs were left only for lack of free slots, the group stays open.
--
-- A flow's gate says why it must wait, and until when.

-- Stores the counters of the rate limits. A limit with the scope `process` is counted in the worker's memory.
create function fn.close_contest(p_claim fn.claim_state, p_contest fn.contest) returns fn.claim_state
language plpgsql as $$
declare
  v_window fn.locked_window;
begin
  foreach v_window in array p_contest.windows loop
    if (v_window.rule).scope = 'process' then
      p_claim.memory := fn.keep_bucket(p_claim.memory, v_window);
    elsif v_window.is_changed then
      perform fn.store_window(v_window.state, v_window.is_new);
    end if;
  end loop;
  for nth in 1 .. cardinality(p_contest.members) loop
    p_claim := fn.close_member(p_claim, p_contest, nth);
  end loop;
  return p_claim;
end $$;

-- Decides when claims next read the group p_nth. It stays open if a flow could give more jobs or has an open gate. If
-- none of its lanes is open, the group is closed with the reason `rest` until a lane opens. Otherwise, it is closed
-- until the earliest gate of its flows opens.
create function fn.close_member(p_claim fn.claim_state, p_contest fn.contest, p_nth int) returns fn.claim_state
language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(p_contest.now_us);
  v_group sluice.lane_groups := p_contest.members[p_nth].lane_group;
  times_name text := fn.own_times(p_contest.members[p_nth]);
  v_flow fn.flow;
  earliest_gate fn.gate;
  flow_count int := 0;
  has_active_flow boolean := false;  -- this claim could take more jobs, if it had slots
  has_open_gate boolean := false;    -- another claim or worker may find jobs at once
  previous_was_served boolean := false;
  any_was_served boolean := false;
  may_have_unread_tenants boolean;
  last_tenant text;                  -- the next contest begins after this tenant
  lane_opens timestamptz;
begin
  foreach v_flow in array p_contest.flows loop
    continue when v_flow.member <> p_nth;
    flow_count := flow_count + 1;
    -- Tenants take turns. The next claim begins after the unbroken run of served tenants at the start of the list. So
    -- if the first tenant was not served, it stays first.
    if v_flow.was_served and (flow_count = 1 or last_tenant is not null and previous_was_served) then
      last_tenant := v_flow.lane_tenant;
    end if;
    previous_was_served := v_flow.was_served;
    any_was_served := any_was_served or v_flow.was_served;
    has_active_flow := has_active_flow or v_flow.is_active;
    has_open_gate := has_open_gate or (v_flow.gate).opens_at is null;
    if earliest_gate.opens_at is null or (v_flow.gate).opens_at < earliest_gate.opens_at then
      earliest_gate := v_flow.gate;
    end if;
  end loop;
  -- Each flow's past usage decides the fair order. It is usually stored in a window. Usage that belongs to no window is
  -- kept in the worker's memory. `times` is empty if no flows competed.
  p_claim.memory := jsonb_set(p_claim.memory, '{groups}', jsonb_strip_nulls(
    coalesce(p_claim.memory -> 'groups', '{}') || jsonb_build_object(times_name, p_contest.times -> times_name)));
  if p_contest.times <> '{}' and any_was_served then
    perform fn.note_served(
      v_group.id, case when flow_count > 1 then coalesce(last_tenant, v_group.last_tenant) else '' end, v_now);
  end if;
  may_have_unread_tenants := flow_count = fn.max_groups();  -- this bound applies to a group's tenants too
  -- A group that closes must also know the lanes that other claims have closed meanwhile.
  if p_contest.members[p_nth].has_closed_lanes or not (has_active_flow or has_open_gate) then
    lane_opens := fn.next_lane_opens(v_group.id);
  end if;
  if not has_active_flow then
    p_claim.finished := p_claim.finished || v_group.id;
    if may_have_unread_tenants and any_was_served then p_claim.has_more := true; end if;
  end if;
  if has_active_flow or has_open_gate then
    p_claim.retry_at := least(p_claim.retry_at, lane_opens, earliest_gate.opens_at);
    -- A closed group can have been served with others under the same limit. Reopen it for other workers.
    if v_group.opens_at > v_now then perform fn.wake_groups(array[v_group.id]); end if;
    if has_active_flow then p_claim.needs_slots := true; end if;
  elsif earliest_gate.closed_by is null or earliest_gate.closed_by = 'rest' then
    if not fn.rest_group(v_group.id) then p_claim.retry_at := least(p_claim.retry_at, fn.recheck_at(v_now)); end if;
    p_claim.retry_at := least(p_claim.retry_at, lane_opens);
    p_claim.has_more := p_claim.has_more or may_have_unread_tenants;
  else
    -- Without the group's lock (`blocks_wakers`), another transaction may be opening the group right now, as for a new
    -- job. Closing it would undo that, so the group closes only briefly.
    earliest_gate.opens_at := least(
      earliest_gate.opens_at, lane_opens,
      case when not p_contest.members[p_nth].blocks_wakers then fn.recheck_after_waker(earliest_gate, v_now) end);
    perform fn.close_group(v_group.id, earliest_gate);
    p_claim.retry_at := least(p_claim.retry_at, earliest_gate.opens_at);
  end if;
  return p_claim;
end $$;

create function fn.note_served(p_group int, p_last_tenant text, p_now timestamptz) returns void language plpgsql as $$
begin
  update sluice.lane_groups x set served_at = p_now, last_tenant = p_last_tenant, opens_at = least(x.opens_at, p_now)
   where x.id = (select g.id from sluice.lane_groups g where g.id = p_group for no key update skip locked);
end $$;
