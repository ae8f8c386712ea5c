-- The *snapshot* is a cache of the whole service's counts and obstacles, for the overview and the metrics
-- (src/features/overview). One process at a time takes it and stores it in one row, which all processes read. Of a
-- large table, it reads only a sample of the pages.
--
-- The entry is fn.refresh_snapshot, which stores the JSON that fn.take_snapshot builds. The functions after these each
-- compute a part of that JSON, and can be read alone. They count jobs in three tables: `ready_jobs` can be leased,
-- `done_jobs` have ended, and `parked_jobs` wait for a time (`scheduled`), for a person (`held`), or for an earlier job
-- with their ordering key (`ready`).

-- Takes a new snapshot if the stored one is older than this and no other process is taking one. Returns whether it did.
-- p_version: each version of the service has its own row, because the fields may differ. p_max_age_ms null: any is too old.
create function fn.refresh_snapshot(p_version text, p_max_age_ms float8) returns boolean language plpgsql as $$
declare
  v_started timestamptz := clock_timestamp();
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_before jsonb;
  v_body jsonb;
begin
  if exists (select 1 from sluice.snapshots s
              where s.version = p_version and s.taken_at > v_started - p_max_age_ms * interval '1 millisecond')
     or not fn.try_lock_snapshot() then return false; end if;
  v_before := (select s.body from sluice.snapshots s where s.version = p_version);
  v_body := fn.take_snapshot(v_now, case when p_max_age_ms is not null then v_before end);
  v_body := v_body || jsonb_build_object('slot_waits', fn.slot_waits(v_body, v_before->'slot_waits', v_now));
  insert into sluice.snapshots as s (version, taken_at, took_ms, body)
  values (p_version, v_started, extract(epoch from clock_timestamp() - v_started) * 1000, v_body)
      on conflict (version) do update set taken_at = excluded.taken_at, took_ms = excluded.took_ms, body = excluded.body;
  delete from sluice.snapshots s where s.taken_at < v_started - interval '1 day';
  return true;
end $$;

-- The fields match `Snapshot` (src/features/overview/read-snapshot.ts). `sample` and `writes` are only for the next
-- snapshot. p_last: the snapshot before, whose expensive parts are used again if no job has changed since.
create function fn.take_snapshot(p_now timestamptz, p_last jsonb default null) returns jsonb
language plpgsql stable as $$
declare
  v_writes jsonb := fn.job_writes();
  v_reusable jsonb := case when v_writes = p_last->'writes' then p_last end;
  v_sample jsonb := fn.sample_states(v_reusable->'sample');
  v_at_rest jsonb := fn.jobs_at_rest(p_now, v_sample, v_reusable);
  v_obstacles jsonb := fn.service_obstacles(p_now);
  v_refused jsonb := fn.refused_work(p_now);
  v_live_refusals jsonb := (select coalesce(jsonb_agg(r), '[]') from fn.live_refusals(p_now) r);
begin
  return v_at_rest || jsonb_build_object(
    'obstacles', v_obstacles,
    'refused_questions', v_refused,
    'partial_troubles', (select coalesce(jsonb_agg(p), '[]')
                           from fn.partial_troubles(v_obstacles || v_refused, v_at_rest->'blocking',
                                                    v_live_refusals, p_now) p),
    'sampled', fn.sample_percent('sluice.done_jobs') < 100,
    'sample', v_sample,
    'writes', v_writes,
    'waiting', (select coalesce(jsonb_agg(w), '[]') from fn.waiting_work(p_now, v_sample->'ready') w),
    'tenants', v_sample->'tenants',
    'oldest', (select coalesce(jsonb_agg(o), '[]') from fn.oldest_unfinished(p_now, v_sample->'oldest') o),
    'running', (select coalesce(jsonb_agg(r), '[]') from fn.running_work() r),
    'workers', (select jsonb_build_object('live', count(*), 'slots', coalesce(sum(w.concurrency), 0))
                  from sluice.workers w where w.lease_expires_at > p_now),
    'failing', fn.failing_work(p_now),
    'all_failing', fn.all_failing(),
    'callbacks', (select coalesce(jsonb_agg(c), '[]') from fn.failing_callbacks() c),
    'live_refusals', v_live_refusals,
    'suspects', (select coalesce(jsonb_agg(s), '[]') from fn.suspect_groups(null, null, p_now - interval '1 day', 100) s where s.decided is null),
    'windows', (select coalesce(jsonb_agg(w), '[]') from fn.window_levels(p_now) w),
    'names', jsonb_build_object('upstreams', array(select u.name::text from sluice.upstreams u order by u.name limit 1000),
                                'queues', array(select q.name::text from sluice.queues q order by q.name limit 1000)));
