-- Tells a claim (sql/claim/5-gates/gates.sql) how many calls may start after a 429, in an outage or under a reported
-- quota. It reads the rows of `targets`, each for an upstream, account, host or limit (targets.sql). No call starts
-- before a row's `until`. After that, `ramp` calls may be in flight. At a ramp of 1, the single call is the probe.

-- Combines the rows with these keys (fn.target_keys). A claim calls it once for the rows of the whole group (p_lane
-- null), and then for each lane. p_is_live: for calls through the gateway, which ignore an outage and its ramp.
create function fn.judge_targets(p_group sluice.lane_groups, p_scope text, p_host text, p_limit_scope text, p_now timestamptz,
  p_lane bigint, p_is_live boolean) returns fn.gate
language plpgsql as $$
declare
  gate fn.gate := fn.open_gate();
  v_target sluice.targets;
  v_rank int;
  v_seq bigint;
  passes_at timestamptz;  -- when the job at v_rank and v_seq may pass a small outage; null: none may
begin
  for v_target in
    select x.* from fn.target_keys(p_group.upstream, p_scope, p_host, p_group.shared_limits || p_group.partition_limits, array[p_limit_scope]) k
     cross join lateral fn.target(k.kind, k.name, k.partition_key) x
  loop
    passes_at := null;
    if p_lane is not null and fn.is_small_outage(v_target) and not fn.has_stop(p_lane) then
      select * into v_rank, v_seq, passes_at from fn.next_to_pass(v_target, p_lane, p_group.fifo);
    end if;
    -- A limit has no outages. Its reason can be any words of an operator.
    if p_is_live and v_target.reason = 'outage' and v_target.kind <> 'limit' then
      gate.tracks_in_flight := gate.tracks_in_flight or v_target.ramp is not null;
      v_target.ramp := null;
    elsif fn.is_small_outage(v_target) and (p_lane is null or passes_at <= p_now) then
      -- Only jobs that have failed wait in such an outage (outage.sql), so each lane offers one job that may pass.
      gate.calls := least(gate.calls, 1);
      gate.tracks_in_flight := true;
      gate.asks_each_lane := p_lane is null;
      gate.passing_rank := v_rank;
      gate.passing_seq := v_seq;
      -- fn.calls_left counts the calls since `until`.
      v_target.until := coalesce(v_target.outage_since, v_target.at);
      v_target.ramp := fn.calls_in_small_outage(p_group.upstream);
      gate.risks_one_job := gate.risks_one_job or v_target.ramp is not null;
    elsif v_target.until > p_now then
      -- An outage closes as `probing`, because new jobs and live calls wake nothing that a `cooldown` has closed.
      gate := fn.both(gate, fn.closed_gate(
        least(v_target.until, passes_at), case v_target.reason when 'outage' then 'probing' else 'cooldown' end,
        v_target.name));
      continue;
    end if;
    -- An account whose last call has failed would be a poor probe of its host.
    if v_target.kind = 'upstream' and v_target.failed_job is not null and p_scope <> '' and not p_is_live then
      gate := fn.both(gate, fn.yield_probe(p_group, p_scope, p_now));
    end if;
    if v_target.memory ? 'blamed' and not p_group.fifo then
      gate.defers := gate.defers || fn.deferred_jobs(v_target, p_now);
    end if;
    continue when not fn.limits_calls(v_target) and v_target.pace_in_flight is null;  -- any number may start
    -- If another lane has a better job for the probe, this lane waits for a moment.
    if p_lane is not null and v_target.ramp = 1 and v_target.kind <> 'host' and fn.recheck_at(v_target.until) > p_now
        and coalesce(fn.invited_lane(v_target) <> p_lane, fn.leaves_probe(v_target, p_group.fifo, p_lane)) then
      gate := fn.both(gate, fn.closed_gate(fn.recheck_at(v_target.until), 'probing', v_target.name));
      continue;
    end if;
    -- After a cooldown, near the end of the upstream's quota, or under its limit on concurrency, only a few calls may be in flight.
    if not fn.try_lock_target(v_target.kind, v_target.name, v_target.partition_key) then return fn.busy_gate(); end if;
    gate.calls := least(gate.calls, fn.calls_left(v_target));
    gate.tracks_in_flight := true;
    gate.is_probe := gate.is_probe or v_target.ramp = 1 and gate.calls <= 1 and not p_group.fifo;
    if v_target.ramp = 1 and (v_target.reason = 'outage' or v_target.outage_since is not null) then
      gate.risks_one_job := true;
    end if;
    if fn.probes_path(v_target, p_now) and not p_is_live then gate.probes_path := true; end if;
    -- The job that caused the cooldown may be the only one that fails, so the probe is another job if there is one.
    -- fn.position_before_probe (sql/claim/7-take/probes.sql) chooses it. A throttled pack is halved instead.
    if v_target.ramp = 1 and gate.calls <= 1 and v_target.job_id is not null and v_target.kind <> 'host'
       and not p_group.fifo and v_target.memory #> '{wave,isOfPack}' is null then
      gate.probe_excludes := fn.heads_of(array[v_target.job_id]);
      gate.probe_any_position := v_target.in_row > 1 or fn.invited_lane(v_target) is not null;
    end if;
    if gate.calls < 1 then gate := fn.both(gate, fn.closed_gate(fn.recheck_target_at(v_target, p_now), 'probing', v_target.name)); end if;
  end loop;
  return gate;
end $$;

