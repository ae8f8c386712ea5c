-- Decides when a client should stop waiting for a batch in which only failing jobs are left. Sluice may retry them for
-- hours, so the status of the batch gets the `conclusion` `action_required`. The retries go on, and no job ends for
-- that.
--
-- Bad records and a dead API give the same responses, so only time tells them apart. Suppose that row 40 of 73 gets a
-- 500 at 9:00:02, and row 73 succeeds at 9:00:04. The API works, so five minutes are enough: the first failed call that
-- begins after 9:05:04 decides. Had row 73 been the bad one, the API might be down, and only a call after 10:00:04
-- would decide.
--
-- The time counts from the batch's last success, or from the start of a job's first failed call if that is later. When
-- an outage ends, each success restarts that time, so the jobs that still wait for their retry decide nothing.
--
-- A failed lookup counts as a failed call. So does the API's latest refusal for all jobs that wait for a spent quota
-- (spent-quota.sql).

-- The entry: returns the failing jobs that keep the batch from ending. The batch's status advises the user about the
-- first one. null: other jobs still make progress, or it is too early.
create function fn.only_failing(p_batch uuid, p_now timestamptz) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups generic' as $$
declare
  k_sample constant int := 20;
  k_max_jobs constant int := 1000;
  v_called uuid[];
  v_others uuid[];
  v_failing uuid[];
  v_success_at timestamptz;
  has_cancels boolean;
  batch sluice.batches := (select b from sluice.batches b where b.id = p_batch);
  has_spent_quota boolean := fn.has_spent_quota(batch.upstreams);
begin
  if not has_spent_quota and not exists (select from fn.failing_rows() f where f.since <= p_now - fn.long_failure())
  then return null; end if;
  -- Try a small sample first. One job that makes progress is enough for null.
  if fn.failing_blockers(fn.unfinished_sample(p_batch) || fn.called_jobs_of(p_batch, k_sample), p_now) is null then
    return null;
  end if;
  -- Examine the other unfinished jobs. If k_max_jobs of them have made a call, or many wait for a spent quota, take
  -- only a larger sample, because a pass over 100,000 jobs would slow each status request. The batch may then ask for a
  -- person although a few jobs still make progress.
  v_called := fn.called_jobs_of(p_batch, k_max_jobs);
  v_others := fn.unfinished_sample(p_batch, fn.poll_sample_size());
  if cardinality(v_called) < k_max_jobs
     and not (has_spent_quota and batch.total > 2 * k_max_jobs and cardinality(v_others) >= k_sample) then
    v_others := fn.unfinished_examples(p_batch);
  end if;
  v_failing := fn.failing_blockers(v_called || fn.evenly_spaced(v_others), p_now);
  -- If all of them are paused or stopped, Sluice does not keep trying.
  if coalesce(v_failing, '{}') = '{}' or fn.are_stuck(v_failing, p_now) then return null; end if;
  -- Only failing jobs are left. Return them if one of their calls is late enough to decide.
  select max(c.last_ended_at) filter (where c.state = 'succeeded'), bool_or(c.state = 'cancelled')
    into v_success_at, has_cancels from fn.count_batch_jobs(p_batch) c;
  return (
    with judged as (
      select f.*, f.called_at >= fn.decides_from(v_success_at, max(f.since) over (), f.looks_down) as decides
        from fn.latest_failures(v_failing) f)
    -- A job whose own call decides comes first, because another may just wait for its retry. A running job
    -- cannot be cancelled.
    select array_agg(j.job_id order by j.decides desc, j.waits_for_quota, j.called_at > v_success_at desc,
                                       j.job_id in (select unnest(v_called)) desc,
                                       (select true from sluice.running_jobs r where r.job_id = j.job_id) nulls first,
                                       j.since, j.job_id)
      from judged j
    having case when bool_or(j.decides) then true
                when not has_cancels then false
                when max(j.called_at) > v_success_at then fn.has_cancelled_job_decided(p_batch, max(j.since))
                else fn.has_cancelled_job_decided(p_batch, max(j.since), p_from => v_success_at) end);
