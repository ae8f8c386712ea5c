-- The newest value wins. If "price = 5" still waits when "price = 6" arrives with the same ordering key, and both jobs
-- have `supersede`, only 6 is sent. The older job is cancelled, and the newer one is its successor. fn.supersede_jobs
-- does this, and the functions after fn.inherit find out for which jobs it may. `order_id` stands for an ordering key.
--
-- Usually the submission does this (sql/actions/join-orders.sql). But the API may still be working on the older job,
-- which is then the key's head. The newer job is blocked behind it, and heads.sql cancels the head later. The caller
-- has locked the keys. Workers call these functions too and must not wait, so the functions skip jobs that others have
-- locked.

-- Cancels each of these jobs in favour of the next job of its key, if it is waiting and the API is not working on it.
-- The job is stored as dismissed and replaced, so it is no failure and cannot be retried.
create function fn.supersede_jobs(p_jobs uuid[]) returns void language plpgsql strict as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  locked uuid[] := array(select u.id from unnest(p_jobs) u (id) where fn.try_lock_waiting(u.id));
  taken fn.waiting_job[];
  link record;
  oldest fn.waiting_job;
  superseded uuid[];
  successors uuid[];
begin
  -- The successor inherits the older job's backoff. An upstream's retry budget can make that very long, but the new
  -- value may be a correction. So the wait is cut to the longest usual backoff.
  update sluice.parked_jobs p set due_at = fn.due_without_budget(p, '15 minutes')
   where p.job_id = any (locked) and (p.budget_id is null) is false;  -- it waits under a retry budget
  -- A separate statement, so that it sees the last call of each locked job.
  taken := fn.take_waiting(array(
    select u.id from unnest(locked) u (id)
     where (fn.doubt_ends_at(u.id) > v_now) is not true and not fn.is_following(u.id)));
  if taken = '{}' then return; end if;
  -- One batch can have a run of values for one key, such as 5, 6 and 7. Then 7 inherits directly from 5.
  for link in
    select t as job, o.not_before, n.job_id as successor,
           lead(t.job_id) over (order by o.order_id, o.position) as next_taken
      from unnest(taken) t cross join lateral fn.ordered_job(t.job_id) o
     cross join lateral (select x.job_id from sluice.ordered_jobs x
                          where x.order_id = o.order_id and x.position > o.position and x.is_open
                          order by x.position limit 1) n
     order by o.order_id, o.position
  loop
    if oldest.job_id is null then  -- a run begins
      oldest := link.job;
      -- A backoff is inherited, but a `run_at` is not.
      select coalesce(nullif(oldest.eligible_at, j.run_at), nullif(link.not_before, j.run_at)) into oldest.eligible_at
        from sluice.jobs j where j.id = oldest.job_id;
    end if;
    superseded := superseded || (link.job).job_id;
    successors := successors || link.successor;
    continue when link.successor = link.next_taken;  -- the run goes on: the successor is superseded too
    perform fn.inherit(link.successor, oldest);
    oldest := null;
  end loop;
  perform fn.end_jobs(taken, 'cancelled', 'superseded', v_now);
  update sluice.done_jobs d set dismissed_at = v_now, replaced_by = u.successor
    from unnest(superseded, successors) u (job_id, successor) where d.job_id = any (array[u.job_id]);
  -- Bookkeeping: fn.ends_of_batch needs the lowest `seq` (number of arrival) of a batch, which is usually that of item
  -- 0. Another item may just have inherited a lower one, so the batch records it.
  update sluice.batches b set inherited_seq = least(b.inherited_seq, s.seq)
    from (select j.batch_id, min(j.seq) as seq from unnest(successors) u (id)
           cross join lateral (select * from sluice.jobs x where x.id = u.id offset 0) j
           where j.item_index <> 0 group by j.batch_id) s
   where b.id = any (array[s.batch_id]);
end $$;

-- Gives a blocked job the queue position, backoff and spent attempts of the job that it supersedes, but leaves it one
-- attempt. It also inherits when the API first refused the older job (records.sql). A refusal of the whole account
-- (`stop`, such as a 401) is not inherited, because new credentials or a new body may cure it.
create function fn.inherit(p_job uuid, p_from fn.waiting_job) returns void language plpgsql as $$
declare
  v_max_attempts int;
  is_for_later boolean;
  v_refusals jsonb;
begin
  update sluice.jobs j set seq = p_from.seq where j.id = p_job
  returning coalesce(j.max_attempts, (select u.max_attempts from sluice.upstreams u where u.name = j.upstream)),
            j.run_at > fn.at_us(fn.clock_us())
       into v_max_attempts, is_for_later;
  update sluice.parked_jobs p
     set seq = p_from.seq, throttles = p_from.throttles,
         attempts_used = least(p_from.attempts_used, v_max_attempts - 1),
         failing_since = case when is_for_later then null else p_from.failing_since end
   where p.job_id = p_job;
  if p_from.throttles > 0 or p_from.failing_since is not null then
    v_refusals := nullif(fn.record_refusals(p_from.job_id, p_from.calls) - 'stop', '{}');
  end if;
  if p_from.eligible_at is not null or v_refusals is not null then
    update sluice.ordered_jobs o
       set not_before = coalesce(p_from.eligible_at, o.not_before), refusals = v_refusals
     where o.job_id = p_job;
  end if;
