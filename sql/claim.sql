-- The claim decides which jobs a worker may start now. It is one statement in one transaction, so the counts of the rate
-- windows are committed together with the leases. It skips rows that another claim has locked, and reports that. It
-- can wait only when it moves due or expired jobs (due.sql).
--
-- A claim does not read closed, empty or idle groups and lanes, so its cost depends only on the jobs that it takes. The SET
-- clauses allow only look-ups by index. If statistics say that the tables are empty, another plan would read every dead
-- row. docs/architecture.md has the lock order.

create function fn.claim(p fn.claim_request) returns setof fn.claimed language plpgsql
set plan_cache_mode = force_generic_plan set enable_hashjoin = off set enable_mergejoin = off set enable_seqscan = off
set enable_bitmapscan = off set jit = off as $$
declare
  k_most_groups constant int := 32;
  v_now timestamptz := fn.at_us(fn.clock_us());
  size int := (select w.concurrency from sluice.workers w where w.id = p.worker_id and w.lease_expires_at > v_now);
  group_ids int[];
  served int[] := '{}';
  shares int[];
  place int;              -- of the group in p.groups
  starts int;             -- how many calls the group may start now
  ahead int;              -- how many jobs of the group may be prefetched
  h fn.harvest;
  started int := 0;
  prefetched boolean := false;
  bytes_left bigint := p.bytes;
  buckets jsonb := '{}';
  more boolean;
  busy boolean := false;
  short boolean := false; -- jobs are left that have no slot
  spare boolean := false; -- a group has not used its share of the slots
begin
  if size is null then
    return query select * from fn.about_claim(json_build_object('leaseLost', true));
    return;
  end if;
  if fn.has_new_origin() and fn.notice_restore(false) then
    return query select * from fn.about_claim('{}');
    return;
  end if;
  more := fn.move_due_jobs(v_now);
  v_now := fn.at_us(fn.clock_us());

  group_ids := array(select o.id from sluice.lane_groups o where o.next_at <= v_now order by o.next_at limit k_most_groups);
  shares := fn.slot_shares(p, size, group_ids);
  for i in 1 .. cardinality(group_ids) loop
    place := array_position(p.groups, group_ids[i]);
    starts := greatest(0, least(shares[i], p.slots - started));
    ahead := case when shares[i] < 0 then 0 else coalesce(p.prefetch[place], 0) end;
    if starts + ahead < 1 or bytes_left <= 0 then
      short := true;
      continue;
    end if;
    h := fn.serve_group(group_ids[i], starts + ahead, starts, bytes_left, p.permit_ms, p.tokens, buckets);
    if h.process_limits is not null then buckets := fn.use_tokens(buckets, h.process_limits, h.cost, h.wanted); end if;
    busy := busy or h.busy;
    short := short or h.more;
    spare := spare or cardinality(h.picks) < starts and (h.process_limits is null or cardinality(group_ids) > 1);
    if h.picks <> '{}' then
      return query select * from fn.lease(p, group_ids[i], h.picks, h.tracks_in_flight, starts,
                                         coalesce(p.used[place], 0) + greatest(0, shares[i]), h.admitted_at);
      served := served || group_ids[i];
      started := started + least(starts, cardinality(h.picks));
      prefetched := prefetched or cardinality(h.picks) > starts;
      bytes_left := bytes_left - h.bytes;
    end if;
    if h.drained <> '{}' then perform fn.close_empty_lanes(h.drained, v_now); end if;
    if h.exhausted then perform fn.rest_group(group_ids[i], v_now); end if;
  end loop;

  if prefetched then insert into sluice.claims_ahead (id, worker_id) values (p.claim_id, p.worker_id); end if;
  -- Groups that were served go behind the others. If there may be more groups than this claim has read, all go behind them.
  if cardinality(group_ids) > 1 then
    perform fn.end_group_turns(case when cardinality(group_ids) = k_most_groups then group_ids else served end, group_ids, v_now);
  end if;
  return query
    select * from fn.about_claim(json_build_object(
      'more', more or short and (spare or bytes_left <= 0) or cardinality(group_ids) = k_most_groups and served <> '{}',
      'short', short, 'busy', busy, 'nextInMs', fn.next_in_ms(group_ids, v_now),
      'tookMs', extract(epoch from clock_timestamp() - statement_timestamp()) * 1000,
      'buckets', buckets, 'upstreams', fn.upstreams_of(served)));
