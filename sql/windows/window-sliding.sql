-- The algorithm sliding_window (called by window.sql): at most `limit` calls start in any interval of one period.
--
-- The period is cut into 100 slots of `width_us`: 600 ms for a limit per minute. Each admitted call adds its cost to a
-- slot. The ring buffer `ring` has the slots from `tail` to `head`, and `used` is their sum.
--
-- A charge counts for `horizon_us`: the period plus a *margin* of 40 ms (see the first function) and `slack_ms` for the
-- way to the API. With a `slack_ms` of 25, that is 60.065 s. So when a call is admitted, all calls count that could
-- reach the API within the same period.
--
-- fn.sliding_roll drops old charges, fn.sliding_add adds one, and fn.sliding_frees_us says when there is room again.
-- The functions between the last two correct a charge after its call has ended (sql/settle/window-charges.sql).

-- The time at which a call is charged. A claimed call may leave at any time within permit_ms, so Sluice assumes a late
-- start. With a permit of 600 ms, the charge lies 560 ms ahead, and the margin covers the last 40 ms.
create function fn.sliding_charged_us(now_us bigint, permit_ms float8) returns bigint language sql immutable as $$
  select now_us + (greatest(0, permit_ms - 40) * 1000)::bigint
$$;

-- Drops the slots that are too old to count. If the ring is missing or does not fit the limit `r`, builds a new one.
create function fn.sliding_roll(w sluice.rate_windows, r sluice.rate_limits, now_us bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  v_width bigint := r.per_seconds::bigint * 10000;
  v_horizon bigint := r.per_seconds::bigint * 1000000 + (40 + r.slack_ms)::bigint * 1000;
  -- The ring also needs slots for the future. A call can be claimed up to fn.max_booking_us() before its start, and its
  -- permit ends at most half a period (50 slots) after that start. 3 more slots allow for rounding.
  v_slots int := (v_horizon + fn.max_booking_us()) / v_width + 50 + 3;
  v_tail bigint;
  v_slot int;
begin
  if w.width_us <> v_width or w.horizon_us <> v_horizon or array_length(w.ring, 1) < v_slots or w.ring is null then
    return fn.sliding_rebuild(w, v_width, v_horizon, v_slots, now_us);
  end if;
  v_tail := greatest(w.tail, (now_us - v_horizon) / v_width);
  if w.used > 0 and v_tail > w.head then
    -- Even the newest slot is too old. This is usual for the window of a partition key, and saves a loop over 100
    -- slots.
    w.ring := array_fill(0, array[array_length(w.ring, 1)]);
    w.used := 0;
  elsif w.used > 0 then
    for k in 0 .. (v_tail - 1 - w.tail)::int loop
      v_slot := (w.tail + k) % array_length(w.ring, 1) + 1;
      if w.ring[v_slot] <> 0 then
        w.used := w.used - w.ring[v_slot];
        w.ring[v_slot] := 0;
      end if;
    end loop;
  end if;
  w.tail := v_tail;
  return w;
end $$;

-- Copies the charges into a new ring, as when the period or `slack_ms` of the limit has changed. A slot does not keep
-- exact times, so each charge is taken to be as late as its old slot allows.
--
-- A charge that has moved to an earlier slot can lie up to one old margin before its call. With a smaller margin it
-- would stop counting too early, so all charges move later by the difference, v_shift.
create function fn.sliding_rebuild(old sluice.rate_windows, p_width bigint, p_horizon bigint, p_slots int, now_us bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  w sluice.rate_windows := old;
  v_shift bigint := greatest(0, (old.horizon_us - 100 * old.width_us) - (p_horizon - 100 * p_width));
  v_slot bigint;
  v_cost int;
  v_at bigint;
begin
  w.anchor_at := fn.at_us(now_us);
  w.width_us := p_width;
  w.horizon_us := p_horizon;
  w.ring := array_fill(0, array[p_slots]);
  w.tail := (now_us - p_horizon) / p_width;
  w.head := w.tail;
  w.used := 0;
  for k in 0 .. (old.head - old.tail)::int loop
    v_slot := old.tail + k;
    v_cost := old.ring[v_slot % array_length(old.ring, 1) + 1];
    -- The end of the old slot plus v_shift, but no later than now. A slot in the future keeps its start.
    v_at := least((v_slot + 1) * old.width_us - 1 + v_shift, greatest(now_us, v_slot * old.width_us));
    if v_cost > 0 and v_at / p_width >= w.tail then w := fn.sliding_add(w, v_at, v_cost); end if;
  end loop;
  return w;
end $$;

-- Adds `cost` to the slot of charged_us, or to the nearest end of the ring if that time is outside it. A refund (cost <
-- 0) is dropped unless its slot still has that much.
create function fn.sliding_add(w sluice.rate_windows, charged_us bigint, cost bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  v_last bigint := w.tail + array_length(w.ring, 1) - 1;
  v_at bigint := charged_us / w.width_us;
  v_slot int;
begin
  if cost > 0 then v_at := least(greatest(v_at, w.tail), v_last); end if;
  v_slot := v_at % array_length(w.ring, 1) + 1;
  if v_at < w.tail or v_at > v_last or w.ring[v_slot] + cost < 0 then return w; end if;
  w.ring[v_slot] := w.ring[v_slot] + cost;
  w.used := w.used + cost;
  w.head := greatest(w.head, v_at);
  return w;
end $$;

-- A call has cost `difference` more than was charged. Adds that to its slot, up to the largest integer.
create function fn.sliding_correct(w sluice.rate_windows, charged_us bigint, difference bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  v_at bigint := charged_us / w.width_us;
begin
  if v_at < w.tail then return w; end if;
  return fn.sliding_add(w, charged_us, least(difference, 2147483647 - w.ring[v_at % array_length(w.ring, 1) + 1]));
end $$;

-- A call that left early in its permit was charged too late, and would count for longer than it must. This is the
-- earliest time to which its charge may move: its arrival at the API, less the margin. It had arrived `slack_ms` after
-- it was sent, or by its response (null: none), whichever is earlier. The margin is taken from the ring (`horizon_us`
-- less 100 slots), because the limit may have changed since the charge.
create function fn.sliding_proven_us(w sluice.rate_windows, sent_us bigint, responded_us bigint) returns bigint language sql immutable as $$
  select least(sent_us - 40000, responded_us + 100 * w.width_us - w.horizon_us)
$$;

-- Moves `cost` from slot p_from to the earlier slot p_to. Nothing moves if p_from has less than that, or if the two
-- slots together reach the largest integer.
create function fn.sliding_move(w sluice.rate_windows, p_from bigint, p_to bigint, cost bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  v_to bigint := greatest(p_to, w.tail);
  v_source int := p_from % array_length(w.ring, 1) + 1;
  v_target int := v_to % array_length(w.ring, 1) + 1;
begin
  if v_to >= p_from or p_from > w.head or w.ring[v_source] < cost or w.ring[v_source]::bigint + w.ring[v_target] >= 2147483647 then
    return w;
  end if;
  w.ring[v_source] := w.ring[v_source] - cost;
  w.ring[v_target] := w.ring[v_target] + cost;
  return w;
end $$;

-- When enough old slots will have expired to admit the cost `need`. null: never.
create function fn.sliding_frees_us(w sluice.rate_windows, r sluice.rate_limits, need bigint) returns bigint
language plpgsql immutable as $$
declare
  v_used bigint := w.used;
begin
  for k in 0 .. (w.head - w.tail)::int loop
    v_used := v_used - w.ring[(w.tail + k) % array_length(w.ring, 1) + 1];
    if v_used + need <= r."limit" then return (w.tail + k + 1) * w.width_us + w.horizon_us; end if;
  end loop;
  return null;
end $$;