-- Whether the next probe is a GET of `outage.probe_path`, and no job. From `jobProbeMs` on, a job probes again.
create function fn.probes_path(t sluice.targets, p_now timestamptz) returns boolean language sql immutable as $$
  select t.ramp = 1 and t.outage_since is not null and (t.memory ->> 'jobProbeMs')::float8 > fn.ms_of(p_now)
$$;

-- The jobs that go last because they caused a Retry-After. After the cooldown, that lasts as long again.
create function fn.deferred_jobs(t sluice.targets, p_now timestamptz) returns uuid[] language plpgsql stable as $$
begin
  if p_now >= t.until + (t.until - t.at) then return null; end if;
  return fn.heads_of(array(select (b ->> 'jobId')::uuid from jsonb_array_elements(t.memory -> 'blamed') b));
end $$;

-- Whether this lane could probe only with the job that caused the cooldown, while another lane has a job.
create function fn.leaves_probe(t sluice.targets, p_is_fifo boolean, p_lane bigint) returns boolean language plpgsql stable as $$
declare
  v_refused uuid[] := fn.heads_of(
    t.job_id || (select s.refused || s.suspects from sluice.stops s where s.lane_id = p_lane));
begin
  if not exists (select from sluice.jobs j where j.id = t.job_id and j.lane_id = p_lane) then return false; end if;
  if not p_is_fifo and fn.has_other_job(p_lane, v_refused) then return false; end if;
  return exists (
    select from unnest(case t.kind when 'limit' then fn.groups_under(array[t.name::text collate "default"])
                                   else array(select x.id from sluice.lane_groups x where x.upstream = t.name) end) x (id)
     -- The lanes of the target, with one branch for each index: open, closed, or of one account.
     cross join lateral (select y.id from sluice.lanes y where y.group_id = x.id and t.partition_key = '' and y.closed_by is null
                         union all select y.id from sluice.lanes y where y.group_id = x.id and t.partition_key = '' and y.closed_by <> 'empty'
                         union all select y.id from sluice.lanes y
                                    where y.group_id = x.id and t.partition_key <> '' and y.partition_key = btrim(t.partition_key)) l
     where l.id <> p_lane and fn.has_other_job(l.id, '{}'));
end $$;

-- A target that has failed leaves the probe of its host to those that have not, for a moment.
create function fn.yield_probe(g sluice.lane_groups, p_scope text, p_now timestamptz) returns fn.gate language plpgsql stable as $$
declare
  v_until timestamptz := (select h.until + interval '250 milliseconds' from fn.route_of(g.upstream, g.partition_limits, btrim(p_scope)) r
                           cross join lateral fn.target('host', g.upstream, r.host) h where h.ramp = 1);
begin
  return case when v_until > p_now then fn.closed_gate(v_until, 'probing', g.upstream) else fn.open_gate() end;
end $$;

-- Whether only a few calls may be in flight.
create function fn.limits_calls(t sluice.targets) returns boolean language sql immutable as $$
  select t.ramp is not null or t.quota_until is not null
$$;

-- How many calls may still start after a cooldown, under a pace, or under the quota that the upstream has reported. null: any number.
create function fn.calls_left(t sluice.targets) returns bigint language plpgsql stable as $$
declare
  v_groups int[] := case t.kind when 'limit' then fn.groups_under(array[t.name::text collate "default"])
                                else array(select g.id from sluice.lane_groups g where g.upstream = t.name) end;
  v_lanes bigint[];
  -- Throttles come back fast, so a call that runs since before this time was not throttled, and makes room for one more.
  -- In an outage, such a call may still time out.
  v_accepted_until timestamptz := case when t.reason <> 'outage' then fn.at_us(fn.clock_us())
    - greatest(500, 2 * (t.memory #>> '{wave,tookMs}')::float8) * interval '1 millisecond' end;
begin
  if t.partition_key <> '' and t.kind <> 'host' then
    v_lanes := array(select l.id from unnest(v_groups) g (id) cross join lateral (
                       select x.id from sluice.lanes x where x.group_id = g.id and x.partition_key = btrim(t.partition_key) offset 0) l);
  else
    v_lanes := array(
      select l.id from (select distinct j.lane_id from sluice.running_jobs j where j.counted and j.group_id = any (v_groups)) j
        cross join lateral fn.lanes_by_id(array[j.lane_id]) l join sluice.lane_groups g on g.id = any (array[l.group_id])
       cross join lateral fn.route_of(g.upstream, g.partition_limits, l.partition_key) r
       where t.partition_key = case t.kind when 'upstream' then r.scope when 'host' then r.host else '' end);
  end if;
  -- The ramp, or twice the accepted calls if that is more, less the calls since the cooldown. An outage does not count
  -- live calls (tickets).
  return (select least(t.ramp + greatest(0, 2 * count(*) filter (where j.admitted_at between t.until and v_accepted_until) - t.ramp)
                         - count(*) filter (where j.admitted_at >= t.until and (t.reason <> 'outage' or j.rank <> fn.ticket_rank())),
                       fn.paced_in_flight(t) - count(*), fn.calls_within_quota(t, v_groups, v_lanes))
            from sluice.running_jobs j where j.counted and j.group_id = any (v_groups) and j.lane_id = any (v_lanes));
end $$;

-- Whether other lanes use the same probes or quota. fn.calls_left sees picked jobs only after they are leased.
create function fn.shares_probes(p_lane bigint) returns boolean language plpgsql stable as $$
begin
  return exists (select from fn.targets_over(array[p_lane]) t
                  where (t.kind = 'host' or t.partition_key = '') and (fn.limits_calls(t) or t.pace_in_flight is not null));
end $$;
