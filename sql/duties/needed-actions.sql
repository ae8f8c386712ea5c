-- Finds the batches that cannot finish without a person, and the reasons, so that their submitters get a `needs_action`
-- callback (src/features/submit/callbacks.ts). A batch needs a person in these cases:
--
-- - A job is held: for example, its POST has timed out, and a person must decide whether to repeat it.
-- - The API refuses the OAuth token, or refuses all calls of an account, as with a 401. Sluice then stops the lane in
--   which these jobs wait.
-- - Only jobs that keep failing are left (sql/reports/only-failing.sql).
--
-- fn.take_action_checks picks the batches, and fn.batch_waits lists the reasons for one batch. The search begins at the
-- jobs in trouble, so its cost does not grow with healthy batches.

-- Picks up to p_max batches to check now. It postpones their next check, so that other workers pick other batches. The
-- work of a check grows with the items, so a large batch is checked less often, and the picked batches have about
-- p_max_items at most. `sent` and `reported` describe the callbacks that a batch has already had.
create function fn.take_action_checks(p_max int, p_max_items int)
returns table ("batchId" uuid, tenant text, "correlationId" text, upstream text, path text, sent int, reported jsonb) language plpgsql
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  k_max_read constant int := 1000;
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_oldest uuid[] := array(select c.batch_id from sluice.action_callbacks c where c.check_at <= v_now order by c.check_at limit p_max);
  v_failing uuid[];
  v_lanes bigint[];
  v_jobs uuid[];
begin
  if v_oldest = '{}' then return; end if;
  -- 1. Find the jobs in trouble. In a FIFO queue, a job that keeps failing also blocks the rest of its lane.
  v_failing := array(select f.job_id from fn.failing_rows() f
                      where f.since <= v_now - fn.long_failure() limit k_max_read);
  v_lanes := array(select fn.lanes_needing_action(k_max_read)
                    union
                   select j.lane_id from unnest(v_failing) u (id)
                    cross join lateral (select x.lane_id from sluice.jobs x where x.id = u.id offset 0) j
                    where exists (select from fn.fifo_job(u.id)));
  v_jobs := array(select fn.jobs_needing_action(v_lanes, v_failing, k_max_read));
  -- 2. If these lists were cut off, they may miss batches. Only then are the most overdue batches checked as well.
  if greatest(cardinality(v_lanes), cardinality(v_jobs)) < k_max_read then v_oldest := '{}'; end if;
  -- 3. Lock the due batches of those jobs, and set their next check.
  return query
    with due as (
      -- Tenants take turns, and so do the batches from v_jobs and from v_oldest.
      select c.batch_id, b.total,
             row_number() over (partition by b.tenant, c.batch_id = any (v_oldest) order by c.check_at, c.batch_id) as turn
        from (select fn.batches_of_jobs(v_jobs) union select unnest(v_oldest)) candidate (id)
       cross join lateral (select * from sluice.action_callbacks x where x.batch_id = candidate.id offset 0) c
       cross join lateral (select * from sluice.batches x where x.id = c.batch_id offset 0) b
       where c.check_at <= v_now order by turn, c.check_at limit p_max),
    taken as (
      select c.batch_id from (select d.batch_id, sum(d.total) over (order by d.turn, d.batch_id) - d.total as items_before from due d) d
       cross join lateral (select * from sluice.action_callbacks x where x.batch_id = d.batch_id offset 0 for no key update skip locked) c
       where d.items_before < p_max_items and c.check_at <= v_now),
    postponed as (
      update sluice.action_callbacks c
         -- One second, plus one for each 2,000 items.
         set check_at = v_now + least(30, 1 + (select b.total from sluice.batches b where b.id = c.batch_id) / 2000) * interval '1 second'
       where c.batch_id = any (array(select t.batch_id from taken t)) returning c.*)
    select c.batch_id, b.tenant::text, b.correlation_id, c.upstream::text, c.path, c.sent, c.reported
      from postponed c cross join lateral (select * from sluice.batches x where x.id = c.batch_id offset 0) b
     -- `last_key`: the idempotency key of the batch's previous callback.
     where b.cancelled_at is null and (c.last_key is null or fn.is_next_callback_due(b.tenant, c.last_key, v_now));
