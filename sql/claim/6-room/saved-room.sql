-- Step 6 of a claim: keeps cheap jobs, or jobs under fewer limits, from starving a job that does not fit its rate
-- limit.
--
-- Suppose that the next job in the fair order costs 10, and the window has room for 6. In a few seconds, 7 more return.
-- Jobs that cost 1 could take all room as it returns, and the large job would never start. So fn.block_lane *saves* 3
-- for it, and the claim gives later jobs only the other 3, which do not delay it (backfilling).
--
-- This file computes how long such a job waits, and how much each of its windows saves. It also sets the window's
-- `full_until`. That tells later claims that jobs wait, so that they compare all queues under that limit.

-- Why and until when a job with these costs waits. p_costs has one element for each window. In the result, `gate` has
-- the reason (`closed_by`) and the time (`opens_at`) for all workers. `retry_at` is a wait of this worker alone.
-- A window can make the job wait for three reasons:
-- - `window`: the quota is used up. The job waits until enough room returns.
-- - `saved`: the window has the room, but it is set aside for other jobs. The job is checked again soon.
-- - `in_flight`: the window has free room, but too many calls are running. The job waits for one to end.
create function fn.wait_for_room(
  p_windows fn.locked_window[], p_costs bigint[], p_now_us bigint, p_beat fn.beat default null
) returns fn.wait language plpgsql immutable as $$
declare
  -- The job that saves room may be cancelled or paused at any time, and nothing else reports that.
  k_saved_recheck constant interval := '250 milliseconds';
  v_now timestamptz := fn.at_us(p_now_us);
  wait fn.wait := fn.new_wait(gate => fn.open_gate(), starts_at => v_now, needs_call_to_end => false);
  v_window fn.locked_window;
  opens timestamptz;
  gate fn.gate;
  has_process_limit boolean := false;
begin
  foreach v_window in array p_windows loop
    has_process_limit := has_process_limit or (v_window.rule).scope = 'process';
  end loop;
  for nth in 1 .. cardinality(p_windows) loop
    v_window := p_windows[nth];
    opens := fn.opens_at(v_window.state, v_window.rule, p_now_us, p_costs[nth]);
    wait.starts_at := greatest(wait.starts_at, opens);
    wait.needs_call_to_end := wait.needs_call_to_end or coalesce(v_window.calls_allowed < 1, false);
    gate := case
      when opens > v_now then fn.closed_gate(opens, 'window', (v_window.rule).name)
      when fn.free_room(v_window) < p_costs[nth]
        then fn.closed_gate(v_now + k_saved_recheck, 'saved', (v_window.rule).name)
      when v_window.calls_allowed < 1 then fn.closed_gate(fn.recheck_at(v_now), 'in_flight', (v_window.rule).name)
    end;
    continue when gate.opens_at is null;  -- the job fits this window
    -- A claim can lease a job shortly before its start, so open the gate early enough for that.
    if opens > v_now and fn.is_bookable(v_window.rule) then
      gate.opens_at := fn.claim_at(
        p_beat, opens, p_now_us, fn.pending_margin_us(v_window.state, v_window.rule, v_now, opens));
    end if;
    -- Only if the limit also covers jobs that go one at a time, as in a FIFO queue: `kept` is the room that is set
    -- aside for their next calls (spaced-lanes.sql). This job can start as soon as there is enough for all.
    if gate.closed_by = 'saved' and v_window.kept > 0 then
      gate.opens_at := least(gate.opens_at, fn.opens_at(
        v_window.state, v_window.rule, p_now_us, p_costs[nth] + v_window.saved + v_window.kept));
    end if;
    -- Only for a limit with the scope `process`, which each worker counts in its own bucket. Another worker may take
    -- this job, and the next job may cost less. So this worker does not sleep until it could afford this one.
    if (v_window.rule).scope = 'process' and p_costs[nth] > 1 then
      gate.opens_at := least(gate.opens_at, v_now + k_saved_recheck);
    end if;
    -- Only this worker waits if its own bucket stops the job. The same holds for saved room under a `process` limit:
    -- each worker has its own fair order in its buckets, so another worker might not save this room.
    if (v_window.rule).scope = 'process' or gate.closed_by = 'saved' and has_process_limit then
      wait.retry_at := greatest(wait.retry_at, gate.opens_at);
    else
      wait.gate := fn.both(wait.gate, gate);
    end if;
  end loop;
  return wait;
end $$;

-- Returns the windows with room saved for a job that waits.
-- Only under `max_in_flight`: a claim cannot know when a running call ends. So a job that waits for such an end saves
-- room only if its queue has had no job leased at this upstream for 10 s (p_served_at).
create function fn.save_room(
  p_windows fn.locked_window[], p_costs bigint[], p_wait fn.wait, p_served_at timestamptz, p_now_us bigint
) returns fn.locked_window[] language plpgsql immutable as $$
declare
  k_patience constant interval := '10 seconds';
  v_now timestamptz := fn.at_us(p_now_us);
  is_overdue boolean := p_served_at < v_now - k_patience;
  starts_us bigint;
  room_then bigint;
  only_live_reserve_left text[] := '{}';
  v_window fn.locked_window;
