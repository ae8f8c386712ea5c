-- Applies an upstream's corrected rules to stored responses, without a new call. For example, a new rule says that a
-- 200 with `"ok": false` is a failure, so some succeeded jobs become failed. A job can also become held, if its outcome
-- is unknown.
--
-- src/features/failures/judge-jobs.ts reads fn.last_responses, and computes each job's new state. It then calls
-- fn.lock_judged and fn.store_judged. The functions follow in that order, each after its helpers.

-- The jobs of a batch's items with an index from p_from to below p_below, each job only once. Usually an item has
-- created its job (`accepted`). A `duplicate` item repeats the key of an existing job. It counts only if that job
-- belongs to another batch, and no earlier item of this batch points to it.
create function fn.jobs_of_items(p_batch uuid, p_from int, p_below int) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return array(
    select i.job_id from sluice.batch_items i
     where i.batch_id = p_batch and i.index >= p_from and i.index < p_below
       and (i.verdict = 'accepted'
            or i.verdict = 'duplicate' and (select j.batch_id from sluice.jobs j where j.id = i.job_id) <> p_batch
               and (select min(o.index) from sluice.stored_items o
                     where o.job_id = i.job_id and o.verdict = 'duplicate' and o.batch_id = p_batch) = i.index));
end $$;

-- The jobs that new rules may change: a response has decided their state, and no person has overruled or dismissed it.
-- The function is plain SQL, so that PostgreSQL can inline it.
create function fn.judged_by_response()
returns table (job_id uuid, state text, epoch int, calls int, missing text, suspect jsonb) language sql stable as $$
  select d.job_id, d.state, d.epoch, d.calls, d.answer_missing, d.suspect from sluice.done_jobs d
   where d.state in ('succeeded', 'failed') and d.status is not null and coalesce(d.evidence, 'response') = 'response'
     and d.dismissed_at is null
  union all
  select p.job_id, p.state, p.epoch, p.calls, null, null from sluice.parked_jobs p
   where p.state = 'held' and p.reason = 'outcome_unknown' and p.dismissed_at is null
$$;

-- The last response of each of these jobs, with what the rules need of its request. `StoredResponse` (judge-answer.ts)
-- describes the columns. `packed` is the compressed body, or null if it has more than p_max_bytes.
create function fn.last_responses(p_tenant text, p_jobs uuid[], p_max_bytes int)
returns table ("jobId" uuid, upstream text, method text, "keySource" text, "idempotencyKey" text, state text, epoch int, calls int,
               missing text, suspect jsonb, status smallint, headers json, "contentType" text, excerpt text, truncated boolean,
               sha256 text, error text, "isPacked" boolean, packed bytea, accept text, "sentType" text,
               "inPack" json, "isUnsafeCall" boolean)
language plpgsql stable set sluice.plan = 'lookups' as $$
#variable_conflict use_column
begin
  return query
    select j.id, j.upstream, j.method, j.key_source, j.idempotency_key, s.state,
           s.epoch, s.calls, s.missing, s.suspect, a.status, coalesce(a.headers, '{}')::json, a.content_type, a.excerpt, a.truncated,
           encode(a.sha256, 'hex'), a.error, b.job_id is not null, case when octet_length(b.body) <= p_max_bytes then b.body end,
           j.headers::json ->> 'accept',
           case when j.body is null then null
                when j.body_is_text or j.body_is_base64 then coalesce(j.headers::json ->> 'content-type', '')
                else coalesce(j.headers::json ->> 'content-type', 'application/json') end,
           case when a.pack_id is not null
                then json_build_object('path', j.path, 'list', a.pack_list, 'size', a.pack_size) end,
           fn.is_unsafe_call(j)
      from unnest(p_jobs) asked (id)
     cross join lateral (select * from fn.judged_by_response() x where x.job_id = asked.id offset 0) s
     cross join lateral (select * from sluice.jobs x where x.id = asked.id and x.tenant = p_tenant offset 0) j
     cross join lateral (select * from sluice.attempts x where x.job_id = asked.id and x.number = s.calls offset 0) a
      left join lateral (select * from sluice.answers x where x.job_id = asked.id and x.number = s.calls offset 0) b on true
     -- `accepted_status`: the API has accepted the job to finish it later, so the stored response is that of a poll.
     where a.status is not null and a.is_erased is null and a.accepted_status is null
       -- Also skip two kinds of response that the rules cannot judge alone: the API has only begun the work
       -- (`accepted`), or the job went alone to a bulk endpoint, whose list of results refused it (the other codes).
       and (a.code in ('accepted', 'listed') or a.code = 'not_applied' and a.pack_id is null) is not true;
end $$;

-- A new verdict can turn an ended job into a held one, which a person may send again. This returns the jobs for which
-- that is impossible: their batch or queue is deleted, or another job has taken their idempotency key.
create function fn.jobs_beyond_hold(p_jobs uuid[]) returns setof uuid language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return query
    select j.id
      from sluice.jobs j
     where j.id = any (p_jobs)
       and ((select true from sluice.batches b where b.id = j.batch_id) is null
            or (select true from sluice.queues q where q.name = j.queue collate "C") is null
            or (select k.job_id from sluice.idempotency_keys k
                 where k.tenant = j.tenant and k.key = j.idempotency_key) <> j.id);
end $$;

-- Locks the jobs of these verdicts, and returns those that have not changed since they were read. A job can be held only while its
-- batch exists. p_verdicts: a list of `Verdict` (judge-answer.ts).
create function fn.lock_judged(p_verdicts jsonb) returns table (id uuid, queue text, upstream text, "partitionKey" text)
language plpgsql set sluice.plan = 'lookups' as $$
#variable_conflict use_column
declare
  v_jobs uuid[] := array(select (x ->> 'jobId')::uuid from jsonb_array_elements(p_verdicts) x);
  locked uuid[];
