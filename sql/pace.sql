-- The pace: the rate at which the fleet spreads its calls to an upstream, or to one partition. It has the scope of a cooldown.
--
-- A claim gives each call a start time a few milliseconds ahead, and the worker waits for it. So the gaps between the calls do
-- not depend on how long each claim takes. A settle reports accepted and refused calls to the control rule (pace-rule.sql).
-- An upstream that refuses nothing has no row, unless its pace is `even`.

-- The paces that hold calls back now. next_at: the earliest start of the next call.
create function fn.paces_in_force(p_now timestamptz)
returns table (upstream text, partition_key text, per_second float8, since timestamptz, status int, next_at timestamptz)
language sql stable as $$
  select p.upstream, p.partition_key, p.per_second, p.since, p.status, p.last_start_at + interval '1 second' / p.per_second
    from sluice.paces p join sluice.upstreams u on u.name = p.upstream
   where p.since is not null and p.until > p_now and (fn.pace_mode(u) = 'even' or fn.pace_mode(u) = 'auto' and p.status is not null)
$$;

-- A stored definition may lack `pace`.
create function fn.pace_mode(u sluice.upstreams) returns text language sql immutable as $$
  select coalesce(u.definition ->> 'pace', 'auto')
$$;

-- The calls per second that the limits of a minute or less allow in this scope. null: there is no such limit. A limit that leaves
-- out a queue of the upstream does not count, because all queues share the pace.
create function fn.stated_rate(g sluice.lane_groups, p_partition text) returns float8 language plpgsql stable as $$
begin
  return (select min(r."limit"::float8 / r.per_seconds)
            from sluice.rate_limits x cross join fn.sized(x, p_partition) r
           where x.name = any (case when p_partition = '' then g.shared_limits else g.shared_limits || g.partition_limits end)
             and r."limit" > 0 and r.per_seconds <= 60 and r.calendar is null
             and not exists (select from sluice.lane_groups o
                              where o.upstream = g.upstream and r.name <> all (o.shared_limits || o.partition_limits)));
end $$;

-- The pace of a scope under today's definitions, whether it has a row or not.
create function fn.read_pace(p_upstream text, p_partition text, p_mode text, p_stated float8, p_now timestamptz) returns sluice.paces
language plpgsql stable as $$
declare
  p sluice.paces;
begin
  select * into p from sluice.paces x where x.upstream = p_upstream and x.partition_key = p_partition;
  if not found or p.until <= p_now then
    p := row(p_upstream, p_partition, null, null, null, p.last_start_at, p_now, '{}');
  end if;
  p.per_second := case when p.status is not null then least(p.per_second, p_stated) when p_mode = 'even' then p_stated end;
  return p;
end $$;

create function fn.store_pace(p sluice.paces, p_now timestamptz) returns void language plpgsql as $$
begin
  p.since := case when p.per_second is not null then coalesce(p.since, p_now) end;
  insert into sluice.paces select p.*
      on conflict (upstream, partition_key) do update
     set per_second = excluded.per_second, since = excluded.since, status = excluded.status, last_start_at = excluded.last_start_at,
         until = excluded.until, control = excluded.control;
end $$;

-- ---------------------------------------------------------------------------------------------- the claim

-- The calls that the pace of a scope lets a claim admit. They start between a quarter and five eighths of the shortest permit
-- from now: late enough for the claim to reach the worker, and early enough to be sent. p_wanted_ms: as in fn.judge_windows.
create function fn.judge_pace(m fn.member, p_partition text, p_now timestamptz, p_wanted_ms float8) returns fn.gate language plpgsql as $$
declare
  lead interval := least(500, greatest(40, p_wanted_ms)) / 4 * interval '1 millisecond';
  gate fn.gate := fn.open_gate();
  p sluice.paces;
begin
  if m.pace_mode is null then return gate; end if;
  if not fn.try_lock_pace((m.lane_group).upstream, p_partition) then return fn.busy_gate(); end if;
  p := fn.read_pace((m.lane_group).upstream, p_partition, m.pace_mode, fn.stated_rate(m.lane_group, p_partition), p_now);
  if p.per_second is null then return gate; end if;
  gate.spacing_s := 1 / p.per_second;
  gate.starts_at := greatest(p_now + lead, p.last_start_at + gate.spacing_s * interval '1 second');
  if gate.starts_at > p_now + 2.5 * lead then return fn.closed_gate(gate.starts_at - 2 * lead, 'pace', p.upstream); end if;
  gate.calls := 1 + floor(date_part('epoch', p_now + 2.5 * lead - gate.starts_at) / gate.spacing_s);
  return gate;
end $$;

-- The gate without the paced calls that would start after their permit, which ends with a fixed window.
create function fn.within_permit(gate fn.gate, p_upstream text, p_now timestamptz) returns fn.gate language plpgsql stable as $$
declare
  ends timestamptz := p_now + gate.permit_ms * interval '1 millisecond';
begin
  if gate.starts_at >= ends then return fn.both(gate, fn.closed_gate(ends, 'pace', p_upstream)); end if;
  gate.calls := least(gate.calls, ceil(date_part('epoch', ends - gate.starts_at) / gate.spacing_s));
  return gate;
end $$;

-- When the call with this index starts. null: at once.
create function fn.paced_start(p_gate fn.gate, p_index int) returns timestamptz language sql stable as $$
  select p_gate.starts_at + p_index * p_gate.spacing_s * interval '1 second'
$$;

-- Records the last start that a lane has taken, in the paces of its upstream and its partition.
create function fn.charge_paces(m fn.member, l sluice.lanes, p_last timestamptz, p_now timestamptz) returns void language plpgsql as $$
declare
  scope text;
  p sluice.paces;
begin
  foreach scope in array array['', fn.cooldown_scope(m.lane_group, l.partition_key)] loop
    continue when scope = p.partition_key;
    p := fn.read_pace((m.lane_group).upstream, scope, m.pace_mode, fn.stated_rate(m.lane_group, scope), p_now);
    continue when p.per_second is null;
    p.last_start_at := p_last;
    if p.status is null then p.until := greatest(p.until, p_last + (5 + 1 / p.per_second) * interval '1 second'); end if;
    perform fn.store_pace(p, p_now);
  end loop;
end $$;