end $$;

create function fn.can_supersede(newer sluice.jobs, older sluice.jobs) returns boolean language sql immutable as $$
  select newer.supersede and older.supersede
     and (older.queue, older.method, older.path) = (newer.queue, newer.method, newer.path)
     and coalesce(older.headers, '{}')::jsonb = coalesce(newer.headers, '{}')::jsonb
$$;

-- The jobs directly before these new ones that they can supersede, in whatever state; null: none.
create function fn.outdated_by(p_jobs uuid[]) returns uuid[] language plpgsql stable as $$
begin
  return (
    select array_agg((older.job).id) from unnest(p_jobs) u (id)
     cross join lateral (select x from sluice.jobs x where x.id = u.id and x.supersede offset 0) newer (job)
     cross join lateral fn.ordered_job(u.id) o
     cross join lateral (select x.job_id from sluice.ordered_jobs x
                          where x.order_id = o.order_id and x.position < o.position
                          order by x.position desc, x.is_open desc limit 1) previous
     cross join lateral (select x from sluice.jobs x where x.id = previous.job_id offset 0) older (job)
     where o.is_open and fn.can_supersede(newer.job, older.job));
end $$;

-- The job that was accepted after this one, in whatever state.
create function fn.follower(o sluice.ordered_jobs) returns setof sluice.ordered_jobs language sql stable as $$
  select * from sluice.ordered_jobs x where x.order_id = o.order_id and x.position > o.position
   order by x.position limit 1
$$;

-- The blocked job that can supersede this head; null: none. A job that a person has retried gets at least one call.
create function fn.successor_of(o sluice.ordered_jobs) returns uuid language plpgsql stable as $$
declare
  older sluice.jobs;
begin
  select * into older from sluice.jobs j where j.id = o.job_id and j.supersede;
  if not found then return null; end if;
  return (
    select next.job_id
      from (select * from sluice.ordered_jobs x where x.order_id = o.order_id and x.is_open and x.position > o.position
             order by x.position limit 1) next
     cross join fn.follower(o) f
     where (select fn.can_supersede(j, older) from sluice.jobs j where j.id = next.job_id)
       and (select p.state from sluice.parked_jobs p where p.job_id = next.job_id) = 'ready'  -- blocked
       and (f.position = next.position  -- it follows directly, or the direct follower was superseded
            or (select d.reason from sluice.done_jobs d where d.job_id = f.job_id) = 'superseded')
       and (older.retried_at is null
            or exists (select from sluice.attempts a where a.job_id = o.job_id and a.started_at > older.retried_at)));
end $$;

-- Suppose that "price = 5" has timed out. The API may still apply it, even after "price = 6". This returns until when
-- the older job is therefore not superseded, but repeated with its idempotency key, which shows whether the API has
-- finished. However many calls time out, the newer value waits for at most ten minutes.
-- null: there is no wait, because the job has no such call, or the upstream takes no idempotency keys.
create function fn.doubt_ends_at(p_job uuid) returns timestamptz language plpgsql stable as $$
declare
  calls record := fn.unanswered_calls(p_job);
begin
  if calls.last_at is null then return null; end if;
  return (
    -- Ten minutes after the last timeout. With timeouts at 12:00 and 12:08, and a newer value from 12:03, the wait ends
    -- at 12:13 instead of 12:18.
    select least(calls.last_at, greatest(calls.first_at, newer.created_at)) + interval '10 minutes'
      from fn.ordered_job(p_job) o
     cross join lateral fn.follower(o) f
      join sluice.jobs newer on newer.id = any (array[f.job_id])
     where (select u.definition ->> 'idempotency_header' from sluice.upstreams u
             where u.name = newer.upstream) is not null);
end $$;

-- Locks what fn.supersede_jobs changes of a head and its successor. false: another transaction has a row.
create function fn.try_lock_to_supersede(p_head uuid, p_successor uuid) returns boolean language plpgsql as $$
declare
  newer record;
begin
  if not (fn.try_lock_waiting(p_head) and fn.try_lock_waiting(p_successor)) then return false; end if;
  select j.batch_id, j.item_index into newer from sluice.jobs j where j.id = p_successor for no key update skip locked;
  if found and newer.item_index <> 0 then  -- then its batch gets an `inherited_seq`
    perform from sluice.batches b where b.id = newer.batch_id for no key update skip locked;
  end if;
  return found;
end $$;

-- These jobs wait again after a call, during which a newer value may have arrived. So this asks for a check of their
-- keys (checks.sql), which can supersede them.
create function fn.check_returned(p_jobs uuid[]) returns void language plpgsql as $$
begin
  perform fn.ask_for_checks(array_agg(o.order_id))
     from unnest(p_jobs) u (id) cross join lateral fn.ordered_job(u.id) o
    where (select j.supersede from sluice.jobs j where j.id = o.job_id);
end $$;
