-- Finds a job that can show whether the API is at fault, or only some records. Suppose that the first 10 of 1,000 jobs
-- have failed, and Sluice may send one test call. Bad records often stand together, so job 11 would be a poor test.
-- This file picks job 1,000, if that was never called. Otherwise, it looks for such a job from a random position on.
--
-- It serves the test calls during and after an outage (sql/claim/7-take/probes.sql). It also serves the second try of a
-- stop (stop.sql).

-- A job that was never called, because a job that has failed may always fail. A job that replaces a refused job can
-- inherit its `throttles` or `failing_since`, and is skipped too. The last job of the lane must be the first choice:
-- that is how a job that was submitted during an outage becomes the test call (outage.sql). null: none was found.
create function fn.uncalled_job(p_lane bigint, p_near fn.position) returns sluice.ready_jobs language plpgsql as $$
declare
  -- Keeps the claim short in a long lane.
  k_max_read constant int := 1000;
  job sluice.ready_jobs;
begin
  select * into job
    from ((select * from sluice.ready_jobs r where r.lane_id = p_lane order by r.rank desc, r.seq desc limit 1)
          union all
          select * from fn.jobs_near(p_lane, p_near, k_max_read)) j
   where j.calls = 0 and j.throttles = 0 and j.failing_since is null
   limit 1;
  return job;
end $$;

-- Chooses the job for the second try of a stop: a job that was never called, or else the last job that may try. It
-- skips jobs that were submitted after the stop with other headers (fn.passes_stop), because their success would say
-- nothing about the refused credentials. If no job is left, `choice` stays as it is.
create function fn.second_try(s sluice.stops, choice fn.choice) returns fn.choice language plpgsql as $$
declare
  job record;
begin
  select j.rank, j.seq into job
    from (select * from fn.uncalled_job(s.lane_id, fn.random_position(s.lane_id, null))
          union all
          (select * from sluice.ready_jobs r where r.lane_id = s.lane_id and r.job_id <> all (choice.avoids)
            order by r.rank desc, r.seq desc limit 1)
          union all
          (select * from sluice.ready_jobs r
            where r.lane_id = s.lane_id and r.job_id <> all (choice.avoids) and r.seq <= s.last_seq
            order by r.rank desc, r.seq desc limit 1)) j
   where j.job_id <> all (choice.avoids) and not fn.passes_stop(s, j.job_id)
   limit 1;
  if not found then return choice; end if;
  choice.kind := 'passing';
  choice.passing_job := fn.new_position(rank => job.rank, seq => job.seq);
  return choice;
end $$;

-- A random position in the lane, with at least one job other than p_not behind it. null: there is no other job.
create function fn.random_position(p_lane bigint, p_not uuid) returns fn.position language plpgsql as $$
declare
  first_job sluice.ready_jobs;
  last_job sluice.ready_jobs;
  v_position fn.position;
begin
  select * into first_job
    from sluice.ready_jobs r
   where r.lane_id = p_lane and r.job_id is distinct from p_not
   order by r.rank, r.seq
   limit 1;
  select * into last_job
    from sluice.ready_jobs r
   where r.lane_id = p_lane and r.job_id is distinct from p_not
   order by r.rank desc, r.seq desc
   limit 1;
  v_position.rank := first_job.rank + floor(random() * (last_job.rank - first_job.rank + 1));
  v_position.seq := least(last_job.seq, first_job.seq + floor(random() * (last_job.seq - first_job.seq + 1))) - 1;
  return v_position;
end $$;

-- Up to p_max jobs behind this position, and then as many from the front of the lane.
create function fn.jobs_near(p_lane bigint, p_after fn.position, p_max int) returns setof sluice.ready_jobs
language sql stable as $$
  (select *
     from sluice.ready_jobs r
    where r.lane_id = p_lane and (r.rank, r.seq) > (p_after.rank, p_after.seq)
    order by r.rank, r.seq
    limit p_max)
  union all
  (select * from sluice.ready_jobs r where r.lane_id = p_lane order by r.rank, r.seq limit p_max)
$$;
