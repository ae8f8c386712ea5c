-- Keeps failing jobs from using up a rate limit. Under `retry.for_s`, a job is tried for hours. So each rate limit has
-- a *budget*: a token bucket for *repeats*, the next calls of failed jobs. For example, a limit of 600 an hour earns
-- 100 repeats an hour, and saves up to 60. If 61 jobs fail at once, the budget is *in debt*, and the last job's repeat
-- is earned only in 36 s. A budget only moves such a job's `due_at`, and no claim reads it. It is stored as the time at
-- which it is full again.
--
-- fn.settle, which stores the outcomes of calls, has two entries here: fn.note_repeats delays jobs after failures, and
-- fn.release_repeats, in the last part, ends their wait after successes.

-- Charges the budgets for the repeat of each failed call, and delays its jobs if a budget is in debt.
-- - A *long* limit, per hour or more, stays spent. So its budget is charged for every repeat, and gets back those that
--   succeed.
-- - A shorter limit soon has room again. So its budget applies only to a job that has used its attempts, and delays it
--   at most until `patient_at`, the end of the job's longest pause between retries.
--
-- No job is delayed beyond `latest_at`, its last useful moment (fn.latest_repeat). fn.settle locks the budgets by id,
-- after its lanes.
create function fn.note_repeats(p_ended fn.ended[], p_now timestamptz) returns void language plpgsql as $$
declare
  booking record;
  v_due timestamptz;
begin
  for booking in
    select b.*, c.*
      from (select e.lane_id, max(e.charges) as charges, min(e.latest_at) as latest_at, min(e.patient_at) as patient_at,
                   bool_or(e.is_excused) as is_excused,  -- the call has spent no attempt, as in an outage
                   array_agg(e.job_id) filter (where e.latest_at is not null) as jobs,  -- null: the call has succeeded
                   -- `asks_first`: a GET checks the effect of this call before the repeat, and costs too.
                   1 + count(*) filter (where e.asks_first) as calls
              from unnest(p_ended) e
             group by e.lane_id, coalesce(e.pack_id, e.job_id)
            having count(e.latest_at) + count(e.failed_for) > 0) c  -- a repeat follows, or one has succeeded
     cross join lateral fn.budgets_of(c.lane_id, c.charges) b
     where b.is_long or c.patient_at is not null  -- only a job that is out of attempts has `patient_at`
     order by b.id, c.latest_at nulls first
  loop
    if booking.jobs is null then
      -- A success pays for itself and for one failure, so an API that fails at random leaves no debt.
      update sluice.repeat_budgets b set full_at = b.full_at - 2 * booking.cost
       where b.id = booking.id and b.full_at > p_now;
      continue;
    end if;
    v_due := fn.spend_budget(booking.id, booking.cost * booking.calls, booking.savings, p_now);
    continue when v_due <= p_now;  -- the budget is not in debt
    if booking.is_long and not booking.is_excused then
      v_due := fn.repeat_in_debt(booking.id, booking.cost * booking.calls, booking.savings, booking.jobs[1],
                                 p_has_attempts => booking.patient_at is null, p_due => v_due, p_now => p_now);
    else
      -- A short limit soon has room, and an outage spaces its test calls itself. So the job waits only briefly.
      v_due := least(v_due, coalesce(booking.patient_at, p_now));
    end if;
    v_due := least(v_due, booking.latest_at);
    update sluice.parked_jobs p set due_at = v_due, budget_id = booking.id
     where p.job_id = any (booking.jobs) and (p.due_at <= v_due) is true;
  end loop;
end $$;

