-- Supplies the costs with which a claim obeys a quota of LLM tokens that an API reports in its headers. Suppose that
-- the last response says that 10,000 tokens are left. A call that costs 4,000 is running, and the next jobs cost 2,500
-- each. This file reads these three numbers, and fn.calls_within_quota (quota.sql) concludes that two more calls may
-- start.
--
-- Only the first job of a pack is compared with the reported quota. So if 1,000 tokens are left, a pack of five jobs
-- that cost 400 each still starts. The defined rate limits count the whole pack.

-- The amounts of the last report, each with its reset. limit_name: the rate limit that says what a job costs.
create function fn.token_quotas(target sluice.targets)
returns table (limit_name text, amount bigint, until timestamptz) language sql stable as $$
  select x."limit", x."left", to_timestamp(x."untilMs" / 1000)
    from jsonb_to_recordset(target.quota_tokens) x ("limit" text, "left" bigint, "untilMs" float8)
$$;

-- The cost of a running call under this limit. p_limit null: its largest cost.
create function fn.tokens_of_call(p_call sluice.running_jobs, p_limit text) returns bigint
language plpgsql stable as $$
begin
  -- A pack has its total costs in `packs`.
  if p_call.pack_size > 1 then
    return coalesce((select max(c.value::bigint) from sluice.packs p cross join jsonb_each_text(p.costs) c
                      where p.id = p_call.pack_id and (p_limit is null or c.key = p_limit)),
                    fn.tokens_of(p_call.job_id, p_limit));
  end if;
  return fn.tokens_of(p_call.job_id, p_limit);
end $$;

-- The cost of a job under this limit. p_limit null: its largest cost.
create function fn.tokens_of(p_job uuid, p_limit text) returns bigint language plpgsql stable as $$
begin
  return (select case when p_limit is not null then coalesce((j.costs ->> p_limit)::bigint, j.cost)
                      else greatest(j.cost, (select max(c.value::bigint) from jsonb_each_text(j.costs) c)) end
            from sluice.jobs j where j.id = p_job);
end $$;

-- For n from 1 to 32, the largest cost among the first n jobs of all lanes. If one lane begins with the costs 100, 900
-- and another with 500, 200, the rows are (1, 500), (2, 900), (3, 900) and so on. The caller assumes that each of n
-- jobs costs that much. So small jobs do not use up the tokens that a large job in another lane waits for. Lanes that
-- cannot run before p_reset are skipped.
create function fn.next_tokens(target sluice.targets, p_limit text, p_reset timestamptz)
returns table (jobs int, largest bigint) language plpgsql stable as $$
declare
  -- These keep the claim short. Later jobs are read after these have been taken.
  k_max_lanes constant int := 8;
  k_max_jobs constant int := 32;
begin
  return query
    with next_jobs as materialized (
      select job.nth, fn.tokens_of(job.job_id, p_limit) as cost
        from sluice.lane_groups g
       cross join lateral (
         -- For a whole upstream, its next open lanes.
         (select l.id, l.tenant, l.partition_key from sluice.lanes l
           where target.partition_key = '' and l.group_id = g.id and l.closed_by is null
           order by l.tenant, l.virtual_time limit k_max_lanes)
         union all
         -- For an account, its open lanes and those that wait for this target (`probing`). `targets` stores the empty
         -- key as a space, which btrim removes.
         (select l.id, l.tenant, l.partition_key from sluice.lanes l
           where target.partition_key <> '' and l.group_id = g.id and l.partition_key = btrim(target.partition_key)
             and coalesce(l.closed_by, 'open') in ('open', 'probing') limit k_max_lanes)) lane
       cross join lateral fn.route_of(g.upstream, g.partition_limits, lane.partition_key) route
       cross join lateral (select j.job_id, row_number() over () as nth from fn.first_jobs(lane.id, k_max_jobs) j) job
       where g.upstream = target.name and route.scope = target.partition_key
         and coalesce(g.closed_by, 'open') not like '%paused'
         and not fn.lacks_room_until(g, lane.tenant, lane.partition_key, p_reset))
    select n, coalesce((select max(job.cost) from next_jobs job where job.nth <= n), 1)
      from generate_series(1, k_max_jobs) n;
end $$;

-- Whether one of the lane's own rate limits is paused, or is full until after p_until. The lane's `closed_by` cannot
-- tell, because a claim does not check these limits while the lane waits for the target.
create function fn.lacks_room_until(
  p_group sluice.lane_groups, p_lane_tenant text, p_partition text, p_until timestamptz
) returns boolean language plpgsql stable as $$
declare
  now_us bigint := fn.clock_us();
  v_until timestamptz := greatest(p_until, fn.at_us(now_us));
begin
  return exists (
    select from sluice.rate_limits defined cross join fn.sized(defined, p_partition) sized
      left join fn.find_window(defined.name, case when defined.by_partition then p_partition else '' end) w (at, state)
        on true
     where defined.name = any (p_group.shared_limits || p_group.partition_limits)
       and fn.obeys(fn.is_live(p_lane_tenant), defined.name)
       and case when fn.is_window_paused(w.state, sized) then true
                when (w.state).used >= fn.window_capacity(sized)
                then fn.opens_at(fn.window_roll(w.state, sized, now_us), sized, now_us, 1) > v_until
                else false end);
end $$;