end $$;

create function fn.about_claim(p_about json) returns fn.claimed language plpgsql immutable as $$
declare
  row fn.claimed;
begin
  row.about := p_about;
  return row;
end $$;

-- Takes jobs from the open lanes of a group, in turn, and charges the rate windows that all lanes share.
-- p_jobs: the most jobs. p_slots: the most jobs if calls in flight are counted, because a prefetched job would take a place
-- there.
-- p_reported: what fn.use_tokens has reported so far.
create function fn.serve_group(p_group int, p_jobs int, p_slots int, p_bytes bigint, p_permit_ms float8, p_tokens jsonb, p_reported jsonb)
returns fn.harvest language plpgsql as $$
declare
  k_most_lanes constant int := 128;  -- a claim that reads many more can outlast its own permits
  g sluice.lane_groups;
  h fn.harvest;
  held fn.held_window[];
  partition_rules sluice.rate_limits[];
  special boolean;
  gate fn.gate;
  now_us bigint;
  charges text;
  l sluice.lanes;
  t fn.taking;
  places timestamptz[];
  visited int := 0;
  cost bigint := 0;
  partitions text[] := '{}';
  served bigint[] := '{}';
  costs bigint[] := '{}';
begin
  h := row('{}', 0, false, null, false, true, '{}', false, null, 0, null);
  g := fn.hold_group(p_group);
  if g.id is null then return h; end if;
  held := fn.hold_windows(fn.rules_of(g.shared_limits), '');
  if held is null then return h; end if;
  now_us := fn.clock_us();
  h.admitted_at := fn.at_us(now_us);
  held := fn.roll_windows(held, now_us);
  gate := fn.both(fn.judge_windows(held, now_us, p_permit_ms), fn.judge_cooldowns(g, '', h.admitted_at));
  h.busy := gate.busy;
  if gate.opens_at is not null then
    perform fn.close_group(g.id, gate.opens_at, gate.closed_by, gate.closed_name);
  end if;
  if gate.busy or gate.opens_at is not null then return h; end if;

  if g.process_limits <> '{}' then
    h.process_limits := g.process_limits;
    gate := fn.both(gate, fn.judge_buckets(g.process_limits, p_tokens, p_reported));
    if gate.room < 1 then return h; end if;
  end if;
  gate.tracks_in_flight := gate.tracks_in_flight or g.fifo or g.counted;
  gate.calls := least(gate.calls, case when gate.tracks_in_flight then p_slots else p_jobs end);
  charges := fn.window_charges(held, now_us, gate.permit_ms);
  partition_rules := fn.rules_of(g.partition_limits);
  special := fn.has_special_lanes(g);
  perform fn.place_opened_lanes(g.id, h.admitted_at);
  places := fn.open_places(g.id, h.admitted_at, least(gate.calls, gate.room, k_most_lanes));
  -- Another lane can supply the probe of the whole upstream, but not the probe of a partition.
  gate.only_other := gate.other_than is not null and cardinality(places) > 1;

  for l in
    select * from sluice.lanes x where x.group_id = g.id and x.next_at <= h.admitted_at
     order by x.next_at limit k_most_lanes for no key update skip locked
  loop
    h.more := h.more or gate.calls < 1 or h.bytes >= p_bytes;
    exit when gate.calls < 1 or gate.room < 1 or h.bytes >= p_bytes;
    visited := visited + 1;
    -- Lanes of several tenants can share a partition. The jobs of the first lane are counted only when they are leased.
    if (partition_rules <> '{}' or special and l.partition_key <> '') and l.partition_key = any (partitions) then
      h.more := true;
      continue;
    end if;
    t := fn.serve_lane(g, l, gate, partition_rules, special, charges, fn.jobs_for_lane(places, visited, least(gate.calls, gate.room)),
                       p_bytes - h.bytes, p_permit_ms, now_us, held, cost);
    h.busy := h.busy or t.busy;
    continue when t.busy;
    if t.picks <> '{}' then
      h.picks := h.picks || t.picks;
      h.bytes := h.bytes + t.bytes;
      h.tracks_in_flight := h.tracks_in_flight or t.tracks_in_flight;
      gate.calls := gate.calls - cardinality(t.picks);
      gate.room := gate.room - t.cost;
      cost := cost + t.cost;
      if t.rooms is not null then
        held := fn.keep_extras(held, t.rooms, cost);
        gate.room := coalesce((select min(x) from unnest(t.rooms[:cardinality(held)]) x), gate.room);
      end if;
      partitions := partitions || l.partition_key;
    end if;
    if t.blocked_cost is not null then exit; end if;
    if t.drained then
      -- The only lane stays open until a claim finds no job in it, so that it is not closed and opened for each job.
      if cardinality(places) > 1 or t.picks = '{}' then h.drained := h.drained || l.id; end if;
    elsif not t.closed then
      served := served || l.id;
      costs := costs || t.cost + t.turn_cost;
    end if;
  end loop;

  h.cost := cost;
  h.wanted := t.blocked_cost;
  if cost > 0 then held := fn.charge_windows(held, now_us, gate.permit_ms, cost); end if;
  perform fn.close_spent_windows(g, held, now_us, t.blocked_cost, t.blocked_costs, cost > 0);
  h.more := h.more or (served <> '{}' or visited = k_most_lanes and not h.busy) and t.blocked_cost is null;
  if (h.more or h.wanted is not null) and cardinality(places) > 1 then perform fn.end_turns(g.id, served, costs); end if;
  -- Another claim has locked all lanes.
  h.busy := h.busy or visited = 0 and places <> '{}' and gate.calls > 0;
  h.exhausted := served = '{}' and not h.busy;
  return h;