begin
  p_windows := fn.note_full(p_windows, p_costs, p_now_us);
  if p_wait.starts_at = 'infinity' or p_wait.needs_call_to_end and not is_overdue then return p_windows; end if;
  starts_us := fn.us_of(p_wait.starts_at);
  if p_wait.needs_call_to_end then
    only_live_reserve_left := array(
      select fn.parent_limit((w.rule).name) from unnest(p_windows) w
       where fn.is_job_limit((w.rule).name) and w.calls_allowed < 1);
  end if;
  for i in 1 .. cardinality(p_windows) loop
    v_window := p_windows[i];
    -- After those 10 s, set one of the calls in flight aside for the job too. But not if the limit's remaining calls
    -- are reserved for Sluice's gateway (`live_reserve`), because the job could not use them.
    if is_overdue and p_wait.starts_at = v_now and (v_window.rule).name <> all (only_live_reserve_left) then
      v_window.calls_allowed := v_window.calls_allowed - 1;
    end if;
    -- Save the part of the job's cost that will not have returned by its start: in the example, 10 - 7.
    if fn.still_counts(v_window, p_now_us, starts_us) then
      v_window.is_awaited := true;
      room_then := fn.window_room(fn.window_roll(v_window.state, v_window.rule, starts_us), v_window.rule);
      v_window.saved := greatest(
        v_window.saved, fn.window_room(v_window.state, v_window.rule) + p_costs[i] - room_then);
    end if;
    p_windows[i] := v_window;
  end loop;
  return p_windows;
end $$;

-- Whether calls that start now can still take room from this window at p_then_us, with 1 ms of slack.
create function fn.still_counts(p_window fn.locked_window, p_now_us bigint, p_then_us bigint) returns boolean
language plpgsql immutable as $$
begin
  if (p_window.rule)."limit" is null then return false; end if;
  return p_then_us < coalesce(
    fn.window_ends_us(p_window.state, p_window.rule, p_now_us), fn.full_window_ends_us(p_window.rule, p_now_us) + 1000);
end $$;

-- Sets `full_until` of the windows that lack room for these costs. It outlasts the wait by a period, because the jobs
-- that waited then compete for the new room.
create function fn.note_full(p_windows fn.locked_window[], p_costs bigint[], p_now_us bigint) returns fn.locked_window[]
language plpgsql immutable as $$
begin
  for i in 1 .. cardinality(p_windows) loop
    if fn.free_room(p_windows[i]) < p_costs[i] or p_windows[i].calls_allowed < 1 then
      p_windows[i] := fn.extend_full_until(
        p_windows[i], fn.opens_at(p_windows[i].state, p_windows[i].rule, p_now_us, p_costs[i]));
    end if;
  end loop;
  return p_windows;
end $$;

-- Moves `full_until` to at least one period after p_opens, the time at which the window has room again.
create function fn.extend_full_until(p_window fn.locked_window, p_opens timestamptz) returns fn.locked_window
language plpgsql immutable as $$
declare
  v_period interval := greatest(2, (p_window.rule).per_seconds) * interval '1 second';
begin
  if p_opens = 'infinity' or (p_window.state).full_until >= p_opens + v_period then return p_window; end if;
  -- A second more, so that not every claim writes the row.
  p_window.state.full_until := p_opens + v_period + interval '1 second';
  p_window.is_changed := true;
  return p_window;
end $$;

-- Sets `full_until` before any job has had to wait. Suppose that a window has room for 20 jobs, and a worker has 50
-- slots (p_slots). The queue that is offered slots first would take all the room, so the window already counts as full.
-- The next job of the queue p_member gives the cost.
-- FIFO or evenly spaced jobs take room slowly, so their tightest window always counts as full.
create function fn.expect_full(p_windows fn.locked_window[], p_member fn.contender, p_slots int)
returns fn.locked_window[] language plpgsql as $$
declare
  now_us bigint := fn.clock_us();
  costs bigint[] := fn.next_costs(fn.first_open_lane((p_member.lane_group).id), p_windows);
  jobs float8[] := '{}';  -- how many fit into each window
  w fn.locked_window;
  is_tightest boolean;
begin
  for i in 1 .. coalesce(cardinality(costs), 0) loop
    w := p_windows[i];
    jobs[i] := fn.window_room(fn.window_roll(w.state, w.rule, now_us), w.rule)::float8 / greatest(1, costs[i]);
  end loop;
  for i in 1 .. cardinality(jobs) loop
    is_tightest := jobs[i] <= all (jobs) and (p_windows[i].rule)."limit" is not null;
    if jobs[i] < p_slots or fn.may_space_calls(p_member) and is_tightest then
      p_windows[i] := fn.extend_full_until(p_windows[i], fn.at_us(now_us));
    end if;
  end loop;
  return p_windows;
end $$;