end $$;

-- Whether a call of a cancelled job has decided, at p_from or later. Suppose that a program cancels the failing job
-- that the status names. The conclusion must stay, so that the program can go on to the next job. Otherwise, it would
-- wait for another deciding call. In an outage, calls can be 15 minutes apart, so the program could cancel only four
-- jobs an hour.
--
-- The updates behind the cancelled job then succeed, which may also be the end of an outage. So the caller looks back
-- beyond the last success only once a remaining job has failed again. If a job that was failing at the time of the
-- deciding call has succeeded since, the API has recovered, and that call proves nothing.
create function fn.has_cancelled_job_decided(p_batch uuid, p_failure_at timestamptz, p_from timestamptz default null)
returns boolean language plpgsql stable as $$
declare
  ends record := fn.ends_of_batch(p_batch);
  v_from timestamptz := greatest(p_failure_at, p_from);
begin
  return exists (
    with ended as (
      select d.job_id, d.state, d.ended_at, d.calls, d.evidence from sluice.done_jobs d
       where d.job_id between ends.first_id and ends.last_id and d.ended_at >= v_from
         and (select j.batch_id from sluice.jobs j where j.id = d.job_id) = p_batch
      union all
      select d.job_id, d.state, d.ended_at, d.calls, d.evidence from fn.duplicated_jobs(p_batch) i
       cross join lateral (select * from sluice.done_jobs x where x.job_id = i.job_id offset 0) d
       where d.ended_at >= v_from),
    event (at, is_success, failed_at, looks_down) as (
      select e.ended_at, true,
             case when e.calls > 1 or e.evidence = 'reconciled'
                  then (select a.started_at from sluice.attempts a where a.job_id = e.job_id and a.number = 1) end,
             null
        from ended e where e.state = 'succeeded'
      union all
      select a.started_at, false, null, a.looks_down from ended e
       cross join lateral (select x.started_at, fn.looks_down(x) from fn.last_failed_call(e.job_id) x
                            union all
                           select x.started_at, x.looks_down from fn.last_failed_request(e.job_id) x
                            where x.is_lookup) a
       where e.state = 'cancelled' and e.calls > 0 and a.started_at >= v_from)
    select from (select e.*, max(e.at) filter (where e.is_success) over (order by e.at) as success_before,
                        min(e.failed_at) over (order by e.at desc) as recovered_job_failed_at
                   from event e) c
     where not c.is_success and c.at >= fn.decides_from(c.success_before, p_failure_at, c.looks_down)
       and (c.recovered_job_failed_at < c.at) is not true);
end $$;

-- Whether the failure suggests that the API is down, and not that the record is bad.
create function fn.looks_down(a sluice.attempts) returns boolean language sql immutable as $$
  select a.outcome = 'not_sent' or coalesce(a.status, 0) in (502, 503)
$$;

-- A failed call decides if it began at this time or later. The wait is five minutes (fn.long_failure) if the API seems
-- to work, and otherwise an hour. p_failure_at: when the last of the jobs began to fail.
create function fn.decides_from(p_success_at timestamptz, p_failure_at timestamptz, p_looks_down boolean)
returns timestamptz language sql stable as $$
  select greatest(p_success_at, p_failure_at)
       + case when p_success_at > p_failure_at and not p_looks_down then fn.long_failure() else interval '1 hour' end
$$;

-- Returns the failing jobs among the unfinished p_jobs, and the failing jobs that they wait behind in a FIFO queue
-- or for an ordering key. null: at least one of p_jobs can still make progress without a person.
create function fn.failing_blockers(p_jobs uuid[], p_now timestamptz) returns uuid[] language plpgsql stable as $$
declare
  v_failing uuid[] := array(select f.job_id from fn.latest_failures(fn.with_fronts(p_jobs)) f);
