-- Lets new jobs through during an outage, because a few bad jobs can look like an API that is down. Suppose that ten
-- bad records get a 500 in a row. Sluice then pauses the upstream or account, and sends only probes, with growing
-- pauses (src/engine/decisions/targets/outages/outage.ts). Now a user submits a good job. No Retry-After is in force,
-- so two rules may spare that job the wait:
-- - In a *small* outage, few jobs have failed, and only they wait. The claim lets others pass (target-gate.sql).
-- - Otherwise, the submission *invites* the new job to be the next probe, and ends the pause early. It does so at most
--   three times, at least a second apart. A lane without a failure may have a fourth, because the jobs of one tenant
--   with an expired login could use up the three.
--
-- The gate tells a claim how many calls may start, and for which job.

create function fn.is_small_outage(t sluice.targets) returns boolean language sql immutable as $$
  select fn.was_closed_by_outage(t) and t.ramp is not null and fn.have_few_jobs_failed(t)
$$;

-- The next job of a lane that may be sent despite a small outage, and when. `at` null: there is none. It reads the
-- first 500 jobs and the newest. A job that has not failed may go at once.
--
-- A scarce quota can make the probes rare. A good job with one failure would then wait behind the bad jobs for hours.
-- So in that case, a failed job also gets up to three repeats, whose pauses grow tenfold.
create function fn.next_to_pass(t sluice.targets, p_lane bigint, p_is_fifo boolean, out rank int, out seq bigint,
  out at timestamptz) language plpgsql stable as $$
begin
  select j.rank, j.seq,
         case when j.failing_since is null then '-infinity'
              -- Probes are rare if a scarce quota has made their pause longer than any backoff.
              when t.until - t.at > interval '90 seconds' and j.calls < 4
              then j.eligible_at + 9 * (j.eligible_at - j.failing_since) end
    into rank, seq, at
    from (select * from fn.first_jobs(p_lane, case when p_is_fifo then 1 else 500 end)
          union all
          select * from fn.last_job(p_lane) where not p_is_fifo) j
   order by 3, 1, 2
   limit 1;
end $$;

-- Changes the gate so that the job at p_job may pass a small outage. p_lane null: this gate is for all lanes of a
-- queue, and tells the claim to ask each lane. p_is_risky: a lost response would need a person's decision, so a bulk
-- call may carry only one job.
create function fn.pass_small_outage(gate fn.gate, p_lane bigint, p_job fn.position, p_is_risky boolean)
returns fn.gate language plpgsql immutable as $$
begin
  gate.calls := least(gate.calls, 1);
  gate.tracks_in_flight := true;
  if p_lane is null then
    gate.choice.kind := greatest((gate.choice).kind, 'ask_each_lane');
  else
    gate.choice.kind := 'passing';
    gate.choice.passing_job := p_job;
  end if;
  if p_is_risky then gate.choice.payload := greatest((gate.choice).payload, 'one_job'); end if;
  return gate;
end $$;

-- Whether the lane is stopped, as after a 401. Then stop.sql chooses which job may try, also in a small outage.
create function fn.has_stop(p_lane bigint) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.stops s where s.lane_id = p_lane);
end $$;

-- How many calls may be in flight in a small outage: few if a lost response needs a person. null: any number.
create function fn.calls_in_small_outage(p_upstream text) returns int language plpgsql stable as $$
begin
  return (select 3 from sluice.upstreams u
           where u.name = p_upstream collate "C"
             and coalesce(u.definition ->> 'on_unknown' = 'hold', u.definition ->> 'idempotency_header' is null));
end $$;

-- New jobs were just submitted to these lanes. If a lane is in an outage, this invites its new job to be the next
-- probe, and brings that probe forward.
create function fn.invite_probes(p_lanes bigint[]) returns void language plpgsql as $$
declare
  -- In a real outage, a steady stream of jobs must not become a stream of calls.
  k_max_probes constant int := 3;
  k_spacing_ms constant int := 1000;
  -- Keeps a batch with thousands of partition keys cheap.
  k_max_lanes constant int := 32;
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_found record;
  v_at timestamptz;
  v_last_ms float8;
  is_early boolean;
begin
  for v_found in
    select l.id as lane_id, t.*, fn.invitation_count(t) as probes, fn.last_invitation_ms(t) as last_ms,
           fn.has_lane_failed(t, l.id) as has_failed, fn.has_lane_failed(t, fn.invited_lane(t)) as has_invited_failed
      from unnest(p_lanes[:k_max_lanes]) l (id) cross join lateral fn.targets_over(array[l.id]) t
     where t.kind = 'upstream' and fn.was_closed_by_outage(t) and fn.needs_probe(t)
       and (not fn.is_small_outage(t) or fn.has_stop(l.id))
  loop
    -- An earlier invitation is still open: it is newer than `at`, the start of the current pause. Only a lane without
    -- a failure takes it over, from a lane with one.
    continue when v_found.last_ms >= fn.ms_of(v_found.at) and (v_found.has_failed or not v_found.has_invited_failed);
    -- An invitation that is taken over may be for the end of the pause, so the spacing then counts from its start.
    v_last_ms := case when v_found.has_invited_failed then fn.ms_of(v_found.at) else v_found.last_ms end;
    v_at := greatest(v_now, least(v_found.until, to_timestamp((coalesce(v_last_ms, 0) + k_spacing_ms) / 1000)));
    is_early := v_found.probes < k_max_probes + case when v_found.has_failed then 0 else 1 end;
    if not is_early then
      -- The early probes are used up. Under `retry.for_s`, bad jobs are retried for long, and pile up in front.
      -- So there, the new job still becomes the next probe, but waits for the end of the pause.
      continue when (select u.retry_for_s > 0 from sluice.upstreams u where u.name = v_found.name) is not true;
      v_at := greatest(v_now, v_found.until);
    end if;
    update sluice.targets t
       set version = txid_current(), until = v_at,
           memory = fn.memory_with_invitation(t, v_found.lane_id, v_at, is_early)
     where t.ctid = (select x.ctid from sluice.targets x
                      where x.name = v_found.name and x.partition_key = v_found.partition_key and x.kind = 'upstream'
                        and x.version = v_found.version for no key update skip locked);
  end loop;
end $$;

-- The lane whose new job is the next probe. null: there is none.
create function fn.invited_lane(t sluice.targets) returns bigint language sql immutable as $$
  select case when fn.last_invitation_ms(t) >= fn.ms_of(t.at) then fn.last_invitation_lane(t) end
$$;

-- The pause of an outage has ended early, so this wakes the upstream's lanes that wait for it, for all accounts. It
-- skips a locked lane, because another transaction is already checking or waking that lane.
create function fn.wake_after_outage(p_upstream text) returns void language plpgsql as $$
declare
  v_groups int[] := array(select g.id from sluice.lane_groups g where g.upstream = p_upstream);
begin
  perform fn.reopen_lanes(array(select l.id from sluice.lanes l
                                 where l.group_id = any (v_groups) and l.closed_by = 'probing'
                                   for no key update skip locked));
  perform fn.wake_groups(v_groups);
end $$;
