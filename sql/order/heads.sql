-- Runs the jobs with the same ordering key (an "order" in names) one at a time. Suppose that jobs 1, 2 and 3 have the
-- key `customer-7`. Job 1 is the head. Jobs 2 and 3 are blocked, so they wait in `parked_jobs` with the state `ready`
-- and no due time. When job 1 has ended, job 2 is released, and becomes the head.
--
-- The row of a key guards its head and the positions of its jobs. Submissions and manual actions lock that row before
-- any job. A worker must not wait for them, so a job that ends only leaves a check to advance its key (checks.sql).
--
-- The entry is fn.advance_orders, which carries out the checks. fn.next_step and fn.next_head decide for one key. The
-- last part, from fn.is_calling on, is mostly about one exception: a user ends a job while its call still runs.

-- Releases the next job of each key. Returns the ids of the lanes that have got a job; null: no job was released. The
-- caller has locked the keys. If another row is locked, this does not wait, but leaves a new check.
-- Only for jobs with `supersede`: a waiting head is cancelled if a later job brings a newer value (supersede.sql).
create function fn.advance_orders(p_orders uuid[]) returns bigint[] language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  checks sluice.order_checks[];
  heads uuid[];
  earlier_heads uuid[];
  has_pack_caps boolean;
  outdated uuid[];
  lanes bigint[];
  job fn.waiting_job;
  due fn.waiting_job[];
  later fn.waiting_job[];
begin
  -- Take the checks of these keys.
  with checked as (
    delete from sluice.order_checks c where c.order_id = any (p_orders) returning c)
  select array_agg(x.c) into checks from checked x;

  -- Decide each key's next step, and store its new head. This is a separate statement, so that it sees the end of each
  -- job whose check was deleted.
  -- The key also keeps the highest positions that its checks report. If job 2 may have changed data at the API
  -- (`effect_position`), a retry of job 1 must not overwrite that (overtaken.sql). `deleted_position` says the same of
  -- a job whose rows are deleted.
  with of_checks as (
    select x.order_id, max(x.effect_position) as effect, max(x.deleted_position) as deleted
      from (select c.order_id, c.effect_position, c.deleted_position from unnest(checks) c
            union all
            select unnest(p_orders), null, null) x
     group by x.order_id),
  step as materialized (
    select k.id, k.head, b.effect, b.deleted, s.*,
           k.effect_position < b.effect or k.deleted_position < b.deleted as has_new_positions
      from of_checks b
     cross join lateral (select * from sluice.ordering_keys x where x.id = b.order_id offset 0) k
      left join lateral (
        select n.* from fn.next_step(
          k, b.effect, array(select r from sluice.bulk_retries r where r.until > v_now), v_now) n
         where (select u.is_in_use from fn.use_of(k) u) offset 0) s on true),
  postponed as (
    insert into sluice.order_checks (order_id, due_at)
    select s.id, s.check_at from step s where s.check_at is not null),
  advanced as (
    update sluice.ordering_keys k
       set head = coalesce(s.releases, k.head), effect_position = greatest(k.effect_position, s.effect),
           deleted_position = greatest(k.deleted_position, s.deleted)
      from step s where k.id = any (array[s.id]) and (s.releases is not null or s.has_new_positions))
  select array_agg(s.releases) filter (where s.releases is not null),
         array_agg(s.head) filter (where s.releases is not null),
         array_agg(s.supersedes) filter (where s.supersedes is not null),
         count((select j.pack_cap from sluice.jobs j where j.id = s.head)) filter (where s.releases is not null) > 0
    into heads, earlier_heads, outdated, has_pack_caps from step s;

  -- Make the new heads ready, or schedule them if they are not due yet.
  if heads is not null then
    -- Only for bulk calls: if the old head was limited to small ones (`pack_cap`) and has not succeeded, the new head
    -- inherits that limit.
    if has_pack_caps then perform fn.pass_on_pack_caps(earlier_heads, heads); end if;
    foreach job in array fn.take_parked(heads) loop
      -- `not_before` is the end of a backoff that the job has kept while it was blocked.
      job.eligible_at := greatest(v_now, (select o.not_before from fn.ordered_job(job.job_id) o),
                                  (select j.run_at from sluice.jobs j where j.id = job.job_id));
      if job.eligible_at > v_now then later := later || job; else due := due || job; end if;
    end loop;
    if later is not null then perform fn.park(later); end if;
    lanes := coalesce(fn.make_ready(due), '{}');
  end if;
  -- Cancel the superseded heads, and advance their keys again.
  if outdated is null then return lanes; end if;
  perform fn.supersede_jobs(outdated);
  return lanes || fn.advance_orders(fn.orders_of(outdated));
