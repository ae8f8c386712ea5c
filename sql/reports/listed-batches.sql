-- The counts and obstacles of the unfinished batches in a list (src/features/batches/lists/read-progress.ts).

-- After p_ms, a batch is counted only if a small sample of its jobs cannot tell its condition. Otherwise, its `counts`
-- are null. No row: the batch is deleted, or it has ended (p_has_ended) and the time is up.
create function fn.listed_batches(p_batches uuid[], p_has_ended boolean[], p_ms float8, p_now timestamptz)
returns table (id uuid, counts json, obstacles jsonb, sampled text, following bigint, is_stuck boolean)
language plpgsql stable set sluice.plan = 'lookups generic' as $$
declare
  v_end timestamptz := clock_timestamp() + p_ms * interval '1 millisecond';
  v_has_ended boolean;
  v_known jsonb := '{}';
  v_can_move boolean;
  v_waiting int;
  v_running int;
begin
  for id, v_has_ended in
    select x.id, x.has_ended from unnest(p_batches, p_has_ended) x (id, has_ended)
     where (select true from sluice.batches b where b.id = x.id)
  loop
    counts := null; obstacles := null; sampled := null; following := 0; is_stuck := null; v_can_move := null;
    if clock_timestamp() >= v_end then
      continue when v_has_ended;
      select o.obstacles, o.sampled, o.known into obstacles, sampled, v_known
        from fn.batch_obstacles(id, true, p_now, v_known) o;
      if sampled in ('due', 'scheduled') then return next; continue; end if;
      obstacles := null;
    end if;
    select coalesce(json_agg(c), '[]'),
           coalesce(sum(c.jobs) filter (where c.state in ('scheduled', 'ready')), 0),
           coalesce(sum(c.jobs) filter (where c.state = 'running'), 0)
      into counts, v_waiting, v_running
      from fn.count_batch_jobs(id) c (state, jobs, own, "lastEndedAt", kept, incomplete);
    if v_waiting > 0 or v_running > 0 and fn.has_claims_in_standstill() then
      select o.obstacles, o.can_move, o.known into obstacles, v_can_move, v_known
        from fn.batch_obstacles(id, false, p_now, v_known) o;
    end if;
    if v_waiting + v_running > 0 then following := least(v_waiting + v_running, fn.count_following_jobs(id)); end if;
    is_stuck := case when v_has_ended or v_can_move or v_running > 0 then false
                     else v_waiting = 0 or fn.is_batch_stuck(id, v_waiting, p_now) end;
    return next;
  end loop;
end $$;
