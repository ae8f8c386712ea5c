-- Finds early warnings for the status of a batch (GET /v1/batches/{id}), while Sluice still retries its jobs. For
-- example, a job has got a 500 five times while the API works. The status names that job at once, so that a person need
-- not wait until Sluice gives up. fn.poll_warnings returns at most one example for each kind of warning, and
-- src/features/advice/batch-problems.ts makes problems of them.
--
-- It reads only unfinished jobs that have made a call, and only a sample of those. Only `refusal`
-- (refused-questions.sql) and `onlyFailing` (only-failing.sql) may read more.

-- p_obstacles: the reasons why the batch waits, from fn.batch_obstacles. PostgreSQL inlines the four SQL functions
-- below into this statement.
create function fn.poll_warnings(p_batch uuid, p_obstacles jsonb) returns json language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  k_sample constant int := 50;
  v_now timestamptz := fn.at_us(fn.clock_us());
  may_be_behind boolean := p_obstacles @? '$[*] ? (@.is == "order" || @.is == "failing" || @.is == "outage")'
                        or p_obstacles @? '$[*].spent_since';
begin
  return (
    select json_build_object(
             'refusal', fn.batch_refusal(p_batch, sample.called, v_now),
             'onlyFailing', case when may_be_behind or sample.called <> '{}'
                                 then fn.failing_job((fn.only_failing(p_batch, v_now))[1], p_batch) end,
             'failingJob', (select fn.failing_job(id, p_batch) from fn.find_failing_job(sample.failing, v_now) id),
             'riskyJob', (select id from fn.find_risky_job(sample.failing) id),
             'failedLookup', (select lookup from fn.find_failed_lookup(sample.called) lookup))
      from fn.sample_called_jobs(p_batch, k_sample) sample);
end $$;

-- `called`: some jobs of the batch that have made a call. `failing`: its failing jobs with the most calls, without
-- throttles.
create function fn.sample_called_jobs(p_batch uuid, p_max int) returns table (called uuid[], failing uuid[])
language sql stable as $$
  with near as materialized (select * from fn.called_jobs_near(p_batch))
  select array(select x.job_id from near x where fn.is_in_batch(x.job_id, p_batch) limit p_max),
         array(select c.job_id
                 from (select * from near x where x.calls - x.throttles > 1 or x.calls >= fn.many_calls()
                        order by x.calls - x.throttles desc, x.job_id offset 0) c
                where fn.is_in_batch(c.job_id, p_batch)
                  and exists (select from sluice.jobs y, fn.failing_state(y.id, y.lane_id, y.rank, y.seq)
                               where y.id = c.job_id offset 0)
                limit p_max)
  offset 0
$$;

-- A job that has failed five calls, although no outage explains that.
create function fn.find_failing_job(p_jobs uuid[], p_now timestamptz) returns setof uuid language sql stable as $$
  select f.job_id from fn.latest_failures(p_jobs) f
   where p_jobs <> '{}'
     and case when (select count(*) from sluice.attempts a
                     where a.job_id = f.job_id and a.ended_at >= f.since
                       and (a.outcome <> 'throttled' or a.status = 503)) >= fn.many_calls()
              then not fn.is_in_outage(f.lane_id, p_now) end
   order by f.since, f.job_id limit 1
$$;

-- A job that keeps getting a 5xx, so that each of its repeats may store another record.
create function fn.find_risky_job(p_jobs uuid[]) returns setof uuid language sql stable as $$
  select j.id from unnest(p_jobs) u (id)
    join sluice.jobs j on j.id = u.id
   cross join lateral fn.last_failed_call(j.id) a
   where j.operation is null and fn.risky_status(j, a.status) is not null
   limit 1
$$;

-- A job whose last lookup was refused, or got a 2xx that does not fit the upstream's `lookups`. Only the error's text
-- tells that from a lookup that came too early (`findRecord`).
create function fn.find_failed_lookup(p_jobs uuid[]) returns setof json language sql stable as $$
  select json_build_object('jobId', u.id, 'status', q.status, 'error', q.error) from unnest(p_jobs) u (id)
   cross join lateral (select * from sluice.jobs x where x.id = u.id offset 0) j
   cross join lateral (select * from sluice.reconciliations x where x.job_id = u.id order by x.epoch desc limit 1) q
   where q.verdict in ('unclear', 'throttled') and j.operation is null
     and (q.status >= 300 and q.status <> 429 or q.error like 'the lookup was answered 2__, but %')
     and not exists (select from sluice.attempts a where a.job_id = u.id and a.epoch > q.epoch)
   limit 1
$$;

-- `FailingJob` (src/features/advice/failing.ts), as the poll of p_batch shows it.
create function fn.failing_job(p_job uuid, p_batch uuid) returns json language plpgsql stable strict
set sluice.plan = 'lookups' as $$
begin
  return (
    select json_build_object(
             'jobId', j.id, 'key', j.idempotency_key, 'status', a.status,
             'otherBatch', case when not fn.is_in_batch(j.id, p_batch) then j.batch_id end,
             'givesUpAt', fn.gives_up_at(j.id, s.since), 'is_fifo', exists (select from fn.fifo_job(j.id)),
             'isSealed', j.sealed_pack is not null, 'isLookup', a.is_lookup is true,
             'waitsForQuota', exists (select from fn.spent_quota_of(j.lane_id)) and not fn.has_spent_throttles(j),
             'metSpentQuota', a.met_spent_quota is true, 'atConflict', (fn.awaited_conflict(j.id)).job_id is not null,
             'mayDouble', fn.is_unsafe_call(j) and fn.own_doubt(j.id, s.outcome_unknown) is not null)
      from sluice.jobs j
      left join lateral fn.failing_state(j.id, j.lane_id, j.rank, j.seq) s on true
      left join lateral fn.last_failed_request(j.id) a on true
     where j.id = p_job);
end $$;
