-- Reports jobs whose calls keep failing, and that Sluice still retries. Suppose that a job has got a 500 at each call
-- since 9:00. After five calls or five minutes, the status of the job and its batch says what fails, since when, and
-- when Sluice gives up. The overview of the service (snapshot.sql) lists such jobs after five minutes. A job that has
-- failed only briefly, and has since waited behind a backlog, is left out (fn.awaits_turn).
--
-- The entries are fn.failing_among for a job or a batch, and fn.all_failing and fn.failing_work for the overview. They
-- return obstacles, which fn.failing_obstacle builds. fn.obstacles finds the reasons that affect a whole lane. The last
-- function, fn.possibly_bad_job, finds a job whose own data may cause the failures.
--
-- Indexes used: parked_jobs_failing_since, ready_jobs_failing_since.

-- An array with one obstacle, if some of these jobs keep failing or wait behind such a job. Otherwise it is empty.
-- It shows the oldest failure, and counts the jobs of its upstream. `is_ahead`: one of them blocks a job of p_jobs.
create function fn.failing_among(p_jobs uuid[], p_now timestamptz) returns jsonb
language plpgsql stable set sluice.plan = 'lookups generic' as $$
begin
  if not exists (select from fn.failing_rows()) then return '[]'; end if;
  return to_jsonb(array(
    select fn.failing_obstacle(f.id, f.failing_since, f.jobs, f.is_ahead)
      from (select j.id, s.since as failing_since, count(*) over same as jobs, bool_or(x.is_ahead) over same as is_ahead
              from (select y.id, bool_or(y.is_ahead) as is_ahead
                      from (select unnest(p_jobs), false union all select fn.jobs_ahead(p_jobs), true) y (id, is_ahead)
                     group by y.id) x
             cross join lateral (select y.id, y.upstream, y.lane_id, y.rank, y.seq
                                   from sluice.jobs y where y.id = x.id offset 0) j
             cross join lateral fn.failing_state(j.id, j.lane_id, j.rank, j.seq) s
             where fn.keeps_failing(s.since, s.calls, p_now)
            window same as (partition by j.upstream)
             order by s.since, j.id limit 1) f));
end $$;

create function fn.keeps_failing(p_since timestamptz, p_calls int, p_now timestamptz) returns boolean
language sql stable as $$ select p_since <= p_now - fn.long_failure() or p_calls >= fn.many_calls() $$;

-- Whether a job has failed only briefly, and has since waited for its turn at an API that works. For example, Sluice
-- tests an API in an outage with the last job of a lane (probes.sql). After the outage, that job still looks as if it
-- were failing until the whole backlog before it has been sent.
-- p_admitted_at: for a running job, when it was leased, which ended its wait.
create function fn.awaits_turn(p_job uuid, p_lane bigint, p_calls int, p_since timestamptz, p_due_at timestamptz,
                               p_admitted_at timestamptz default 'infinity')
returns boolean language plpgsql stable strict as $$
declare
  -- Without a backlog, a retry starts sooner.
  k_long_wait constant interval := '1 minute';
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  if p_calls >= fn.many_calls() or p_due_at - p_since >= fn.long_failure() then return false; end if;
  if least(v_now, p_admitted_at) - p_due_at < k_long_wait then return false; end if;
  -- A job that has failed twice keeps failing if its whole lane is waiting, as for a quota. One failure is ordinary,
  -- however long its retry must wait.
  if p_calls > 1 and fn.stands_at_failed_job(p_lane, v_now)
     and (select count(*) from sluice.attempts a where a.job_id = p_job and a.outcome <> 'throttled') > 1 then
    return false;
  end if;
  -- The API works unless its rows of `targets` show an outage, a wait after a 503, or no success since this job failed.
  return not exists (select from fn.targets_over(array[p_lane]) t
                      where t.outage_since is not null or t.failed_job = p_job or t.status = 503 and t.until > v_now);
