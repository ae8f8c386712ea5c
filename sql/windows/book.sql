-- Lets a claim (sql/claim/7-take) book a call for a start in the near future. For example, an empty token bucket that
-- gains a token every 50 ms can book starts in 50 and 100 ms. The worker waits until then.
--
-- That bucket is stored with -2 tokens, so no later claim finds room before those starts (docs/internals/design.md).
--
-- The parts, in order: finding a start (fn.next_start_us), charging for it (fn.charge), how long a booking is valid
-- (fn.booked_permit_ms), taking bookings back (fn.recall), and a refinement for full sliding windows.

-- The earliest start, from p_from_us on, at which all windows have room for these costs. null: it cannot be booked.
create function fn.next_start_us(p_windows fn.locked_window[], p_costs bigint[], p_from_us bigint) returns bigint
language plpgsql immutable as $$
declare
  h fn.locked_window;
begin
  for i in 1 .. cardinality(p_windows) loop
    h := p_windows[i];
    continue when p_costs[i] <= fn.free_room(h);
    if not fn.can_book(h) then return null; end if;
    p_from_us := greatest(p_from_us, fn.window_frees_us(h.state, h.rule, h.now_us, p_costs[i]));
  end loop;
  return p_from_us;
end $$;

-- The room that the window has now, less the room that is reserved for other jobs (sql/claim/6-room).
create function fn.free_room(h fn.locked_window) returns bigint language sql immutable as $$
  select fn.window_room(h.state, h.rule) - h.saved - h.kept
$$;

-- Whether this claim may book future room of the window. It may not while other jobs compete for that room.
create function fn.can_book(h fn.locked_window) returns boolean language plpgsql immutable as $$
begin
  return fn.is_bookable(h.rule)
     and h.saved = 0 and h.is_awaited is null  -- no job with an earlier turn waits for room
     and h.waiters is null and coalesce(cardinality(h.rivals), 0) <= 1  -- nor other accounts, tenants or queues
     and ((h.state).anchor_at > fn.at_us(h.now_us)) is not true;  -- the clock was not set back
end $$;

-- Whether room that has yet to return can be booked. A fixed window returns all its room at once, so one claim serves it anyway.
create function fn.is_bookable(r sluice.rate_limits) returns boolean language sql immutable as $$
  select r.algorithm in ('sliding_window', 'token_bucket') and r.scope = 'fleet' and r."limit" is not null
$$;

-- The total cost that a window can admit with bookings up to this time. p_until_us null: without bookings.
create function fn.room_until(h fn.locked_window, p_until_us bigint) returns bigint language plpgsql immutable as $$
begin
  if p_until_us is null or not fn.can_book(h) then return fn.free_room(h); end if;
  if (h.rule).algorithm = 'token_bucket' then return floor((h.state).level + fn.bucket_inflow(h.rule, h.now_us, p_until_us)); end if;
  return (h.rule)."limit" - (fn.sliding_roll(h.state, h.rule, p_until_us)).used;
end $$;

-- The windows after these calls were admitted. p_start_us null: they start now.
create function fn.charge(p_windows fn.locked_window[], p_start_us bigint, p_costs bigint[], p_calls int) returns fn.locked_window[]
language plpgsql immutable as $$
declare
  h fn.locked_window;
begin
  for i in 1 .. cardinality(p_windows) loop
    h := p_windows[i];
    h.state := fn.window_charge(h.state, h.rule, fn.counted_from_us(h, p_start_us), h.permit_ms, p_costs[i]);
    if p_start_us is not null then h.state.booked_until := greatest((h.state).booked_until, fn.at_us(p_start_us)); end if;
    h.calls_allowed := h.calls_allowed - p_calls;
    h.is_changed := true;
    p_windows[i] := h;
  end loop;
  return p_windows;
end $$;

-- From when a call counts. A fixed window opens with the claim, because another call may start before the booked one.
create function fn.counted_from_us(h fn.locked_window, p_start_us bigint) returns bigint language sql immutable as $$
  select case when (h.rule).algorithm in ('sliding_window', 'token_bucket') then greatest(h.now_us, p_start_us) else h.now_us end
$$;

-- How a lease records its charge in each window, so that it can be corrected later: `s` (shared) or `p` (of the partition
-- key), the time of the charge in microseconds, the name of the limit and the cost, as in `s:1790000000000000:stripe:1`.
-- It leaves out the buckets of the worker, and windows that count no starts.
create function fn.charges_text(p_windows fn.locked_window[], p_start_us bigint, p_costs bigint[]) returns text
language plpgsql immutable as $$
declare
  charges text;
  h fn.locked_window;
  v_from_us bigint;
