-- Ends jobs that have expired, or whose batch is cancelled. Such a job is *called off*, and makes no further call.
--
-- Suppose that POST /orders has timed out, and a person then cancels the batch. The order may exist, so "cancelled"
-- could be untrue. If the upstream defines a lookup for the order, the job first waits for this last lookup, which can
-- take several tries, for at most 20 hours. `jobs.asks_first` says that a lookup comes before any further call, and
-- `reconciliations` has the results. fn.expire_jobs and fn.settle call this file.
--
-- Meanwhile, `expires_at` in `ready_jobs` or `parked_jobs` is only the time at which fn.expire_jobs checks again
-- whether the job may wait. So claims need no special case for such a job, and it cannot wait for ever.

-- The entry. Ends these locked jobs as `cancelled` or `expired`, except those that wait for their last lookup. An
-- expired job whose call may have taken effect does not end, but is held. If a restore has only assumed that call, the
-- job expires in doubt, so that a backlog with deadlines does not wait for a person.
create function fn.call_off(p_jobs uuid[], p_now timestamptz) returns void language plpgsql strict as $$
declare
  waiting uuid[] := fn.wait_for_last_lookups(p_jobs, p_now);
  taken fn.waiting_job[] := fn.take_waiting(array(select unnest(p_jobs) except select unnest(waiting)));
  cancelled fn.waiting_job[];
  held fn.waiting_job[];
  expired fn.waiting_job[];
begin
  with job as materialized (
    select w, (select case
             when fn.is_cancelled_with_batch(j) then 'cancelled'
             when w.outcome_unknown and fn.is_only_assumed_lost(j.id) then null
             when j.asks_first and w.first_sent_at is not null then 'held'
             when (w.calls > 0 or w.outcome_unknown) and fn.has_unknown_outcome(j.id, w.outcome_unknown) then 'held'
           end from sluice.jobs j where j.id = w.job_id) as state
      from unnest(taken) w)
  select array_agg(x.w) filter (where x.state = 'cancelled'), array_agg(x.w) filter (where x.state = 'held'),
         array_agg(x.w) filter (where x.state is null)
    into cancelled, held, expired from job x;
  perform fn.end_jobs(cancelled, 'cancelled', 'cancelled', p_now);
  perform fn.end_jobs(expired, 'expired', 'expired', p_now);
  perform fn.park(held, 'held', 'outcome_unknown', null);
  -- Claims, which lease jobs to workers, may be skipping a lane because its first job would expire before it could
  -- start. That job may be gone now, so let them look again.
  perform fn.wake_lanes(array(select distinct j.lane_id from sluice.jobs j where j.id = any (p_jobs)));
end $$;

-- Picks the jobs that a lookup can still decide, and lets them wait until their next check.
create function fn.wait_for_last_lookups(p_jobs uuid[], p_now timestamptz) returns uuid[] language plpgsql as $$
declare
  -- A cancelled or expired job must end at last, also if no lookup ever decides.
  k_max_wait constant interval := '20 hours';
  waiting uuid[];
