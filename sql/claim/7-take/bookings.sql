-- Lets a claim (fn.take) lease a job now for a start a moment later, so that one claim serves several starts. Suppose
-- that a token bucket is empty, and gains a token every 50 ms. The claim books one job to start in 50 ms, and the next
-- in 100 ms. It charges the limit for these times, and the worker waits for them.
--
-- The gate has the *horizon* at which bookings end: 250 ms ahead at most. A job with a pace is always booked, and so is
-- each job behind a booked one. sql/windows/book.sql has the arithmetic.

create function fn.must_book(room fn.room, p_gate fn.gate) returns boolean language sql immutable as $$
  select room.is_booking or p_gate.starts_at is not null
$$;

-- Computes this job's later start into `room.booking`. `room` has what the rate limits still allow, and their counters
-- (`windows`). Before the first booking, the p_picked jobs that start at once are charged, with the costs p_taken.
create function fn.find_later_start(
  room fn.room, p_gate fn.gate, p_job fn.candidate, p_costs bigint[], p_taken bigint[], p_picked int, p_now_us bigint
) returns fn.room language plpgsql immutable as $$
begin
  if not room.is_booking then room.windows := fn.charge_starts_now(room.windows, p_taken, p_picked); end if;
  room.is_booking := true;
  room.booking := fn.next_booking(room.booking, p_gate, room.windows, p_job, p_costs, p_picked, p_now_us);
  return room;
end $$;

-- A booked job needs a worker slot, unless it is paced.
create function fn.keeps_booking(b fn.booking, p_gate fn.gate, a fn.allowance, p_picked int) returns boolean
language sql immutable as $$
  select b.is_possible and (p_picked < a.bookings or p_gate.starts_at is not null)
$$;

-- A booked job is charged for the time of its own start.
create function fn.charge_booking(room fn.room, p_price fn.price) returns fn.locked_window[]
language sql immutable as $$
  select fn.charge(room.windows, (room.booking).start_us, p_price.costs, 1)
$$;

-- When this job can start, after the previous booking p_last. The start must come before the horizon, the end of a
-- fixed window and the job's expiry. p_picked: how many jobs the claim has already taken from this account's queue.
create function fn.next_booking(
  p_last fn.booking, p_gate fn.gate, p_windows fn.locked_window[], p_job fn.candidate, p_costs bigint[], p_picked int,
  p_now_us bigint
) returns fn.booking language plpgsql immutable as $$
declare
  from_us bigint := coalesce(
    p_last.start_us + coalesce(p_gate.spacing_s * 1e6, 0)::bigint, fn.us_of(p_gate.starts_at), p_now_us);
  ends_us bigint := least(p_gate.ends_us, fn.us_of(p_job.expires_at));
  start_us bigint := fn.next_start_us(p_windows, p_costs, from_us);
  is_possible boolean := start_us < least(p_gate.horizon_us, ends_us);
begin
  return fn.new_booking(
    start_us => start_us, permit_ms => fn.booked_permit_ms(p_gate, start_us, p_now_us), is_possible => is_possible,
    is_for_next_visit => is_possible and p_picked > 0,
    retry_at => case when from_us >= ends_us then fn.at_us(ends_us) end);
end $$;
