-- Step 5 of a claim, the transaction that leases jobs to a worker. It checks the rules that can forbid a call even if
-- its rate limits have room: a pause, a FIFO order, refused credentials, an even spacing of calls, a Retry-After and an
-- outage.
--
-- Each rule returns a gate, which says how many calls may start, or else why none may, and until when. fn.both combines
-- two gates. For example, a FIFO queue allows one call. If its API has just answered 429 with `Retry-After: 30`, the
-- combined gate allows none for 30 s, with the reason `cooldown`.
--
-- fn.try_lock_member and fn.judge_group check once for a whole group. fn.judge_lane then checks each of its lanes.

-- Returns a group's settings and the gate that all its lanes share, as a fn.contender (sql/basics/types.sql explains
-- its fields). Locks keep the definitions and cooldowns unchanged until the commit. All fields are null if it cannot
-- get a lock, or the group's limits have just changed.
-- p_known: a group that the caller has already read; null: none.
create function fn.try_lock_member(p_group int, p_known sluice.lane_groups) returns fn.contender
language plpgsql as $$
declare
  v_member fn.contender;
  v_group sluice.lane_groups := p_known;
  v_found record;
  name text;
begin
  if v_group.id is distinct from p_group then
    select * into v_group from sluice.lane_groups y where y.id = p_group;
  end if;
  if v_group.id is null or not fn.try_share_upstream(v_group.upstream) then return v_member; end if;
  foreach name in array v_group.shared_limits || v_group.partition_limits loop
    if not fn.try_share_limit(name) then return v_member; end if;
  end loop;
  -- Read again under the locks, because a change may have been committed before they were taken.
  select y as lane_group, q.definition as queue, fn.is_paused(u.definition) as is_paused,
         fn.pace_mode(u) as pace_mode, fn.pack_entries(u.definition, y.fifo) as pack_entries,
         (select t.name from sluice.targets t where t.name = any (y.upstream || y.shared_limits || y.partition_limits)
           limit 1) is not null as has_target_rows,
         (select a.upstream from sluice.accounts a where a.upstream = y.upstream and a.base_url is not null
           limit 1) is not null as has_hosts,
         (select t.partition_key from sluice.tokens t where t.upstream = y.upstream
           order by 1 limit 1) is not null as has_tokens
    into v_found
    from sluice.lane_groups y
    left join sluice.queues q on q.name = y.queue
    left join sluice.upstreams u on u.name = y.upstream
   where y.id = p_group and y.shared_limits = v_group.shared_limits and y.partition_limits = v_group.partition_limits;
  if not found then return v_member; end if;
  v_group := v_found.lane_group;
  v_member.lane_group := v_group;
  v_member.weight := fn.weight_of(v_found.queue);
  v_member.pack_entries := v_found.pack_entries;
  v_member.has_hosts := v_found.has_hosts;
  v_member.has_targets := v_found.has_hosts or v_group.partition_limits <> '{}';
  -- The group's gate: a pause, or else the waits in the table `targets`.
  if fn.is_paused(v_found.queue) then
    v_member.gate := fn.closed_gate('infinity', 'queue_paused', v_group.queue);
  elsif v_found.is_paused then
    v_member.gate := fn.closed_gate('infinity', 'upstream_paused', v_group.upstream);
  elsif v_found.has_target_rows then
    -- An outage delays jobs, but not live calls. So it is left out here, and fn.judge_flow adds it for jobs.
    v_member.gate := fn.judge_group(v_member, fn.at_us(fn.clock_us()), p_is_live => true);
  else
    v_member.gate := fn.open_gate();
  end if;
  -- The mode `even` always does so, and `auto` only once a target has a pace.
  if v_found.pace_mode = 'even' then
    v_member.pace_mode := 'even';
  elsif v_found.has_target_rows and v_found.pace_mode <> 'off' then
    v_member.pace_mode := (
      select v_found.pace_mode from sluice.targets t where t.name = v_group.upstream and t.pace_since is not null
       order by t.name limit 1);
  end if;
  -- Load the limits that count each account separately, and note which checks the single lanes will need.
  v_member.partition_rules := '{}';
  v_member.has_sizes := false;
  if v_group.partition_limits <> '{}' then
    v_member.partition_rules := fn.rules_of(v_group.partition_limits);
    v_member.has_sizes := (
      select a.partition_key from sluice.accounts a where a.limits is not null order by 1 limit 1) is not null;
  end if;
  v_member.tracks_in_flight := v_group.fifo or v_group.counted or (v_member.gate).tracks_in_flight;
  v_member.has_lane_gates := v_group.fifo or v_member.has_targets or v_found.has_tokens;
  v_member.has_tokens := v_found.has_tokens;
  v_member.blocks_wakers := false;
  v_member.is_alone := false;
  v_member.is_paced := v_member.pace_mode is not null and (v_member.pace_mode = 'even' or not v_member.has_targets);
  if v_member.is_paced then v_member.stated_pace := fn.stated_pace(v_group, ''); end if;
  return v_member;