begin
  with job as materialized (
    select (y.j).id, (y.j).lane_id
      from unnest(p_jobs) u (id)
     cross join lateral (select x from sluice.jobs x where x.id = u.id offset 0) y (j)
     cross join lateral (
       select p.first_sent_at, p.outcome_unknown, p.expires_at from sluice.parked_jobs p
        where p.job_id = u.id and p.state <> 'held'
        union all
       select r.first_sent_at, r.outcome_unknown, r.expires_at from sluice.ready_jobs r
        where r.lane_id = (y.j).lane_id and r.rank = (y.j).rank and r.seq = (y.j).seq offset 0) s
     where case
       when s.first_sent_at is null then false  -- no call can have taken effect
       -- Migration 0103 asks for a hold with this time. After a last lookup without a record, the job would expire.
       when s.expires_at = 'epoch' and not fn.is_called_off(u.id) then false
       -- A last lookup that has begun goes on until it decides. Otherwise, one begins if the outcome of a call is
       -- unknown and the upstream defines a lookup for this job.
       when (y.j).last_lookup_since is not null then (y.j).asks_first and (y.j).last_lookup_since > p_now - k_max_wait
       else ((y.j).asks_first or fn.has_unknown_outcome(u.id, s.outcome_unknown))
            and fn.has_lookup(y.j, s.first_sent_at)
     end)
  select array(
    select unnest(l.jobs)
      from (select x.lane_id, array_agg(x.id) as jobs from job x group by x.lane_id offset 0) l
     where not fn.is_paused_or_stopped(l.lane_id)) into waiting;
  if waiting = '{}' then return waiting; end if;
  -- Take the job out of its bulk call (`sealed_pack`), or it would be sent again when that call is repeated.
  update sluice.jobs j set asks_first = true, last_lookup_since = p_now, sealed_pack = null
   where j.id = any (waiting) and j.last_lookup_since is null;
  with job as materialized (
    select j.id, j.lane_id, j.rank, j.seq,
           -- The longer a job has waited, the less often it is checked.
           p_now + least('1 minute', greatest('5 seconds', (p_now - j.last_lookup_since) / 4)) as check_at
      from sluice.jobs j where j.id = any (waiting)),
  parked as (
    update sluice.parked_jobs p set expires_at = x.check_at from job x where p.job_id = any (array[x.id]))
  -- Jobs that wait for a time are in `parked_jobs` (above), and jobs that may start are in `ready_jobs` (below).
  -- `question_rank` lets the lookup go before older calls. Claims skip the parts of the index in which they have seen
  -- no job, except for rows of newer transactions. So `written_by` is set to this transaction (sql/lanes/spans.sql).
  update sluice.ready_jobs r set expires_at = x.check_at, question_rank = r.rank, written_by = default
    from job x where r.lane_id = any (array[x.lane_id]) and r.rank = x.rank and r.seq = x.seq;
  return waiting;
end $$;

-- A job can be cancelled or expire while its call or lookup runs. So fn.settle, which stores the outcomes, calls this
-- for the jobs that have not ended. It calls off:
-- - a cancelled job that would wait for another try;
-- - a cancelled job that would be held after its last lookup, unless that lookup has found the record;
-- - an expired job whose last lookup has begun, unless it is held.
create function fn.call_off_returned(p_ended fn.ended[], p_now timestamptz) returns void language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_jobs uuid[];
begin
  with job as materialized (
    select e.job_id, e.epoch, e.next, (y.j).last_lookup_since is not null as is_last,
           fn.is_cancelled_with_batch(j) as is_cancelled
      from unnest(p_ended) e
     cross join lateral (select x from sluice.jobs x where x.id = e.job_id and x.operation is null offset 0) y (j)
     where e.next <> 'done')
  select array_agg(x.job_id) filter (where case
           when x.is_cancelled and x.next <> 'held' then true
           when x.is_cancelled and x.is_last
           -- These two verdicts mean that the lookup has found a record, so the job stays held.
           then (select q.verdict in ('held', 'unfinished') from sluice.reconciliations q
                  where q.job_id = x.job_id and q.epoch = x.epoch) is not true
           when x.is_last then not fn.is_held(x.job_id) end)  -- the job has expired
    into v_jobs from job x;
  perform fn.call_off(v_jobs, p_now);
end $$;

-- Whether the job's batch is cancelled, and no person has retried the job since.
create function fn.is_cancelled_with_batch(j sluice.jobs) returns boolean language plpgsql stable as $$
begin
  return (select b.cancelled_at > coalesce(j.retried_at, '-infinity') from sluice.batches b where b.id = j.batch_id)
         is true;
end $$;

create function fn.is_called_off(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return (select j.expires_at <= fn.at_us(fn.clock_us()) or fn.is_cancelled_with_batch(j)
            from sluice.jobs j where j.id = p_job) is true;
end $$;

-- Whether no lookup can leave until a person acts. 'infinity' means a rate window that is paused or has the limit 0.
create function fn.is_paused_or_stopped(p_lane bigint) returns boolean language plpgsql stable as $$
begin
  return (
    select g.closed_by in ('queue_paused', 'upstream_paused')
        or g.closed_by = 'window' and g.opens_at = 'infinity' or l.closed_by = 'window' and l.opens_at = 'infinity'
        or (select fn.reported_stop_state(s) from sluice.stops s where s.lane_id = l.id) = 'stopped'
      from sluice.lanes l join sluice.lane_groups g on g.id = l.group_id where l.id = p_lane) is true;
end $$;
