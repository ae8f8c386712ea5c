-- The database's clock, and conversions of times and transaction numbers.

-- The database's clock in microseconds since 1970. Tests set it by `sluice.now_us`.
create function fn.clock_us() returns bigint language sql volatile parallel safe as $$
  select coalesce(nullif(current_setting('sluice.now_us', true), '')::bigint,
                  (extract(epoch from clock_timestamp()) * 1000000)::bigint)
$$;
create function fn.at_us(us bigint) returns timestamptz language sql immutable parallel safe as $$
  select to_timestamp((us / 1000000.0)::float8)
$$;
-- The epoch of an interval is immutable, unlike that of a time. So PostgreSQL can inline this function.
create function fn.us_of(t timestamptz) returns bigint language sql immutable parallel safe as $$
  select (extract(epoch from t - timestamptz '1970-01-01 00:00+00') * 1000000)::bigint
$$;

create function fn.ms_of(t timestamptz) returns float8 language sql immutable as $$
  select fn.us_of(t) / 1000::float8
$$;

create function fn.unless_after(t timestamptz, p_latest timestamptz) returns timestamptz language sql immutable as $$
  select case when t <= p_latest then t end
$$;

-- The time from p_since to p_until. Limited to the range of an int, because a job may wait for months.
create function fn.wait_ms(p_since timestamptz, p_until timestamptz) returns int language sql immutable as $$
  select least(2147483647, greatest(0, date_part('epoch', p_until - p_since) * 1000))::int
$$;

create function fn.age_ms(p_since timestamptz, p_now timestamptz) returns float8 language sql immutable as $$
  select date_part('epoch', p_now - p_since) * 1000
$$;

-- Rows store only the last 32 bits of a transaction number. Returns the full number. p_next: the next number to be
-- assigned.
create function fn.full_transaction(p_row xid, p_next bigint) returns bigint language sql immutable strict as $$
  select case when x.n >= p_next then x.n - 4294967296 else x.n end
    from (select p_next - p_next % 4294967296 + p_row::text::bigint as n) x
$$;
