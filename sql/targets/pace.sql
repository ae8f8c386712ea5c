-- Spaces the calls of all replicas to a target. That rate is the "pace".
-- Under `auto`, refusals set it (src/engine/decisions/targets/pace.ts), and `pace_status` is their HTTP
-- status. Under `even`, the rate limits set it too, and the pace of the whole upstream applies to all its targets.
--
-- A claim calls fn.judge_pace, books a start time for each call, and then calls fn.charge_paces. The worker waits for
-- these times, so the gaps do not depend on how long a claim takes. `m` is the queue and upstream that it serves.

-- How many calls a claim may book, from when and how far apart. The first starts late enough for the claim to reach the
-- worker, which needs up to p_wanted_ms. Without `m.beat` (sql/windows/beat.sql), it books only a little further.
create function fn.judge_pace(m fn.member, p_partition text, p_now timestamptz, p_wanted_ms float8) returns fn.gate language plpgsql as $$
declare
  -- From 10 to 99 ms, so that the 2.5 leads below stay within fn.max_booking_us.
  lead interval := least(396, greatest(40, p_wanted_ms)) / 4 * interval '1 millisecond';
  gate fn.gate := fn.open_gate();
  p sluice.targets;
begin
  -- Most targets have no pace, and need no lock. The others are read again under the lock.
  if m.pace_mode = 'auto' and (fn.pace_of(m, p_partition, p_now)).per_second is null then return gate; end if;
  if not fn.try_lock_target('upstream', (m.lane_group).upstream, p_partition) then return fn.busy_gate(); end if;
  p := fn.pace_of(m, p_partition, p_now);
  if p.per_second is null then return gate; end if;
  -- Booked starts keep their spacing, so two cases book only a few. Until the API's ceiling is known, each call changes
  -- the rate, which would overshoot. And a 503 withdraws no booked call, so a second call would be refused.
  if p.pace_status = 503 or p.pace_status is not null and p.memory #>> '{pace,ceiling}' is null
     and p.per_second is distinct from fn.stated_rate(m.lane_group, p_partition) then
    m.beat := null;
  end if;
  gate.spacing_s := 1 / p.per_second;
  gate.starts_at := greatest(p_now + lead, p.last_start_at + gate.spacing_s * interval '1 second');
  gate.horizon_us := greatest(fn.us_of(p_now + 2.5 * lead) + 1, fn.horizon_us(m.beat, fn.us_of(p_now)));
  gate.calls := ceil((gate.horizon_us - fn.us_of(gate.starts_at)) / (gate.spacing_s * 1e6));
  if gate.calls < 1 then
    return fn.closed_gate(least(gate.starts_at - 2 * lead, fn.claim_at(m.beat, gate.starts_at, fn.us_of(p_now))), 'pace', (m.lane_group).upstream);
  end if;
  return gate;
end $$;

-- Records the last booked start in the pace of the lane's target, and in that of the whole upstream if it applies too.
create function fn.charge_paces(m fn.member, l sluice.lanes, p_last timestamptz, p_now timestamptz) returns void language plpgsql as $$
declare
  v_scope text;
  t sluice.targets;
begin
  for v_scope in select r.scope from fn.route_of((m.lane_group).upstream, (m.lane_group).partition_limits, l.partition_key) r union select '' where m.is_paced loop
    t := fn.pace_of(m, v_scope, p_now);
    continue when t.per_second is null;
    -- A pace that no refusal has set is forgotten (`pace_until`) 5 s after its next start was due.
    insert into sluice.targets as x (kind, name, partition_key, per_second, pace_since, pace_status, last_start_at, pace_until)
    values ('upstream', (m.lane_group).upstream, v_scope, t.per_second, coalesce(t.pace_since, p_now), t.pace_status, p_last,
            greatest(t.pace_until, case when t.pace_status is null then p_last + (5 + 1 / t.per_second) * interval '1 second' end))
        on conflict (name, partition_key, kind) do update
       set per_second = excluded.per_second, pace_since = excluded.pace_since, pace_status = excluded.pace_status,
           last_start_at = excluded.last_start_at, pace_until = excluded.pace_until,
           memory = case when x.pace_until > p_now then x.memory else x.memory - 'pace' end;
  end loop;
end $$;

-- The row of a target with its pace under today's definitions. `per_second` is null if its calls are not spaced.
create function fn.pace_of(m fn.member, p_scope text, p_now timestamptz) returns sluice.targets language plpgsql stable as $$
declare
  t sluice.targets;
begin
  select * into t from fn.target('upstream', (m.lane_group).upstream, p_scope);
  if t.pace_until <= p_now then select null, null into t.pace_status, t.pace_since; end if;
  -- A pace from refusals limits either the calls in flight (`pace_in_flight`) or their rate.
  t.per_second := case when t.pace_status is not null and t.pace_in_flight is null then least(t.per_second, fn.stated_rate(m.lane_group, p_scope))
                       when m.pace_mode = 'even' then fn.stated_rate(m.lane_group, p_scope) end;
  return t;
end $$;

-- The calls per second that the limits of a minute or less allow in this scope. null: there is no such limit. A limit that leaves
-- out a queue of the upstream does not count, because all queues share the pace.
create function fn.stated_rate(g sluice.lane_groups, p_partition text) returns float8 language plpgsql stable as $$
begin
  return (select min(r."limit"::float8 / r.per_seconds)
            from sluice.rate_limits x cross join fn.sized(x, p_partition) r
           where x.name = any (case when p_partition = '' then g.shared_limits else g.shared_limits || g.partition_limits end)
             and r."limit" > 0 and r.per_seconds <= 60 and r.calendar is null and not fn.is_job_limit(r.name)
             and not exists (select from sluice.lane_groups o
                              where o.upstream = g.upstream and r.name <> all (o.shared_limits || o.partition_limits)));
end $$;

-- The paces that apply now. next_at: the earliest start of the next call.
create function fn.paces_in_force(p_now timestamptz)
returns table (upstream text, partition_key text, per_second float8, since timestamptz, status int, next_at timestamptz, max_in_flight int)
language sql stable as $$
  select t.name, t.partition_key, t.per_second, t.pace_since, t.pace_status, t.last_start_at + interval '1 second' / t.per_second,
         case when t.pace_status is not null then t.pace_in_flight end
    from sluice.targets t join sluice.upstreams u on u.name = t.name
   where t.pace_since is not null and t.pace_until > p_now
     and (fn.pace_mode(u) = 'even' or fn.pace_mode(u) = 'auto' and t.pace_status is not null)
$$;

-- The calls that the pace of a target lets be in flight. null: it does not limit them.
create function fn.paced_in_flight(t sluice.targets) returns int language plpgsql stable as $$
begin
  if t.pace_in_flight is null then return null; end if;
  return (select p.max_in_flight from fn.paces_in_force(fn.at_us(fn.clock_us())) p
           where p.upstream = t.name collate "C" and p.partition_key = t.partition_key collate "C");
end $$;

create function fn.pace_mode(u sluice.upstreams) returns text language sql immutable as $$
  select coalesce(u.definition ->> 'pace', 'auto')  -- a stored definition may lack it
$$;