end $$;

-- Whether the first job of a lane has failed, and the whole lane waits: for the end of a pause, a stop (as after a
-- 401), a cooldown or a used quota. That job waits for no backlog. If the lane does send calls, a failed job at its
-- front has only just reached its turn.
create function fn.stands_at_failed_job(p_lane bigint, p_now timestamptz) returns boolean language plpgsql stable as $$
declare
  k_flowing constant interval := '2 seconds';  -- as `flowingMs` (src/engine/decisions/reports/condition.ts)
begin
  if not fn.has_stop(p_lane) and not exists (
    select from fn.lanes_by_id(array[p_lane]) l join sluice.lane_groups g on g.id = any (array[l.group_id])
     cross join lateral (values (l.closed_by, l.opens_at), (g.closed_by, g.opens_at)) x (closed_by, opens_at)
     -- `closed_by` says why the lane, or its whole queue and upstream, sends nothing until `opens_at`. Some reasons do
     -- not count: no jobs (`empty`), each lane has its own reason (`rest`), FIFO order, and the gap between two evenly
     -- spaced calls.
     where x.opens_at > p_now + k_flowing and x.closed_by not in ('empty', 'rest') and not fn.is_spacing(x.closed_by))
  then
    return false;
  end if;
  return exists (select from fn.first_jobs(p_lane, 1) r where r.failing_since is not null);
end $$;

-- All jobs that have had a failed call, and that Sluice still tries. A job is in `parked_jobs` until its retry is due,
-- then in `ready_jobs` until its turn, and then in `running_jobs`. A `held` job waits for a person, so it is left out.
-- `awaits_turn` costs a query only if it is read.
create function fn.failing_rows() returns table (job_id uuid, since timestamptz, awaits_turn boolean)
language sql stable as $$
  select p.job_id, p.failing_since, false from sluice.parked_jobs p
   where p.failing_since is not null and p.state <> 'held'
  union all
  select r.job_id, r.failing_since, fn.awaits_turn(r.job_id, r.lane_id, r.calls, r.failing_since, r.eligible_at)
    from sluice.ready_jobs r where r.failing_since is not null
  union all
  select r.job_id, r.failing_since,
         fn.awaits_turn(r.job_id, r.lane_id, r.calls, r.failing_since, r.eligible_at, r.admitted_at)
    from sluice.running_jobs r where r.failing_since is not null
$$;

-- One row if this job is among fn.failing_rows, and does not just await its turn. It reads by primary keys.
create function fn.failing_state(p_job uuid, p_lane bigint, p_rank int, p_seq bigint)
returns table (since timestamptz, calls int, outcome_unknown boolean) language sql stable as $$
  select s.failing_since, s.calls, s.outcome_unknown
    from (select p.failing_since, p.calls, p.outcome_unknown, null::timestamptz as eligible_at,
                 null::timestamptz as admitted_at
            from sluice.parked_jobs p where p.job_id = p_job and p.state <> 'held'
          union all
          select r.failing_since, r.calls, r.outcome_unknown, r.eligible_at, 'infinity' from sluice.ready_jobs r
           where r.lane_id = p_lane and r.rank = p_rank and r.seq = p_seq and r.job_id = p_job
          union all
          select r.failing_since, r.calls, r.outcome_unknown, r.eligible_at, r.admitted_at
            from sluice.running_jobs r where r.job_id = p_job
          limit 1) s
   where s.failing_since is not null
     and fn.awaits_turn(p_job, p_lane, s.calls, s.failing_since, s.eligible_at, s.admitted_at) is not true
$$;

