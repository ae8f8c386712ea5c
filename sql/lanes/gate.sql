-- Builds and combines gates. A gate is one rule's verdict on some waiting jobs: how many calls may start now, or else
-- why none may, and until when. A claim asks each rule for a gate (sql/claim/5-gates), and obeys their combination.
--
-- Suppose that a Retry-After forbids calls until 12:00:30, and the even spacing of calls until 12:00:01. fn.both
-- returns a gate with `calls` 0, `opens_at` 12:00:30 and `closed_by` 'cooldown'. Of two open gates that allow 1 and 8
-- calls, it makes one that allows 1. A gate's *choice* says which job should go next, for example any but the one that
-- got the 429. sql/basics/types.sql explains all fields.

-- The jobs go in the order of their lane, and none is left out.
create function fn.usual_choice() returns fn.choice language sql immutable as $$
  select fn.new_choice(kind => 'in_order', payload => 'jobs', needs_other_job => false)
$$;

create function fn.open_gate() returns fn.gate language sql immutable as $$
  select fn.new_gate(calls => 2147483647, tracks_in_flight => false, choice => fn.usual_choice(), busy => false)
$$;

create function fn.closed_gate(p_until timestamptz, p_by text, p_name text) returns fn.gate language sql immutable as $$
  select fn.new_gate(
    calls => 0, opens_at => p_until, closed_by => p_by, closed_name => p_name, tracks_in_flight => false,
    choice => fn.usual_choice(), busy => false)
$$;

-- No call may start, because another transaction has locked what decides.
create function fn.busy_gate() returns fn.gate language sql immutable as $$
  select fn.new_gate(calls => 0, tracks_in_flight => false, choice => fn.usual_choice(), busy => true)
$$;

-- A call must pass both gates. The reason is that of the gate that opens last.
create function fn.both(a fn.gate, b fn.gate) returns fn.gate language plpgsql immutable as $$
begin
  if b.opens_at is not null and (a.opens_at is null or b.opens_at > a.opens_at) then
    a.opens_at := b.opens_at;
    a.closed_by := b.closed_by;
    a.closed_name := b.closed_name;
  end if;
  a.calls := least(a.calls, b.calls);
  a.permit_ms := least(a.permit_ms, b.permit_ms);
  a.ends_us := least(a.ends_us, b.ends_us);
  a.horizon_us := greatest(a.horizon_us, b.horizon_us);
  a.tracks_in_flight := a.tracks_in_flight or b.tracks_in_flight;
  if b.choice <> fn.usual_choice() then a.choice := fn.both_choices(a.choice, b.choice); end if;
  a.busy := a.busy or b.busy;
  a.starts_at := greatest(a.starts_at, b.starts_at);
  a.spacing_s := greatest(a.spacing_s, b.spacing_s);
  a.write_gap_ms := greatest(a.write_gap_ms, b.write_gap_ms);
  return a;
end $$;

create function fn.both_choices(a fn.choice, b fn.choice) returns fn.choice language plpgsql immutable as $$
begin
  if b.kind > a.kind then
    a.kind := b.kind;
    a.passing_job := b.passing_job;
  end if;
  a.payload := greatest(a.payload, b.payload);
  -- The lists of jobs to avoid are not merged, because together they could exclude every job.
  if b.needs_other_job or a.avoids is null then a.avoids := b.avoids; end if;
  a.needs_other_job := a.needs_other_job or b.needs_other_job;
  a.defers := a.defers || b.defers;
  a.after_seq := greatest(a.after_seq, b.after_seq);
  return a;
end $$;

-- A fallback time for a wait that usually ends with a wake-up, such as the wait for a running call.
create function fn.recheck_at(p_now timestamptz) returns timestamptz language sql stable as $$
  select p_now + interval '100 milliseconds'
$$;

-- A claim marks jobs that must wait as closed, and later claims skip them (wake.sql). If another transaction is opening
-- them at that moment, its wake-up may be lost. So the claim closes them only until this time. Under a limit on calls
-- in flight, the other transaction usually ends a call and frees room with its commit, so the time is short.
create function fn.recheck_after_waker(p_gate fn.gate, p_now timestamptz) returns timestamptz language sql stable as $$
  select case when p_gate.closed_by = 'in_flight' then p_now + interval '4 milliseconds' else fn.recheck_at(p_now) end
$$;

-- The values of `closed_by` that mean a full rate limit. `saved`: its room is reserved for another job.
create function fn.waits_for_room() returns text[] language sql immutable as $$
  select array['window', 'saved', 'in_flight']
$$;

-- Whether jobs wait only for the previous job of their FIFO queue, or for the even spacing of calls (`pace`).
create function fn.is_spacing(p_closed_by text) returns boolean language sql immutable as $$
  select p_closed_by in ('fifo', 'pace')
$$;

-- The one worker that may claim the jobs of an upstream (sql/claim/next-calls.sql). null: any.
create function fn.reserved_for(p_upstream text, p_now timestamptz) returns uuid language plpgsql stable as $$
begin
  return (select r.worker_id from sluice.reserved_upstreams r where r.upstream = p_upstream and r.until > p_now);
end $$;