-- The budgets of the limits that a call was charged to (p_charges). A budget earns a sixth of its limit, and saves a
-- tenth. Both amounts are given as time. At 600 calls an hour, it needs 36 s to earn a call (`cost`), and can save 36
-- minutes (`savings`), which are 60 calls. The id includes the size of the limit, because a debt in time means nothing
-- at another rate.
create function fn.budgets_of(p_lane bigint, p_charges text)
returns table (id bigint, is_shared boolean, is_long boolean, cost interval, savings interval) language sql stable as $$
  select hashtextextended(
           concat_ws('/', c.name, r."limit", r.per_seconds, case when c.of_partition then l.partition_key end), 0),
         not c.of_partition, r.per_seconds >= 3600,
         make_interval(secs => 6.0 * r.per_seconds * least(c.cost, r."limit") / r."limit"),
         make_interval(secs => 0.6 * r.per_seconds)
    from fn.lanes_by_id(array[p_lane]) l
   cross join fn.read_charges(p_charges, 1) c
    join sluice.rate_limits x on x.name = any (array[c.name])
   cross join lateral fn.sized(x, l.partition_key) r
   where r."limit" > 0 and c.cost > 0
$$;

-- Books one more call, and returns when the budget has earned it.
create function fn.spend_budget(p_budget bigint, p_cost interval, p_savings interval, p_now timestamptz)
returns timestamptz language plpgsql set sluice.plan = 'no_sorts' as $$
declare
  -- Some repeats go early, and some jobs get cancelled, so their debt could last for days although no job waits.
  -- `v_latest` prevents that: the debt counts only until the last waiting job is due, or for `p_savings` from now if
  -- that is later. The query avoids max(), for which a plan that was made for a small table reads the index of all
  -- scheduled jobs.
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

-- Under a long limit, the budget may earn a job's repeat only hours later, at p_due, although the job may be a good
-- one. Returns when the job is really due: at p_due, or earlier in the three cases below. An early repeat stays
-- charged. A debt is *small* if it is at most the budget's savings.
create function fn.repeat_in_debt(
  p_budget bigint, p_cost interval, p_savings interval, p_job uuid, p_has_attempts boolean, p_due timestamptz,
  p_now timestamptz
) returns timestamptz language plpgsql set sluice.plan = 'no_sorts' as $$
declare
  is_small_debt constant boolean := p_due <= p_now + p_savings;
  own sluice.parked_jobs := (select p from sluice.parked_jobs p where p.job_id = p_job);
  ahead sluice.parked_jobs := (
    select p from sluice.parked_jobs p where p.budget_id = p_budget order by p.due_at limit 1);
  v_at timestamptz := greatest(own.due_at, p_now + (p_now - least(own.failing_since, ahead.failing_since)) / 4);
begin
  -- 1. The API may be down, so one waiting job keeps trying: after 20 minutes of failures, again in 5 (`v_at`).
  -- This job does, unless the first waiting job (`ahead`) is due by about then.
  if is_small_debt and (ahead.due_at <= v_at + interval '1 minute') is not true then
    return least(p_due, v_at);
  end if;
  -- 2. Most failures pass, so the first three repeats do not wait.
  if is_small_debt and p_has_attempts and own.attempts_used <= 3 then return p_now; end if;
  -- 3. A job's first repeat goes at once if no job of its lane waits for a budget, so the bad jobs of other lanes do
  -- not delay it. A second budget pays for that, at five times the cost, so it earns a thirtieth of the limit. Its id
  -- is `~ p_budget` (the bits inverted), and the lock of the first budget covers it.
  if own.attempts_used is distinct from 1
     or exists (select from sluice.parked_jobs p where p.lane_id = own.lane_id and p.budget_id is not null)
     or exists (select from sluice.repeat_budgets b where b.id = ~ p_budget and b.full_at > p_now + p_savings) then
    return p_due;
  end if;
  perform fn.spend_budget(~ p_budget, 5 * p_cost, p_savings, p_now);
  return p_now;
end $$;

