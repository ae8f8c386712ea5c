-- A claim reads a limited number of lanes (`lanes_left`). A flow whose lanes give no job must not use them all, or the
-- flows after it would never get a turn (contest.sql).

-- Turns that take no job leave the last 80 lanes of the claim to the other flows.
create function fn.must_spare_lanes(c fn.claim_state, r fn.flow_result) returns boolean language sql immutable as $$
  select r.picks = '{}' and c.lanes_left < 80
$$;

-- The claim after such a turn. The next claim reads the rest of the flow's lanes. A turn that decides for its whole
-- group gets a few lanes back.
create function fn.spare_lanes(p_claim fn.claim_state, p_result fn.flow_result, p_now timestamptz)
returns fn.claim_state language plpgsql immutable as $$
begin
  if p_result.has_more then p_claim.has_more := true; end if;
  if fn.decides_for_group(p_result, p_now) then
    p_claim.lanes_left := p_claim.lanes_left + least(4, greatest(1, p_result.lanes_read));
  end if;
  return p_claim;
end $$;

-- The flows after such a turn of the flow p_nth, which gets no further turn.
create function fn.stop_scanning(p_flows fn.flow[], p_nth int, p_result fn.flow_result, p_now timestamptz)
returns fn.flow[] language plpgsql immutable as $$
begin
  p_flows[p_nth].is_active := false;
  if fn.decides_for_group(p_result, p_now) then
    for other in 1 .. cardinality(p_flows) loop
      continue when p_flows[other].member <> p_flows[p_nth].member or not p_flows[other].is_active;
      p_flows[other].is_active := false;
      p_flows[other].gate := p_result.gate;
    end loop;
  end if;
  return p_flows;
end $$;

-- If the flow must wait, the later flows of its group wait with it. Otherwise, each claim would end before it has
-- judged them all.
create function fn.decides_for_group(r fn.flow_result, p_now timestamptz) returns boolean language sql immutable as $$
  select not r.has_more and ((r.gate).closed_by <> 'rest' or r.retry_at > p_now)
$$;