end $$;

-- Decides for one key which job to release or supersede, and when to check again. Locks the rows that this needs.
-- p_effect: the highest `effect_position` of the key's checks, which its row does not have yet.
-- p_retrying: the running requests that retry many failed jobs. They may put an earlier job back into this key.
create function fn.next_step(
  k sluice.ordering_keys, p_effect bigint, p_retrying sluice.bulk_retries[], p_now timestamptz,
  out releases uuid, out supersedes uuid, out check_at timestamptz
) language plpgsql as $$
declare
  -- How often to look again during a wait whose end may leave no check, because a worker or a bulk retry has died.
  k_poll constant interval := interval '1 second';
  v_job uuid := fn.next_head(k);
  head record;
  v_successor uuid;
begin
  if v_job is null then return; end if;
  k.effect_position := greatest(k.effect_position, p_effect);
  select o as job, (select j.supersede from sluice.jobs j where j.id = v_job) as may_be_superseded,
         (select p.state = 'ready' from sluice.parked_jobs p where p.job_id = v_job) as is_blocked
    into head from fn.ordered_job(v_job) o;
  if not (head.job).is_open then  -- the user has reported its result, but its call still runs
    check_at := p_now + k_poll;
    return;
  end if;
  if head.may_be_superseded then v_successor := fn.successor_of(head.job); end if;
  -- Only for jobs with `supersede`: a later job (v_successor) makes this one needless. But a running head stays. If its
  -- call does not end it, the worker's report of that call leaves a new check.
  if v_successor is not null and not fn.has_lease(v_job) then
    check_at := p_now;  -- tries again at once if a row is locked
    if not fn.try_lock_to_supersede(v_job, v_successor) then return; end if;
    check_at := nullif(greatest(fn.doubt_ends_at(v_job), p_now), p_now);  -- null, unless an old call may yet act
    -- A head is not superseded either while it polls for work that the API has accepted. Each poll leaves a check.
    if check_at is null and not fn.is_following(v_job) then
      supersedes := v_job;
      return;
    end if;
  end if;
  -- Only a blocked job needs a release.
  if head.is_blocked is not true then return; end if;
  if p_retrying <> '{}' and fn.awaits_retry(k, head.job, p_retrying) then
    check_at := p_now + k_poll;
  elsif fn.try_lock_to_open((select p.lane_id from sluice.parked_jobs p
                              where p.job_id = v_job and p.state = 'ready' for update skip locked)) then
    releases := v_job;
  else
    check_at := p_now;  -- the job or its lane is locked
  end if;
end $$;

create function fn.has_lease(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.running_jobs r where r.job_id = p_job);
end $$;

-- The job that is the head, or should become it. null: no job is open, that is, all have ended or were dismissed.
-- A head stays the head during its call, so that two calls of a key never overlap. That is also true if an earlier job
-- opens again, or if the user ends the head by reporting its result.
create function fn.next_head(k sluice.ordering_keys) returns uuid language plpgsql stable as $$
begin
  return coalesce(
    (select o.job_id from fn.ordered_job(k.head) o where o.is_open or o.called_by is not null and fn.is_calling(o)),
    (select o.job_id from sluice.ordered_jobs o where o.order_id = k.id and o.is_open order by o.position limit 1));
