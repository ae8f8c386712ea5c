-- Keeps calls through Sluice's gateway in their order of arrival across replicas. Such a call waits for its rate limits
-- as a ticket in ready_jobs, which only the worker with the caller's connection can take.
--
-- Suppose that a limit has room for one more call. The first ticket belongs to worker A, and the second to worker B.
-- When B claims, fn.take passes over A's ticket, but subtracts its cost from the room of each window. So B takes
-- nothing, and the call stays free for A. This subtraction is not stored.

-- Whether this is the ticket of another worker. `a.tickets` lists this worker's tickets. The result is null if the
-- claim is reading ordinary jobs.
create function fn.is_others_ticket(p_job fn.candidate, a fn.allowance) returns boolean language sql immutable as $$
  select p_job.job_id <> all (a.tickets)
$$;

-- Whether the ticket of another worker fits after these jobs. That worker counts `process` limits itself.
create function fn.has_room_for_ticket(p_room fn.room, p_jobs int, p_taken bigint[], p_costs bigint[]) returns boolean
language plpgsql immutable as $$
begin
  for nth in 1 .. cardinality(p_costs) loop
    continue when (p_room.windows[nth].rule).scope = 'process';
    if p_taken[nth] + p_costs[nth] > p_room.free[nth] then return false; end if;
  end loop;
  return p_jobs < p_room.calls;
end $$;

create function fn.leave_room_for_ticket(p_room fn.room, p_costs bigint[]) returns fn.room
language plpgsql immutable as $$
begin
  for nth in 1 .. cardinality(p_costs) loop
    p_room.windows[nth].calls_allowed := p_room.windows[nth].calls_allowed - 1;
    continue when (p_room.windows[nth].rule).scope = 'process';
    p_room.free[nth] := p_room.free[nth] - p_costs[nth];
    p_room.windows[nth].saved := p_room.windows[nth].saved + p_costs[nth];
  end loop;
  p_room.left_tickets := p_room.left_tickets + 1;
  p_room.calls := p_room.calls - 1;
  p_room.jobs := least(p_room.jobs, p_room.calls);
  return p_room;
end $$;

-- Undoes fn.leave_room_for_ticket for p_tickets tickets. p_before: the windows before room was left for them.
create function fn.without_tickets(p_windows fn.locked_window[], p_before fn.locked_window[], p_tickets int)
returns fn.locked_window[] language plpgsql immutable as $$
begin
  for nth in 1 .. cardinality(p_windows) loop
    p_windows[nth].saved := p_before[nth].saved;
    p_windows[nth].calls_allowed := p_windows[nth].calls_allowed + p_tickets;
  end loop;
  return p_windows;
end $$;
