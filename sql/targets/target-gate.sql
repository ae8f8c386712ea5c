-- Tells a claim (sql/claim/5-gates/gates.sql) how many calls may start after a 429, in an outage or under a quota that
-- the API reports. The result is a gate with a number of calls and a choice of job, or a time until which none may
-- start.
--
-- Suppose that job A gets a 429 with `Retry-After: 30`. For 30 s, the gate is closed. Then it allows one probe, for
-- another job than A if there is one. After that, the ramp allows more calls with each response.
--
-- The input is the rows of `targets`, each for an upstream, account, host or limit (targets.sql). A row's phase
-- (phase.sql) says whether calls wait. If they do not, fn.calls_left says how many may start.

-- The entry; the functions after it are its helpers. It combines the rows of an upstream or account (p_scope), its host
-- and its limits into one gate, in which the strictest row wins (fn.both). A claim calls this once for the whole group
-- (p_lane null), and then for each lane. The plain case is the `case` on the phase, and then fn.calls_left.
-- p_is_live: live calls ignore an outage and its ramp. They also ignore the limit for a slow API
-- (`overload_in_flight`), but count in it. In a small outage, only a few jobs have failed, so the other jobs may still
-- be sent (outage.sql).
create function fn.judge_targets(
  p_group sluice.lane_groups, p_scope text, p_host text, p_limit_scope text, p_now timestamptz, p_lane bigint,
  p_is_live boolean
) returns fn.gate language plpgsql as $$
declare
  gate fn.gate := fn.open_gate();
  target sluice.targets;
  passing_job fn.position;
  passes_at timestamptz;  -- when that job may pass a small outage
begin
  for target in
    select t.*
      from fn.target_keys(p_group.upstream, p_scope, p_host, p_group.shared_limits || p_group.partition_limits,
                          array[p_limit_scope]) k
     cross join lateral fn.target(k.kind, k.name, k.partition_key) t
  loop
    -- Only in a small outage: find the next job that may pass it, unless a 401 has stopped the lane (fn.has_stop).
    passes_at := 'infinity';
    if p_lane is not null and fn.is_small_outage(target) and not fn.has_stop(p_lane) then
      select n.rank, n.seq, coalesce(n.at, 'infinity') into passing_job.rank, passing_job.seq, passes_at
        from fn.next_to_pass(target, p_lane, p_group.fifo) n;
    end if;

    if p_is_live and target.overload_in_flight is not null then
      gate.tracks_in_flight := true;
      target.overload_in_flight := null;
    end if;

    -- Must the call wait? Usually the phase decides, in the `else`. Before it come two exceptions: live calls ignore an
    -- outage, and some jobs pass a small one. Both change the ramp in the local copy of the row, for fn.calls_left.
    if p_is_live and fn.was_closed_by_outage(target) then
      gate.tracks_in_flight := gate.tracks_in_flight or target.ramp is not null;
      target.ramp := null;
    elsif fn.is_small_outage(target) and (p_lane is null or passes_at <= p_now) then
      target.ramp := fn.calls_in_small_outage(p_group.upstream);
      target.until := coalesce(target.outage_since, target.at);  -- the ramp counts the calls since then
      gate := fn.pass_small_outage(gate, p_lane, passing_job, p_is_risky => target.ramp is not null);
    else
      case fn.phase_of(target, p_now)
        when 'cooling' then
          gate := fn.both(gate, fn.closed_gate(target.until, 'cooldown', target.name));
          continue;
        when 'down' then
          -- An outage. The reason `probing` lets a new job or a live call reopen the lane early; `cooldown` would not.
          gate := fn.both(gate, fn.closed_gate(least(target.until, passes_at), 'probing', target.name));
          continue;
        when 'open', 'probing', 'down_probing', 'ramping' then null;
      end case;
    end if;
    -- Only for accounts that share a host: one whose last call has failed lets the others send the probe first.
    if target.kind = 'upstream' and target.failed_job is not null and p_scope <> '' and not p_is_live then
      gate := fn.both(gate, fn.yield_probe(p_group, p_scope, p_now));
    end if;
    -- Jobs that keep getting a Retry-After while others succeed go last, or they would cause the next wait at once.
    if fn.has_blamed_jobs(target) and not p_group.fifo then
      gate.choice.defers := (gate.choice).defers || fn.deferred_jobs(target, p_now);
    end if;

    -- How many calls may start? For a probe, also choose the job, or leave the probe to a lane with a better one.
    continue when not fn.counts_calls(target);
    if p_lane is not null and fn.needs_probe(target) and fn.leaves_probe(target, p_group.fifo, p_lane, p_now) then
      gate := fn.both(gate, fn.closed_gate(fn.next_probe_check(target, p_now), 'probing', target.name));
      continue;
    end if;
    if not fn.try_lock_target(target.kind, target.name, target.partition_key) then return fn.busy_gate(); end if;
    gate.calls := least(gate.calls, fn.calls_left(target));
    gate.tracks_in_flight := true;
    if fn.needs_probe(target) then
      gate.choice.payload := greatest((gate.choice).payload, fn.probe_payload(target, p_is_live, p_now));
      if gate.calls <= 1 and not p_group.fifo then gate.choice := fn.avoid_refused_job(gate.choice, target); end if;
    elsif fn.ramps_with_new_jobs(target) and not p_group.fifo then
      gate.choice.kind := greatest((gate.choice).kind, 'anywhere');
      gate.calls := least(gate.calls, 1);  -- the neighbours of the chosen job may have been called
    end if;
    if gate.calls < 1 then
      gate := fn.both(gate, fn.closed_gate(fn.recheck_target_at(target, p_now), 'probing', target.name));
    end if;
  end loop;
  return gate;