end $$;

-- A quick test for many keys. If a key is not in use, fn.next_head finds no job.
create function fn.use_of(k sluice.ordering_keys) returns table (is_in_use boolean) language sql stable as $$
  select coalesce(
    (select true from sluice.ordered_jobs o where o.order_id = k.id and o.is_open order by o.position limit 1),
    (select o.called_by is not null from fn.ordered_job(k.head) o), false)
$$;

-- Creates the missing keys, and locks all in one pass: `do update … where false` locks a row without writing it.
-- p_heads: the head of each key, if the key is new.
create function fn.lock_orders(p_orders uuid[], p_heads uuid[] default '{}') returns void language plpgsql as $$
begin
  if p_orders = '{}' then return; end if;
  perform fn.share_definitions();  -- comes before the keys in the lock order
  insert into sluice.ordering_keys (id, head)
  select distinct on (u.id) u.id, u.head from unnest(p_orders, p_heads) u (id, head) where u.id is not null
   order by u.id
      on conflict (id) do update set head = null where false;
end $$;

create function fn.orders_of(p_jobs uuid[]) returns uuid[] language plpgsql stable set sluice.plan = 'indexes' as $$
begin
  return array(select distinct o.order_id from sluice.ordered_jobs o where o.job_id = any (p_jobs));
end $$;

create function fn.ordered_job(p_job uuid) returns setof sluice.ordered_jobs language sql stable as $$
  select * from sluice.ordered_jobs o where o.job_id = p_job offset 0
$$;

-- A user can end a job during its call, by reporting its result. Returns whether that call may still be running.
create function fn.is_calling(o sluice.ordered_jobs) returns boolean language plpgsql stable as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  return o.call_ends_by > v_now
     and exists (select from sluice.workers w where w.id = o.called_by and w.lease_expires_at > v_now);
end $$;

-- Keeps the key of a running job blocked after the job has ended, until its worker reports the call or is gone.
create function fn.block_during_call(r sluice.running_jobs) returns void language plpgsql as $$
declare
  -- Added to the timeout, because a leased call can wait to be sent, and its outcome can wait to be stored.
  k_margin constant interval := interval '1 minute';
begin
  update sluice.ordered_jobs o
     set called_by = r.worker_id,
         call_ends_by = coalesce(r.booked_for, r.admitted_at) + k_margin + interval '1 millisecond' * (
           select coalesce(j.timeout_ms, (select (u.definition ->> 'timeout_ms')::int
                                            from sluice.upstreams u where u.name = j.upstream))
             from sluice.jobs j where j.id = r.job_id)
   where o.job_id = r.job_id;
end $$;

-- Ends that block: the worker has reported the calls of these jobs.
create function fn.unblock_after_calls(p_worker uuid, p_jobs uuid[]) returns void language plpgsql as $$
declare
  v_orders uuid[];
begin
  with freed as (
    update sluice.ordered_jobs o set called_by = null, call_ends_by = null
     where o.job_id = any (p_jobs) and o.called_by = p_worker returning o.order_id)
  select array_agg(f.order_id) into v_orders from freed f;
  perform fn.ask_for_checks(v_orders);
end $$;

-- The held jobs that block the ordering keys of these jobs.
create function fn.held_ahead(p_jobs uuid[]) returns setof sluice.parked_jobs language plpgsql stable as $$
begin
  return query
    select p.* from (select fn.next_head(k) as job_id from sluice.ordering_keys k
                      where k.id = any (array(select o.order_id from sluice.ordered_jobs o where o.job_id = any (p_jobs) and o.is_open))
                     offset 0) head
     cross join lateral (select * from sluice.parked_jobs x where x.job_id = head.job_id offset 0) p
     where p.state = 'held' and p.dismissed_at is null and p.job_id <> all (p_jobs);
end $$;