end $$;

-- Takes jobs from one lane, whose row is locked, and charges the windows of its partition key.
-- p_rules: limits with a window for each partition key. p_special: stops, cooldowns or an order may close single lanes of
-- this group.
-- p_charges, p_shared, p_taken: the windows that all lanes share, and what this claim has taken from them so far.
create function fn.serve_lane(g sluice.lane_groups, l sluice.lanes, p_gate fn.gate, p_rules sluice.rate_limits[], p_special boolean,
  p_charges text, p_jobs int, p_bytes bigint, p_permit_ms float8, p_now_us bigint, p_shared fn.held_window[], p_taken bigint)
returns fn.taking language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(p_now_us);
  gate fn.gate := p_gate;
  held fn.held_window[] := '{}';
  own_us bigint := p_now_us;
  t fn.taking;
  until timestamptz;
begin
  if p_rules <> '{}' then
    held := fn.hold_windows(p_rules, l.partition_key);
    if held is null then return fn.nothing_taken(p_busy => true); end if;
    own_us := greatest(p_now_us, fn.clock_us());
    held := fn.roll_windows(held, own_us);
    gate := fn.both(gate, fn.judge_windows(held, own_us, p_permit_ms));
  end if;
  if p_special then gate := fn.both(gate, fn.judge_lane(g, l, v_now)); end if;
  if p_special or p_rules <> '{}' then
    if gate.busy then return fn.nothing_taken(p_busy => true); end if;
    if gate.opens_at is not null then
      perform fn.close_lane(l.id, gate.opens_at, gate.closed_by, gate.closed_name);
      return fn.nothing_taken(p_closed => true);
    end if;
  end if;

  -- The first job of a FIFO lane can return to a place before the mark (take.sql).
  if g.fifo then l.from_until := null; end if;
  t := fn.take(l, gate, least(p_jobs, gate.calls)::int, p_bytes,
               nullif(concat_ws(',', p_charges, fn.window_charges(held, own_us, gate.permit_ms)), ''),
               v_now, p_shared, p_taken, held);
  if held <> '{}' then
    if t.rooms is not null then held := fn.keep_extras(held, t.rooms[cardinality(p_shared) + 1:], t.cost); end if;
    if t.cost > 0 then held := fn.charge_windows(held, own_us, gate.permit_ms, t.cost); end if;
    if t.drained then return t; end if;
    until := fn.windows_open_at(held, own_us, coalesce(t.blocked_cost, 1), t.blocked_costs[cardinality(p_shared) + 1:]);
    if until > fn.at_us(own_us) then
      -- Other lanes that share the window open a little earlier, so they are first next time.
      perform fn.close_lane(l.id, until + (t.cost > 0)::int * interval '0.3 milliseconds', 'window', (held[1].rule).name);
      t.closed := true;
      t.blocked_cost := null;
    end if;
  end if;
  if t.picks = '{}' and not t.drained and gate.only_other and gate.other_than is not null and t.blocked_cost is null and not t.closed then
    t.closed := fn.wait_for_other_job(l.id, g.upstream);
  end if;
  return t;
