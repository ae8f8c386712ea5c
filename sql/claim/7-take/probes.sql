-- Chooses the job for a probe after a 429 or during an outage.
--
-- Suppose that the first 20 of an account's 1,000 jobs always get a 500, and Sluice has paused the API. If each probe
-- were the first job, this healthy API would look down for good. So after a failed probe, fn.search_jobs begins at a
-- job that was never called, preferably the last (sql/targets/testing-job.sql). Without such a job, it takes one whose
-- last call is long ago. The first calls after an outage of timeouts are chosen in the same way.
--
-- A job's *position* is its (rank, seq) in its lane. sql/targets/target-gate.sql lists the jobs to avoid in a
-- fn.choice. After a 401, sql/targets/stop.sql chooses the job instead. The tests are in
-- test/integration/engine/decisions/targets/outages/outage.test.ts.

-- The position before all jobs.
create function fn.lane_front() returns fn.position language sql immutable as $$
  select fn.new_position(rank => -2147483648, seq => 0)
$$;

-- Where the search begins for a probe that may come from anywhere in the lane.
create function fn.probe_position(p_lane bigint, p_avoids uuid[]) returns fn.position language plpgsql as $$
declare
  v_failed uuid := p_avoids[1];
  v_random fn.position;
  chosen sluice.ready_jobs;
begin
  -- After a 401, several jobs may have to be avoided, but the choice below can pass over only one.
  if cardinality(p_avoids) > 1 then return fn.lane_front(); end if;
  v_random := fn.random_position(p_lane, v_failed);
  chosen := fn.uncalled_job(p_lane, v_random);
  if chosen.seq is null then chosen := fn.longest_rested_job(p_lane, v_random, v_failed); end if;
  if chosen.seq is not null then return fn.new_position(rank => chosen.rank, seq => chosen.seq); end if;
  if v_random.seq is null then return fn.lane_front(); end if;
  return fn.new_position(rank => v_random.rank, seq => v_random.seq + 1);
end $$;

-- Among the jobs near p_near, picks the one whose last call is the oldest, so that a few bad jobs cannot take every
-- probe. Among jobs that were called together, chance decides, because bad jobs are often neighbours.
-- A job that was called only once, and got a response, goes before all others. Otherwise, a good job with a single 500
-- could miss its deadline behind jobs whose calls hang, each of which makes a probe last a whole timeout.
create function fn.longest_rested_job(p_lane bigint, p_near fn.position, p_not uuid) returns sluice.ready_jobs
language plpgsql as $$
declare
  k_max_compared constant int := 32;
  job sluice.ready_jobs;
begin
  select j.* into job
    from fn.jobs_near(p_lane, p_near, k_max_compared) j
    left join lateral (select a.started_at, a.status from sluice.attempts a
                        where a.job_id = j.job_id order by a.number desc limit 1) last on true
   where j.job_id is distinct from p_not
   order by j.calls = 1 and last.status is not null desc, last.started_at, random()
   limit 1;
  return job;
end $$;

-- Drops the jobs that the probe should avoid from the jobs that a search has found. If the search has found only one
-- job, that job stays, unless `needs_other_job` forbids it.
create function fn.without_avoided(p_search fn.search, p_choice fn.choice) returns fn.search
language plpgsql immutable as $$
declare
  others fn.candidate[] := array(select j from unnest(p_search.jobs) j where j.job_id <> all (p_choice.avoids));
begin
  if not p_choice.needs_other_job and cardinality(p_search.jobs) <= 1 then return p_search; end if;
  p_search.has_all := p_search.has_all and cardinality(others) = cardinality(p_search.jobs);
  p_search.jobs := others;
  return p_search;
end $$;

-- Drops the jobs whose calls have caused the pause (`defers`), so that they go last. If the search has found no other
-- job, they go one at a time: one stays, unless one of them is already running.
create function fn.without_deferred(p_search fn.search, p_choice fn.choice, p_now timestamptz) returns fn.search
language plpgsql stable as $$
declare
  kept fn.candidate[] := array(select j from unnest(p_search.jobs) j where j.job_id <> all (p_choice.defers));
begin
  if cardinality(kept) = cardinality(p_search.jobs) then return p_search; end if;
  if kept = '{}' and exists (select from sluice.running_jobs r where r.job_id = any (p_choice.defers)) then
    p_search.retry_at := fn.recheck_at(p_now);
  elsif kept = '{}' then
    kept := p_search.jobs[1:1];
  end if;
  p_search.has_all := p_search.has_all and cardinality(kept) = cardinality(p_search.jobs);
  p_search.jobs := kept;
  return p_search;
end $$;