-- Until when a budget may delay the job. The job must get a last call shortly before each of three deadlines: the end
-- of `for_s`, the time at which the API forgets its idempotency key, and `expires_at`. The loop finds the next such
-- moment. The first value of `v_latest` is for the time after those calls: the job waits at most until the key is
-- forgotten, or, if it has no attempts left (`longest_ms` is set), until `for_s` ends.
create function fn.latest_repeat(r sluice.running_jobs, o fn.outcome, p_now timestamptz) returns timestamptz
language plpgsql stable as $$
declare
  k_ms constant interval := '1 millisecond';
  v_since timestamptz := coalesce(r.failing_since, r.admitted_at);
  v_time_ends timestamptz := p_now + o.time_left_ms * k_ms;
  v_key_ends timestamptz := p_now + o.key_left_ms * k_ms;
  v_latest timestamptz := least(
    'infinity', v_key_ends + interval '1 second', case when o.longest_ms is not null then v_time_ends end);
  v_end timestamptz;
begin
  -- A call through the gateway is never repeated.
  if r.rank = fn.ticket_rank() then return null; end if;
  foreach v_end in array array[v_time_ends, v_key_ends, r.expires_at] loop
    -- "Shortly before" is a fortieth of the time from the first failure to the deadline, up to 450 s. It is at least
    -- half the job's current pause between retries.
    v_end := v_end - greatest(o.delay_ms / 2 * k_ms, least('450 seconds', (v_end - v_since) / 40));
    if v_end > p_now then v_latest := least(v_latest, v_end); end if;
  end loop;
  return v_latest;
end $$;

-- A job has succeeded after it had been failing, so the cause may be gone. Each such job ends the wait of a few others,
-- in its lane and under its limits, and so their number grows for as long as they succeed. false: none waits.
create function fn.release_repeats(p_ended fn.ended[], p_now timestamptz) returns boolean language plpgsql
set sluice.plan = 'no_sorts' as $$
declare
  -- A released job still rests up to a minute after its last call. The end of an outage brings many successes, and a
  -- bad job must not make a call after each of them.
  k_rest constant interval := '1 minute';
  e fn.ended;
  v_jobs uuid[];
  has_found boolean := false;
begin
  foreach e in array p_ended loop
    continue when e.failed_for is null;  -- not a success after a failure
    if e.failed_for > interval '30 seconds' then
      v_jobs := fn.lock_next_repeats(e.lane_id) || array(
        select y.job_id
          from fn.budgets_of(e.lane_id, e.charges) b
         cross join lateral (select z.job_id from sluice.parked_jobs z where z.budget_id = b.id
                              order by z.due_at limit 4 for no key update skip locked) y);
    else
      -- This job has failed only briefly, which says nothing about jobs that have been failing for long. So release
      -- only jobs that began to fail in the last five minutes. They are due last, hence the descending order.
      v_jobs := array(
        select y.job_id
          from fn.budgets_of(e.lane_id, e.charges) b
         cross join lateral (select z.job_id, z.failing_since from sluice.parked_jobs z where z.budget_id = b.id
                              order by z.due_at desc limit 2 for no key update skip locked) y
         where b.is_long and y.failing_since > p_now - interval '5 minutes');
    end if;
    continue when v_jobs = '{}';
    update sluice.parked_jobs p
       set budget_id = null,
           due_at = greatest(least(p.due_at, p_now),
                             fn.due_without_budget(p, least(k_rest, p.parked_at - p.failing_since)))
     where p.job_id = any (v_jobs);
    has_found := has_found or found;
  end loop;
  return has_found;
end $$;

-- A person has changed or resumed an upstream or account, which may have removed the cause of the failures. So a few
-- delayed jobs of each lane try at once. p_partition null: all partitions.
create function fn.resume_repeats(p_upstream text, p_partition text) returns void language plpgsql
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
     set budget_id = null, due_at = greatest(least(p.due_at, v_now), fn.due_without_budget(p, '0'))
   where p.job_id = any (array(select unnest(fn.lock_next_repeats(l.id)) from unnest(v_lanes) l (id)));
end $$;

-- The first few jobs that a budget delays in a lane.
create function fn.lock_next_repeats(p_lane bigint) returns uuid[] language plpgsql set sluice.plan = 'no_sorts' as $$
begin
  return array(select p.job_id from sluice.parked_jobs p where p.lane_id = p_lane and p.budget_id is not null
                order by p.due_at limit 4 for no key update skip locked);
end $$;
