-- Lets a claim lease several jobs of a FIFO lane at once, as a run. A claim and a settle for each call would take
-- longer than a fast API does. Suppose that the calls of a lane take 20 ms. The claim then leases 10 jobs: the first,
-- and nine followers. All are charged, have permits and count as in flight, so no other replica enters the lane.
--
-- The worker (src/engine/worker/fifo-runs.ts) still makes one call at a time. After each success, it asks
-- fn.release_follower for the next job. Until then, a follower has a `run_stamp`, and is as good as a waiting job: a
-- cancel, a receipt or a replacement takes it from the worker (fn.take_waiting), and a crash returns it to its lane.
--
-- The claim calls fn.size_of_run and fn.run_stamp.

-- How many jobs of this lane the claim may lease together. Less than 2: the lane gets no run.
create function fn.size_of_run(v fn.visit, l sluice.lanes, p_judged fn.judged_lane) returns int language plpgsql as $$
declare
  -- A run holds back its outcomes, so it is short. It should also end well before its permits do.
  k_max_ms constant float8 := 200;
  g sluice.lane_groups := (v.member).lane_group;
  v_size int := least(
    (v.runs -> l.id::text)::int,
    floor(least(k_max_ms, (p_judged.gate).permit_ms / 3) / greatest(1, 1000 * coalesce(l.call_s, 1))));
  v_window fn.locked_window;
begin
  -- A limit with the scope `process` would get nothing back for unused followers.
  if v_size < 2 or not (v.member).is_alone or not fn.has_one_lane(v) or (v.flow).is_live
     or (v.member).pace_mode is not null or g.process_limits <> '{}' then
    return 1;
  end if;
  -- If a response reports its cost (`settle_from`), the next call may no longer fit.
  foreach v_window in array v.windows || p_judged.windows loop
    if (v_window.rule).settle_from is not null or cardinality(v_window.rivals) > 1 then return 1; end if;
  end loop;
  -- The run ends before a job that may have been called, has an ordering key, or waits for a scheduled or held one.
  return (
    select coalesce(min(r.ordinality - 1) filter (
             where r.first_sent_at is not null or r.failing_since is not null
                or (select true from sluice.ordered_jobs o where o.job_id = r.job_id)
                or r.seq > (select min(p.seq) from sluice.parked_jobs p where p.lane_id = l.id)), count(*))
      from fn.first_jobs(l.id, v_size, fn.at_us(v.now_us)) with ordinality r);
end $$;

-- A text that changes with the definitions, and with the credentials and tokens that the lane uses. A run goes on only
-- while it stays the same. null: something forbids a run, such as a pause, a stop, a cooldown or `max_in_flight`.
create function fn.run_stamp(g sluice.lane_groups, l sluice.lanes, p_now timestamptz) returns text
language plpgsql stable as $$
begin
  if g.counted or g.closed_by in ('queue_paused', 'upstream_paused') then return null; end if;
  return (
    -- The claim may have read `g` before a change, so the version alone is not enough.
    select concat_ws(
             ' ', d.version, g.fifo, g.shared_limits, g.partition_limits, g.process_limits,
             array(select a.xmin from sluice.accounts a
                    where a.upstream = g.upstream and a.partition_key = any (array['', l.partition_key])),
             array(select t.version from sluice.tokens t
                    where t.upstream = g.upstream and t.partition_key = any (array['', l.partition_key])))
      from sluice.definition_version d
     where not exists (select from sluice.stops s where s.lane_id = l.id)
       and not exists (
         select from unnest(g.shared_limits || g.partition_limits) n (name)
          cross join lateral fn.find_window(
            n.name, case when n.name = any (g.shared_limits) then '' else l.partition_key end) w
          where (w.state).paused)
       -- The table is usually empty, and this test is faster than fn.targets_over.
       and case when (select t.name from sluice.targets t order by t.name limit 1) is null then true
                else not fn.is_held_back(l.id, p_now) end);
end $$;

-- Whether the API's responses make the lane wait, space its calls or count them.
create function fn.is_held_back(p_lane bigint, p_now timestamptz) returns boolean language plpgsql stable as $$
begin
  return exists (select from fn.targets_over(array[p_lane]) t
                  where greatest(t.until, t.pace_until) > p_now or fn.counts_calls(t));
end $$;

-- Notes the success of p_job in its lease, and lets the call of p_follower leave. false: it has done neither, and the
-- run must end. A long body goes straight to `answers`, so the settle need not write it.
-- It skips locked rows as a claim does, and takes a claim's lock on the upstream, for which a pause waits.
create function fn.release_follower(
  p_job uuid, p_epoch int, p_note text, p_body bytea, p_follower uuid, p_follower_epoch int
) returns boolean language plpgsql set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  v record;
begin
  select follower.run_stamp, l as lane, g as lane_group, ended.calls into v
    from sluice.running_jobs ended, sluice.running_jobs follower
    join sluice.lanes l on l.id = any (array[follower.lane_id])
    join sluice.lane_groups g on g.id = any (array[follower.group_id])
   where ended.job_id = p_job and ended.epoch = p_epoch
     and follower.job_id = p_follower and follower.epoch = p_follower_epoch
     and follower.step = 'call' and follower.is_cancelled is null
     -- No older job waits again, as after a person's retry.
     and (select true from sluice.parked_jobs p where p.lane_id = l.id and p.seq < follower.seq limit 1) is null
     -- Reads only the first job: in PostgreSQL 15, a bound on (rank, seq) does not end the scan of a rank.
     and not exists (select from fn.first_jobs(l.id, 1) x where (x.rank, x.seq) < (follower.rank, follower.seq))
     for no key update of ended, follower skip locked;
  if not found or not fn.try_share_upstream((v.lane_group).upstream) then return false; end if;
  if (v.run_stamp = fn.run_stamp(v.lane_group, v.lane, v_now)) is not true or fn.is_called_off(p_follower) then
    return false;
  end if;
  -- Reports measure a call from `booked_for`, so its wait as a follower does not make it look slow.
  update sluice.running_jobs r
     set run_stamp = null, note = case when r.job_id = p_job then p_note end,
         booked_for = case when r.job_id = p_job then r.booked_for else v_now end
   where r.job_id = any (array[p_job, p_follower]);
  if p_body is not null then
    insert into sluice.answers (job_id, number, body) values (p_job, v.calls + 1, p_body);
  end if;
  return true;
end $$;
