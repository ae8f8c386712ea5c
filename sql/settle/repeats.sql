-- The budget for repeats. Under `retry.for_s`, a bad job is tried for hours, and must leave the quota to the good ones.
-- Each rate window has a token bucket for the calls of jobs that have spent their attempts. While it has tokens, such a
-- job keeps its usual pause. Otherwise, it waits for its turn.
--
-- A budget only moves the time at which a job is due. The claim reads no budget.

-- The budgets of the windows that a call was charged to. `cost`: how long the budget needs to earn such a call.
-- `savings`: how much of that time it can save. A budget earns a sixth of its limit, and saves a tenth.
-- A limit of another size has another budget, because a debt in time means nothing at another rate.
create function fn.budgets_of(p_lane bigint, p_charges text)
returns table (id bigint, is_shared boolean, cost interval, savings interval) language sql stable as $$
  select hashtextextended(
           concat_ws('/', c.name, r."limit", r.per_seconds, case when c.of_partition then l.partition_key end), 0),
         not c.of_partition,
         make_interval(secs => 6.0 * r.per_seconds * least(c.cost, r."limit") / r."limit"),
         make_interval(secs => 0.6 * r.per_seconds)
    from fn.lanes_by_id(array[p_lane]) l
   cross join fn.read_charges(p_charges, 1) c
    join sluice.rate_limits x on x.name = any (array[c.name])
   cross join lateral fn.sized(x, l.partition_key) r
   where r."limit" > 0 and c.cost > 0
$$;

-- Gives each call of jobs without attempts its turn. A settle waits for no lock after it has locked a budget.
create function fn.take_turns(p_ended fn.ended[], p_now timestamptz) returns void language plpgsql as $$
declare
  x record;
  v_turn timestamptz;
begin
  for x in
    select b.*, c.jobs, c.latest_at, c.calls
      from (select e.lane_id, max(e.charges) as charges, min(e.latest_at) as latest_at,
                   array_agg(e.job_id) filter (where e.latest_at is not null) as jobs,
                   -- The lookup that comes before the next call costs too.
                   1 + count(*) filter (where e.asks_first) as calls
              from unnest(p_ended) e
             group by e.lane_id, coalesce(e.pack_id, e.job_id)
            having count(e.latest_at) > 0) c
     cross join lateral fn.budgets_of(c.lane_id, c.charges) b
     order by b.id, c.latest_at
  loop
    v_turn := least(x.latest_at, fn.spend_budget(x.id, x.cost * x.calls, x.savings, p_now));
    update sluice.parked_jobs p set due_at = v_turn, budget_id = x.id
     where p.job_id = any (x.jobs) and (p.due_at < v_turn) is true;
  end loop;
end $$;

-- Books one more call, and returns when the budget has earned it.
create function fn.spend_budget(p_budget bigint, p_cost interval, p_savings interval, p_now timestamptz)
returns timestamptz language plpgsql set sluice.plan = 'no_sorts' as $$
declare
  -- A job cannot always wait for its turn, and jobs get cancelled. The debt that this leaves must not last for days.
  -- With max(), a plan that was made for a small table reads the index of all scheduled jobs.
  v_latest timestamptz := p_savings + greatest(
    p_now + p_savings,
    (select p.due_at from sluice.parked_jobs p where p.budget_id = p_budget order by 1 desc limit 1));
  v_full timestamptz;
begin
  insert into sluice.repeat_budgets as b (id, full_at) values (p_budget, p_now + p_cost)
      on conflict (id) do update set full_at = greatest(p_now, least(b.full_at, v_latest)) + p_cost
  returning b.full_at into v_full;
  return v_full - p_savings;
end $$;

-- A job has succeeded after it had been failing, so the cause may be gone. Each such job ends the wait of a few others,
-- in its lane and under its limits, and so their number grows for as long as they succeed. false: none waits.
create function fn.end_turns(p_ended fn.ended[], p_now timestamptz) returns boolean language plpgsql
set sluice.plan = 'no_sorts' as $$
declare
  -- The end of an outage has many such successes, and a bad job must not answer each with a call.
  k_rest constant interval := '1 minute';
  e fn.ended;
  has_found boolean := false;
begin
  foreach e in array p_ended loop
    continue when e.has_recovered is not true;
    update sluice.parked_jobs p
       set budget_id = null, due_at = greatest(least(p.due_at, p_now), fn.due_out_of_turn(p, k_rest))
     where p.job_id = any (
       array(select unnest(fn.lock_next_turns(e.lane_id)))
       || array(select y.job_id
                  from fn.budgets_of(e.lane_id, e.charges) b
                 cross join lateral (select z.job_id from sluice.parked_jobs z where z.budget_id = b.id
                                      order by z.due_at limit 4 for no key update skip locked) y));
    has_found := has_found or found;
  end loop;
  return has_found;
end $$;

-- A person may have removed the cause, so a few jobs of each lane try at once. p_partition null: all partitions.
create function fn.resume_turns(p_upstream text, p_partition text) returns void language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_lanes bigint[] := case when p_partition is not null then fn.lanes_of_account(p_upstream, p_partition) else array(
    select l.id
      from fn.lanes_by_id(array(select distinct p.lane_id from sluice.parked_jobs p where p.budget_id is not null)) l
      join sluice.lane_groups g on g.id = l.group_id
     where g.upstream = p_upstream) end;
begin
  update sluice.parked_jobs p
     set budget_id = null, due_at = greatest(least(p.due_at, v_now), fn.due_out_of_turn(p, '0'))
   where p.job_id = any (array(select unnest(fn.lock_next_turns(l.id)) from unnest(v_lanes) l (id)));
end $$;

-- The few jobs of a lane whose turns come first.
create function fn.lock_next_turns(p_lane bigint) returns uuid[] language plpgsql set sluice.plan = 'no_sorts' as $$
begin
  return array(select p.job_id from sluice.parked_jobs p where p.lane_id = p_lane and p.budget_id is not null
                order by p.due_at limit 4 for no key update skip locked);
end $$;

-- When a job is due that rests only for this time. A Retry-After still holds.
create function fn.due_out_of_turn(p sluice.parked_jobs, p_rest interval) returns timestamptz language sql stable as $$
  select least(p.due_at, p.parked_at + greatest(p_rest, (
    select a.retry_after_ms * interval '1 millisecond'
      from sluice.attempts a where a.job_id = p.job_id and a.number = p.calls)))
$$;

-- `probeBudgets` of a Lease (src/engine/decisions/targets/state.ts). The targets that are down divide a shared limit.
create function fn.probe_budgets(p_lane bigint, p_charges text) returns json language plpgsql stable strict as $$
declare
  v_upstream text := (select t.name from fn.targets_over(array[p_lane]) t where t.outage_since is not null limit 1);
begin
  if v_upstream is null then return null; end if;
  return (
    select json_agg(json_build_object(
             'savingsMs', 1000 * date_part('epoch', b.savings),
             'costMs', 1000 * date_part('epoch', b.cost),
             'targets', greatest(1, case when b.is_shared then (
               select count(t.outage_since)
                 from (select x.outage_since from sluice.targets x
                        where x.name = v_upstream collate "C" and x.kind = 'upstream' limit 1000) t) end)))
      from fn.budgets_of(p_lane, p_charges) b);
end $$;