-- The last failed call of a job. A throttled call counts as failed only if it got a 503, if the job has had 100
-- throttles before it, or with p_any_throttle.
create function fn.last_failed_call(p_job uuid, p_any_throttle boolean default false)
returns setof sluice.attempts language sql stable as $$
  select a.* from sluice.attempts a
   where a.job_id = p_job and (a.outcome <> 'throttled' or a.status = 503 or p_any_throttle
         -- 100 is the default `max_throttles`, beyond which the retry period begins.
         or a.number >= (select x.number from sluice.attempts x where x.job_id = p_job and x.charged = 'throttle'
                          order by x.number offset 100 limit 1))
   order by a.number desc limit 1
$$;

-- For the overview: one obstacle that counts the jobs of all upstreams that have failed at least once; null: none.
create function fn.all_failing() returns jsonb language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  k_max_jobs constant int := 5000;
begin
  return (select fn.failing_obstacle((array_agg(f.job_id order by f.since))[1], min(f.since), count(*), false)
                 || jsonb_build_object('has_more', count(*) = k_max_jobs)
            from (select * from fn.failing_rows() r where not r.awaits_turn limit k_max_jobs) f);
end $$;

-- The jobs that block these jobs: the first job of each ordering key, and the first parked job of each FIFO lane.
create function fn.jobs_ahead(p_jobs uuid[]) returns setof uuid language plpgsql stable as $$
begin
  return query
    select head.id
      from unnest(p_jobs) u (id)
     cross join lateral fn.ordered_job(u.id) o
     cross join lateral (select fn.next_head(k) as id from sluice.ordering_keys k where k.id = o.order_id offset 0) head
     where o.is_open and head.id <> u.id
    union
    select head.job_id
      from (select j.lane_id, max(j.seq) as seq
              from unnest(p_jobs) u (id)
             cross join lateral (select x.lane_id, x.seq from sluice.jobs x where x.id = u.id offset 0) j
             where (select true from sluice.done_jobs d where d.job_id = u.id) is null
             group by j.lane_id) own
     cross join lateral (select p.job_id, p.seq from sluice.parked_jobs p
                          where p.lane_id = own.lane_id and p.state <> 'ready'
                            and (select g.fifo from sluice.lane_groups g
                                  where g.id = (select l.group_id from sluice.lanes l where l.id = own.lane_id))
                          order by p.seq limit 1) head
     where head.seq < own.seq;
end $$;

-- For the overview: an obstacle for each tenant and upstream whose jobs have been failing for long, the oldest first.
-- The jobs of lanes that are in an outage have an obstacle of their own, with `is_down`.
-- It reads the 5,000 jobs that have failed for longest. These may all be of one upstream, so if there are more, it adds
-- a sample from each upstream.
create function fn.failing_work(p_now timestamptz) returns jsonb
language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  k_max_jobs constant int := 5000;
  k_max_obstacles constant int := 200;
  v_before timestamptz := p_now - fn.long_failure();
begin
  return (
    with oldest as materialized (
      (select p.job_id, p.lane_id, p.failing_since from sluice.parked_jobs p
        where p.failing_since <= v_before and p.state <> 'held' order by p.failing_since limit k_max_jobs)
      union all
      (select r.job_id, r.lane_id, r.failing_since from sluice.ready_jobs r
        where r.failing_since <= v_before
          and not fn.awaits_turn(r.job_id, r.lane_id, r.calls, r.failing_since, r.eligible_at)
        order by r.failing_since limit k_max_jobs)),
    size as materialized (select count(*) >= k_max_jobs as has_more from oldest),
    job as (
      table oldest
      union
      select r.job_id, r.lane_id, r.failing_since from sluice.running_jobs r
       where r.failing_since <= v_before
         and not fn.awaits_turn(r.job_id, r.lane_id, r.calls, r.failing_since, r.eligible_at, r.admitted_at)
      union
      select p.job_id, p.lane_id, p.failing_since from fn.sample_scheduled() p
       where (select s.has_more from size s) and p.failing_since <= v_before),
    lane as (
      select j.lane_id, count(*) as jobs, min(j.failing_since) as since,
             (array_agg(j.job_id order by j.failing_since))[1] as job_id
        from job j group by j.lane_id)
    select coalesce(jsonb_agg(fn.failing_obstacle(w.job_id, w.since, w.jobs, false)
                              || jsonb_build_object('is_down', w.is_down)
                              || case when s.has_more then '{"has_more": true}' else '{}'::jsonb end
                              order by w.since), '[]')
      from (select sum(x.jobs)::bigint as jobs, min(x.since) as since, d.is_down,
                   (array_agg(x.job_id order by x.since))[1] as job_id
              from lane x
             cross join lateral (select y.tenant, y.group_id from sluice.lanes y where y.id = x.lane_id offset 0) l
             cross join lateral (select y.upstream from sluice.lane_groups y where y.id = l.group_id offset 0) g
             cross join lateral (
               -- The first test is cheap, and spares most lanes the second.
               select g.upstream in (select t.name from sluice.targets t where fn.is_down(t, p_now))
                      and fn.is_in_outage(x.lane_id, p_now) as is_down offset 0) d
             group by l.tenant, g.upstream, d.is_down order by 2 limit k_max_obstacles) w
     cross join size s);