end $$;

-- Returns a value that changes when jobs or definitions change; null: unknown. The two sequences show new and ended
-- jobs at once. PostgreSQL's statistics show every other write, but only after some seconds. Because of that delay, the
-- callers reuse old counts only if there are many jobs.
create function fn.job_writes() returns jsonb language sql stable as $$
  select jsonb_build_array(
           fn.last_number('sluice.job_seq'), fn.last_number('sluice.new_results_id_seq'),
           (select to_jsonb(v) from sluice.definition_version v),
           sum(pg_stat_get_tuples_inserted(t) + pg_stat_get_tuples_updated(t) + pg_stat_get_tuples_deleted(t)))
    from unnest('{sluice.done_jobs, sluice.parked_jobs, sluice.ready_jobs}'::regclass[]) t
  having current_setting('track_counts')::boolean
$$;

-- The parts about ended and parked jobs. p_reusable: a snapshot since which no job has changed, or null.
-- Of these parts, only the failures of the last hour depend on the time.
create function fn.jobs_at_rest(p_now timestamptz, p_sample jsonb, p_reusable jsonb) returns jsonb
language plpgsql stable as $$
declare
  k_many constant int := 1000;
  -- A few jobs are read again in any case, because fn.job_writes can lag.
  v_reusable jsonb := case when (select sum(j.value::bigint) from jsonb_each_text(p_reusable->'jobs') j
                              where j.key <> 'succeeded') >= k_many then p_reusable end;
  v_failures jsonb := v_reusable->'failures';
begin
  if exists (select from jsonb_to_recordset(v_failures) f (first_at timestamptz)
              where f.first_at <= p_now - interval '1 hour') then
    v_failures := null;
  end if;
  return jsonb_build_object(
    'jobs', coalesce(v_reusable->'jobs', fn.count_ended_and_parked(p_sample->'states')),
    'failures', coalesce(v_failures, (select jsonb_agg(f) from fn.recent_failures(p_now) f), '[]'),
    'has_following', fn.has_following_jobs(),
    'held', coalesce(v_reusable->'held', (select jsonb_agg(h) from fn.held_work(p_sample->'held') h), '[]'),
    'blocking', coalesce(v_reusable->'blocking', (select jsonb_agg(b) from fn.blocking_work() b), '[]'));
end $$;

-- Since when the jobs of each queue and upstream could start, but all workers are busy (the obstacle `no_slots`).
-- fn.waiting_work gives that time as `eligible_since`. But each pause after a 429 (a cooldown) resets it, which would
-- hide a long wait. So this keeps the start from the previous snapshot (p_before). The wait ends when anything else
-- interrupts it, or when no snapshot has seen it for 45 seconds.
create function fn.slot_waits(p_snapshot jsonb, p_before jsonb, p_now timestamptz) returns jsonb language sql stable as $$
  with obstacle as (select * from jsonb_to_recordset(p_snapshot->'obstacles') o ("is" text, kind text, name text, queue text)),
  seen as (
    select w.queue, w.upstream, w.eligible_since as since, p_now as seen_at
      from jsonb_to_recordset(p_snapshot->'waiting') w (queue text, upstream text, eligible_since timestamptz)
     where w.eligible_since is not null and (w.queue, w.upstream) in (select o.queue, o.name from obstacle o where o."is" = 'no_slots')),
  kept as (
    select b.* from jsonb_to_recordset(p_before) b (queue text, upstream text, since timestamptz, seen_at timestamptz)
      left join seen s using (queue, upstream)
     where b.seen_at > p_now - interval '45 seconds'
       -- The wait has gone on without a break, or only a cooldown interrupts it.
       and (s.since <= b.seen_at or b.upstream in (select o.name from obstacle o where o.kind = 'upstream' and o."is" in ('cooldown', 'probing'))))
  select coalesce(jsonb_agg(w), '[]') from (
    select x.queue, x.upstream, min(x.since) as since, max(x.seen_at) as seen_at
      from (select * from seen union all select * from kept) x group by 1, 2) w
