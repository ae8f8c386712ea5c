-- Locks the windows for a claim, and brings them up to date. Suppose that a limit allows 100 calls a minute, and its
-- row has counted 98, of which 30 are too old to count. The claim locks the row, so that no other replica can use the
-- same quota, and rolls the count forward to 68. sql/windows has the algorithms. fn.open_contest does this for shared
-- limits, and fn.serve_lane for limits that count each account (partition key).
--
-- This file also computes the permit, which is here 600 ms. A later call could reach the API after its charge has
-- stopped counting, and so exceed the limit.

-- Locks the windows of these limits. A window has no row until its first charge. A limit with the scope `process`
-- counts each worker apart, so its window is no row, but a token bucket in p_memory, the JSON that the worker passes
-- from one claim to the next. Returns null if another transaction has locked a window, or has just rewritten it.
create function fn.try_lock_windows(p_rules sluice.rate_limits[], p_partition text, p_memory jsonb)
returns fn.locked_window[] language plpgsql as $$
declare
  windows fn.locked_window[] := '{}';
  r sluice.rate_limits;
  w sluice.rate_windows;
  is_new boolean;
begin
  foreach r in array p_rules loop
    if r.scope = 'process' then
      r.algorithm := 'token_bucket';
      w := jsonb_populate_record(null::sluice.rate_windows, p_memory -> 'buckets' -> r.name::text);
      is_new := w.limit_name is null;
    else
      select * into w from sluice.rate_windows x where x.ctid = (select n.at from fn.find_window(r.name, p_partition) n)
         for no key update skip locked;
      is_new := not found;
      -- No index prevents a second row. Only the claim with this lock creates the row, after it has checked again.
      if is_new and not fn.try_lock_new_window(r.name, p_partition) then return null; end if;
      if is_new and fn.has_window(r.name, p_partition) then return null; end if;
    end if;
    if is_new then w := fn.window_empty(r, p_partition, fn.clock_us()); end if;
    -- If the limit's algorithm has changed, the old count is converted once. So the window must then be stored even if
    -- no job is leased.
    windows := windows || fn.new_locked_window(
      rule => r, state => w, is_new => is_new, is_changed => w.algorithm <> r.algorithm,
      saved => 0, has_woken => false, kept => 0);
  end loop;
  return windows;
end $$;

-- Sets `calls_allowed`: how many more calls `max_in_flight` allows. With a maximum of 10 and 7 running calls, it is 3.
-- At 0, the caller marks the jobs as waiting, and the next call that ends removes the mark. So the caller must first
-- try to lock the row for that mark. Otherwise, a call could end after the count, and would find no mark to remove.
create function fn.count_in_flight(p_windows fn.locked_window[]) returns fn.locked_window[] language plpgsql as $$
declare
  r sluice.rate_limits;
begin
  for i in 1 .. coalesce(cardinality(p_windows), 0) loop
    r := p_windows[i].rule;
    continue when r.max_in_flight is null;
    p_windows[i].calls_allowed := r.max_in_flight - fn.in_flight(
      r.name, case when r.by_partition then (p_windows[i].state).partition_key end);
  end loop;
  return p_windows;
end $$;

-- Only for the scope `process`: stores the token bucket `h` in the worker's memory, and returns that memory. The
-- limit's size is stored too, so that the worker can report how full the bucket is.
create function fn.keep_bucket(p_memory jsonb, h fn.locked_window) returns jsonb language sql stable as $$
  select jsonb_set(p_memory, '{buckets}', coalesce(p_memory -> 'buckets', '{}') || jsonb_build_object(
    (h.rule).name, to_jsonb(h.state) || jsonb_build_object(
      'limit', (h.rule)."limit", 'per', (h.rule).per_seconds, 'size', fn.bucket_size(h.rule))))
$$;

create function fn.roll_windows(p_windows fn.locked_window[], p_now_us bigint) returns fn.locked_window[]
language plpgsql as $$
begin
  for i in 1 .. cardinality(p_windows) loop
    p_windows[i].state := fn.window_roll(p_windows[i].state, p_windows[i].rule, p_now_us);
    p_windows[i].now_us := p_now_us;
  end loop;
  return p_windows;
end $$;

-- Says whether these windows allow calls at this moment, and with which permit: the shortest of theirs. The result
-- (fn.gate) is closed if a limit is paused, or if a `calendar_window` is too close to the boundary between two periods.
-- p_wanted_ms is the permit that the worker needs. The windows must have been rolled to p_now_us.
create function fn.judge_windows(p_windows fn.locked_window[], p_now_us bigint, p_wanted_ms float8) returns fn.gate
language plpgsql as $$
declare
  gate fn.gate := fn.open_gate();
  r sluice.rate_limits;
  w sluice.rate_windows;
  v_wanted_ms float8;
  v_starts_us bigint;
