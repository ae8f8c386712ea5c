-- Bounds how many jobs fn.take picks from one lane. Otherwise, the first account would get all of the worker's free
-- slots, and all of a rate limit that the accounts share.
--
-- Suppose that a claim may take 12 jobs from three lanes, which share a limit of 120. The first lane then has two
-- bounds:
-- - Its `share` of the jobs is 12 / 3 = 4.
-- - Its *budget*, the most that these jobs may cost under the limit, is a quarter of an equal part: 120 / 3 / 4 = 10.
-- A lane that is behind may exceed both. If the next lane has had 6 calls more (`lead`), this one may take 6 jobs.
--
-- fn.take calls fn.room_of_lane once to compute the bounds, and then fn.is_within_share for each job.

-- What the lane may take, before it has taken a job.
-- - p_gate: how many calls may start now, apart from the rate limits.
-- - p_windows: the counters of the lane's rate limits.
-- - p_allowance: the claim's figures, in the example 12 `jobs`, 3 `lanes` and a `lead` of 6. Without a next lane,
--   `lead` is null.
create function fn.room_of_lane(p_gate fn.gate, p_windows fn.locked_window[], p_allowance fn.allowance) returns fn.room
language plpgsql immutable as $$
declare
  room fn.room := fn.new_room(
    windows => p_windows, free => '{}', calls => p_gate.calls, estimates => false, left_tickets => 0,
    share => ceil(p_allowance.jobs::float8 / p_allowance.lanes)::int, is_booking => false);
  -- Only an upper bound on what catching up can need. fn.is_within_share decides on each job.
  max_jobs bigint := least(p_allowance.jobs, p_gate.calls, room.share + coalesce(p_allowance.lead, 0));
  budgets bigint[] := '{}';
  v_window fn.locked_window;
begin
  room.jobs := fn.jobs_with_room(p_windows, max_jobs, p_gate.horizon_us);
  foreach v_window in array p_windows loop
    room.free := room.free || fn.free_room(v_window);
    room.calls := least(room.calls, v_window.calls_allowed);
    room.estimates := room.estimates or (v_window.rule).cost_from is not null;
    -- The lane's budget. It applies while another lane waits, and only to a limit that all accounts share.
    if not (v_window.rule).by_partition and p_allowance.lead is not null then
      v_window.budget := least(v_window.budget, fn.fair_capacity(v_window.rule) / (4 * p_allowance.lanes));
    end if;
    budgets := budgets || v_window.budget;
    if (v_window.rule).settle_from is not null then
      room.settle_from := coalesce(room.settle_from, '{}')
        || jsonb_build_object((v_window.rule).name, (v_window.rule).settle_from);
    end if;
  end loop;
  if array_remove(budgets, null) <> '{}' then room.budgets := budgets; end if;
  return room;
end $$;

-- How many of p_jobs the rate limits can admit now, or with a later start before p_horizon_us.
create function fn.jobs_with_room(p_windows fn.locked_window[], p_jobs bigint, p_horizon_us bigint) returns bigint
language plpgsql immutable as $$
declare
  v_window fn.locked_window;
begin
  foreach v_window in array p_windows loop
    p_jobs := least(p_jobs, v_window.calls_allowed);
    if fn.free_room(v_window) < p_jobs then p_jobs := least(p_jobs, fn.room_until(v_window, p_horizon_us)); end if;
  end loop;
  return greatest(0, p_jobs);
end $$;

-- Whether the claim may take one more job from the lane. The first job may have any size. PostgreSQL inlines this.
-- - Taken so far: p_jobs jobs, which cost p_taken under each limit, and whose bodies have p_bytes. Together they count
--   as p_virtual_cost calls, so the lane is still behind while that is less than `lead`.
-- - The next job costs p_next_costs, and its body has p_next_bytes. All bodies must fit into `a.bytes` of memory.
create function fn.is_within_share(
  room fn.room, a fn.allowance, p_jobs int, p_taken bigint[], p_virtual_cost float8, p_bytes bigint,
  p_next_costs bigint[], p_next_bytes int
) returns boolean language sql immutable as $$
  select p_jobs < room.jobs and (p_jobs < room.share or p_virtual_cost < a.lead)
     and (p_bytes = 0 or p_bytes + p_next_bytes <= a.bytes)
     and (p_jobs = 0 or room.budgets is null
          or fn.is_within_budgets(room.budgets, room.windows, p_taken, p_next_costs, p_virtual_cost < a.lead))
$$;

-- Whether one more job fits the lane's budget under each limit. While the lane is behind, only the wider bound for all
-- of the tenant's lanes together applies, which is stored as the window's `budget`.
create function fn.is_within_budgets(
  p_budgets bigint[], p_windows fn.locked_window[], p_taken bigint[], p_costs bigint[], p_is_behind boolean
) returns boolean language plpgsql immutable as $$
begin
  for nth in 1 .. cardinality(p_budgets) loop
    if p_is_behind then p_budgets[nth] := p_windows[nth].budget; end if;
    if p_taken[nth] + p_costs[nth] > p_budgets[nth] then return false; end if;
  end loop;
  return true;
end $$;
