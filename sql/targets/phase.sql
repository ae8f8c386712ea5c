-- Names the state of a target. Suppose that an API answers 429 with `Retry-After: 30`. Its target is `cooling` for 30
-- seconds, and then `probing`: one call tests the API. After a good response, it is `ramping`: the calls in flight
-- double with each response, until it is `open` again.
--
-- The phase is not stored. This file derives it from the row, and is the only SQL that decides anything by `reason`.
-- src/engine/decisions/targets/phase.ts has the same rules, and a test compares the two. Evenly spaced calls and a
-- quota that the API reports are separate bounds, which can apply in any phase. docs/internals/scheduler.md has a
-- diagram.
--
-- Each function is a single expression, so PostgreSQL inlines it into a claim.

create type fn.phase as enum (
  'open',          -- any number of calls may start
  'cooling',       -- calls wait for `until`, because of a throttle, a used-up quota, a failover or an operator
  'probing',       -- that wait is over, and a single call tests the API
  'down',          -- jobs wait for `until`, because many calls have failed
  'down_probing',  -- that wait is over, and a single call tests whether the API is back
  'ramping'        -- a probe has had a response, and `ramp` calls may be in flight
);

create function fn.phase_of(target sluice.targets, p_now timestamptz) returns fn.phase language sql immutable as $$
  select case when target.until > p_now and fn.was_closed_by_outage(target) then 'down'::fn.phase
              when target.until > p_now then 'cooling'
              when target.ramp is null then 'open'
              when target.ramp > 1 then 'ramping'
              when fn.was_closed_by_outage(target) then 'down_probing'
              else 'probing' end
$$;

-- Whether the last wait was that of an outage. This stays true when the target ramps up or is open again.
-- A limit has no outages, and its `reason` can be any words of an operator.
create function fn.was_closed_by_outage(target sluice.targets) returns boolean language sql immutable as $$
  select target.reason = 'outage' and target.kind <> 'limit'
$$;

-- A later wait with another cause moves only `until`.
create function fn.was_closed_by_operator(target sluice.targets) returns boolean language sql immutable as $$
  select target.operator_until is not distinct from target.until
$$;

create function fn.was_closed_by_throttle(target sluice.targets) returns boolean language sql immutable as $$
  select target.reason = 'throttled' and not fn.was_closed_by_operator(target)
$$;

create function fn.was_closed_by_failover(target sluice.targets) returns boolean language sql immutable as $$
  select target.reason = 'failover' and not fn.was_closed_by_operator(target)
$$;

create function fn.has_ever_closed(target sluice.targets) returns boolean language sql immutable as $$
  select target.reason <> ''
$$;

-- Whether an outage has begun that no success has ended. The phase need not be `down`: a 429 in an outage makes it
-- `cooling`, and a 404 makes it `ramping`.
create function fn.has_unended_outage(target sluice.targets) returns boolean language sql immutable as $$
  select target.outage_since is not null
$$;

-- Whether the next call is a single probe, either now or after the wait.
create function fn.needs_probe(target sluice.targets) returns boolean language sql immutable as $$
  select target.ramp is not distinct from 1
$$;