begin
  for i in 1 .. cardinality(p_windows) loop
    h := p_windows[i];
    continue when (h.rule).scope <> 'fleet' or (h.rule)."limit" is null;
    v_from_us := fn.counted_from_us(h, p_start_us);
    charges := concat_ws(',', charges, concat_ws(
      ':', case when (h.rule).by_partition then 'p' else 's' end,
      fn.window_charged_us(h.rule, v_from_us, h.permit_ms), (h.rule).name, p_costs[i]));
  end loop;
  return charges;
end $$;

-- The charges of a lease (fn.charges_text) as rows. p_cost: the cost in windows for which the charge names none.
create function fn.read_charges(p_charges text, p_cost int)
returns table (name text, of_partition boolean, us bigint, cost bigint) language sql immutable as $$
  select split_part(x, ':', 3), x like 'p:%', split_part(x, ':', 2)::bigint, coalesce(nullif(split_part(x, ':', 4), '')::bigint, p_cost)
    from string_to_table(p_charges, ',') x
$$;

-- A call must leave within its permit, and before a fixed window ends. p_gate has both bounds for the job's limits.
-- Returns the milliseconds from p_now_us to the earlier one. null: no rate limit applies.
create function fn.booked_permit_ms(p_gate fn.gate, p_start_us bigint, p_now_us bigint) returns float8 language sql immutable as $$
  select least(p_gate.permit_ms + (p_start_us - p_now_us) / 1000::float8, (p_gate.ends_us - p_now_us) / 1000::float8)
$$;

-- Milliseconds until a booked start. 0: it has passed, or there is none.
create function fn.ms_until_booked(p_start timestamptz) returns int language sql as $$
  select ceil(least(fn.max_booking_us(), greatest(0, fn.us_of(p_start) - fn.clock_us())) / 1000.0)::int
$$;

-- The milliseconds until the last call that this window has admitted must have left.
create function fn.permits_last_ms(w sluice.rate_windows) returns int language sql as $$
  select w.permit_ms + fn.ms_until_booked(w.booked_until)
$$;

-- Makes all workers return their unsent booked calls to these upstreams, of this partition key and of this lane
-- (src/db/notices.ts). null: any. The notification is sent with the commit, so it also arrives if the writer dies.
create function fn.recall(p_upstreams text[], p_partition text, p_lane bigint) returns void language plpgsql as $$
begin
  -- A payload has at most 8,000 bytes, so a long list becomes "any upstream".
  perform pg_notify('sluice_recall', json_strip_nulls(json_build_object(
    'upstreams', case when cardinality(p_upstreams) <= 64 then p_upstreams end, 'partitionKey', p_partition, 'laneId', p_lane))::text);
end $$;

-- An upstream, account, host or limit must wait, as after a 429. Recalls its booked calls. The parameters are the key
-- of its row in `targets`. p_scope is '' for all partition keys, and ' ' for the jobs without one.
create function fn.recall_target(p_kind text, p_name text, p_scope text) returns void language plpgsql as $$
declare
  v_groups int[] := case when p_kind = 'limit' then fn.groups_under(array[p_name collate "default"]) end;
begin
  perform fn.recall(case when p_kind = 'limit' then array(select distinct g.upstream::text from sluice.lane_groups g where g.id = any (v_groups))
                         else array[p_name] end,
                    case when p_kind = 'host' or p_scope = '' then null when p_scope = ' ' then '' else p_scope end, null);
end $$;

-- A sliding window counts a call for longer than its period, because the call may arrive late. This says whether that
-- extra time, the "margin", is given back when the call ends (sql/settle/window-charges.sql). That helps only a full
-- window. A window counts as full for another minute, or the margins would soon fill it again.
create function fn.returns_margins(w sluice.rate_windows, p_now timestamptz) returns boolean language sql stable as $$
  select coalesce(w.algorithm = 'sliding_window' and w.full_until > p_now - interval '1 minute', false)
$$;

-- How much earlier than at p_opens a full window may have room, because a running call may still give its margin back.
-- Only a recent call can, so the result is 0 unless p_opens is over half a period away.
create function fn.pending_margin_us(w sluice.rate_windows, r sluice.rate_limits, p_now timestamptz, p_opens timestamptz) returns bigint
language sql immutable as $$
  select case when r.algorithm = 'sliding_window' and p_opens > fn.at_us(fn.us_of(p_now) + r.per_seconds * 500000::bigint)
              then (w.permit_ms + r.slack_ms) * 1000::bigint else 0 end
$$;
