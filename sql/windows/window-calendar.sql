-- The algorithm calendar_window: at most `limit` calls start in each hour, day or month of a time zone. For example, an
-- API resets its daily quota at midnight in Los Angeles. This file computes these *edges* between two windows, and
-- window-fixed.sql counts the calls. `anchor_at` is the time of the first call in the current window, or null.
--
-- The API's midnight may come a moment before or after ours, so no call starts within `slack_ms` of an edge.

-- When the current window ends, in microseconds since 1970. If it has no call yet, the next edge after now_us.
--
-- PostgreSQL can lose the zone of a stored limit, as after a move to a server without older names such as US/Eastern.
-- An error would end every claim. So the window's end is then always a minute away: it keeps its count, and claims
-- notice when the zone is back.
create function fn.calendar_ends_us(w sluice.rate_windows, r sluice.rate_limits, now_us bigint) returns bigint
language plpgsql immutable as $$
declare
  v_at timestamptz := coalesce(w.anchor_at, fn.at_us(now_us));
  v_unit interval := '1 ' || r.calendar;
  v_next timestamp;
  v_ends timestamptz;
begin
  -- The hour that is repeated at the end of daylight saving time is an hour of its own.
  if r.calendar = 'hour' then return fn.us_of(date_trunc('hour', v_at, r.timezone) + v_unit); end if;
  v_next := date_trunc(r.calendar, v_at at time zone r.timezone) + v_unit;
  v_ends := v_next at time zone r.timezone;
  -- Where clocks are set back at 1:00, midnight comes twice, and the day changes at the first.
  if (v_ends - interval '1 hour') at time zone r.timezone = v_next then v_ends := v_ends - interval '1 hour'; end if;
  return fn.us_of(v_ends);
exception when invalid_parameter_value then
  return now_us + 60000000;
end $$;

-- Whether the window of this limit cannot end, because PostgreSQL does not know its time zone.
create function fn.has_lost_zone(r sluice.rate_limits) returns boolean language sql stable as $$
  select case when r.algorithm = 'calendar_window' and r."limit" > 0 then not fn.is_time_zone(r.timezone) else false end
$$;

create function fn.is_time_zone(p_name text) returns boolean language plpgsql stable as $$
begin
  return now() at time zone p_name is not null;
exception when invalid_parameter_value then
  return false;
end $$;

-- The first moment from now_us on that is not within the slack of an edge.
create function fn.calendar_starts_us(r sluice.rate_limits, now_us bigint) returns bigint
language plpgsql immutable as $$
declare
  v_slack_us bigint := fn.edge_slack_us(r);
  v_edge_us bigint := fn.calendar_ends_us(null, r, now_us - v_slack_us);
begin
  return case when v_edge_us - v_slack_us <= now_us then v_edge_us + v_slack_us else now_us end;
end $$;

-- How long no call starts before and after the end of a window.
create function fn.edge_slack_us(r sluice.rate_limits) returns bigint language sql immutable as $$
  select case when r.algorithm = 'calendar_window' then r.slack_ms * 1000::bigint else 0 end
$$;
