-- Step 7 of a claim: picks the ready jobs of one lane for fn.serve_lane, in order, until one does not fit. The bounds
-- are the gate, the room in the windows, and the *allowance*: the lane's part of the worker's slots and memory.
--
-- A job without room is *booked* if room returns before the gate's *horizon*: it is picked now, with a later start.
-- It needs a slot (`bookings`), unless it is paced. A picked job may take others along in a pack (packs.sql).

-- p_windows: all windows of the lane, which the result has with their charges. The loop runs for every job, so it
-- calls a function only for what most jobs do not need.
create function fn.take(
  p_lane sluice.lanes, p_gate fn.gate, p_windows fn.locked_window[], p_allowance fn.allowance, p_now_us bigint
) returns fn.lane_result language plpgsql as $$
declare
  room fn.room := fn.room_of_lane(p_gate, p_windows, p_allowance);
  search fn.search := fn.search_jobs(p_lane, p_gate.choice, room, p_allowance, fn.at_us(p_now_us));
  picks fn.picked_job[] := '{}';
  costs bigint[] := array_fill(0, array[cardinality(p_windows)]);
  bytes bigint := 0;
  virtual_cost float8 := 0;
  job fn.candidate;
  last_priced fn.candidate;  -- most jobs cost the same as the one before
  price fn.price;
  charges text;         -- null: no rate limit applies, so the gate has no permit
  pack fn.pack;
  booking fn.booking;   -- of the last job; no job is booked before `is_booking`
  is_booking boolean := false;
  fits boolean := true;
begin
  foreach job in array search.jobs loop
    if room.estimates or not fn.costs_the_same(job, last_priced) then
      last_priced := job;
      price := fn.price_of(fn.costs_of(job, room.windows), room.windows);
      if p_gate.permit_ms is not null then charges := fn.charges_text(room.windows, null, price.costs); end if;
    end if;
    if price.is_too_large then
      perform fn.end_jobs(fn.take_ready(array[job.job_id]), 'failed', 'cost_exceeds_limit', fn.at_us(p_now_us));
      continue;
    elsif job.job_id <> all (p_allowance.tickets) then  -- another worker's ticket (other-tickets.sql)
      fits := fn.has_room_for_ticket(room, cardinality(picks), costs, price.costs);
      exit when not fits;
      room := fn.leave_room_for_ticket(room, price.costs);
      continue;
    end if;
    -- Can it start now? A paced job is always booked, and so is each job behind a booked one.
    fits := not is_booking and p_gate.starts_at is null;
    for nth in 1 .. cardinality(costs) loop
      fits := fits and costs[nth] + price.costs[nth] <= room.free[nth];
    end loop;
    if not fits and p_gate.horizon_us is not null then
      if not is_booking then room.windows := fn.charge_starts_now(room.windows, costs, cardinality(picks)); end if;
      is_booking := true;
      booking := fn.next_booking(booking, p_gate, room.windows, job, price.costs, cardinality(picks), p_now_us);
      fits := booking.is_possible and (cardinality(picks) < p_allowance.bookings or p_gate.starts_at is not null);
    end if;
    fits := fits and fn.is_within_visit(room, p_allowance, cardinality(picks), virtual_cost, bytes, job.bytes)
        and (picks = '{}' or room.budgets is null
             or fn.is_within_budgets(room.budgets, p_windows, costs, price.costs, virtual_cost < p_allowance.lead));
    exit when fits is not true;

    if (p_allowance.packing).entries is not null then
      pack := coalesce(search.sealed, fn.form_pack(job, price, p_gate, p_allowance, room, costs, booking, p_now_us));
      price := pack.price;
      if p_gate.permit_ms is not null then charges := fn.charges_text(room.windows, null, price.costs); end if;
    end if;
    for nth in 1 .. cardinality(costs) loop
      costs[nth] := costs[nth] + price.costs[nth];
    end loop;
    if is_booking then
      charges := fn.charges_text(room.windows, booking.start_us, price.costs);
      room.windows := fn.charge(room.windows, booking.start_us, price.costs, 1);
    end if;
    picks := picks || fn.new_picked_job(
      at => job.at, charges => charges, settle_from => room.settle_from, write_gap_ms => p_gate.write_gap_ms,
      starts_at => fn.at_us(booking.start_us), permit_ms => coalesce(booking.permit_ms, p_gate.permit_ms),
      probes_path => nullif((p_gate.choice).payload = 'probe_path', false), pack => pack);
    virtual_cost := virtual_cost + price.virtual_cost;
    bytes := bytes + coalesce(pack.bytes, job.bytes);
    exit when pack.ends_visit;
  end loop;
  if not is_booking then room.windows := fn.charge_starts_now(room.windows, costs, cardinality(picks)); end if;
  -- The memory of the claim is used up. Otherwise this job would be the first of the next visit.
  if fits is not true and bytes > 0 and bytes + job.bytes > p_allowance.bytes then bytes := p_allowance.bytes; end if;
  return fn.new_lane_result(
    picks => picks, costs => costs, windows => room.windows, virtual_cost => virtual_cost, bytes => bytes,
    next_costs => case when fits is not true then price.costs end, can_book => booking.is_for_next_visit,
    is_drained => search.has_all and fits is true and room.left_tickets = 0 and pack.ends_visit is not true,
    left_tickets => room.left_tickets, retry_at => coalesce(booking.retry_at, search.retry_at),
    tracks_in_flight => p_gate.tracks_in_flight, is_closed => false, busy => false, is_spaced => false);