end $$;

-- Whether the ramp takes only jobs that were never called. It does after an outage without responses (`status` is
-- null). The jobs that have timed out might hang again, fill the ramp, and keep all others waiting. After an outage
-- with responses, such as 500s, the lane keeps its order, because each response widens the ramp.
create function fn.ramps_with_new_jobs(target sluice.targets) returns boolean language sql immutable as $$
  select target.ramp is not null and fn.was_closed_by_outage(target) and target.status is null
$$;

-- What the probe sends. `probe_path`: a GET of the upstream's `outage.probe_path`, without a job. `one_job`: a single
-- job, even at a bulk endpoint. `jobs`: a usual call, which may be a bulk call.
create function fn.probe_payload(target sluice.targets, p_is_live boolean, p_now timestamptz) returns fn.payload
language sql immutable as $$
  select case when fn.has_unended_outage(target) and not p_is_live and fn.path_probes_until_ms(target) > fn.ms_of(p_now)
              then 'probe_path'::fn.payload
              when fn.has_unended_outage(target) or fn.was_closed_by_outage(target) then 'one_job'
              else 'jobs' end
$$;

-- The job that caused the wait may be the only one that fails, so the probe is another job if there is one. If that job
-- has an ordering key, the probe avoids the key's next job (fn.heads_of).
create function fn.avoid_refused_job(choice fn.choice, target sluice.targets) returns fn.choice
language plpgsql stable as $$
declare
  has_probe_failed boolean := target.in_row > 1;
begin
  if target.job_id is null or target.kind = 'host' then return choice; end if;
  if fn.was_pack_throttled(target) then return choice; end if;  -- a throttled bulk call is halved instead
  choice.avoids := fn.heads_of(array[target.job_id]);
  if choice.kind = 'passing' then return choice; end if;  -- a small outage has already chosen the job
  -- Search the whole lane in two cases. After a failed probe, its first jobs may all be bad. And a job that is
  -- submitted during an outage may be invited to be an early probe (outage.sql), but is at the lane's end.
  if has_probe_failed or fn.invited_lane(target) is not null then
    choice.kind := 'anywhere';
  else
    choice.kind := 'in_order';
  end if;
  return choice;
end $$;

-- The jobs that go last because they caused a Retry-After. After a wait of 30 s, they go last for another 30 s.
create function fn.deferred_jobs(target sluice.targets, p_now timestamptz) returns uuid[] language plpgsql stable as $$
declare
  cooldown interval := target.until - target.at;