end $$;

-- The first scheduled jobs of some lanes of each queue and upstream. Lanes without a partition key come first, and
-- callbacks are in those.
create function fn.sample_scheduled() returns setof sluice.parked_jobs
language plpgsql stable set sluice.plan = 'lookups' as $$
begin
  return query
    select p.*
      from (select l.id from sluice.lane_groups g
             cross join lateral (select x.id from sluice.lanes x where x.group_id = g.id
                                  order by x.partition_key, x.tenant limit 100) l
             limit 5000) l
     cross join lateral (select * from sluice.parked_jobs x where x.lane_id = l.id order by x.seq limit 5) p
     where p.due_at is not null;
end $$;

-- The obstacle `failing` (src/engine/decisions/reports/obstacle.ts) for p_count jobs, of which this one is the oldest.
-- A job that has superseded a failing one may have no call yet, and so no cause.
create function fn.failing_obstacle(p_job uuid, p_since timestamptz, p_count bigint, p_is_ahead boolean) returns jsonb
language plpgsql stable strict set sluice.plan = 'indexes' as $$
begin
  return (
    select jsonb_build_object(
             'is', 'failing', 'kind', 'upstream', 'name', j.upstream, 'partitions', 0, 'partition_keys', '[]'::jsonb,
             'since', p_since, 'until', null, 'job_id', j.id, 'tenant', j.tenant, 'jobs', p_count,
             'is_ahead', p_is_ahead, 'gives_up_at', fn.gives_up_at(j.id, p_since),
             'at_conflict', (fn.awaited_conflict(j.id)).job_id is not null,
             'status', a.status, 'message', fn.start_of(coalesce(a.message, a.error), 200))
             || case when a.outcome = 'not_sent' then fn.unreached_detail(j.id) else '{}' end
      from sluice.jobs j
      left join lateral fn.last_failed_call(j.id) a on true
     where j.id = p_job);
end $$;

-- The job's last failed call, if it got a 409 after which the job waits for an earlier call.
create function fn.awaited_conflict(p_job uuid) returns sluice.attempts language plpgsql stable strict as $$
begin
  return (select a from fn.last_failed_call(p_job) a
           where case when a.status = 409 then fn.waits_at_conflict(p_job) end);
end $$;

-- When Sluice stops retrying a job: at the end of the upstream's `retry.for_s`, as in
-- src/engine/decisions/outcome/give-up.ts. null: no time applies, and the job ends when its attempts are spent.
-- A wait at a 409 has its own end (src/engine/decisions/outcome/doubts/earlier-call.ts).
create function fn.gives_up_at(p_job uuid, p_since timestamptz) returns timestamptz
language plpgsql stable strict set sluice.plan = 'indexes' as $$
declare
  conflict sluice.attempts := fn.awaited_conflict(p_job);
