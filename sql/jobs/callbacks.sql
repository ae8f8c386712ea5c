-- The callbacks of batches (src/features/submit/callbacks.ts). A batch without a callback has no row here, and costs nothing.

-- p_job: a job that was unfinished at the last check; null: there was no check. An open stream has not ended, even if all its jobs have.
create function fn.may_have_ended(b sluice.batches, p_job uuid) returns boolean language plpgsql stable as $$
begin
  return b.cancelled_at is not null
      or ((select true from sluice.jobs j where j.id = p_job) is null or (select true from sluice.done_jobs d where d.job_id = p_job) is not null)
         and (select true from sluice.batch_streams s where s.batch_id = b.id) is null;
end $$;

-- The callbacks `ended` of batches that may have ended.
create function fn.find_callbacks(p_max int)
returns table ("batchId" uuid, tenant text, "correlationId" text, upstream text, path text, cancelled boolean)
language plpgsql stable
set enable_hashjoin = off set enable_mergejoin = off set jit = off as $$
begin
  return query
    select c.batch_id, b.tenant, b.correlation_id, c.upstream, c.path, b.cancelled_at is not null
      from sluice.batch_callbacks c join sluice.batches b on b.id = c.batch_id
     where fn.may_have_ended(b, c.waits_for)
     -- Tenants take turns.
     order by row_number() over (partition by b.tenant order by c.batch_id) limit p_max;
end $$;

-- Takes the batches that are next to be checked for `needs_action`, and sets their next check, so that workers share them. It writes
-- nothing while no lane is stopped, no grant is refused and no job is held. The work of a check grows with the items, so a large batch
-- is checked less often, and a round stops after about p_max_items.
create function fn.take_action_checks(p_max int, p_max_items int)
returns table ("batchId" uuid, tenant text, "correlationId" text, upstream text, path text, cancelled boolean, "mayHaveEnded" boolean,
               sent int, reported jsonb)
language plpgsql set enable_hashjoin = off set enable_mergejoin = off set enable_seqscan = off set jit = off as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_has_waits boolean;
begin
  if not exists (select from sluice.action_callbacks) then return; end if;
  v_has_waits := exists (select from sluice.stops s where s.state <> 'resumed')
              or exists (select from sluice.tokens t where t.error is not null and t.refused_at is not null)
              or exists (select from sluice.parked_jobs p where p.state = 'held');
  return query
    with due as (
      -- Tenants take turns.
      select c.batch_id, b.total, row_number() over (partition by b.tenant order by c.check_at, c.batch_id) as turn
        from sluice.action_callbacks c join sluice.batches b on b.id = c.batch_id
       where c.check_at <= v_now and (v_has_waits or fn.may_have_ended(b, c.waits_for))
         and (c.last_key is null or fn.is_next_callback_due(b.tenant, c.last_key, v_now))
       order by turn, c.check_at limit p_max),
    taken as (
      select c.batch_id from (select d.batch_id, sum(d.total) over (order by d.turn, d.batch_id) - d.total as items_before from due d) d
        join sluice.action_callbacks c on c.batch_id = d.batch_id
       where d.items_before < p_max_items and c.check_at <= v_now for no key update of c skip locked)
    update sluice.action_callbacks c set check_at = v_now + least(30, 1 + b.total / 2000) * interval '1 second'
      from taken join sluice.batches b on b.id = taken.batch_id where c.batch_id = taken.batch_id
    returning c.batch_id, b.tenant::text, b.correlation_id, c.upstream::text, c.path, b.cancelled_at is not null,
              fn.may_have_ended(b, c.waits_for), c.sent, c.reported;
end $$;

-- The minute between two callbacks counts from the end of the first one's job. So they do not pile up while the receiver is down.
create function fn.is_next_callback_due(p_tenant text, p_last_key text, p_now timestamptz) returns boolean language plpgsql stable as $$
begin
  return not exists (
    select from sluice.idempotency_keys k join sluice.jobs j on j.id = k.job_id left join sluice.done_jobs d on d.job_id = j.id
     where k.tenant = p_tenant collate "C" and k.key = p_last_key collate "C" and coalesce(d.ended_at > p_now - interval '1 minute', true));
end $$;

-- Every lane in which jobs of a batch wait for a person; a lane can occur twice. The fields match `Wait`. fn.obstacles names only a
-- few accounts, so this reads its findings before they are gathered. All these lanes belong to the tenant of the batch.
create function fn.batch_waits(p_batch uuid)
returns table (cause text, upstream text, account text, reason text, status int, message text, "sinceMs" bigint) language plpgsql stable
set plan_cache_mode = force_generic_plan set enable_hashjoin = off set enable_mergejoin = off set enable_seqscan = off set jit = off as $$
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
end $$;

-- The lanes with a refused token in which jobs of a batch wait. Such a lane has no stop until a job is due. This reads the lanes of
-- the first 20,000 jobs; other lanes are reported when they have a stop.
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

-- For each lane and reason, when the last job of a batch was held. Jobs of its duplicates count, and dismissed jobs do not.
create function fn.held_in_lanes(p_batch uuid) returns table (lane_id bigint, reason text, since timestamptz) language plpgsql stable as $$
declare
  ends record;
begin
  if not exists (select from sluice.parked_jobs p where p.state = 'held') then return; end if;
  select * into ends from fn.ends_of_batch(p_batch);
  -- Stops at the first job of the batch in each group, so a million held jobs do not need a million look-ups.
  return query
    select held.lane_id, held.reason, newest.at
      from (select p.lane_id, p.reason, array_agg(p.job_id order by p.parked_at desc nulls last, p.job_id) as ids,
                   array_agg(coalesce(p.parked_at, 'epoch') order by p.parked_at desc nulls last, p.job_id) as times
              from sluice.parked_jobs p
             where p.state = 'held' and p.dismissed_at is null and p.job_id between ends.first_id and ends.last_id group by 1, 2) held
     cross join lateral (select x.at from unnest(held.ids, held.times) x (id, at)
                          where (select j.batch_id from sluice.jobs j where j.id = x.id) = p_batch limit 1) newest;
  if (select b.duplicate from sluice.batches b where b.id = p_batch) = 0 then return; end if;
  return query
    select p.lane_id, p.reason, coalesce(max(p.parked_at), 'epoch')
      from sluice.stored_items i cross join lateral (select * from sluice.parked_jobs x where x.job_id = i.job_id offset 0) p
     where i.batch_id = p_batch and i.verdict = 'duplicate' and p.state = 'held' and p.dismissed_at is null group by 1, 2;
end $$;
