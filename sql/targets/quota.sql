-- How many calls may start under the quota that an API reports in its headers, such as `RateLimit-Remaining`.
-- src/engine/decisions/targets/quota.ts puts the last report into `t`, the row of the upstream or account. Claims obey
-- it through target-gate.sql. `quota_left` includes the calls before `quota_from`, and `quota_until` is the reset.
--
-- For calls and for (LLM) tokens alike, running calls that the report may not include count against it: with 10 left
-- and 3 running, 7 may start. A reset does not say how much returns. So after it, one call "asks": it goes alone, and
-- its response is the next report. More may go only if a full quota is expected (`quota_size`).

-- null: any number. p_groups and p_lanes contain the running calls of the target.
create function fn.calls_within_quota(t sluice.targets, p_groups int[], p_lanes bigint[]) returns bigint language plpgsql stable as $$
declare
  running sluice.running_jobs[];
  calls bigint;
  tokens record;
  room numeric;
begin
  if not fn.has_quota(t) then return null; end if;
  running := array(select j from sluice.running_jobs j
                    where j.counted and j.group_id = any (p_groups) and j.lane_id = any (p_lanes)
                      and j.admitted_at >= least(t.quota_from, t.quota_until));
  calls := greatest(t.quota_left - cardinality(running), fn.asking_calls(t, running, t.quota_until));
  for tokens in select * from fn.token_quotas(t) loop
    room := tokens.amount - (select coalesce(sum(fn.tokens_of_call(j, tokens.limit_name)), 0) from unnest(running) j);
    calls := least(calls, greatest((select count(*) from fn.next_tokens(t, tokens.limit_name, tokens.until) x
                                     where x.jobs * x.largest <= room),
                                   fn.asking_calls(t, running, tokens.until)));
  end loop;
  return calls;
end $$;

create function fn.has_quota(t sluice.targets) returns boolean language plpgsql stable as $$
begin
  return t.quota_until is not null
     and exists (select from sluice.upstreams u where u.name = t.name and u.definition ->> 'rate_headers' <> 'off');
end $$;

-- How many calls may start after a reset, before any of them has a response. null: the reset has not come.
create function fn.asking_calls(t sluice.targets, p_running sluice.running_jobs[], p_reset timestamptz) returns bigint
language plpgsql stable as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  -- One more call may ask after each wait_s: the time from the report to its reset, which gives at least one call back.
  -- The upper bound keeps one hung call from wasting a long window.
  wait_s float8 := least(10, greatest(1, extract(epoch from p_reset - t.quota_at)));
  asking bigint;
  waited_s float8;
begin
  if p_reset > v_now then return null; end if;
  select count(*), coalesce(extract(epoch from v_now - min(j.admitted_at)), 0) into asking, waited_s
    from unnest(p_running) j where j.admitted_at >= p_reset;
  -- A new upstream has no report (fn.expect_quota). Its calls double each second until one has a response.
  if t.quota_at is null then
    return greatest(2 ^ floor(least(waited_s, 30)), case when waited_s >= 0.5 then t.quota_size end) - asking;
  end if;
  return greatest(1 + floor(waited_s / wait_s) - asking, t.quota_size - cardinality(p_running));
end $$;

create function fn.token_quotas(t sluice.targets) returns table (limit_name text, amount bigint, until timestamptz)
language sql stable as $$
  select x."limit", x."left", to_timestamp(x."untilMs" / 1000)
    from jsonb_to_recordset(t.quota_tokens) x ("limit" text, "left" bigint, "untilMs" float8)
$$;

-- The cost of a running call under this limit. p_limit null: its largest cost.
create function fn.tokens_of_call(r sluice.running_jobs, p_limit text) returns bigint language plpgsql stable as $$
begin
  if r.pack_size > 1 then
    return coalesce((select max(c.value::bigint) from sluice.packs p cross join jsonb_each_text(p.costs) c
                      where p.id = r.pack_id and coalesce(c.key = p_limit, true)), fn.tokens_of(r.job_id, p_limit));
  end if;
  return fn.tokens_of(r.job_id, p_limit);
end $$;

-- The cost of a job under this limit. p_limit null: its largest cost.
create function fn.tokens_of(p_job uuid, p_limit text) returns bigint language plpgsql stable as $$
begin
  return (select case when p_limit is not null then coalesce((j.costs ->> p_limit)::bigint, j.cost)
                      else greatest(j.cost, (select max(c.value::bigint) from jsonb_each_text(j.costs) c)) end
            from sluice.jobs j where j.id = p_job);
end $$;

-- For each number of jobs that may go next, the largest cost among them, from any lanes. So small jobs do not
-- use up the tokens that a large job at the front of another lane waits for. A lane that cannot run before the reset saves none.
create function fn.next_tokens(t sluice.targets, p_limit text, p_reset timestamptz) returns table (jobs int, largest bigint)
language plpgsql stable as $$
declare
  -- These keep the claim short. Later jobs are read after these have been taken.
  k_max_lanes constant int := 8;
  k_max_jobs constant int := 32;
