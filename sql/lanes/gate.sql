-- A *gate* is a verdict on a lane: how many calls may start now, or else why none may, and until when. A claim combines
-- the gates of all rules, such as a cooldown or a pace (sql/claim/5-gates). sql/basics/types.sql explains the fields.

create function fn.open_gate() returns fn.gate language sql immutable as $$
  select fn.new_gate(
    calls => 2147483647, tracks_in_flight => false, probe_needs_other_job => false, probe_any_position => false,
    busy => false)
$$;

create function fn.closed_gate(p_until timestamptz, p_by text, p_name text) returns fn.gate language sql immutable as $$
  select fn.new_gate(
    calls => 0, opens_at => p_until, closed_by => p_by, closed_name => p_name, tracks_in_flight => false,
    probe_needs_other_job => false, probe_any_position => false, busy => false)
$$;

-- No call may start, because another transaction has locked what decides.
create function fn.busy_gate() returns fn.gate language sql immutable as $$
  select fn.new_gate(
    calls => 0, tracks_in_flight => false, probe_needs_other_job => false, probe_any_position => false, busy => true)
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
  a.is_probe := a.is_probe or b.is_probe;
  a.risks_one_job := a.risks_one_job or b.risks_one_job;
  -- The lists of jobs that must not probe are not merged, because together they could exclude every job.
  if b.probe_needs_other_job or a.probe_excludes is null then a.probe_excludes := b.probe_excludes; end if;
  a.probe_needs_other_job := a.probe_needs_other_job or b.probe_needs_other_job;
  a.probe_any_position := a.probe_any_position or b.probe_any_position;
  a.probes_path := a.probes_path or b.probes_path;
  a.passing_rank := coalesce(a.passing_rank, b.passing_rank);
  a.passing_seq := coalesce(a.passing_seq, b.passing_seq);
  a.defers := a.defers || b.defers;
  a.busy := a.busy or b.busy;
  a.after_seq := greatest(a.after_seq, b.after_seq);
  a.starts_at := greatest(a.starts_at, b.starts_at);
  a.spacing_s := greatest(a.spacing_s, b.spacing_s);
  return a;
end $$;

-- A fallback time for a wait that usually ends with a wake-up, such as the wait for a running call.
create function fn.recheck_at(p_now timestamptz) returns timestamptz language sql stable as $$
  select p_now + interval '100 milliseconds'
$$;

-- How long a claim may close a lane or its group while another transaction wakes it, since that wake-up may be lost.
-- Under a limit on calls in flight, this is usually a settle that frees room with its commit.
create function fn.recheck_after_waker(p_gate fn.gate, p_now timestamptz) returns timestamptz language sql stable as $$
  select case when p_gate.closed_by = 'in_flight' then p_now + interval '4 milliseconds' else fn.recheck_at(p_now) end
$$;

-- The values of `closed_by` that mean a full rate limit. `saved`: its room is reserved for another job.
create function fn.waits_for_room() returns text[] language sql immutable as $$
  select array['window', 'saved', 'in_flight']
$$;

-- Whether a closed lane is only *spaced*: delayed by its FIFO order or its pace.
create function fn.is_spacing(p_closed_by text) returns boolean language sql immutable as $$
  select p_closed_by in ('fifo', 'pace')
$$;
