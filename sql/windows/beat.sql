-- Claims for lanes that wait for a rate window or a pace come on a beat, which all lanes and replicas share. Each books
-- the starts that the next one would be too late for (book.sql). So one statement serves many calls, and its time costs
-- no quota.

-- A start lies at most this long after its claim.
create function fn.max_booking_us() returns int language sql immutable as $$
  select 250000
$$;

create function fn.next_beat_us(p_length_us int, p_now_us bigint) returns bigint language sql immutable as $$
  select (p_now_us / p_length_us + 1) * p_length_us
$$;

-- A claim at this time books the starts before the result. null: it books none.
create function fn.horizon_us(b fn.beat, p_now_us bigint) returns bigint language sql immutable as $$
  select fn.next_beat_us(b.length_us, p_now_us) + least(b.lead_us, fn.max_booking_us() - b.length_us)
$$;

-- When to claim for a start at this time: at the first beat that can book it, or at the start itself if that is
-- earlier.
-- p_margin_us: the start may still move forward by this much.
create function fn.claim_at(b fn.beat, p_start timestamptz, p_now_us bigint, p_margin_us bigint default 0)
returns timestamptz language plpgsql immutable as $$
declare
  v_at_us bigint;
begin
  if b.length_us is null or p_start = 'infinity' then return p_start; end if;
  v_at_us := (fn.us_of(p_start) - greatest(b.lead_us, p_margin_us + b.lead_us / 4)) / b.length_us * b.length_us;
  if v_at_us <= p_now_us then v_at_us := (fn.us_of(p_start) - b.lead_us) / b.length_us * b.length_us; end if;
  return least(p_start, fn.at_us(greatest(v_at_us, fn.next_beat_us(b.length_us, p_now_us))));
end $$;

-- Whether the lanes of a group can book without harm to others. p_windows: those that they share.
-- - A booked call counts as in flight, so it would waste the room of `max_in_flight`.
-- - A pace or a small bucket loses the time until a booked start. That is harmless only if all its jobs wait for the
--   same gates: all limits cover just one whole upstream.
create function fn.may_book(m fn.member, p_windows fn.held_window[]) returns boolean language plpgsql immutable as $$
declare
  r sluice.rate_limits;
  v_loses_time boolean := m.is_paced;
  v_differ boolean := m.has_targets;
begin
  foreach r in array m.partition_rules loop
    if r.max_in_flight is not null then return false; end if;
  end loop;
  for i in 1 .. cardinality(p_windows) loop
    r := p_windows[i].rule;
    if r.max_in_flight is not null then return false; end if;
    v_differ := v_differ or cardinality(r.upstreams) <> 1 or r.queues <> '{}';
    v_loses_time := v_loses_time
      or r.algorithm = 'token_bucket' and fn.bucket_size(r) < fn.bucket_inflow(r, 0, 2 * fn.max_booking_us());
  end loop;
  return not (v_loses_time and v_differ);
end $$;