begin
  if conflict.job_id is not null then
    return fn.last_doubt_at(p_job) + make_interval(secs => case when conflict.code = 'still_running' then (
      select least(greatest(case when j.max_attempts is null then u.retry_for_s end, 60), 600)
        from sluice.jobs j join sluice.upstreams u on u.name = j.upstream collate "C" where j.id = p_job) else 600 end);
  end if;
  return (select p_since + make_interval(secs => nullif(u.retry_for_s, 0))
            from sluice.jobs j join sluice.upstreams u on u.name = j.upstream collate "C"
           -- `for_s` applies neither to a job with its own `max_attempts` nor to a callback.
           where j.id = p_job and j.max_attempts is null and not fn.is_callback(j.key_source, j.idempotency_key)
             -- Nor does it apply to a POST that may have taken effect, if the upstream repeats such calls without
             -- idempotency keys and sets no `for_s` itself. Each repeat may create another record, so the default of a
             -- day would be too long (`isBoundByAttempts`).
             and case when u.bounds_doubts
                        or u.definition #>> '{retry,for_s}' is null and u.definition ->> 'idempotency_header' is null
                           and fn.is_at_resend_path(j)
                      then not fn.may_act_again(j) else true end);
end $$;

-- Whether the last failed call of a job may have taken effect, and its repeat could do so again.
create function fn.may_act_again(j sluice.jobs) returns boolean language plpgsql stable as $$
begin
  return exists (
    select from fn.last_failed_call(j.id) a
     where fn.effect_of(a) = 'in_doubt'
       and coalesce((select not p.is_repeatable from sluice.packs p where p.id = a.pack_id),
                    j.supersede is not true and fn.is_unsafe_call(j)));
end $$;

-- Longer than the failures that a deployment of an API causes.
create function fn.long_failure() returns interval language sql immutable as $$
  select interval '5 minutes'
$$;

create function fn.is_in_outage(p_lane bigint, p_now timestamptz) returns boolean language plpgsql stable as $$
begin
  return exists (select from fn.targets_over(array[p_lane]) t where t.kind <> 'limit' and fn.is_down(t, p_now));
end $$;

-- Finds a job whose own data may be the reason why the API looks dead, because Sluice has no other job to call. It
-- searches the tenant's lanes of p_jobs for one of two cases:
-- - The lane is stopped, as after a 401, and the API has refused each job that Sluice could try. The lane's row of
--   `stops` lists these jobs in `refused` and `suspects`.
-- - The first job of a FIFO lane keeps failing.
create function fn.possibly_bad_job(p_jobs uuid[], p_tenant text) returns uuid language plpgsql stable
set sluice.plan = 'lookups generic' as $$
begin
  return (
    select head.job_id
      from fn.lanes_by_id(array(select j.lane_id from sluice.jobs j where j.id = any (p_jobs))) l
      join sluice.lane_groups g on g.id = l.group_id
      left join sluice.stops s on s.lane_id = l.id and s.state <> 'resumed'
     cross join lateral (
       select r.job_id, r.rank, r.seq from fn.first_jobs(l.id, 1) r
       union all select r.job_id, r.rank, r.seq from sluice.running_jobs r where g.fifo and r.lane_id = l.id
       union all (select p.job_id, p.rank, p.seq from sluice.parked_jobs p
                   where g.fifo and p.lane_id = l.id and p.state <> 'ready' order by p.seq limit 1)
       order by seq limit 1) head
      left join lateral fn.failing_state(head.job_id, l.id, head.rank, head.seq) f on g.fifo
     where fn.tenant_of(l.tenant) = p_tenant
       and (head.job_id = any (s.refused || s.suspects)
              and (g.fifo or not fn.has_other_job(l.id, s.refused || s.suspects || fn.refused_at_front(s)))
            or fn.keeps_failing(f.since, f.calls, fn.at_us(fn.clock_us())))
     order by head.seq limit 1);
end $$;
