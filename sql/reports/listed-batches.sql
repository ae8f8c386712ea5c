-- Reads how far each unfinished batch on a page of `GET /v1/batches` has come, and why it waits
-- (src/features/batches/lists/lists.ts). Suppose that the page has 50 batches of 100,000 jobs. Counting them
-- all would be slow, so this counts the jobs by state only for p_ms (at most 250 ms). Of each later batch, it looks at
-- 20 jobs. If one of them is due or scheduled, that is enough to say why the batch waits, and its `counts` stay null.
-- Otherwise, it counts that batch too.

-- A row for each batch. No row: the batch is deleted, or it has ended (p_has_ended) and the time is up.
-- obstacles, sampled: from fn.batch_obstacles. following: its jobs that the API has accepted and still works on.
-- is_stuck: none of its jobs goes on until a person acts.
create function fn.listed_batches(p_batches uuid[], p_has_ended boolean[], p_ms float8, p_now timestamptz)
returns table (id uuid, counts json, obstacles jsonb, sampled text, following bigint, is_stuck boolean)
language plpgsql stable set sluice.plan = 'lookups generic' as $$
declare
  v_end timestamptz := clock_timestamp() + p_ms * interval '1 millisecond';
  v_has_ended boolean;
  v_items bigint;
  v_is_late boolean;
  v_known jsonb := '{}';
  v_can_move boolean;
  v_waiting int;
  v_running int;
begin
  for id, v_has_ended, v_items in
    select x.id, x.has_ended, b.total from unnest(p_batches, p_has_ended) x (id, has_ended)
     cross join lateral (select y.total from sluice.batches y where y.id = x.id offset 0) b
  loop
    counts := null; obstacles := null; sampled := null; following := 0; is_stuck := null; v_can_move := null;
    v_is_late := clock_timestamp() >= v_end;
    continue when v_is_late and v_has_ended;
    -- The sample of a one-item batch would be the whole batch, so such a batch is always counted.
    if v_is_late and v_items <> 1 then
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
    -- Running jobs can have an obstacle too, if they are leased again and again but never sent (standstills.sql).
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
