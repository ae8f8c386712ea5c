-- Counts the jobs that need a person although their upstream works, by tenant, for the overview (snapshot.sql). Each
-- function reads a bounded number of jobs.
--
-- - fn.held_work counts the held jobs. For example, a POST has timed out, and a person must decide whether to repeat
--   it.
-- - fn.blocking_work counts the held jobs behind which other jobs wait, with the same ordering key or in a FIFO queue.
-- - fn.failing_callbacks counts the callbacks that have failed ten times.

-- `is_overtaken`: a later job with the same ordering key is running or may have taken effect.
-- `outdated` counts the jobs that are no problem, because a later job has set a newer value.
-- `all_accepted`: the API has accepted the call of each job, as with a 202, and only the result of the work is open.
-- `has_slow_upload`: one of the newest jobs has timed out in its upload (`slowUpload` of src/system/stored-phrases.ts).
-- `scale`: the factor from the jobs that were read to all held jobs of the tenant at the upstream. p_sampled has
-- estimates of those totals.
create function fn.held_work(p_sampled jsonb)
returns table (tenant text, upstream text, is_overtaken boolean, jobs bigint, outdated bigint, all_accepted boolean,
               has_slow_upload boolean, scale float8)
language sql stable set sluice.plan = 'indexes' as $$
  with held as materialized (select x.job_id, x.lane_id, x.reason, x.calls from fn.sample_held(false) x),
  overtaken as materialized (select * from fn.overtaken(array(select p.job_id from held p))),
  slow_uploads as materialized (
    select p.job_id from (select * from held x order by x.job_id desc limit 100) p
     where (select a.error from sluice.attempts a
             where a.job_id = p.job_id and a.number = p.calls) like '%: the upload of the body did not finish%'),
  counted as (
    select l.tenant::text, g.upstream::text, h.is_overtaken, sum(h.jobs)::bigint as jobs,
           sum(h.outdated)::bigint as outdated, bool_and(h.all_accepted) as all_accepted,
           bool_or(h.has_slow_upload) as has_slow_upload,
           sum(sum(h.jobs)) over (partition by l.tenant, g.upstream) as read
      from (select p.lane_id, p.job_id in (select o.job_id from overtaken o) as is_overtaken, count(*) as jobs,
                   count(*) filter (
                     where p.job_id in (select o.job_id from overtaken o where o.is_outdated)) as outdated,
                   -- Polling has not found the result of the accepted work, or the last call was accepted.
                   bool_and(p.reason is not distinct from 'operation_unknown' or (select fn.has_follow_rules()) and (
                     select a.accepted_status from sluice.attempts a
                      where a.job_id = p.job_id and a.number = p.calls) is not null) as all_accepted,
                   bool_or(p.job_id in (select s.job_id from slow_uploads s)) as has_slow_upload
              from held p group by 1, 2) h
     cross join lateral (select x.tenant, x.group_id from sluice.lanes x where x.id = h.lane_id offset 0) l
     cross join lateral (select x.upstream from sluice.lane_groups x where x.id = l.group_id offset 0) g
     group by l.tenant, g.upstream, h.is_overtaken)
  -- A count is scaled only if the sample is full and may have cut that count off. fn.sample_held reads each pair of
  -- tenant and upstream in rounds that double in size. So a pair with less than half the jobs of the largest pair was
  -- read to its end. From 500 jobs on, a pair is always scaled, because the jobs that an older release has stored are
  -- sampled as one pair.
  select c.tenant, c.upstream, c.is_overtaken, c.jobs, c.outdated, c.all_accepted, c.has_slow_upload,
         greatest(1, case when (select count(*) from held) = 10000
                           and 2 * c.read + 1 >= least(1000, max(c.read) over ())
                          then s.jobs / c.read end)::float8 as scale
    from counted c left join jsonb_to_recordset(p_sampled) s (tenant text, upstream text, jobs bigint)
      on s.tenant = c.tenant and s.upstream = c.upstream
   order by 4 desc, 1, 2, 3
$$;

-- Held jobs behind which a job waits, with the same ordering key or in a FIFO queue. The oldest one is the example.
-- A job counts even if a later job has set a newer value, because it blocks its key until a person decides. A job that
-- a person has dismissed is read too, because it still blocks a FIFO queue.
create function fn.blocking_work()
returns table (tenant text, upstream text, is_overtaken boolean, jobs bigint, job_id uuid, first_at timestamptz,
               partition_keys text[])
language sql stable set sluice.plan = 'indexes' as $$
  with blocking as materialized (
    select l.tenant, g.upstream, l.partition_key, p.job_id, p.parked_at
      from (select x.lane_id, array_agg(x) as jobs
              from unnest('{false, true}'::boolean[]) d (is_dismissed)
             cross join lateral fn.sample_held(d.is_dismissed) x group by x.lane_id) h
     cross join lateral (select x.tenant, x.group_id, x.partition_key from sluice.lanes x
                          where x.id = h.lane_id offset 0) l
     cross join lateral (select x.upstream, x.fifo from sluice.lane_groups x where x.id = l.group_id offset 0) g
     cross join lateral unnest(h.jobs) p
     -- It is older than the next job of its FIFO lane, or its ordering key has a later unfinished job.
     where g.fifo and p.seq < (select r.seq from sluice.ready_jobs r where r.lane_id = p.lane_id
                                order by r.rank, r.seq limit 1)
        or (select (select true from sluice.ordered_jobs x
                     where x.order_id = o.order_id and x.is_open and x.position > o.position limit 1)
              from fn.ordered_job(p.job_id) o where o.is_open))
  select b.tenant::text, b.upstream::text,
         b.job_id in (select o.job_id from fn.overtaken(array(select x.job_id from blocking x)) o),
         count(*), (min(array[b.job_id]))[1], min(b.parked_at), (array_agg(distinct b.partition_key::text))[:1000]
    from blocking b group by 1, 2, 3
$$;

-- Callbacks that have failed ten times, which takes longer than a quick restart of their receiver. The oldest one is
-- the example. A callback is a job, and this reads the 5,000 jobs with the most attempts. Those may all be other jobs,
-- so if there are that many, it adds a sample from each upstream.
create function fn.failing_callbacks()
returns table (tenant text, upstream text, jobs bigint, job_id uuid, first_at timestamptz, status int, message text)
language sql stable set sluice.plan = 'indexes' as $$
  with parked as materialized (
    select p.job_id, p.attempts_used from sluice.parked_jobs p
     where p.attempts_used >= 10 and p.due_at is not null order by p.attempts_used desc limit 5000)
  select c.*, a.status::int, fn.start_of(coalesce(a.message, a.error), 200) from (
    select j.tenant::text, j.upstream::text, count(*), (min(array[j.id]))[1] as job_id, min(j.created_at)
      from (table parked
            union
            select p.job_id, p.attempts_used from fn.sample_scheduled() p where (select count(*) from parked) = 5000
            union
            select r.job_id, r.attempts_used from sluice.running_jobs r where r.attempts_used >= 10) w
     cross join lateral (select * from sluice.jobs x where x.id = w.job_id offset 0) j
     where w.attempts_used >= 10 and fn.is_callback(j.key_source, j.idempotency_key) group by 1, 2) c
    left join lateral (select * from sluice.attempts x where x.job_id = c.job_id order by x.number desc limit 1) a on true
$$;