begin
  for i in 1 .. cardinality(p_windows) loop
    r := p_windows[i].rule;
    w := p_windows[i].state;
    if fn.is_window_paused(w, r) then
      -- A closed gate would stop all workers, but this bucket belongs to only one.
      continue when r.scope = 'process';
      return fn.closed_gate('infinity', 'window', r.name);
    end if;
    v_starts_us := fn.window_starts_us(r, p_now_us);
    if v_starts_us > p_now_us then
      gate := fn.both(gate, fn.closed_gate(fn.at_us(v_starts_us), 'window', r.name));
      continue;
    end if;
    v_wanted_ms := greatest(p_wanted_ms, fn.bulk_permit_ms(w, r, p_now_us), fn.process_permit_ms(r));
    gate.permit_ms := least(gate.permit_ms, fn.window_permit_ms(w, r, p_now_us, v_wanted_ms));
    if r."limit" is not null then
      gate.ends_us := least(gate.ends_us, fn.window_ends_us(w, r, p_now_us) - fn.edge_slack_us(r));
    end if;
  end loop;
  return gate;
end $$;

-- Only for large limits: a permit of 350 ms, which lets a worker make few, large claims. But a call counts for longer
-- under a long permit, which wastes quota if the window fills. So a sliding window of 10,000 calls gives it only while
-- it has counted 256 to 5,000, and has not been full lately (fn.returns_margins). Otherwise, the result is null.
create function fn.bulk_permit_ms(w sluice.rate_windows, r sluice.rate_limits, p_now_us bigint) returns float8
language sql stable as $$
  select case when r.algorithm = 'sliding_window' and r."limit" >= 10000 and w.used between 256 and r."limit" / 2
               and not fn.returns_margins(w, fn.at_us(p_now_us)) then 350::float8 end
$$;

-- Only for the scope `process`, otherwise null: a permit of a quarter of the time between two tokens, so 2.5 s at one
-- call in 10 s. A call whose TLS handshake outlasts its permit loses its token. The connection may close before the
-- next token comes, so with a short permit, each token could be lost in this way.
create function fn.process_permit_ms(r sluice.rate_limits) returns float8 language sql immutable as $$
  select case when r.scope = 'process' and r."limit" > 0 then least(5000, 250::float8 * r.per_seconds / r."limit") end
$$;

-- The windows, ready to be charged for calls with at most this permit.
create function fn.with_permit(p_windows fn.locked_window[], p_permit_ms float8) returns fn.locked_window[]
language plpgsql immutable as $$
begin
  for i in 1 .. cardinality(p_windows) loop
    p_windows[i].permit_ms := p_permit_ms;
  end loop;
  return p_windows;
end $$;

-- The number of calls in flight under a limit, or under one of its partitions.
create function fn.in_flight(p_limit text, p_partition text) returns bigint language plpgsql stable as $$
begin
  return (
    select count(*) from sluice.lane_groups g
      join sluice.running_jobs j on j.counted and j.group_id = g.id
      left join sluice.lanes l on p_partition is not null and l.id = any (array[j.lane_id])
     where ((p_partition is null and p_limit = any (g.shared_limits))
            or (p_partition is not null and p_limit = any (g.partition_limits) and l.partition_key = p_partition))
       -- `live_reserve` keeps a part of a limit for calls through Sluice's HTTP gateway, and the rest is a limit for
       -- jobs alone. Gateway calls, which have a special rank, do not count in that rest.
       and not (fn.is_job_limit(p_limit) and j.rank = fn.ticket_rank()));
end $$;

-- The limits that count each account apart, for the lane `l` (the jobs of one tenant and account in a queue). If the
-- account has its own size for a limit, that size applies. p_is_live: leave out the limits that gateway calls ignore.
create function fn.partition_rules(m fn.contender, l sluice.lanes, p_is_live boolean) returns sluice.rate_limits[]
language plpgsql stable as $$
begin
  if p_is_live then
    m.partition_rules := array(select r from unnest(m.partition_rules) r where fn.obeys(p_is_live, r.name));
  end if;
  if m.has_sizes then
    for i in 1 .. cardinality(m.partition_rules) loop
      m.partition_rules[i] := fn.sized(m.partition_rules[i], l.partition_key);
    end loop;
  end if;
  return m.partition_rules;
end $$;
