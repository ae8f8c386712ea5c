-- Spaces the calls of all replicas evenly. At a pace of 10 calls a second, a claim books its jobs 100 ms apart
-- (fn.judge_pace). fn.charge_paces stores the last start, and the next claim of any replica goes on from there. The
-- worker waits for these times, so the gaps do not depend on how long a claim takes.
--
-- A pace belongs to a target, and has one of two sources:
-- - Learned: the API has refused calls, with the HTTP status in `pace_status`
--   (src/engine/decisions/targets/pace/pace.ts). A learned pace limits either the rate, or the calls in flight
--   (`pace_in_flight`).
-- - Stated: the upstream has `"pace": "even"`, so calls are spread over its rate limits (stated-pace.sql).
--   `pace_status` is null.
--
-- p_member is the queue and upstream that the claim serves.

-- The entry. Returns a gate that says how many calls the claim may book, from when and how far apart, or else when to
-- ask again.
--
-- The `lead` is the time that the result of a claim needs to reach the worker. With a lead of 20 ms, the claim books
-- the free starts from 20 to 50 ms ahead. The worker passes about four leads as p_wanted_ms, the time for which it
-- wants a leased call to stay valid.
create function fn.judge_pace(p_member fn.contender, p_scope text, p_now timestamptz, p_wanted_ms float8)
returns fn.gate language plpgsql as $$
declare
  k_min_lead_ms constant int := 10;
  k_max_lead_ms constant int := 99;  -- keeps those starts within fn.max_booking_us
  k_booked_leads constant float8 := 2.5;
  k_reopening_leads constant int := 2;  -- a closed gate opens this long before the next start
  lead interval := least(k_max_lead_ms, greatest(k_min_lead_ms, p_wanted_ms / 4)) * interval '1 millisecond';
  gate fn.gate := fn.open_gate();
  pace sluice.targets;
  stated fn.stated_pace;
  books_whole_beat boolean;
  reopens_at timestamptz;
begin
  -- Most targets have no pace, and need no lock. The others are read again under the lock.
  if p_member.pace_mode = 'auto' and (fn.pace_of(p_member, p_scope, p_now)).per_second is null then return gate; end if;
  if not fn.try_lock_target('upstream', (p_member.lane_group).upstream, p_scope) then return fn.busy_gate(); end if;
  pace := fn.pace_of(p_member, p_scope, p_now);
  if pace.per_second is null then return gate; end if;

  stated := fn.stated_for(p_member, p_scope);
  gate.spacing_s := 1 / pace.per_second;
  gate.write_gap_ms := fn.write_gap_ms(pace.per_second, stated);
  gate.starts_at := greatest(p_now + lead, pace.last_start_at + gate.spacing_s * interval '1 second');
  gate.horizon_us := fn.us_of(p_now + k_booked_leads * lead) + 1;  -- the first time that is not booked
  -- Workers claim at regular times, the *beat* (sql/windows/beat.sql). Booking all starts up to the next beat saves the
  -- claims in between.
  books_whole_beat := (p_member.beat).length_us is not null and fn.is_pace_steady(pace, stated);
  if books_whole_beat then
    gate.horizon_us := greatest(gate.horizon_us, fn.horizon_us(p_member.beat, fn.us_of(p_now)));
  end if;
  gate.calls := ceil((gate.horizon_us - fn.us_of(gate.starts_at)) / (gate.spacing_s * 1e6));
  if gate.calls >= 1 then return gate; end if;

  -- The next free start is too far ahead to book. Close the gate until shortly before it.
  reopens_at := gate.starts_at - k_reopening_leads * lead;
  if books_whole_beat then
    reopens_at := least(reopens_at, fn.claim_at(p_member.beat, gate.starts_at, fn.us_of(p_now)));
  end if;
  return fn.closed_gate(reopens_at, 'pace', (p_member.lane_group).upstream);
end $$;

create function fn.is_pace_learned(pace sluice.targets) returns boolean language sql immutable as $$
  select pace.pace_status is not null
$$;

-- Whether it is safe to book many starts at once. Booked starts keep their times, so the pace must be unlikely to
-- change.
create function fn.is_pace_steady(pace sluice.targets, stated fn.stated_pace) returns boolean
language plpgsql immutable as $$
begin
  -- A stated pace is steady. So is a learned one that is as fast as the rate limits allow with their widest margin.
  if not fn.is_pace_learned(pace) or pace.per_second >= stated.slowest then return true; end if;
  -- After a 429, workers return their booked calls unsent. After a 503, they do not, so those would be refused too.
  if pace.pace_status = 503 then return false; end if;
  -- A learned pace changes with each call, until it has found the rate at which the API begins to refuse calls.
  return fn.knows_pace_ceiling(pace);
end $$;

-- Records the last booked start in the pace of the lane's target, and in that of the whole upstream if it applies too.
create function fn.charge_paces(p_member fn.contender, p_lane sluice.lanes, p_last_start timestamptz, p_now timestamptz)
returns void language plpgsql as $$
declare
  -- A stated pace is forgotten this long after its next start was due.
  k_idle_s constant int := 5;
  v_upstream text := (p_member.lane_group).upstream;
  v_scopes text[] := array[''];
  v_scope text;
  pace sluice.targets;