end $$;

-- Up to p_max lanes of each kind: stopped ones, the newest stop first; those that may use a refused token; and those
-- whose quota may be spent.
create function fn.lanes_needing_action(p_max int) returns setof bigint language sql stable as $$
  (select s.lane_id from sluice.stops s where s.state <> 'resumed' order by s.at desc limit p_max)
  union all
  (select l.id from sluice.tokens t join sluice.lane_groups g on g.upstream = t.upstream
    -- A token with an empty partition key is the upstream's own, which any of its lanes may use.
    cross join lateral (select x.id from sluice.lanes x where x.group_id = g.id and t.partition_key <> '' and x.partition_key = t.partition_key
                        union all
                        select x.id from sluice.lanes x where x.group_id = g.id and t.partition_key = '' offset 0) l
    where t.error is not null and t.refused_at is not null limit p_max)
  union all
  (select l.id from sluice.targets t join sluice.lane_groups g on g.upstream = t.name
     join sluice.lanes l on l.group_id = g.id
      and (t.kind = 'host' or t.partition_key in ('', fn.partition_scope(l.partition_key)))
    where fn.quota_spent_since(t) is not null limit p_max)
$$;

-- The jobs whose batches may need a person: the newest p_max held jobs, the jobs p_failing, up to p_max jobs that wait
-- behind those for the same ordering key, and up to p_max jobs that wait in the lanes p_lanes.
create function fn.jobs_needing_action(p_lanes bigint[], p_failing uuid[], p_max int) returns setof uuid
language sql stable as $$
  with blocker as (
    (select p.job_id from sluice.parked_jobs p where p.state = 'held' and p.dismissed_at is null
      order by p.job_id desc limit p_max)
    union all
    select unnest(p_failing))
  select h.job_id from blocker h
  union all
  (select behind.job_id from blocker h cross join lateral fn.ordered_job(h.job_id) o
    cross join lateral (select x.job_id from sluice.ordered_jobs x
                         where x.order_id = o.order_id and x.is_open and x.job_id <> o.job_id offset 0) behind
    limit p_max)
  union all
  (select j.job_id from unnest(p_lanes) l (id)
    cross join lateral (select r.job_id from sluice.ready_jobs r where r.lane_id = l.id
                        union all
                        select p.job_id from sluice.parked_jobs p where p.lane_id = l.id offset 0) j
    limit p_max)
$$;

-- A batch gets its next callback a minute after the job that delivers the last one has ended. So callbacks do not pile
-- up while the receiver is down.
create function fn.is_next_callback_due(p_tenant text, p_last_key text, p_now timestamptz) returns boolean language plpgsql stable as $$
begin
  return not exists (
    select from sluice.idempotency_keys k join sluice.jobs j on j.id = k.job_id left join sluice.done_jobs d on d.job_id = j.id
     where k.tenant = p_tenant collate "C" and k.key = p_last_key collate "C" and coalesce(d.ended_at > p_now - interval '1 minute', true));
end $$;

-- The reasons why a batch needs a person, one row for each lane and cause; a lane can occur twice. It calls
-- fn.find_in_lanes, because the usual report of waits (fn.obstacles) names only a few accounts. All these lanes belong
-- to the tenant of the batch.
create function fn.batch_waits(p_batch uuid)
returns table (cause text, upstream text, account text, reason text, status int, message text, "sinceMs" bigint) language plpgsql stable
set sluice.plan = 'lookups generic' as $$
declare
  v_lanes bigint[] := array(select s.lane_id from fn.batch_stops(p_batch) s union select fn.refused_lanes(p_batch));
