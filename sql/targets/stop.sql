-- Chooses which job may try after the API has refused an account's credentials. Suppose that job 1 of 100 gets a 401.
-- Either the credentials are wrong, or only that job is. So a stop begins for its lane, and job 2 tries alone. If that
-- is refused too, job 100 tries (testing-job.sql), and then the lane waits.
--
-- The entry is fn.judge_stop, which runs when a worker claims jobs. The other functions serve it, or the reports.
-- src/engine/decisions/targets/stop.ts writes the row of `stops`, whose `state` is:
-- - `asking`: another job may try, as job 2 and job 100 do above. `tries` is 1 after job 2 was refused.
-- - `stopped`: no try is left. One job goes as a probe at `probe_at`. A new job with other headers may try.
-- - `resumed`: the credentials may be new, so one call goes at a time until one succeeds.

-- Returns the "gate": how many calls may start, and which jobs to avoid. A job that may itself be at fault is a poor
-- test of the credentials. There are three kinds:
-- - `s.refused`: the jobs that this stop has refused.
-- - `s.suspects`: the jobs that were refused earlier.
-- - `v_cooled`: the jobs whose 429 has just caused a cooldown. Another try may cause another wait.
-- In a FIFO lane, there is no choice: only the first job tries.
create function fn.judge_stop(g sluice.lane_groups, s sluice.stops, p_now timestamptz) returns fn.gate language plpgsql as $$
declare
  gate fn.gate := fn.open_gate();
  k_return_time constant interval := '2 seconds';  -- a job that still runs after this time has started
  v_cooled uuid[];  -- the jobs that caused a cooldown from which their target is still recovering
begin
  if g.fifo then
    if s.state = 'stopped' then return fn.judge_stop_probe(g, s, p_now); end if;
    return fn.one_try(g, s, gate, p_now);
  end if;
  -- 1. Collect the jobs that would be poor tests.
  if s.state <> 'stopped' or s.probe_at <= p_now then
    s.suspects := s.suspects || fn.refused_at_front(s);
  end if;
  -- The next job with the ordering key of a refused job is a suspect too.
  s.suspects := s.suspects || array(
    select h from unnest(fn.heads_of(s.refused || s.suspects)) h where h <> all (s.refused || s.suspects));
  if s.state <> 'stopped' then
    v_cooled := fn.heads_of(array(
      select t.job_id from fn.targets_over(array[s.lane_id]) t
       where t.ramp is not null and t.job_id is not null and t.kind <> 'host'));
  end if;
  -- 2. Choose the job. A stopped lane allows only a new job with other headers, or its probe. Any other lane avoids as
  -- many poor tests as it can, while one job is left to try.
  if s.state = 'stopped' then
    gate.choice.after_seq := fn.seq_past_stop(s);
    if (gate.choice).after_seq is null then return fn.judge_stop_probe(g, s, p_now); end if;
    if s.later_jobs_pass then return gate; end if;  -- a job with other headers has already got through
  elsif fn.has_other_job(s.lane_id, s.refused || s.suspects || v_cooled) then
    gate.choice.avoids := s.refused || s.suspects || v_cooled;
  elsif v_cooled <> '{}' and fn.has_other_job(s.lane_id, s.refused || v_cooled) then
    gate.choice.avoids := s.refused || v_cooled;
  elsif s.state = 'asking' then
    if not fn.has_other_job(s.lane_id, s.refused) then return fn.judge_stop_probe(g, s, p_now); end if;
    gate.choice.avoids := s.refused;
    -- Only poor tests are left. But a worker may be about to give back a better job that it has leased and not started.
    -- So wait for that during the first two seconds of the stop.
    if p_now < s.at + k_return_time
       and exists (select from sluice.running_jobs r where r.group_id = g.id and r.lane_id = s.lane_id) then
      gate := fn.both(gate, fn.closed_gate(fn.recheck_at(p_now), 'stopped', g.upstream));
    end if;
  end if;
  -- 3. Allow one call. After a first refused try, that call is for a job from elsewhere in the lane.
  gate := fn.one_try(g, s, gate, p_now);
  if s.state = 'asking' and s.tries = 1 and gate.opens_at is null then
    gate.choice := fn.second_try(s, gate.choice);
  end if;
  return gate;
end $$;

-- The jobs that earlier stops have refused. They have kept their places, so they are among the first 512 of the lane.
create function fn.refused_at_front(s sluice.stops) returns uuid[] language sql stable as $$
  select array(select r.job_id from fn.first_jobs(s.lane_id, 512) r
                where r.calls > 0 and r.job_id <> all (s.refused || s.suspects)
                  -- A refusal of the credentials is a rejection that has spent no attempt.
                  and (select bool_or(a.outcome = 'rejected' and a.charged = 'none')
                         from sluice.attempts a where a.job_id = r.job_id))
$$;

-- A lane in which no job is left to try is closed until its probe. The probe of a FIFO lane is its first job.
create function fn.judge_stop_probe(g sluice.lane_groups, s sluice.stops, p_now timestamptz) returns fn.gate language plpgsql as $$
declare
  gate fn.gate := fn.open_gate();
  v_due timestamptz := coalesce(s.probe_at, 'infinity');
begin
  if v_due > p_now then return fn.closed_gate(v_due, 'stopped', g.upstream); end if;
  if not g.fifo and fn.has_other_job(s.lane_id, s.refused || s.suspects) then
    gate.choice.avoids := s.refused || s.suspects;
  end if;
  return fn.one_try(g, s, gate, p_now);