begin
  perform fn.lock_orders(fn.orders_of(v_jobs));
  locked := array(select d.job_id from sluice.done_jobs d where d.job_id = any (v_jobs) order by d.job_id for update);
  locked := locked || array(select p.job_id from sluice.parked_jobs p where p.job_id = any (v_jobs) order by p.job_id for update);
  return query
    select j.id, j.queue, j.upstream, j.partition_key
      from jsonb_to_recordset(p_verdicts) v ("jobId" uuid, "from" text, "to" text, epoch int)
     cross join lateral (select * from fn.judged_by_response() x where x.job_id = v."jobId" offset 0) s
     cross join lateral (select * from sluice.jobs x where x.id = v."jobId" offset 0) j
     where j.id = any (locked) and s.state = v."from" and s.epoch = v.epoch
       and (select a.is_erased from sluice.attempts a where a.job_id = j.id and a.number = s.calls) is null
       and (v."to" <> 'held' or (select true from sluice.batches b where b.id = j.batch_id));
end $$;

-- Moves the locked jobs to their new states, and records in their last attempts what the responses mean now. A job that
-- changes between succeeded and failed keeps the time of its end.
-- p_verdicts: as above, with the "laneId" of each job that is held.
create function fn.store_judged(p_verdicts jsonb) returns void language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  ended_again fn.done_job[];  -- had ended, and end anew
  held fn.waiting_job[];      -- had ended, and are now held
  ended fn.done_job[];        -- were held, and now succeed
  lanes_to_wake bigint[];
  succeeded uuid[];
  failed uuid[];
begin
  with v as materialized (
    select * from jsonb_to_recordset(p_verdicts) x ("jobId" uuid, "from" text, "to" text, calls int, status smallint, rule smallint,
                                                    message text, suspect jsonb, missing text, "laneId" bigint,
                                                    code text)),
  -- Record the new meaning of each response.
  attempt as (
    update sluice.attempts a
       set rule = v.rule, code = v.code, message = v.message, error = case when v."from" = 'succeeded' then a.error end,
           outcome = case v."to" when 'succeeded' then 'success' when 'failed' then 'rejected' else 'unknown' end
      from v where a.job_id = any (array[v."jobId"]) and a.number = v.calls),
  -- An ended job that becomes held leaves `done_jobs`, and gets a lane again.
  reopened as (
    delete from sluice.done_jobs d using v where d.job_id = any (array[v."jobId"]) and v."to" = 'held'
    returning d.job_id, d.epoch, d.calls, d.attempts_used, d.throttles, d.first_sent_at, v.status, v.message, v."laneId"),
  moved as (
    update sluice.jobs j set lane_id = d."laneId" from reopened d where j.id = any (array[d.job_id])
    returning j.lane_id, j.rank, j.seq, j.cost, d.*),
  -- A held job that now succeeds leaves `parked_jobs`.
  confirmed as (
    delete from sluice.parked_jobs p using v where p.job_id = any (array[v."jobId"]) and v."from" = 'held'
    returning p.job_id, p.lane_id, p.epoch, p.calls, p.attempts_used, p.throttles, p.first_sent_at, v.status, v.suspect, v.missing)
  -- Build the six arrays, in the order of their declarations.
  select array(select fn.new_done_job(job_id => v."jobId", state => v."to", evidence => 'response', message => v.message,
                   suspect => v.suspect, answer_missing => v.missing, reason => case when v."to" = 'failed' then 'rejected_by_upstream' end,
                   cause => case when v."to" = 'failed' then fn.cause(v."jobId", 'rejected_by_upstream', v.status, v.message) end)
                 from v where 'held' not in (v."from", v."to")),
         array(select fn.new_waiting_job(job_id => p.job_id, lane_id => p.lane_id, rank => p.rank, seq => p.seq, cost => p.cost,
                   epoch => p.epoch, calls => p.calls, attempts_used => p.attempts_used, throttles => p.throttles,
                   first_sent_at => p.first_sent_at, outcome_unknown => true, reason => 'outcome_unknown',
                   cause => fn.cause(p.job_id, 'outcome_unknown', p.status, p.message))
                 from moved p),
         array(select fn.new_done_job(job_id => c.job_id, state => 'succeeded', evidence => 'response', status => c.status,
                   epoch => c.epoch, calls => c.calls, attempts_used => c.attempts_used, throttles => c.throttles,
                   first_sent_at => c.first_sent_at, suspect => c.suspect, answer_missing => c.missing)
                 from confirmed c),
         array(select distinct c.lane_id from confirmed c),
         array(select v."jobId" from v where v."to" = 'succeeded' and v."from" <> 'succeeded'),
         array(select v."jobId" from v where v."to" = 'failed')
    into ended_again, held, ended, lanes_to_wake, succeeded, failed;
  perform fn.end_jobs_again(ended_again), fn.park(held), fn.end_jobs(ended, v_now);
  -- Only for jobs with an ordering key: a held job blocks the later jobs of its key again. The key also records which
  -- of its jobs was the last to take effect. That job may just have become failed or held, so correct the record.
  perform fn.return_to_order(array(select h.job_id from unnest(held) h));
  perform fn.lower_effect_positions(fn.orders_of(failed || array(select h.job_id from unnest(held) h)));
  if lanes_to_wake <> '{}' then perform fn.wake_lanes(lanes_to_wake); end if;
  perform fn.tell_ended('succeeded', null, succeeded);
  perform fn.tell_ended('failed', 'rejected_by_upstream', failed);
end $$;