$$;

-- The percentage of a table's pages to read: at most 32 MB, which is some 200,000 jobs.
create function fn.sample_percent(p_table regclass) returns float8 language sql stable as $$
  select least(100, 100 * 33554432.0 / greatest(1, pg_relation_size(p_table)))::float8
$$;

-- Estimates the numbers of jobs from a sample of each table. The result has:
-- - `states`: ended and parked jobs by state;
-- - `ready`: ready jobs by queue and upstream;
-- - `held`: held jobs by tenant and upstream;
-- - `oldest`: for fn.oldest_unfinished, each group with its earliest due time and its oldest job that has had a call;
-- - `tenants`: those with the most ready and scheduled jobs, the largest first.
-- p_reusable: a sample since which no job has changed, or null. It is used again if the tables are large.
create function fn.sample_states(p_reusable jsonb) returns jsonb language plpgsql stable as $$
declare
  k_large_bytes constant int := 4194304;
  k_tenants constant int := 10;
  v_done float8 := fn.sample_percent('sluice.done_jobs');
  v_parked float8 := fn.sample_percent('sluice.parked_jobs');
  v_ready float8 := fn.sample_percent('sluice.ready_jobs');
begin
  if p_reusable is not null and pg_relation_size('sluice.done_jobs') + pg_relation_size('sluice.parked_jobs')
                          + pg_relation_size('sluice.ready_jobs') > k_large_bytes then
    return p_reusable;
  end if;
  return (
    with parked as materialized (
      select p.lane_id, p.state, count(*) * 100 / v_parked as n, min(p.due_at) as due_at,
             min(array[p.job_id]) filter (where (p.calls > 0 or p.state = 'held') and p.dismissed_at is null) as oldest
        from sluice.parked_jobs p tablesample system (v_parked) repeatable (1) group by 1, 2),
    -- `due` leaves out the jobs that their ordering key blocks.
    waiting as materialized (
      select l.tenant, l.group_id, sum(s.due) as due, sum(s.due + s.blocked) as ready, sum(s.scheduled) as scheduled,
             sum(s.held) as held, min(s.due_at) as due_at, min(s.oldest) as oldest
        from (select r.lane_id, count(*) * 100 / v_ready, 0, 0, 0,
                     min(r.eligible_at), min(array[r.job_id]) filter (where r.calls > 0)
                from sluice.ready_jobs r tablesample system (v_ready) repeatable (1) group by r.lane_id
              union all
              select p.lane_id, 0, p.n * (p.state = 'ready')::int, p.n * (p.state = 'scheduled')::int,
                     p.n * (p.state = 'held')::int, p.due_at, p.oldest
                from parked p) s (lane_id, due, blocked, scheduled, held, due_at, oldest)
        join sluice.lanes l on l.id = s.lane_id group by 1, 2)
    select jsonb_build_object(
      'states', (select coalesce(jsonb_object_agg(x.state, x.n::bigint), '{}') from (
        select d.state, count(*) * 100 / v_done as n
          from sluice.done_jobs d tablesample system (v_done) repeatable (1) group by d.state
        union all
        select p.state, sum(p.n) from parked p group by p.state) x),
      'ready', array(
        select jsonb_build_object('queue', g.queue, 'upstream', g.upstream, 'jobs', sum(w.due)::bigint)
          from waiting w join sluice.lane_groups g on g.id = w.group_id where w.due > 0 group by g.queue, g.upstream),
      'held', array(
        select jsonb_build_object('tenant', w.tenant, 'upstream', g.upstream, 'jobs', sum(w.held)::bigint)
          from waiting w join sluice.lane_groups g on g.id = w.group_id where w.held > 0 group by w.tenant, g.upstream),
      'oldest', array(select jsonb_build_array(w.group_id, min(w.due_at), (min(w.oldest))[1])
                        from waiting w group by w.group_id),
      'tenants', array(
        select jsonb_build_object('name', w.tenant, 'ready', sum(w.ready)::bigint,
                                  'scheduled', sum(w.scheduled)::bigint)
          from waiting w where w.ready + w.scheduled > 0
         group by w.tenant order by sum(w.ready + w.scheduled) desc, w.tenant limit k_tenants)));