end $$;

-- Cooldowns of the lane's partition, its order, and whether a response has stopped it.
create function fn.judge_lane(g sluice.lane_groups, l sluice.lanes, p_now timestamptz) returns fn.gate language plpgsql as $$
declare
  gate fn.gate := fn.judge_stop(g, l.id, p_now);
begin
  if l.partition_key <> '' then gate := fn.both(gate, fn.judge_cooldowns(g, l.partition_key, p_now)); end if;
  if g.fifo then gate := fn.both(gate, fn.judge_order(g, l.id, p_now)); end if;
  return gate;
end $$;

create function fn.has_special_lanes(g sluice.lane_groups) returns boolean language plpgsql as $$
begin
  return g.fifo or exists (select 1 from sluice.stops)
         or exists (select 1 from sluice.cooldowns c where c.partition_key <> '');
end $$;

-- The group, with locks that keep its definitions and cooldowns unchanged until the commit. null: another transaction
-- changes them, or the group is closed for another reason than `rest`.
create function fn.hold_group(p_group int) returns sluice.lane_groups language plpgsql as $$
declare
  g sluice.lane_groups;
  before sluice.lane_groups;
  name text;
begin
  select * into before from sluice.lane_groups x where x.id = p_group;
  if not found or not fn.try_share_upstream(before.upstream) then return null; end if;
  foreach name in array before.shared_limits || before.partition_limits loop
    if not fn.try_share_limit(name) then return null; end if;
  end loop;
  -- Read again under the locks, because a change may have been committed before they were taken.
  select * into g from sluice.lane_groups x where x.id = p_group and (x.next_at <= fn.at_us(fn.clock_us()) or x.closed_by = 'rest')
     and x.shared_limits = before.shared_limits and x.partition_limits = before.partition_limits;
  return g;
end $$;

create function fn.rules_of(p_limits text[]) returns sluice.rate_limits[] language plpgsql as $$
begin
  if p_limits = '{}' then return '{}'; end if;
  return array(select r from sluice.rate_limits r where r.name = any (p_limits) order by r.name);
end $$;

-- Closes a group until its windows have room for the next job. Other groups that share the windows open a moment earlier
-- than a group that was served, so they are first next time.
create function fn.close_spent_windows(g sluice.lane_groups, p_held fn.held_window[], p_now_us bigint, p_blocked_cost bigint,
  p_blocked_costs bigint[], p_served boolean) returns void language plpgsql as $$
declare
  until timestamptz;
begin
  if p_blocked_cost is null then
    until := fn.windows_open_at(p_held, p_now_us, 1, null);
    if until > fn.at_us(p_now_us) then
      perform fn.close_group(g.id, until + p_served::int * interval '5 microseconds', 'window', (p_held[1].rule).name);
    end if;
    return;
  end if;
  -- Each window by itself, because one that has room must stay open for its other groups.
  for i in 1 .. cardinality(p_held) loop
    until := fn.opens_at(p_held[i].state, p_held[i].rule, p_now_us, coalesce(p_blocked_costs[i], p_blocked_cost));
    if until > fn.at_us(p_now_us) then perform fn.save_up(g.id, (p_held[i].rule).name, until); end if;
  end loop;
end $$;

-- When all of these windows have room for this cost. null: there are no windows. p_costs: the cost in each window, if they
-- differ.
create function fn.windows_open_at(p_held fn.held_window[], p_now_us bigint, p_cost bigint, p_costs bigint[]) returns timestamptz
language plpgsql immutable as $$
declare
  h fn.held_window;
  latest timestamptz;
begin
  for i in 1 .. cardinality(p_held) loop
    h := p_held[i];
    latest := greatest(latest, fn.opens_at(h.state, h.rule, p_now_us, coalesce(p_costs[i], p_cost)));
  end loop;
  return latest;
end $$;
