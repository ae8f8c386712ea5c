-- The algorithm token_bucket (called by window.sql). With a limit of 600 a minute and a `burst` of 20, the bucket holds
-- up to 20 tokens, and gains one every 100 ms. Each call takes its cost in tokens. A call may leave a little after its
-- charge, within its permit, so at most burst + rate x (t + permit) calls start in any interval of length t.
--
-- `level` is the number of tokens at `anchor_at`, and `used` is how many are missing, rounded up. The level is below 0
-- after calls that have cost more than was charged, and while calls are booked.

-- How many tokens the bucket holds: `burst`, or else the tokens of one second, rounded up.
create function fn.bucket_size(r sluice.rate_limits) returns bigint language sql immutable as $$
  select case when r.burst > 0 then r.burst::bigint
              else (coalesce(r."limit", 0)::bigint + r.per_seconds - 1) / r.per_seconds end
$$;

create function fn.bucket_inflow(r sluice.rate_limits, from_us bigint, to_us bigint) returns float8 language sql immutable as $$
  select greatest(0, to_us - from_us)::float8 * coalesce(r."limit", 0) / (r.per_seconds * 1000000::float8)
$$;

-- Sets the level, up to the size of the bucket.
create function fn.bucket_fill(w sluice.rate_windows, r sluice.rate_limits, p_level float8)
returns sluice.rate_windows language plpgsql immutable as $$
begin
  w.level := least(fn.bucket_size(r), p_level);
  w.used := ceil(fn.bucket_size(r) - w.level);
  return w;
end $$;

-- Adds the tokens that have flowed in since `anchor_at`. A new bucket begins full.
create function fn.bucket_roll(w sluice.rate_windows, r sluice.rate_limits, now_us bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  v_since bigint := fn.us_of(w.anchor_at);
begin
  w.anchor_at := fn.at_us(greatest(v_since, now_us));
  return fn.bucket_fill(w, r, case when v_since is null then fn.bucket_size(r) else w.level + fn.bucket_inflow(r, v_since, now_us) end);
end $$;

-- Takes `cost` tokens for a call that starts at charged_us. A negative cost is a refund.
create function fn.bucket_add(w sluice.rate_windows, r sluice.rate_limits, charged_us bigint, cost bigint)
returns sluice.rate_windows language sql immutable as $$
  select fn.bucket_fill(w, r, case
    -- A refund. Without the charge, the bucket might have been full, and would have lost the inflow since then. So the
    -- refund is reduced by the inflow until now, or until the last booked start.
    when cost <= 0 then w.level - least(0, cost + fn.bucket_inflow(r, charged_us, fn.us_of(greatest(w.anchor_at, w.booked_until))))
    -- A booked call. It takes its tokens now, but must leave the same level as if it took them at its start. So the
    -- tokens that would overflow the bucket until then are taken too.
    when charged_us > fn.us_of(w.anchor_at)
      then least(w.level, fn.bucket_size(r) - fn.bucket_inflow(r, fn.us_of(w.anchor_at), charged_us)) - cost
    -- A call that starts now. The level stops at 0, because after a change of the limit's algorithm, `cost` is the
    -- whole count of the old algorithm, and can exceed the bucket.
    else w.level - least(cost, greatest(0, w.level)) end)
$$;

-- When the bucket will have `need` tokens.
create function fn.bucket_frees_us(w sluice.rate_windows, r sluice.rate_limits, now_us bigint, need bigint) returns bigint
language sql immutable as $$
  -- The extra microsecond covers the rounding of floats, so that the tokens are really there at that time.
  select now_us + ceil((need - w.level) * r.per_seconds::float8 * 1000000 / r."limit"::float8)::bigint + 1
$$;