end $$;

-- Jobs by state, without running ones. `ready` has only jobs that their ordering key blocks, and is absent without any.
-- Up to 10,000 of each rare state are counted, so one failed job among millions shows. Larger numbers are estimates.
create function fn.count_ended_and_parked(p_sampled jsonb) returns jsonb language plpgsql stable as $$
declare
  k_counted constant int := 10000;
  v_counts jsonb;
begin
  select jsonb_object_agg(c.state, case when c.n < k_counted then c.n else greatest(c.n, (p_sampled->>c.state)::bigint) end)
    into v_counts from (
    select s.state, (select count(*) from (select 1 from sluice.done_jobs d where d.state = s.state
        and d.state <> 'succeeded' limit k_counted) x) as n
      from unnest(array['failed', 'cancelled', 'expired']) s (state)
    union all
    select 'held', (select count(*) from (select 1 from sluice.parked_jobs p where p.state = 'held' and p.dismissed_at is null limit k_counted) x)
    union all
    select 'scheduled', (select count(*) from (select 1 from sluice.parked_jobs p where p.due_at is not null limit k_counted) x)) c;
  return v_counts || jsonb_strip_nulls(jsonb_build_object('succeeded', coalesce((p_sampled->>'succeeded')::bigint, 0), 'ready', p_sampled->'ready'));
end $$;

-- Ready jobs by queue and upstream, and since when the oldest one waits. *Eligible* jobs could start now. *Throttled*
-- jobs wait for a rate limit, for the gap between two calls, or for the pause after a 429. Jobs that are paused,
-- stopped or behind another job in order are neither. The sample (p_sampled) can miss a few jobs, so the count is at
-- least the number that fn.oldest_waiting has read (`seen`).
create function fn.waiting_work(p_now timestamptz, p_sampled jsonb)
returns table (queue text, upstream text, jobs bigint, eligible_since timestamptz, throttled_since timestamptz)
language plpgsql stable as $$
begin
  return query
    with sampled as (select * from jsonb_to_recordset(p_sampled) s (queue text, upstream text, jobs bigint)),
    oldest as materialized (select * from fn.oldest_waiting(p_now))
    select coalesce(s.queue, o.queue)::text, coalesce(s.upstream, o.upstream)::text, greatest(s.jobs, o.seen), o.eligible_since, o.throttled_since
      from sampled s full join oldest o on o.queue = s.queue and o.upstream = s.upstream;
end $$;

-- Finds the oldest jobs of the lanes that workers will take next. A claim closes a lane or a group whose jobs must
-- wait. It stores why (`closed_by`) and until when (`opens_at`).
--
-- A job is eligible from the time when its lane or group last opened. So its age grows while no worker claims it, but
-- not while a rate limit opens and closes the lane. A pace may reopen the lane every few milliseconds, so its jobs
-- count as throttled until their start is overdue by a second.
create function fn.oldest_waiting(p_now timestamptz)
returns table (queue text, upstream text, seen bigint, eligible_since timestamptz, throttled_since timestamptz)
language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  k_overdue constant interval := '1 second';
  v_workers fn.claim_state[] := (
    select fn.worker_states(p_now) from sluice.lane_groups g where g.process_limits <> '{}' limit 1);
  -- The groups that are open although a limit holds their jobs back. First, the groups under a limit with the scope
  -- `process`. Each worker counts that limit by itself, so only its own report shows the wait.
  v_at_limit int[] := array(
    select g.id from sluice.lane_groups g cross join lateral (select x.id from fn.waiting_lanes(g.id, p_now) x limit 1) l
     where g.process_limits <> '{}' and exists (select from fn.worker_findings(v_workers, g, l.id, p_now) f where f."is" = 'process_limit'));