begin
  if p_now >= target.until + cooldown then return null; end if;
  return fn.heads_of(array(select id from fn.blamed_jobs(target) id));
end $$;

-- Whether this lane leaves the probe to another lane, for the first 100 ms after the wait. It does so if the other lane
-- has an invited job. It also does so if its only job has caused the wait, and another lane has any job.
--
-- An outage may concern only some lanes, as when one tenant's login has expired. So a lane with a failure leaves the
-- probe to a lane without one. It waits for longer, so that this also holds if the claim comes late.
create function fn.leaves_probe(target sluice.targets, p_is_fifo boolean, p_lane bigint, p_now timestamptz)
returns boolean language plpgsql stable as $$
declare
  k_head_start constant interval := '1 second';
  v_refused uuid[];
begin
  if target.kind = 'host' then return false; end if;
  if fn.has_unended_outage(target) and p_now < target.until + k_head_start and fn.has_lane_failed(target, p_lane) then
    if exists (select from fn.waiting_lanes_of(target) other (id)
                where not fn.has_lane_failed(target, other.id) and not fn.has_stop(other.id)
                  and fn.has_other_job(other.id, '{}')) then
      return true;
    end if;
  end if;
  if fn.recheck_at(target.until) <= p_now then return false; end if;
  if fn.invited_lane(target) is not null then return fn.invited_lane(target) <> p_lane; end if;
  if not exists (select from sluice.jobs j where j.id = target.job_id and j.lane_id = p_lane) then return false; end if;
  v_refused := fn.heads_of(
    target.job_id || (select s.refused || s.suspects from sluice.stops s where s.lane_id = p_lane));
  if not p_is_fifo and fn.has_other_job(p_lane, v_refused) then return false; end if;
  return exists (select from fn.waiting_lanes_of(target) other (id)
                  where other.id <> p_lane and fn.has_other_job(other.id, '{}'));
end $$;

-- When a lane that has left the probe to another one asks again.
create function fn.next_probe_check(target sluice.targets, p_now timestamptz) returns timestamptz
language sql stable as $$
  select fn.recheck_at(case when p_now < fn.recheck_at(target.until) then target.until else p_now end)
$$;

-- The lanes of the target that may have jobs, with one branch for each index: open, closed, or of one account.
create function fn.waiting_lanes_of(target sluice.targets) returns setof bigint language sql stable as $$
  select other.id from unnest(fn.groups_of_target(target)) g (id)
   cross join lateral (
     select l.id from sluice.lanes l where l.group_id = g.id and target.partition_key = '' and l.closed_by is null
     union all
     select l.id from sluice.lanes l where l.group_id = g.id and target.partition_key = '' and l.closed_by <> 'empty'
     union all
     -- A target's key '' means the whole upstream, so the jobs without an account have the key ' '.
     select l.id from sluice.lanes l
      where l.group_id = g.id and target.partition_key <> '' and l.partition_key = btrim(target.partition_key)) other
$$;

-- Several accounts share a host that needs a probe. This account's last call has failed, so it waits 250 ms longer, and
-- an account without a failure can send the probe first.
create function fn.yield_probe(p_group sluice.lane_groups, p_scope text, p_now timestamptz) returns fn.gate
language plpgsql stable as $$
declare
  k_head_start constant interval := '250 milliseconds';
  v_until timestamptz;
begin
  select h.until + k_head_start into v_until
    from fn.route_of(p_group.upstream, p_group.partition_limits, btrim(p_scope)) route
   cross join lateral fn.target('host', p_group.upstream, route.host) h
   where fn.needs_probe(h);
  if found and v_until > p_now then return fn.closed_gate(v_until, 'probing', p_group.upstream); end if;
  return fn.open_gate();
end $$;

-- Whether this lane shares a bound on calls with other accounts. fn.calls_left counts only leased jobs, so a claim must
-- lease the jobs of this lane before it checks the next lane.
create function fn.shares_probes(p_lane bigint) returns boolean language plpgsql stable as $$
begin
  return exists (select from fn.targets_over(array[p_lane]) t
                  where (t.kind = 'host' or t.partition_key = '') and fn.counts_calls(t));
end $$;