end $$;

-- The gate of the targets that all lanes of a group share. The two `case` arguments name an account and a host. ''
-- stands for the whole upstream and for its own host. null means that the lanes differ, so fn.judge_lane checks each.
create function fn.judge_group(m fn.contender, p_now timestamptz, p_is_live boolean, p_lane bigint default null)
returns fn.gate language sql as $$
  select fn.judge_targets(
    m.lane_group, case when not m.has_targets then '' end, case when not m.has_hosts then '' end, '',
    p_now, p_lane, p_is_live)
$$;

-- The gate of one lane: its refused credentials (`stops`), its FIFO order, and the waits and the pace of its own
-- account.
create function fn.judge_lane(m fn.contender, l sluice.lanes, p_is_live boolean, p_now timestamptz, p_wanted_ms float8)
returns fn.gate language plpgsql as $$
declare
  v_group sluice.lane_groups := m.lane_group;
  gate fn.gate := fn.open_gate();
  v_stop sluice.stops;
  v_scope text := fn.partition_scope(l.partition_key);
  v_host text;
begin
  select * into v_stop from sluice.stops x where x.lane_id = l.id;
  if found then gate := fn.judge_stop(v_group, v_stop, p_now); end if;
  if v_group.fifo then gate := fn.both(gate, fn.judge_order(v_group, l.id, p_now)); end if;
  -- Only if the group may send just one call, to test its target: check whether this lane may be the one to send it.
  if (m.gate).calls = 1 then gate := fn.both(gate, fn.judge_group(m, p_now, p_is_live, l.id)); end if;
  if not m.has_targets then return gate; end if;
  if m.has_hosts then
    select r.scope, r.host into v_scope, v_host
      from fn.route_of(v_group.upstream, v_group.partition_limits, l.partition_key) r;
  end if;
  gate := fn.both(
    gate, fn.judge_targets(v_group, v_scope, v_host, fn.partition_scope(l.partition_key), p_now, l.id, p_is_live));
  -- fn.judge_flow has already judged a pace that the whole group shares.
  if m.pace_mode is not null and not (m.is_paced and v_scope = '') then
    gate := fn.both(gate, fn.judge_pace(m, v_scope, p_now, p_wanted_ms));
  end if;
  return gate;
end $$;

-- A FIFO lane has one unfinished job at a time. It is closed by a running job, and by a scheduled or held job that is
-- older than the next one.
create function fn.judge_order(g sluice.lane_groups, p_lane bigint, p_now timestamptz) returns fn.gate
language plpgsql as $$
declare
  gate fn.gate := fn.open_gate();
  older sluice.parked_jobs;
begin
  gate.calls := 1;
  gate.tracks_in_flight := true;
  if exists (select 1 from sluice.running_jobs r where r.counted and r.group_id = g.id and r.lane_id = p_lane) then
    return fn.both(gate, fn.closed_gate(fn.recheck_at(p_now), 'fifo', null));
  end if;
  -- The bound on `seq` keeps the scan from reading all jobs that wait behind their ordering keys.
  select * into older from sluice.parked_jobs p
   where p.lane_id = p_lane and p.state <> 'ready' and p.seq < (select x.seq from fn.first_jobs(p_lane, 1) x)
   order by p.seq limit 1;
  if not found then return gate; end if;
  return fn.both(
    gate, fn.closed_gate(greatest(coalesce(older.due_at, 'infinity'), fn.recheck_at(p_now)), 'fifo', null));
end $$;

-- Whether a group may book jobs. p_windows: the counters of its shared limits.
-- - Not under `max_in_flight`: a booked call counts as in flight, so it would waste a place.
-- - A pace or a small token bucket cannot save up, so the time until a booked start is lost to other jobs. That is
--   harmless only if they would all have to wait as long: each limit covers just this one whole upstream.
create function fn.may_book(m fn.contender, p_windows fn.locked_window[]) returns boolean
language plpgsql immutable as $$
declare
  r sluice.rate_limits;
  v_loses_time boolean := m.is_paced;
  v_gates_differ boolean := m.has_targets;
begin
  foreach r in array m.partition_rules loop
    if r.max_in_flight is not null then return false; end if;
  end loop;
  for i in 1 .. cardinality(p_windows) loop
    r := p_windows[i].rule;
    if r.max_in_flight is not null then return false; end if;
    v_gates_differ := v_gates_differ or cardinality(r.upstreams) <> 1 or r.queues <> '{}';
    v_loses_time := v_loses_time
      or r.algorithm = 'token_bucket' and fn.bucket_size(r) < fn.bucket_inflow(r, 0, 2 * fn.max_booking_us());
  end loop;
  return not (v_loses_time and v_gates_differ);
end $$;
