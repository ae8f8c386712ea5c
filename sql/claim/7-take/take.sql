-- Step 7 of a claim: the rate limits admit calls. fn.take goes through the ready jobs of one lane in order. It picks
-- jobs while each window has room for the next job's cost, which is usually 1. It then adds these costs to the windows.
--
-- With 98 of 100 calls used, two jobs go. The third waits, and so do all jobs behind it. A job that costs more than a
-- whole window fails at once. The claim has locked the windows, so no other replica can use the same room.

-- The rule. Each array has one element per window: its room, the cost of the picked jobs, and that of the next job.
create function fn.windows_admit(p_free bigint[], p_taken bigint[], p_costs bigint[]) returns boolean
language plpgsql immutable as $$
declare
  fits boolean := true;
begin
  for nth in 1 .. cardinality(p_free) loop
    fits := fits and p_taken[nth] + p_costs[nth] <= p_free[nth];
  end loop;
  return fits;
end $$;

-- p_gate: how many calls may start, and when. p_allowance: the most jobs and bytes that this lane may take.
create function fn.take(
  p_lane sluice.lanes, p_gate fn.gate, p_windows fn.locked_window[], p_allowance fn.allowance, p_now_us bigint
) returns fn.lane_result language plpgsql as $$
declare
  room fn.room := fn.room_of_lane(p_gate, p_windows, p_allowance);
  search fn.search := fn.search_jobs(p_lane, p_gate.choice, room, p_allowance, fn.at_us(p_now_us));
  has_packs boolean := p_allowance.pack_entries is not null;
  picks fn.picked_job[] := '{}';
  taken bigint[] := array_fill(0, array[cardinality(p_windows)]);
  bytes bigint := 0;
  virtual_cost float8 := 0;  -- what the picked jobs count for in the fair order of the lanes
  job fn.candidate;
  last_priced fn.candidate;
  price fn.price;
  pack fn.pack;
  pick fn.picked_job;
  fits boolean := true;
begin
  foreach job in array search.jobs loop
    -- 1. Find the job's cost. Reuse that of the job before if it is the same, and is not estimated from the body.
    if room.estimates or not fn.costs_the_same(job, last_priced) then
      last_priced := job;
      price := fn.price_of(fn.costs_of(job, room.windows), room.windows);
      pick := fn.pick_of(room, p_gate, price, pack);
    end if;
    if price.is_too_large then
      perform fn.end_jobs(fn.take_ready(array[job.job_id]), 'failed', 'cost_exceeds_limit', fn.at_us(p_now_us));
      continue;
    elsif fn.is_others_ticket(job, p_allowance) then
      fits := fn.has_room_for_ticket(room, cardinality(picks), taken, price.costs);
      exit when not fits;
      room := fn.leave_room_for_ticket(room, price.costs);
      continue;
    end if;

    -- 2. Stop at the first job that does not fit.
    fits := not fn.must_book(room, p_gate) and fn.windows_admit(room.free, taken, price.costs);
    if not fits and p_gate.horizon_us is not null then  -- bookings.sql
      room := fn.find_later_start(room, p_gate, job, price.costs, taken, cardinality(picks), p_now_us);
      fits := fn.keeps_booking(room.booking, p_gate, p_allowance, cardinality(picks));
    end if;
    fits := fits
      and fn.is_within_share(room, p_allowance, cardinality(picks), taken, virtual_cost, bytes, price.costs, job.bytes);
    exit when fits is not true;

    -- 3. Pick the job, and count its cost.
    if has_packs then  -- packs.sql
      pack := fn.pack_led_by(job, search, price, p_gate, p_allowance, room, taken, p_now_us);
      price := pack.price;
    end if;
    if has_packs or room.is_booking then pick := fn.pick_of(room, p_gate, price, pack); end if;
    if room.is_booking then room.windows := fn.charge_booking(room, price); end if;
    pick.at := job.at;
    picks := picks || pick;
    for nth in 1 .. cardinality(taken) loop
      taken[nth] := taken[nth] + price.costs[nth];
    end loop;
    virtual_cost := virtual_cost + price.virtual_cost;
    bytes := bytes + coalesce(pack.bytes, job.bytes);
    exit when pack.ends_visit;
  end loop;
  -- Charge the windows in memory; fn.close_contest stores them. Booked jobs were charged in the loop.
  if not room.is_booking then room.windows := fn.charge_starts_now(room.windows, taken, cardinality(picks)); end if;
  if fits is not true then bytes := fn.bytes_to_report(bytes, job, p_allowance); end if;
  return fn.new_lane_result(
    picks => picks, costs => taken, windows => room.windows, virtual_cost => virtual_cost, bytes => bytes,
    next_costs => case when fits is not true then price.costs end, can_book => (room.booking).is_for_next_visit,
    is_drained => search.has_all and fits is true and room.left_tickets = 0 and pack.ends_visit is not true,
    left_tickets => room.left_tickets, retry_at => coalesce((room.booking).retry_at, search.retry_at), busy => false,
    tracks_in_flight => p_gate.tracks_in_flight, is_closed => false, is_spaced => false, hanging => search.hanging,
    has_cancelled => search.has_cancelled);
end $$;

create function fn.costs_the_same(a fn.candidate, b fn.candidate) returns boolean language sql immutable as $$
  select (a.cost, a.costs, a.asks_first) is not distinct from (b.cost, b.costs, b.asks_first)
$$;

-- Builds the record of a picked job: what it has charged, when it starts, and how late its call may still leave
-- (`permit_ms`; null in the gate if no rate limit applies). Jobs of one price that start now share these values.
create function fn.pick_of(room fn.room, p_gate fn.gate, p_price fn.price, p_pack fn.pack) returns fn.picked_job
language sql stable as $$
  select fn.new_picked_job(
    charges => case when p_gate.permit_ms is not null or room.is_booking
                    then fn.charges_text(room.windows, (room.booking).start_us, p_price.costs) end,
    starts_at => fn.at_us((room.booking).start_us), permit_ms => coalesce((room.booking).permit_ms, p_gate.permit_ms),
    settle_from => room.settle_from, write_gap_ms => p_gate.write_gap_ms,
    probes_path => nullif((p_gate.choice).payload = 'probe_path', false), pack => p_pack)
$$;

-- The jobs that start now are charged all together.
create function fn.charge_starts_now(p_windows fn.locked_window[], p_costs bigint[], p_jobs int)
returns fn.locked_window[] language sql immutable as $$
  select case when p_jobs = 0 then p_windows else fn.charge(p_windows, null, p_costs, p_jobs) end
$$;

-- A claim may return only so many bytes of request bodies. If the body of p_next does not fit, all bytes count as used.
-- Otherwise the claim would come back and take that job after all, because a lane's first job may have any size.
create function fn.bytes_to_report(p_bytes bigint, p_next fn.candidate, a fn.allowance) returns bigint
language sql immutable as $$
  select case when p_bytes > 0 and p_bytes + p_next.bytes > a.bytes then a.bytes else p_bytes end
$$;
