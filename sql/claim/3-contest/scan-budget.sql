-- Keeps a claim from spending all its time on jobs that cannot start. A claim reads about 160 lanes at most
-- (`lanes_left`).
--
-- Suppose that several queues have dozens of tenants that wait for a full rate limit, and a later queue could start its
-- jobs. The claim would read 160 blocked lanes and return nothing. So once fewer than 80 reads are left, fn.run_contest
-- drops each tenant whose visit takes no job. If that tenant must wait, the other tenants of its queue and upstream are
-- dropped too, unread.

create function fn.must_spare_lanes(c fn.claim_state, r fn.flow_result) returns boolean language sql immutable as $$
  select r.picks = '{}' and c.lanes_left < 80
$$;

-- Asks for another claim if the flow has unread lanes. If its whole group drops out, the blocked lanes that the visit
-- has read are refunded, so that many waiting groups cannot use up the claim.
create function fn.spare_lanes(p_claim fn.claim_state, p_result fn.flow_result, p_now timestamptz)
returns fn.claim_state language plpgsql immutable as $$
begin
  if p_result.has_more then p_claim.has_more := true; end if;
  if fn.decides_for_group(p_result, p_now) then
    p_claim.lanes_left := p_claim.lanes_left + least(fn.max_blocked_lanes(), greatest(1, p_result.lanes_read));
  end if;
  return p_claim;
end $$;

-- Makes the flow p_nth drop out, and the rest of its group too if fn.decides_for_group says so.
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

-- Whether the flow must wait, rather than having no open lane (`rest`). The other flows of its group then wait with it,
-- unread. Otherwise, each claim would end before it had read them all.
create function fn.decides_for_group(r fn.flow_result, p_now timestamptz) returns boolean language sql immutable as $$
  select not r.has_more and ((r.gate).closed_by <> 'rest' or r.retry_at > p_now)
$$;