begin
  return query
    select case when (f.details ->> 'refused')::boolean then 'needs_consent' else 'stopped' end, f.name, f.partition_key, null,
           (f.details ->> 'status')::int, f.details ->> 'message', fn.us_of(f.since) / 1000
      from fn.find_in_lanes(fn.lane_refs(v_lanes), fn.at_us(fn.clock_us())) f where v_lanes <> '{}' and f."is" = 'stop';
  return query
    select 'held', g.upstream::text, l.partition_key::text, h.reason, null::int, null, fn.us_of(h.since) / 1000
      from fn.held_in_lanes(p_batch) h cross join lateral fn.lanes_by_id(array[h.lane_id]) l join sluice.lane_groups g on g.id = l.group_id;
  return query
    select 'failing', g.upstream::text, l.partition_key::text, null, max(f.status), null, fn.us_of(max(f.since)) / 1000
      from fn.latest_failures(fn.only_failing(p_batch, fn.at_us(fn.clock_us()))) f
     cross join lateral fn.lanes_by_id(array[f.lane_id]) l join sluice.lane_groups g on g.id = l.group_id
     group by g.upstream, l.partition_key;
end $$;

-- The lanes with a refused token in which jobs of a batch wait. Sluice stops such a lane only when one of its jobs is
-- due, so `stops` may not list it yet. This reads the lanes of the first 20,000 jobs; other lanes are reported once
-- they are stopped.
create function fn.refused_lanes(p_batch uuid) returns setof bigint language plpgsql stable as $$
declare
  ends record;
begin
  if not exists (select from sluice.batches b cross join unnest(b.upstreams) u (name) join sluice.tokens t on t.upstream = u.name collate "C"
                  where b.id = p_batch and t.error is not null and t.refused_at is not null) then return; end if;
  select * into ends from fn.ends_of_batch(p_batch);
  return query
    select l.id from (select distinct j.lane_id from (select x.lane_id from sluice.jobs x where x.batch_id = p_batch limit 20000) j) used
     cross join lateral fn.lanes_by_id(array[used.lane_id]) l join sluice.lane_groups g on g.id = l.group_id
     where case when (fn.token_of(g.upstream, l.partition_key, l.tenant)).refused_at is not null
                then fn.waits_in_lane(p_batch, l.id, ends.first_seq, ends.last_seq) end;
end $$;

-- For each lane and reason, when the last job of a batch was held. A job that a person has dismissed does not count.
-- The three queries find the batch's own held jobs, held jobs that block the ordering key of one of its first 20,000
-- waiting jobs, and held jobs of other batches that its items duplicate. So a lane can occur more than once.
create function fn.held_in_lanes(p_batch uuid) returns table (lane_id bigint, reason text, since timestamptz) language plpgsql stable as $$
declare
  ends record;
begin
  if not exists (select from sluice.parked_jobs p where p.state = 'held') then return; end if;
  select * into ends from fn.ends_of_batch(p_batch);
  -- `ends` bounds the ids of the batch's jobs, but other batches can have ids in between. For each lane and reason, the
  -- search stops at the newest job that is in the batch, so a million held jobs do not need a million reads by key.
  return query
    select held.lane_id, held.reason, newest.at
      from (select p.lane_id, p.reason, array_agg(p.job_id order by p.parked_at desc nulls last, p.job_id) as ids,
                   array_agg(coalesce(p.parked_at, 'epoch') order by p.parked_at desc nulls last, p.job_id) as times
              from sluice.parked_jobs p
             where p.state = 'held' and p.dismissed_at is null and p.job_id between ends.first_id and ends.last_id group by 1, 2) held
     cross join lateral (select x.at from unnest(held.ids, held.times) x (id, at)
                          where (select j.batch_id from sluice.jobs j where j.id = x.id) = p_batch limit 1) newest;
  if exists (select from sluice.ordering_keys) then
    return query select p.lane_id, p.reason, max(p.parked_at) from fn.held_ahead(fn.search_waiting_jobs(p_batch, 20000)) p group by 1, 2;
  end if;
  if (select b.duplicate from sluice.batches b where b.id = p_batch) = 0 then return; end if;
  return query
    select p.lane_id, p.reason, coalesce(max(p.parked_at), 'epoch')
      from sluice.stored_items i cross join lateral (select * from sluice.parked_jobs x where x.job_id = i.job_id offset 0) p
     where i.batch_id = p_batch and i.verdict = 'duplicate' and p.state = 'held' and p.dismissed_at is null group by 1, 2;
end $$;