begin
  -- Add the groups that have reached a limit's `max_in_flight`. If calls are short, they stay open too, and claims
  -- renew their `opens_at` each second (fn.leave_flow_open). An older `opens_at` means that the calls belong to workers
  -- that have stopped, so that group is left out.
  v_at_limit := v_at_limit || array(
    select g.id from sluice.lane_groups g
     where g.opens_at between p_now - 2 * k_overdue and p_now
       and g.shared_limits && array(
         select r.name::text from sluice.rate_limits r
          where case when r.max_in_flight is not null and not r.by_partition
                     then fn.in_flight(r.name, null) >= r.max_in_flight end));
  return query
    -- Read a few jobs of each group: from 20 open lanes, and from the 20 closed lanes that open next.
    with next_job as materialized (
      select l.id as lane_id, r.job_id, r.eligible_at as since
        from (select x.id from sluice.lane_groups x order by x.opens_at limit 1000) g
       cross join lateral (
         (select x.id from sluice.lanes x where x.group_id = g.id and x.closed_by is null order by x.tenant, x.virtual_time limit 20)
         union all
         (select x.id from sluice.lanes x where x.group_id = g.id and x.closed_by <> 'empty' and x.opens_at < 'infinity'
           order by x.opens_at limit 20)) l
       cross join lateral (
         select x.job_id, x.eligible_at from fn.first_jobs(l.id, 10) x
         union all
         -- Jobs with a higher priority may be keeping this one waiting.
         select x.job_id, x.eligible_at from fn.last_job(l.id) x) r
      union all
      -- Claims make these jobs ready. Without claims, they are still here.
      (select p.lane_id, p.job_id, p.due_at from sluice.parked_jobs p where p.due_at <= p_now order by p.due_at limit 100)),
    -- Add the time from which each job's lane and group are both open.
    located as (
      select g.queue, g.upstream, h.job_id, h.since, coalesce(l.closed_by, g.closed_by) as closed_by, g.id = any (v_at_limit) as is_at_limit,
             greatest(case when l.closed_by is null then least(l.opens_at, p_now)
                           when l.closed_by = 'pace' then l.opens_at + k_overdue else l.opens_at end,
                      case when g.closed_by is null then least(g.opens_at, p_now)
                           when g.closed_by = 'pace' then g.opens_at + k_overdue
                           -- `rest` only says that all its lanes are closed.
                           when g.closed_by <> 'rest' then g.opens_at end) as opens_at
        from next_job h cross join lateral (select * from sluice.lanes x where x.id = h.lane_id offset 0) l
        join sluice.lane_groups g on g.id = l.group_id)
    select p.queue::text, p.upstream::text, count(distinct p.job_id),
           -- After a restore, no job can start, although its lane is open.
           min(greatest(p.since, p.opens_at))
             filter (where p.opens_at <= p_now and not p.is_at_limit and not (select fn.is_restored())),
           min(p.since) filter (where p.opens_at > p_now and p.opens_at < 'infinity'
                                  and p.closed_by in ('window', 'saved', 'pace', 'cooldown', 'probing', 'in_flight')
                                   or p.opens_at <= p_now and p.is_at_limit)
      from located p group by p.queue, p.upstream;
end $$;

