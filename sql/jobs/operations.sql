-- Keeps track of work that an API accepts now and finishes later. For example, a POST gets a 202 with {"taskUid": 7},
-- and the job then polls GET /tasks/7 until the task has ended. We say that the job *follows* the operation. Meanwhile,
-- each lease of the job is for a poll instead of a call, and the job neither expires nor counts as failing. This file
-- stores and reads `jobs.operation`; src/engine/decisions/operations decides what a response means.
--
-- The response to the last poll replaces the 202 in the attempt of the POST. So code that reads or erases a job's
-- response finds the final one in the usual place.

-- The first step of fn.settle, which stores the outcomes of a worker's requests. An outcome with `operation` begins an
-- operation, and one with `concludes` ends it. If an ended operation belongs to a pack, this returns the pack's other
-- jobs (null: none). One of them may be erased, and the final response must not bring its data back.
create function fn.settle_operations(p_worker uuid, p_outcomes fn.outcome[], p_now timestamptz) returns uuid[]
language plpgsql as $$
declare
  own fn.outcome[] := array(
    select o from unnest(p_outcomes) o
      join sluice.running_jobs r on r.job_id = any (array[o.job_id]) and r.epoch = o.epoch and r.worker_id = p_worker
     where o.operation is not null or o.concludes is not null
       for update of r);
  v_packs uuid[];
begin
  with job as materialized (
    select o.*, r.calls, r.failing_since, r.pack_id, j.operation as stored, j.retried_at, j.expires_at,
           o.concludes is not null and o.next in ('ready', 'scheduled') as repeats,
           -- An earlier call may have taken effect. That is settled if this call has repeated the same pack.
           r.outcome_unknown and j.sealed_pack is null as had_doubt
      from unnest(own) o
      join sluice.running_jobs r on r.job_id = any (array[o.job_id])
      join sluice.jobs j on j.id = any (array[o.job_id])),
  -- While a job polls, it has no `expires_at` and no `failing_since`. Both return if the operation fails and the job
  -- `repeats` its call. A job that had not failed before gets `failing_since` only if this failure counts as an
  -- attempt.
  clocks as (
    update sluice.running_jobs r
       set expires_at = case when x.repeats then x.expires_at end,
           failing_since = case when x.repeats and (x.charged = 'attempt' or x.stored ->> 'failingSince' is not null)
                                then fn.failing_before(x.stored, x.retried_at) end
      from job x where r.job_id = any (array[x.job_id])),
  operation as (
    update sluice.jobs j
       set operation = x.operation || jsonb_build_object(  -- null if the operation has ended
             'acceptedAt', p_now, 'failingSince', x.failing_since, 'hadDoubt', x.had_doubt)
      from job x where j.id = any (array[x.job_id])),
  attempt as (
    update sluice.attempts a
       set accepted_status = a.status, status = x.status, outcome = x.concludes, charged = x.charged, code = x.code,
           message = x.message, error = x.error, excerpt = x.excerpt, truncated = coalesce(x.truncated, false),
           sha256 = decode(x.sha256, 'hex'), content_type = x.content_type, headers = x.headers,
           pack_list = x.pack_list, is_erased = null
      from job x where x.concludes is not null and a.job_id = any (array[x.job_id]) and a.number = x.calls),
  accepting_body as (
    delete from sluice.answers b using job x
     where x.concludes is not null and b.job_id = any (array[x.job_id]) and b.number = x.calls)
  select array_agg(distinct x.pack_id) into v_packs from job x where x.concludes is not null and x.pack_id is not null;
  return nullif(array(
    select unnest(p.job_ids) from sluice.packs p where p.id = any (v_packs)
    except select o.job_id from unnest(own) o), '{}');
end $$;

-- Whether the job waits for its operation. It then counts as running if a newer job would take its place, or its batch
-- is cancelled. Volatile, so that it sees the job as it is after the caller's lock.
create function fn.is_following(p_job uuid) returns boolean language plpgsql as $$
begin
  if (select j.operation from sluice.jobs j where j.id = p_job) is null then return false; end if;
  return (select true from sluice.done_jobs d where d.job_id = p_job) is null
     and (select p.state from sluice.parked_jobs p where p.job_id = p_job) is distinct from 'held';
end $$;

-- The `Operation` that a claim gives to the worker (src/engine/model/jobs/job.ts).
create function fn.claimed_operation(j sluice.jobs, p_now timestamptz) returns jsonb language sql stable as $$
  select case when j.operation is not null then j.operation || jsonb_build_object(
    'ageMs', fn.age_ms(greatest((j.operation ->> 'acceptedAt')::timestamptz, j.retried_at), p_now),
    'failingAgeMs', fn.age_ms(fn.failing_before(j.operation, j.retried_at), p_now),
    'hasMoved', not fn.is_at_base(j), 'isOutdated', fn.is_outdated(j.operation, j.upstream, j.method)) end
$$;

-- The job's `failing_since` if its operation p fails: the time from before the operation, or else when the API accepted
-- the call. A person's later retry starts that time anew.
create function fn.failing_before(p jsonb, p_retried timestamptz) returns timestamptz language sql stable as $$
  select greatest(coalesce(p ->> 'failingSince', p ->> 'acceptedAt')::timestamptz, p_retried)
$$;

-- Whether any job of one account at an upstream waits for its operation. p_lane is one of the account's lanes. Such a
-- job is parked until its next poll, ready for it, or polling.
create function fn.has_open_operations(p_lane bigint) returns boolean language plpgsql stable as $$
declare
  -- Jobs that follow are among the oldest of their lane.
  k_max_read constant int := 5000;
  v_lanes bigint[] := (
    select fn.lanes_of_account(g.upstream, l.partition_key)
      from sluice.lanes l join sluice.lane_groups g on g.id = l.group_id join sluice.upstreams u on u.name = g.upstream
     where l.id = p_lane and u.definition -> 'rules' @> '[{"then": "follow"}]');
begin
  if v_lanes is null then return false; end if;
  return exists (
      select from unnest(v_lanes) l (id)
       where (select true
                from (select p.reason from sluice.parked_jobs p where p.lane_id = l.id
                       order by p.seq limit k_max_read) x
               where x.reason = 'following' limit 1)
          or (select fn.is_following(r.job_id) from sluice.ready_jobs r  -- the next ready poll or lookup
               where r.lane_id = l.id and r.question_rank is not null order by r.question_rank, r.seq limit 1))
      or exists (select from sluice.running_jobs r where r.lane_id = any (v_lanes) and r.step = 'poll');
end $$;
