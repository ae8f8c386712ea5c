-- The arithmetic of rate limits. Suppose that the limit `r` allows 100 calls a minute, and its window `w` has admitted
-- 97. These pure functions say that there is room for 3 more, and when a fourth may start. A caller first *rolls* the
-- window to the present, which drops the calls that no longer count.
--
-- To *charge* a call is to add its cost to the window. The call must then leave within its permit. Times are
-- microseconds since 1970. The largest integer, 2147483647, stands for "unlimited".
--
-- The main functions come first: fn.window_roll, fn.window_room, fn.window_opens_us and fn.window_charge. Most others
-- only choose the function of the limit's algorithm, each of which has its own file. A property test compares them with
-- src/engine/model/windows/rate-window.ts.

-- Rolls the window: drops what no longer counts at now_us, and adapts the counter if the limit has changed.
create function fn.window_roll(w sluice.rate_windows, r sluice.rate_limits, now_us bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  fresh sluice.rate_windows;
begin
  if w.algorithm <> r.algorithm then
    -- The limit has a new algorithm, which takes over the old count as one charge. In an interval that spans the
    -- change, at most the old limit plus the new one can start.
    fresh := fn.window_empty(r, w.partition_key, now_us);
    fresh.paused := w.paused;
    fresh.permit_ms := w.permit_ms;
    fresh.booked_until := w.booked_until;
    return case when w.used > 0 then fn.window_add(fresh, r, now_us, w.used) else fresh end;
  end if;
  return case r.algorithm
    when 'sliding_window' then fn.sliding_roll(w, r, now_us)
    when 'fixed_window' then fn.fixed_roll(w, r, now_us)
    when 'calendar_window' then fn.fixed_roll(w, r, now_us)
    when 'token_bucket' then fn.bucket_roll(w, r, now_us)
    else fn.no_algorithm(r.algorithm, w) end;
end $$;

-- The cost that a rolled window admits now.
create function fn.window_room(w sluice.rate_windows, r sluice.rate_limits) returns bigint language sql immutable as $$
  select case when r."limit" is null then 2147483647
              when r."limit" = 0 then 0
              else greatest(0, fn.window_capacity(r) - w.used) end
$$;

-- When a window that has room lets a call start: at once, except that a calendar window allows no start within
-- `slack_ms` of its boundary, such as midnight.
create function fn.window_starts_us(r sluice.rate_limits, now_us bigint) returns bigint language sql immutable as $$
  select case when r.algorithm = 'calendar_window' and r."limit" is not null then fn.calendar_starts_us(r, now_us)
              else now_us end
$$;

-- When a rolled window admits `need`: now_us if it does already, null if it never will.
create function fn.window_opens_us(w sluice.rate_windows, r sluice.rate_limits, now_us bigint, need bigint) returns bigint
language sql immutable as $$
  select case when fn.window_room(w, r) >= need then fn.window_starts_us(r, now_us)
              when r."limit" = 0 or fn.window_capacity(r) < need then null
              else fn.window_frees_us(w, r, now_us, need) end
$$;

-- fn.window_opens_us as a timestamp; infinity: never.
create function fn.opens_at(w sluice.rate_windows, r sluice.rate_limits, p_now_us bigint, p_cost bigint)
returns timestamptz language sql immutable as $$
  select coalesce(fn.at_us(fn.window_opens_us(w, r, p_now_us, p_cost)), 'infinity')
$$;

-- Charges a call that is admitted at now_us to a rolled window.
create function fn.window_charge(w sluice.rate_windows, r sluice.rate_limits, now_us bigint, permit_ms float8, cost bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  -- PostgreSQL inlines fn.window_add only if its arguments are simple. So this variable saves 20 µs.
  v_charged_us bigint := fn.window_charged_us(r, now_us, permit_ms);
begin
  if r."limit" is null then return w; end if;
  -- A change of the limit must wait until all admitted calls have left, so w.permit_ms keeps their longest permit. The
  -- `case` gives the stored permit if an earlier call may still be using it, and otherwise null. A sliding window
  -- assumes that if its newest time slot (`head`) ends after this charge, and any other window as long as it counts a
  -- call.
  w.permit_ms := greatest(ceil(permit_ms), case
    when (w.head + 1) * w.width_us > v_charged_us or w.algorithm <> 'sliding_window' and w.used > 0 then w.permit_ms
  end);
  return fn.window_add(w, r, v_charged_us, cost);
end $$;

-- The total cost that an empty window admits at once.
create function fn.window_capacity(r sluice.rate_limits) returns bigint language sql immutable as $$
  select case r.algorithm
    when 'sliding_window' then r."limit"::bigint
    when 'fixed_window' then r."limit"::bigint
    when 'calendar_window' then r."limit"::bigint
    when 'token_bucket' then fn.bucket_size(r)
    else fn.no_algorithm(r.algorithm, 0::bigint) end
$$;

-- When the window of an admission at now_us ends. null: the window has no end.
create function fn.window_ends_us(w sluice.rate_windows, r sluice.rate_limits, now_us bigint) returns bigint
language sql immutable as $$
  select case r.algorithm
    when 'sliding_window' then null
    when 'fixed_window' then fn.fixed_ends_us(w, r, now_us)
    when 'calendar_window' then fn.calendar_ends_us(w, r, now_us)
    when 'token_bucket' then null
    else fn.no_algorithm(r.algorithm, now_us) end
$$;

-- When a window that is too full now has room for `need`.
create function fn.window_frees_us(w sluice.rate_windows, r sluice.rate_limits, now_us bigint, need bigint) returns bigint
language sql immutable as $$
  select case r.algorithm
    when 'sliding_window' then fn.sliding_frees_us(w, r, need)
    when 'fixed_window' then fn.fixed_ends_us(w, r, now_us)
    when 'calendar_window' then fn.calendar_ends_us(w, r, now_us) + fn.edge_slack_us(r)
    when 'token_bucket' then fn.bucket_frees_us(w, r, now_us, need)
    else fn.no_algorithm(r.algorithm, now_us) end
$$;

-- The time under which a call is counted. The job's lease stores it, so that a refund can find the charge.
create function fn.window_charged_us(r sluice.rate_limits, now_us bigint, permit_ms float8) returns bigint
language sql immutable as $$
  select case r.algorithm
    when 'sliding_window' then fn.sliding_charged_us(now_us, permit_ms)
    when 'fixed_window' then now_us
    when 'calendar_window' then now_us
    when 'token_bucket' then now_us
    else fn.no_algorithm(r.algorithm, now_us) end
$$;

-- Adds a charge that is recorded under charged_us, or takes it back (cost < 0).
create function fn.window_add(w sluice.rate_windows, r sluice.rate_limits, charged_us bigint, cost bigint)
returns sluice.rate_windows language sql immutable as $$
  select case w.algorithm
    when 'sliding_window' then fn.sliding_add(w, charged_us, cost)
    when 'fixed_window' then fn.fixed_add(w, charged_us, cost)
    when 'calendar_window' then fn.fixed_add(w, charged_us, cost)
    when 'token_bucket' then fn.bucket_add(w, r, charged_us, cost)
    else fn.no_algorithm(w.algorithm, w) end
$$;

create function fn.window_empty(r sluice.rate_limits, p_partition text, now_us bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  w sluice.rate_windows;
begin
  w.limit_name := r.name;
  w.partition_key := p_partition;
  w.algorithm := r.algorithm;
  w.width_us := 0;
  w.horizon_us := 0;
  w.head := 0;
  w.tail := 0;
  w.used := 0;
  w.level := 0;
  w.paused := false;
  return fn.window_roll(w, r, now_us);
end $$;

-- The largest cost of one call that the limit can ever admit. A limit of 0 is only a pause, so it rules out no cost.
create function fn.window_largest_cost(r sluice.rate_limits) returns bigint language sql immutable as $$
  select case when coalesce(r."limit", 0) = 0 then 2147483647 else fn.window_capacity(r) end
$$;

-- The permit: how long a call that is admitted at now_us may take to leave. null: the limit does not count starts.
--
-- It is a hundredth of the period, which gives time to open a connection: 600 ms under a limit for each minute. It is
-- at least 40 ms, and at most 1 s, because a change of the limit waits for the longest permit. A worker far from the
-- database gets the longer wanted_ms that it needs. But long permits use up quota, so none exceeds half a period, or
-- the end of its window. In ms, `per_seconds * 10` is the hundredth, and `per_seconds * 500` is the half.
create function fn.window_permit_ms(w sluice.rate_windows, r sluice.rate_limits, now_us bigint, wanted_ms float8)
returns float8 language sql immutable as $$
  select case when r."limit" is not null then
    least(greatest(40, least(r.per_seconds * 10, 1000), wanted_ms), r.per_seconds * 500,
          (fn.window_ends_us(w, r, now_us) - fn.edge_slack_us(r) - now_us) / 1000.0)::float8 end
$$;

-- Corrects a charge by the difference between what a call has cost and what was charged for it. If the charge no longer
-- counts, nothing changes.
create function fn.window_correct(w sluice.rate_windows, r sluice.rate_limits, charged_us bigint, difference bigint)
returns sluice.rate_windows language sql immutable as $$
  select case w.algorithm
    when 'sliding_window' then fn.sliding_correct(w, charged_us, difference)
    when 'fixed_window' then fn.fixed_correct(w, charged_us, difference)
    when 'calendar_window' then fn.fixed_correct(w, charged_us, difference)
    when 'token_bucket' then fn.bucket_fill(w, r, w.level - difference)
    else fn.no_algorithm(w.algorithm, w) end
$$;

-- Takes back the charge of a call that the API has not counted. If it no longer counts, nothing changes.
create function fn.window_give_back(w sluice.rate_windows, r sluice.rate_limits, charged_us bigint, cost bigint)
returns sluice.rate_windows language sql immutable as $$
  select fn.window_add(w, r, charged_us, - cost)
$$;

create function fn.is_window_paused(w sluice.rate_windows, r sluice.rate_limits) returns boolean
language sql immutable as $$
  select w.paused or r."limit" = 0
$$;

-- When the whole limit would be available again, if it were used up now.
create function fn.full_window_ends_us(r sluice.rate_limits, p_now_us bigint) returns bigint language plpgsql immutable as $$
declare
  w sluice.rate_windows := fn.window_empty(r, '', p_now_us);
begin
  w := fn.window_charge(w, r, p_now_us, fn.window_permit_ms(w, r, p_now_us, 0), fn.window_capacity(r));
  return fn.window_opens_us(w, r, p_now_us, fn.window_capacity(r));
end $$;

-- Raises an error. `result` only gives the call the type that its `case` needs.
create function fn.no_algorithm(name text, result anyelement) returns anyelement language plpgsql immutable as $$
begin
  raise exception 'there is no rate limit algorithm "%"', name;
end $$;