begin
  return case when fn.are_refused_or_stuck(p_jobs, p_now, v_failing) then v_failing end;
end $$;

-- The jobs of p_jobs whose latest call has failed or whose quota is spent, and that Sluice will call again. `since`:
-- the start of the job's own first failed call, although a job that supersedes another inherits its `failing_since`.
create function fn.latest_failures(p_jobs uuid[])
returns table (job_id uuid, lane_id bigint, since timestamptz, called_at timestamptz, status int, looks_down boolean,
               waits_for_quota boolean)
language plpgsql stable set sluice.plan = 'lookups generic' as $$
begin
  return query
    with job as materialized (
      select j.id, j.lane_id, j.rank, j.seq, j.upstream, greatest(j.created_at, j.run_at, j.retried_at) as due_at
        from (select distinct unnest(p_jobs)) u (id)
       cross join lateral (select * from sluice.jobs x where x.id = u.id offset 0) j
       where j.operation is null
         and (select r.is_cancelled from sluice.running_jobs r where r.job_id = j.id) is not true),
    spent as materialized (
      select l.lane_id, q.*
        from (select distinct j.lane_id from job j) l cross join lateral fn.spent_quota_of(l.lane_id) q
       where fn.has_spent_quota(array(select distinct j.upstream::text from job j)))
    select j.id, j.lane_id, greatest(q.since, j.due_at), q.refused_at, q.status, true, true
      from job j join spent q on q.lane_id = j.lane_id
     where (select p.state from sluice.parked_jobs p where p.job_id = j.id) is distinct from 'held'
    union all
    select j.id, j.lane_id,
           greatest(s.since, (select x.started_at from sluice.attempts x where x.job_id = j.id and x.number = 1)),
           a.started_at, a.status, a.looks_down, a.met_spent_quota
      from job j
     cross join lateral fn.failing_state(j.id, j.lane_id, j.rank, j.seq) s
     cross join lateral fn.last_failed_request(j.id) a
     where j.lane_id not in (select q.lane_id from spent q)
       and case when not a.is_throttle then true
                else (select fn.has_spent_throttles(x) from sluice.jobs x where x.id = j.id) end;
end $$;

-- The job's latest call, or its latest lookup if that came later, and got a 5xx or no response.
create function fn.last_failed_request(p_job uuid)
returns table (epoch int, started_at timestamptz, status int, error text, looks_down boolean, is_throttle boolean,
               is_lookup boolean, met_spent_quota boolean) language sql stable as $$
  select a.epoch, a.started_at, a.status::int, a.error, fn.looks_down(a), a.outcome = 'throttled', false,
         fn.met_spent_quota(a)
    from fn.last_failed_call(p_job, p_any_throttle => true) a
  union all
  select q.epoch, q.started_at, q.status, q.error, q.sent_at is null or coalesce(q.status, 0) in (502, 503),
         false, true, false
    from (select * from sluice.reconciliations x where x.job_id = p_job order by x.epoch desc limit 1) q
   where q.verdict = 'unclear' and fn.is_server_failure(coalesce(q.status, 500))
  order by 1 desc limit 1
$$;

-- Whether the job has been throttled `retry.max_throttles` times. Only then does a 429 count as a failure here.
create function fn.has_spent_throttles(j sluice.jobs) returns boolean language plpgsql stable as $$
begin
  return (select count(*) from sluice.attempts a
           where a.job_id = j.id and a.charged = 'throttle' and a.ended_at >= coalesce(j.retried_at, '-infinity'))
      >= (select u.max_throttles from sluice.upstreams u where u.name = j.upstream collate "C");
end $$;

-- Up to p_max unfinished jobs of a batch that have made a call.
create function fn.called_jobs_of(p_batch uuid, p_max int) returns uuid[] language plpgsql stable as $$
begin
  return array(select c.job_id from fn.called_jobs_near(p_batch) c where fn.is_in_batch(c.job_id, p_batch) limit p_max);
end $$;