-- Since when the oldest unfinished job of each upstream has waited, for the 1,000 upstreams with the oldest jobs. A job
-- counts from its acceptance, its `run_at` or a person's retry. Until its first call, that is the time when it is due.
-- The sample of a large table (p_sampled) can miss a small upstream, so the first jobs of some lanes are read too.
create function fn.oldest_unfinished(p_now timestamptz, p_sampled jsonb)
returns table (upstream text, since timestamptz) language sql stable set sluice.plan = 'lookups' as $$
  with candidate (group_id, due_at, job_id) as (
    select (s->>0)::int, (s->>1)::timestamptz, (s->>2)::uuid from jsonb_array_elements(p_sampled) s
    union all
    select r.group_id, min(r.eligible_at), (min(array[r.job_id]))[1] from sluice.running_jobs r group by r.group_id
    union all
    select l.group_id, null, coalesce(
             (select r.job_id from fn.first_jobs(l.id, 1) r),
             (select p.job_id from sluice.parked_jobs p
               where p.lane_id = l.id and p.dismissed_at is null order by p.seq limit 1))
      from (select x.* from sluice.lane_groups g
             cross join lateral (select y.id, y.group_id from sluice.lanes y where y.group_id = g.id limit 20) x
             limit 1000) l
     where least(fn.sample_percent('sluice.ready_jobs'), fn.sample_percent('sluice.parked_jobs')) < 100)
  select g.upstream::text, min(x.since)
    from candidate c join sluice.lane_groups g on g.id = any (array[c.group_id])
   cross join least(c.due_at, (select greatest(j.created_at, j.run_at, j.retried_at)
                                 from sluice.jobs j where j.id = c.job_id)) x (since)
   where x.since <= p_now group by 1 order by 2 limit 1000
$$;

-- The running jobs and their calls by upstream. Calls through the gateway (`fn.ticket_rank`) are left out, because they
-- use no worker slot. A bulk call counts once: all its jobs but the first have `rides`.
create function fn.running_work() returns table (upstream text, jobs bigint, calls bigint) language sql stable as $$
  select g.upstream::text, count(*), count(*) filter (where fn.uses_slot(r))
    from sluice.running_jobs r join sluice.lane_groups g on g.id = r.group_id
   where r.rank <> fn.ticket_rank() group by g.upstream
$$;

-- Jobs that failed in the last hour by tenant and cause, from fn.sample_failed. The example job and the message come
-- from the newest failure. There are two special cases:
-- - A person corrects a failed row of a spreadsheet, and submits the sheet again. Without a key column, the corrected
--   row is a new job, and the old job stays failed. So a failed row does not count if a later run of its sheet lacks
--   it.
-- - A later job with the same ordering key is running or may have taken effect. The failure is then counted apart
--   (`is_overtaken`), or not at all if that job has set a newer value.
--
-- `has_more`: the sample is full, and may have cut the count off. It reads each pair of tenant and upstream in rounds
-- that double in size, so a pair with less than half the jobs of the largest pair was read to its end.
create function fn.recent_failures(p_now timestamptz)
returns table (tenant text, upstream text, reason text, status int, jobs bigint, job_id uuid, message text, first_at timestamptz,
               is_overtaken boolean, has_more boolean)
language sql stable as $$
  with failure as (
    select d.*, j.tenant, j.upstream, j.table_batch,
           count(*) over (partition by d.tenant_upstream, date_trunc('hour', d.ended_at at time zone 'UTC')) as read
      from fn.sample_failed(p_now - interval '1 hour') d
     -- The pattern matches the keys that src/clients/spreadsheet gives to the rows of a table without a key column.
     cross join lateral (select y.tenant, y.upstream, case when y.idempotency_key ~ '^row-[0-9a-f]{32}(~|$)' then y.batch_id end as table_batch
                           from sluice.jobs y where y.id = d.job_id offset 0) j),
  rerun as materialized (
    select b.table_batch, fn.last_rerun(b.table_batch) as id from (select distinct f.table_batch from failure f) b),
  overtaken as materialized (select * from fn.overtaken(array(select f.job_id from failure f)))
  select f.tenant::text, f.upstream::text, f.reason, f.status::int, count(*), (array_agg(f.job_id order by f.ended_at desc))[1],
         fn.start_of((array_agg(f.message order by f.ended_at desc))[1], 200), min(f.ended_at),
         f.job_id in (select o.job_id from overtaken o) as is_overtaken,
         (select count(*) >= 1000 from failure) and 2 * max(f.read) + 1 >= (select max(x.read) from failure x)
    from failure f left join rerun r on r.table_batch = f.table_batch
   where f.job_id not in (select o.job_id from overtaken o where o.is_outdated)
     and (r.id is null
          or r.id = any (array(select i.batch_id from sluice.stored_items i
                                where i.job_id = f.job_id and i.verdict = 'duplicate')))
   group by 1, 2, 3, 4, is_overtaken