begin
  return query
    with next as materialized (
      select j.nth, fn.tokens_of(j.job_id, p_limit) as cost
        from sluice.lane_groups g
       cross join lateral (
         -- For a whole upstream, its next open lanes. For an account, also the lanes that wait for this target.
         (select x.id, x.tenant, x.partition_key from sluice.lanes x where t.partition_key = '' and x.group_id = g.id and x.closed_by is null
           order by x.tenant, x.virtual_time limit k_max_lanes)
         union all
         (select x.id, x.tenant, x.partition_key from sluice.lanes x
           where t.partition_key <> '' and x.group_id = g.id and x.partition_key = btrim(t.partition_key)
             and coalesce(x.closed_by, 'probing') = 'probing' limit k_max_lanes)) l
       cross join lateral fn.route_of(g.upstream, g.partition_limits, l.partition_key) r
       cross join lateral (select y.job_id, row_number() over () as nth from fn.first_jobs(l.id, k_max_jobs) y) j
       where g.upstream = t.name and coalesce(g.closed_by, '') not like '%paused' and r.scope = t.partition_key
         and not fn.lacks_room_until(g, l.tenant, l.partition_key, p_reset))
    select n, coalesce((select max(x.cost) from next x where x.nth <= n), 1) from generate_series(1, k_max_jobs) n;
end $$;

-- Whether a window of this lane is paused, or admits nothing now and until this time. `closed_by` cannot tell, because a claim
-- reads no window while the target is closed.
create function fn.lacks_room_until(g sluice.lane_groups, p_lane_tenant text, p_partition text, p_until timestamptz) returns boolean
language plpgsql stable as $$
declare
  now_us bigint := fn.clock_us();
begin
  return exists (
    select from sluice.rate_limits x cross join fn.sized(x, p_partition) r
      left join fn.find_window(x.name, case when x.by_partition then p_partition else '' end) n (at, w) on true
     where x.name = any (g.shared_limits || g.partition_limits) and fn.obeys(fn.is_live(p_lane_tenant), x.name)
       and (fn.is_window_paused(w, r)
            or case when (w).used >= fn.window_capacity(r)
                    then fn.opens_at(fn.window_roll(w, r, now_us), r, now_us, 1) > greatest(p_until, fn.at_us(now_us)) end));
end $$;

-- The reset that the next job waits for, even if no call is running. null: it waits for none.
create function fn.quota_opens_at(t sluice.targets) returns timestamptz language plpgsql stable as $$
declare
  v_at timestamptz;
begin
  if not fn.has_quota(t) then return null; end if;
  v_at := greatest(case when t.quota_left = 0 then t.quota_until end,
                   (select max(q.until) from fn.token_quotas(t) q
                     where q.amount < (select x.largest from fn.next_tokens(t, q.limit_name, q.until) x where x.jobs = 1)));
  return case when v_at > fn.at_us(fn.clock_us()) then v_at end;
end $$;

-- When a claim asks again after the target has allowed no call. Before a reset, a smaller job may come to the front.
create function fn.recheck_target_at(t sluice.targets, p_now timestamptz) returns timestamptz language plpgsql stable as $$
begin
  return least(coalesce(fn.quota_opens_at(t), fn.recheck_at(p_now)), p_now + interval '1 second');
end $$;

-- The target as reports show it: a wait for the reset is a cooldown, also if smaller jobs could run.
create function fn.with_quota_wait(t sluice.targets) returns sluice.targets language plpgsql stable as $$
declare
  v_at timestamptz := fn.quota_opens_at(t);
begin
  if v_at is null or t.until > fn.at_us(fn.clock_us()) then return t; end if;
  t.until := v_at;
  t.at := t.quota_at;
  t.reason := 'quota_used';
  t.status := t.memory #>> '{quota,status}';
  t.header := t.memory #>> '{quota,header}';
  t.job_id := null;
  return t;
end $$;

-- A new upstream has reported nothing yet, so one call asks, as after a reset. Under "auto", the upstream may have no quota, so any
-- number of calls may follow after half a second. The row is that of the host, so that all its targets obey it.
create function fn.expect_quota(p_upstreams text[]) returns void language plpgsql as $$
begin
  insert into sluice.targets (kind, name, quota_size, quota_until, changed_at)
  select 'host', u.name, case when u.definition ->> 'rate_headers' = 'auto' then 2147483647 else 1 end, to_timestamp(0), fn.at_us(fn.clock_us())
    from sluice.upstreams u where u.name = any (p_upstreams) and u.definition ->> 'rate_headers' <> 'off'
      on conflict do nothing;
end $$;
