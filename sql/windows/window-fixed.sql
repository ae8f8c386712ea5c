-- fixed_window: at most `limit` starts in every window. A window opens at the first admission after the previous one ended.
-- `anchor_at` is when the window opened, null while none is open.

create function fn.fixed_ends_us(w sluice.rate_windows, r sluice.rate_limits, now_us bigint) returns bigint
language sql immutable as $$
  select coalesce(fn.us_of(w.anchor_at), now_us) + r.per_seconds::bigint * 1000000
$$;

create function fn.fixed_roll(w sluice.rate_windows, r sluice.rate_limits, now_us bigint)
returns sluice.rate_windows language plpgsql immutable as $$
begin
  if fn.window_ends_us(w, r, now_us) <= now_us then
    w.anchor_at := null;
    w.used := 0;
  end if;
  return w;
end $$;

create function fn.fixed_add(w sluice.rate_windows, charged_us bigint, cost bigint)
returns sluice.rate_windows language plpgsql immutable as $$
begin
  -- The window that the charge was taken from has ended.
  if cost < 0 and (w.anchor_at is null or fn.us_of(w.anchor_at) > charged_us or w.used + cost < 0) then return w; end if;
  w.anchor_at := coalesce(w.anchor_at, fn.at_us(charged_us));
  w.used := w.used + cost;
  return w;
end $$;

-- A charge from before the open window no longer counts, so it needs no correction.
create function fn.fixed_correct(w sluice.rate_windows, charged_us bigint, difference bigint)
returns sluice.rate_windows language sql immutable as $$
  select case when fn.us_of(w.anchor_at) <= charged_us then fn.fixed_add(w, charged_us, difference) else w end
$$;