$$;

-- Finds the latest run of the same spreadsheet: the newest later batch that has new jobs, and passes one of two tests.
-- It repeats the idempotency key of one of this batch's first 100 items. Or, since all rows may have been corrected, it
-- is among the tenant's next 100 batches, and has the same name, size and upstreams.
create function fn.last_rerun(p_batch uuid) returns uuid language plpgsql stable strict set sluice.plan = 'indexes' as $$
begin
  return (
    select later.id from sluice.batches own cross join lateral (
      select d.batch_id as id from (select i.job_id from sluice.batch_items i where i.batch_id = p_batch and i.index < 100) first_jobs
       cross join lateral (select i.batch_id from sluice.stored_items i where i.job_id = first_jobs.job_id and i.verdict = 'duplicate' offset 0) d
      union
      select b.id from (select * from sluice.batches x where x.tenant = own.tenant and x.id > own.id order by x.id limit 100) b
       where (b.name, b.total, b.upstreams) = (own.name, own.total, own.upstreams)) later
     where own.id = p_batch and later.id > own.id and (select b.accepted from sluice.batches b where b.id = later.id) > 0
     order by later.id desc limit 1);
end $$;

-- Each rate limit with its fullest window. It reads up to 1,000 limits, and 1,000 windows of each. A capacity of
-- 2147483647 means that the limit has no size. `refill`: what a token bucket gains in each period.
create function fn.window_levels(p_now timestamptz)
returns table (name text, by_partition boolean, upstreams text[], per int, capacity bigint, remaining bigint,
               windows bigint, opens_at timestamptz, refill int)
language sql stable as $$
  select r.name::text, r.by_partition, c.upstreams, r.per_seconds, nullif(coalesce(x.capacity, fn.window_largest_cost(r)), 2147483647),
         coalesce(x.room, case when r."limit" is not null then fn.window_largest_cost(r) end), x.windows, x.opens_at,
         case when r.algorithm = 'token_bucket' then coalesce(x.refill, r."limit") end
    from (select * from sluice.rate_limits y where y.deleted_at is null order by y.name limit 1000) r
    join fn.limit_coverage() c on c.name = r.name
   cross join lateral (
     select min(fn.window_room(w, own)) filter (where own."limit" is not null) as room,
            (array_agg(fn.window_largest_cost(own) order by fn.window_room(w, own)) filter (where own."limit" > 0))[1] as capacity,
            (array_agg(own."limit" order by fn.window_room(w, own)) filter (where own."limit" > 0))[1] as refill,
            count(*) as windows,
            min(fn.opens_at(w, own, fn.us_of(p_now), 1)) filter (where fn.window_room(w, own) < 1
                                                                   and not fn.has_lost_zone(own)) as opens_at
       from (select y from sluice.rate_windows y where y.limit_name = r.name limit 1000) s
      cross join lateral fn.sized(r, (s.y).partition_key) own cross join lateral fn.window_roll(s.y, own, fn.us_of(p_now)) w) x
$$;

-- 0: the sequence is unused, or the role may not read it. A role can fill an identity column without that privilege.
create function fn.last_number(p_sequence regclass) returns bigint language sql as $$
  select coalesce(
    case when has_sequence_privilege(p_sequence, 'SELECT, USAGE') then pg_sequence_last_value(p_sequence) end, 0)
$$;
