-- Repairs a window after the database's clock was set back (sql/duties/clock-steps.sql). Suppose that a limit of 100
-- calls a minute fills at 12:10, and the clock then jumps to 12:00. These calls now lie in the future, and would block
-- the limit for eleven minutes. The repair counts them as made at 12:00, so room returns at about 12:01. No call was
-- really made later than now, so the limit holds, whatever the size of the jump.
-- A calendar window follows the clock, and is never repaired.

-- Whether the window has a time in the future, which only a step of the clock can explain.
create function fn.is_window_ahead(w sluice.rate_windows, now_us bigint) returns boolean language sql immutable as $$
  select w.algorithm <> 'calendar_window'
     and (w.anchor_at > fn.at_us(now_us) or w.tail * w.width_us + w.horizon_us > now_us
          or w.head * w.width_us > fn.latest_charge_us(w, now_us))
$$;

-- The latest time under which a sliding window can have recorded a call that was admitted by now.
create function fn.latest_charge_us(w sluice.rate_windows, now_us bigint) returns bigint language sql immutable as $$
  select now_us + fn.max_booking_us() + coalesce(w.permit_ms, 0) * 1000::bigint
$$;

create function fn.window_set_back(old sluice.rate_windows, now_us bigint) returns sluice.rate_windows
language plpgsql immutable as $$
declare
  w sluice.rate_windows := old;
  v_last_start timestamptz := fn.at_us(now_us + fn.max_booking_us());
  v_cost int;
begin
  w.anchor_at := fn.at_us(now_us);
  w.full_until := null;  -- the next claim that finds it full sets it again
  if w.booked_until > v_last_start then w.booked_until := v_last_start; end if;
  if w.algorithm <> 'sliding_window' then return w; end if;
  -- A sliding window keeps its costs in a ring of time slots, from `tail` to `head` (window-sliding.sql). Empty the
  -- ring, and add each old slot again. A slot in the future moves back to the latest time that is possible now.
  w.ring := array_fill(0, array[cardinality(old.ring)]);
  w.tail := (now_us - w.horizon_us) / w.width_us;
  w.head := w.tail;
  w.used := 0;
  for k in 0 .. (old.head - old.tail)::int loop
    -- Several slots can merge into one, whose sum must still fit an int.
    v_cost := least(old.ring[(old.tail + k) % cardinality(old.ring) + 1], 2147483647 - w.used);
    continue when v_cost = 0;
    w := fn.sliding_add(w, least((old.tail + k) * w.width_us, fn.latest_charge_us(w, now_us)), v_cost);
  end loop;
  return w;
end $$;
