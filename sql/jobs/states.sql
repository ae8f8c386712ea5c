-- Puts jobs into a state. Each state has a table: fn.make_ready inserts into `ready_jobs`, fn.end_jobs into
-- `done_jobs`, and fn.park into `parked_jobs`, which has the jobs that wait for a time, for a person or for an earlier
-- job. For example, a job whose call got a 500 leaves `running_jobs`, and is parked until its backoff ends. Only
-- fn.lease makes a job running. A rule for every job that enters a state belongs here; test/unit/architecture.test.ts
-- allows no way around.
--
-- The caller has created the jobs, or deleted the rows of their last state, in the same transaction. The caller also
-- calls fn.wake_lanes, so that workers notice the jobs, because it must lock all its lanes in one order. A null counter
-- means 0. The functions are strict, so the null that array_agg returns for no rows costs no call.

-- Returns the lanes that have gained a job; null: none. `question_rank` lets a job go before older ones if its next
-- request only asks the API about an earlier call (`asks_first`, questions.sql).
create function fn.make_ready(p_jobs fn.waiting_job[]) returns bigint[] language plpgsql strict as $$
declare
  lanes bigint[];
begin
  with ready as (
    insert into sluice.ready_jobs (lane_id, rank, seq, job_id, cost, expires_at, eligible_at, epoch, calls, attempts_used, throttles,
                                   first_sent_at, outcome_unknown, reconcile_failures, failing_since, yields_until,
                                   question_rank)
    select j.lane_id, j.rank, j.seq, j.job_id, j.cost, j.expires_at, j.eligible_at, coalesce(j.epoch, 0), coalesce(j.calls, 0),
           coalesce(j.attempts_used, 0), coalesce(j.throttles, 0), j.first_sent_at, j.outcome_unknown is true,
           coalesce(j.reconcile_failures, 0), j.failing_since, j.yields_until,
           case when j.first_sent_at is null then null  -- never sent, so it has nothing to ask
                when coalesce(j.asks_first, (select x.asks_first from sluice.jobs x where x.id = j.job_id))
                then j.rank end
      from unnest(p_jobs) j returning lane_id)
  select array_agg(l.lane_id) into lanes from (select distinct r.lane_id from ready r) l;
  return lanes;
end $$;

-- Stores jobs that no claim may take yet. A job is `scheduled` until its `eligible_at`, or without that time `held`
-- until a person decides. A job that is blocked behind another with its ordering key shows as `ready`.
create function fn.park(p_jobs fn.waiting_job[]) returns void language plpgsql strict as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_note bigint := (select fn.note_results(array_agg(j.job_id), v_now) from unnest(p_jobs) j where j.eligible_at is null);
begin
  -- Held jobs are reported in three places: in the feed of results that clients read (`v_note`, results.sql), to the
  -- callbacks of their batches (batch-ends.sql), and to the calling process.
  perform fn.note_change('jobs_held', array_agg(j.job_id)), fn.tell_held(array_agg(j.job_id))
     from unnest(p_jobs) j where j.eligible_at is null;
  insert into sluice.parked_jobs (job_id, lane_id, rank, seq, state, reason, cause, due_at, cost, expires_at, parked_at, epoch, calls,
                                  attempts_used, throttles, first_sent_at, outcome_unknown, reconcile_failures,
                                  note_id, failing_since, yields_until, tenant_upstream)
  select j.job_id, j.lane_id, j.rank, j.seq,
         case when j.is_blocked then 'ready' when j.eligible_at is null then 'held' else 'scheduled' end, j.reason, j.cause,
         case when j.is_blocked is not true then j.eligible_at end,
         j.cost, j.expires_at, v_now, coalesce(j.epoch, 0), coalesce(j.calls, 0), coalesce(j.attempts_used, 0),
         coalesce(j.throttles, 0), j.first_sent_at, j.outcome_unknown is true, coalesce(j.reconcile_failures, 0),
         v_note, j.failing_since, j.yields_until,
         case when j.is_blocked is not true and j.eligible_at is null then fn.tenant_upstream(j.job_id) end
    from unnest(p_jobs) j;
end $$;

create function fn.end_jobs(p_jobs fn.done_job[], p_now timestamptz) returns void language plpgsql strict
set sluice.plan = 'indexes generic' as $$
declare
  ended record;