end $$;

-- Whether a claim has closed the lane until the probe of its stop. Only one job tries then, so reports must not show
-- that time as the start of the lane's jobs.
create function fn.waits_for_probe(p_lane bigint) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.stops s join sluice.lanes l on l.id = s.lane_id
                  where s.lane_id = p_lane and l.closed_by = 'stopped' and l.opens_at >= s.probe_at);
end $$;

-- Limits this gate to one call at a time. Some jobs may be repeated only together, in the same bulk call. If the gate
-- avoids one of these jobs, it avoids all (fn.with_sealed_mates).
create function fn.one_try(g sluice.lane_groups, s sluice.stops, gate fn.gate, p_now timestamptz) returns fn.gate
language plpgsql as $$
begin
  gate.choice.avoids := fn.with_sealed_mates((gate.choice).avoids);
  gate.choice.needs_other_job := (gate.choice).avoids is not null;
  gate.calls := 1;
  gate.choice.payload := 'one_job';
  gate.tracks_in_flight := true;
  if exists (select 1 from sluice.running_jobs r
              where r.counted and r.group_id = g.id and r.lane_id = s.lane_id and r.admitted_at >= s.at) then
    -- The lane closes only briefly, because the settle of that call may be ending the stop right now.
    gate := fn.both(gate, fn.closed_gate(fn.recheck_at(p_now), 'stopped', g.upstream));
  end if;
  return gate;
end $$;

-- Whether the lane has a ready job besides these and the jobs that must be repeated in one bulk call with them.
create function fn.has_other_job(p_lane bigint, p_jobs uuid[]) returns boolean language plpgsql stable as $$
begin
  p_jobs := fn.with_sealed_mates(p_jobs);
  return exists (select from sluice.ready_jobs r where r.lane_id = p_lane and r.job_id <> all (p_jobs));
end $$;

-- Whether the stop of this lane has refused an earlier job with the same ordering key.
create function fn.has_refused_record(p_lane bigint, p_job sluice.ordered_jobs) returns boolean
language plpgsql stable as $$
begin
  return exists (select
                   from sluice.stops s
                  cross join unnest(s.refused) r (id)
                  cross join lateral fn.ordered_job(r.id) o
                  where s.lane_id = p_lane and o.order_id = p_job.order_id and o.job_id <> p_job.job_id);
end $$;

-- Whether a `resumed` lane has had a call refused since it was resumed. Such a refusal spends no attempt.
create function fn.has_refused_try(p_lane bigint) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.stops s join sluice.attempts a on a.job_id = any (s.suspects)
                  where s.lane_id = p_lane and s.state = 'resumed' and a.started_at > s.at and a.outcome = 'rejected' and a.charged = 'none');
end $$;

-- Whether this job may pass the stop: it was submitted after the jobs that the stop covers (`last_seq`), and its
-- headers differ from the refused job's headers, so it may bring other credentials.
create function fn.passes_stop(s sluice.stops, p_job uuid) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.jobs j
                  where j.id = p_job and j.seq > s.last_seq and not fn.is_in_fifo_lane(s)
                    and j.headers is distinct from (select x.headers from sluice.jobs x where x.id = s.job_id));
end $$;

create function fn.is_in_fifo_lane(s sluice.stops) returns boolean language plpgsql stable as $$
begin
  return (select g.fifo from sluice.lanes l join sluice.lane_groups g on g.id = l.group_id where l.id = s.lane_id);
end $$;

-- The seq after which jobs of a stopped lane may run. null: no such job is ready.
create function fn.seq_past_stop(s sluice.stops) returns bigint language plpgsql stable as $$
begin
  return (select case when s.later_jobs_pass then s.last_seq else r.seq - 1 end from sluice.ready_jobs r
           where r.lane_id = s.lane_id and r.seq > s.last_seq and fn.passes_stop(s, r.job_id) order by r.rank, r.seq limit 1);
end $$;

-- The state that Sluice's own API shows. A lane that is `asking` shows as `stopped` if no other job with the same
-- credentials is left to try. That includes the time in which a refused job runs as the probe, or waits for its retry.
create function fn.reported_stop_state(s sluice.stops) returns text language plpgsql stable as $$
declare
  v_next uuid;
begin
  if s.state <> 'asking' or fn.is_in_fifo_lane(s) then return s.state; end if;
  if exists (select from sluice.running_jobs r where r.job_id = any (s.refused) and r.admitted_at >= s.probe_at) then
    return 'stopped';  -- a refused job is running as the probe
  end if;
  -- Nothing waits: no job is ready, and no refused job is in its backoff.
  if not fn.has_other_job(s.lane_id, '{}')
     and not exists (select from sluice.parked_jobs p where p.job_id = any (s.refused) and p.state = 'scheduled') then return s.state; end if;
  s.refused := fn.with_sealed_mates(s.refused);
  select r.job_id into v_next from sluice.ready_jobs r where r.lane_id = s.lane_id and r.job_id <> all (s.refused) order by r.rank, r.seq limit 1;
  -- The next job has the same credentials and can try, or a running call may still decide.
  if found and not fn.passes_stop(s, v_next) or exists (select from sluice.running_jobs r where r.lane_id = s.lane_id) then return s.state; end if;
  return 'stopped';
end $$;