begin
  -- Only if accounts are separate targets: use the account's scope, and also '' if the whole upstream has a pace.
  if p_member.has_targets then
    v_scopes := array(
      select r.scope from fn.route_of(v_upstream, (p_member.lane_group).partition_limits, p_lane.partition_key) r
      union
      select '' where p_member.is_paced);
  end if;
  foreach v_scope in array v_scopes loop
    pace := fn.pace_of(p_member, v_scope, p_now);
    continue when pace.per_second is null;
    if not fn.is_pace_learned(pace) then
      pace.pace_until := greatest(
        pace.pace_until, p_last_start + (1 / pace.per_second + k_idle_s) * interval '1 second');
    end if;
    insert into sluice.targets as stored
           (kind, name, partition_key, per_second, pace_since, pace_status, last_start_at, pace_until)
    values ('upstream', v_upstream, v_scope, pace.per_second, coalesce(pace.pace_since, p_now), pace.pace_status,
            p_last_start, pace.pace_until)
        on conflict (name, partition_key, kind) do update
       set per_second = excluded.per_second, pace_since = excluded.pace_since, pace_status = excluded.pace_status,
           last_start_at = excluded.last_start_at, pace_until = excluded.pace_until,
           memory = case when stored.pace_until > p_now then stored.memory else fn.memory_without_pace(stored) end;
  end loop;
end $$;

-- A worker was too late to send a booked call, and has returned the job. If that start is still the last one booked,
-- this frees it, so that the job need not wait a whole gap. A locked row is skipped, because its last start is being
-- changed. The new `version` keeps a concurrent fn.settle from writing the old start back.
create function fn.give_back_starts(p_ended fn.ended[]) returns void language plpgsql as $$
declare
  k_rounding constant interval := '1 millisecond';  -- a start comes back from the worker rounded
begin
  update sluice.targets paced
     set last_start_at = paced.last_start_at - interval '1 second' / paced.per_second, version = txid_current()
   where paced.ctid = any (array(
     select t.ctid from unnest(p_ended) e
       join sluice.lanes l on l.id = any (array[e.lane_id])
       join sluice.lane_groups g on g.id = any (array[e.group_id])
      cross join unnest(array['', fn.partition_scope(l.partition_key)]) scope
      cross join lateral (
        select x.ctid from sluice.targets x
         where x.name = g.upstream collate "C" and x.partition_key = scope collate "C" and x.kind = 'upstream'
           and x.last_start_at between e.booked_for and e.booked_for + k_rounding
           for update skip locked) t
      where e.missed and e.rides is null));  -- of a bulk call, only the first job
end $$;

-- The row of a target with its pace under today's definitions. `per_second` is null if its calls are not spaced.
create function fn.pace_of(p_member fn.contender, p_scope text, p_now timestamptz) returns sluice.targets
language plpgsql stable as $$
declare
  pace sluice.targets;
begin
  select * into pace from fn.target('upstream', (p_member.lane_group).upstream, p_scope);
  if pace.pace_until <= p_now then  -- the stored pace has expired
    pace.pace_status := null;
    pace.pace_since := null;
  end if;
  -- `fastest` is the rate that follows from the rate limits. It caps a learned rate, and is itself the stated pace.
  if fn.is_pace_learned(pace) and pace.pace_in_flight is null then
    pace.per_second := least(pace.per_second, (fn.stated_for(p_member, p_scope)).fastest);
  elsif p_member.pace_mode = 'even' then
    pace.per_second := (fn.stated_for(p_member, p_scope)).fastest;
  else
    pace.per_second := null;
  end if;
  return pace;
end $$;

-- A claim needs the upstream's stated pace several times, so it has read it once. PostgreSQL inlines this function.
create function fn.stated_for(m fn.contender, p_scope text) returns fn.stated_pace language sql stable as $$
  select case when m.is_paced and p_scope = '' then m.stated_pace else fn.stated_pace(m.lane_group, p_scope) end
$$;

-- The paces that apply now. next_at: the earliest start of the next call.
create function fn.paces_in_force(p_now timestamptz) returns table (
  upstream text, partition_key text, per_second float8, since timestamptz, status int, next_at timestamptz,
  max_in_flight int
) language sql stable as $$
  select t.name, t.partition_key, t.per_second, t.pace_since, t.pace_status,
         t.last_start_at + interval '1 second' / t.per_second,
         case when fn.is_pace_learned(t) then t.pace_in_flight end
    from sluice.targets t join sluice.upstreams u on u.name = t.name
   where t.pace_since is not null and t.pace_until > p_now
     and (fn.pace_mode(u) = 'even' or fn.pace_mode(u) = 'auto' and fn.is_pace_learned(t))
$$;

-- The calls that the pace of a target lets be in flight. null: it does not limit them.
create function fn.paced_in_flight(target sluice.targets) returns int language plpgsql stable as $$
begin
  if target.pace_in_flight is null then return null; end if;
  return (select pace.max_in_flight from fn.paces_in_force(fn.at_us(fn.clock_us())) pace
           where pace.upstream = target.name collate "C" and pace.partition_key = target.partition_key collate "C");
end $$;

create function fn.pace_mode(u sluice.upstreams) returns text language sql immutable as $$
  select coalesce(u.definition ->> 'pace', 'auto')  -- a stored definition may lack it
$$;