end $$;

create function fn.costs_the_same(a fn.candidate, b fn.candidate) returns boolean language sql immutable as $$
  select (a.cost, a.costs, a.asks_first) is not distinct from (b.cost, b.costs, b.asks_first)
$$;

-- Whether a lane that has given p_jobs may give one more. It takes its share, or more while it has used less than the
-- next lane (`lead` is the difference). The first job may have any size. PostgreSQL inlines this function.
create function fn.is_within_visit(
  room fn.room, a fn.allowance, p_jobs int, p_virtual_cost float8, p_bytes bigint, p_next_bytes int
) returns boolean language sql immutable as $$
  select p_jobs < room.jobs and (p_jobs < room.share or p_virtual_cost < a.lead)
     and (p_bytes = 0 or p_bytes + p_next_bytes <= a.bytes)
$$;

-- What the lane may take, before it has taken a job.
create function fn.room_of_lane(p_gate fn.gate, p_windows fn.locked_window[], p_allowance fn.allowance) returns fn.room
language plpgsql immutable as $$
declare
  room fn.room := fn.new_room(
    windows => p_windows, free => '{}', calls => p_gate.calls, estimates => false, left_tickets => 0,
    share => ceil(p_allowance.jobs::float8 / p_allowance.lanes)::int);
  wanted bigint := least(p_allowance.jobs, p_gate.calls, room.share + coalesce(p_allowance.lead, 0));
  budgets bigint[] := '{}';
  v_window fn.locked_window;
begin
  room.jobs := fn.jobs_with_room(p_windows, wanted, p_gate.horizon_us);
  foreach v_window in array p_windows loop
    room.free := room.free || fn.free_room(v_window);
    room.calls := least(room.calls, v_window.calls_allowed);
    room.estimates := room.estimates or (v_window.rule).cost_from is not null;
    -- While other lanes wait, each gets only a small part of a window that they share.
    if not (v_window.rule).by_partition and p_allowance.lead is not null then
      v_window.budget := least(v_window.budget, fn.fair_capacity(v_window.rule) / (4 * p_allowance.lanes));
    end if;
    budgets := budgets || v_window.budget;
    if (v_window.rule).settle_from is not null then
      room.settle_from := coalesce(room.settle_from, '{}')
        || jsonb_build_object((v_window.rule).name, (v_window.rule).settle_from);
    end if;
  end loop;
  if array_remove(budgets, null) <> '{}' then room.budgets := budgets; end if;
  return room;
end $$;

-- The most of p_jobs that these windows can admit until this horizon.
create function fn.jobs_with_room(p_windows fn.locked_window[], p_jobs bigint, p_horizon_us bigint) returns bigint
language plpgsql immutable as $$
declare
  h fn.locked_window;
begin
  foreach h in array p_windows loop
    p_jobs := least(p_jobs, h.calls_allowed);
    if fn.free_room(h) < p_jobs then p_jobs := least(p_jobs, fn.room_until(h, p_horizon_us)); end if;
  end loop;
  return greatest(0, p_jobs);
end $$;

-- The jobs that start now are charged all together.
create function fn.charge_starts_now(p_windows fn.locked_window[], p_costs bigint[], p_jobs int)
returns fn.locked_window[] language sql immutable as $$
  select case when p_jobs = 0 then p_windows else fn.charge(p_windows, null, p_costs, p_jobs) end
$$;

-- When this job can start, after the job that p_last has booked. p_picked: how many jobs the lane has given.
create function fn.next_booking(
  p_last fn.booking, p_gate fn.gate, p_windows fn.locked_window[], p_job fn.candidate, p_costs bigint[], p_picked int,
  p_now_us bigint
) returns fn.booking language plpgsql immutable as $$
declare
  from_us bigint := coalesce(
    p_last.start_us + coalesce(p_gate.spacing_s * 1e6, 0)::bigint, fn.us_of(p_gate.starts_at), p_now_us);
  ends_us bigint := least(p_gate.ends_us, fn.us_of(p_job.expires_at));
  start_us bigint := fn.next_start_us(p_windows, p_costs, from_us);
  is_possible boolean := start_us < least(p_gate.horizon_us, ends_us);
begin
  return fn.new_booking(
    start_us => start_us, permit_ms => fn.booked_permit_ms(p_gate, start_us, p_now_us), is_possible => is_possible,
    is_for_next_visit => is_possible and p_picked > 0,
    retry_at => case when from_us >= ends_us then fn.at_us(ends_us) end);
end $$;

-- Whether one more job fits the lane's budgets. A lane that has used less than the next gets the whole visit's budgets.
create function fn.is_within_budgets(
  p_budgets bigint[], p_windows fn.locked_window[], p_taken bigint[], p_costs bigint[], p_is_behind boolean
) returns boolean language plpgsql immutable as $$
begin
  for nth in 1 .. cardinality(p_budgets) loop
    if p_is_behind then p_budgets[nth] := p_windows[nth].budget; end if;
    if p_taken[nth] + p_costs[nth] > p_budgets[nth] then return false; end if;
  end loop;
  return true;
end $$;
