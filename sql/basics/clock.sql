-- The database's clock in microseconds since 1970. Tests set it by `sluice.now_us`.
create function fn.clock_us() returns bigint language sql volatile parallel safe as $$
  select coalesce(nullif(current_setting('sluice.now_us', true), '')::bigint,
                  (extract(epoch from clock_timestamp()) * 1000000)::bigint)
$$;
create function fn.at_us(us bigint) returns timestamptz language sql immutable parallel safe as $$
  select to_timestamp((us / 1000000.0)::float8)
$$;
create function fn.us_of(t timestamptz) returns bigint language sql immutable parallel safe as $$
  select (extract(epoch from t) * 1000000)::bigint
$$;