begin
  select x.ids, fn.note_results(x.ids, p_now) as note_id,  -- for the result feed
         fn.note_change('jobs_ended', x.ids),  -- for the callbacks of batches
         exists (select from sluice.ordered_jobs o where o.job_id = any (x.ids)) as has_orders
    into ended from (select array_agg(j.job_id) as ids from unnest(p_jobs) j) x;
  insert into sluice.done_jobs (job_id, state, reason, evidence, status, ended_at, epoch, calls, attempts_used, throttles,
                                first_sent_at, outcome_unknown, message, cause, answer_missing, suspect, note_id,
                                tenant_upstream)
  select j.job_id, j.state, j.reason, j.evidence, j.status, p_now, j.epoch, j.calls, j.attempts_used, j.throttles,
         j.first_sent_at, j.outcome_unknown is true, j.message, j.cause, j.answer_missing, j.suspect, ended.note_id,
         case when j.state = 'failed' then fn.tenant_upstream(j.job_id) end
    from unnest(p_jobs) j;
  if ended.has_orders then perform fn.leave_order(ended.ids); end if;
end $$;

-- Gives ended jobs another result. They keep their time, status and counters. The rows stay, so that a retry that waits for
-- their locks still finds them.
create function fn.end_jobs_again(p_jobs fn.done_job[]) returns void language plpgsql strict as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_note bigint := (select fn.note_results(array_agg(j.job_id), v_now) from unnest(p_jobs) j);
begin
  update sluice.done_jobs d
     set state = j.state, reason = j.reason, evidence = j.evidence, outcome_unknown = j.outcome_unknown is true, message = j.message,
         cause = j.cause, answer_missing = j.answer_missing, suspect = j.suspect, ended_again_at = v_now, note_id = v_note,
         tenant_upstream = case when j.state = 'failed' then fn.tenant_upstream(j.job_id) end
    from unnest(p_jobs) j where d.job_id = any (array[j.job_id]);
  perform fn.leave_order(array(select j.job_id from unnest(p_jobs) j));
end $$;

-- A number for the job's tenant and upstream, by which the overview finds their failed and held jobs.
create function fn.tenant_upstream(p_job uuid) returns bigint language plpgsql stable
set sluice.plan = 'indexes generic' as $$
begin
  return (select hashtextextended(j.tenant, hashtextextended(j.upstream, 0)) from sluice.jobs j where j.id = p_job);
end $$;

-- These jobs no longer block their ordering keys. A row in `order_checks` will release the next job of each key
-- (sql/order/checks.sql). A key without further jobs needs no check, if its lock shows that no submission adds one.
-- The caller has locked the rows of their states, and has written their attempts.
create function fn.leave_order(p_jobs uuid[]) returns void language plpgsql strict
set sluice.plan = 'lookups generic' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  ended record;
begin
  -- `effect` is the last of these jobs that may have taken effect. An earlier job of its key must not be sent again,
  -- because it would arrive out of order (sql/order/overtaken.sql).
  with closed as (
    update sluice.ordered_jobs o set is_open = false where o.job_id = any (p_jobs) returning o.*)
  select array_agg(x.order_id) as orders, array_agg(x.effect) as effects,
         array_agg((select true from sluice.ordering_keys k where k.id = x.order_id for update skip locked)) as locks
    into ended
    from (select c.order_id, max(c.position) filter (
                   where (select d.state from sluice.done_jobs d where d.job_id = c.job_id) = 'succeeded'
                      or fn.has_call_in_order(c.job_id, c.order_id)) as effect
            from closed c group by c.order_id) x;
  -- A separate statement, so that it sees the jobs that were committed before the lock.
  with key as materialized (
    select u.*, u.is_locked is true and (select true from sluice.ordered_jobs o where o.order_id = u.id and o.is_open
                                          order by o.position desc limit 1) is null as is_idle
      from unnest(ended.orders, ended.effects, ended.locks) u (id, effect, is_locked)),
  idle as (
    update sluice.ordering_keys k set effect_position = x.effect
      from key x where k.id = any (array[x.id]) and x.is_idle and k.effect_position < x.effect)
  insert into sluice.order_checks (order_id, id, effect_position, due_at)
  select x.id, fn.ascending_id(), x.effect, v_now from key x where not x.is_idle;
end $$;

-- An id that begins with the time. While another session keeps a snapshot open, vacuum cannot remove the deleted rows
-- of `order_checks`, and each search for a key reads them all. With random ids, it would fetch a block for nearly each.
create function fn.ascending_id() returns uuid language sql volatile as $$
  select encode(timestamptz_send(clock_timestamp()) || substr(uuid_send(gen_random_uuid()), 9), 'hex')::uuid
$$;
