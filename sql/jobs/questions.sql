-- Stores and reads the GETs with which a job asks the API about its earlier call. These questions are of two kinds:
--
-- - A lookup: POST /orders has timed out, so the job asks GET /orders?reference=A17 whether the order exists.
-- - A poll: the POST has got a 202, so the job asks GET /tasks/7 whether the operation has ended.
--
-- fn.record_questions stores each response as a row of `reconciliations`, with a `verdict` such as `applied`, `absent`
-- or `unclear`. The other functions read the facts for a lookup, and the responses for reports. A job's `epoch` grows
-- with each lease, so it orders the job's calls and questions.

-- A step of fn.settle, which stores a worker's outcomes. It stores the responses to questions, and `jobs.asks_first`,
-- which says that the job sends a question next instead of its call.
-- Only for a pack: its jobs share one poll. The leader sends it; the others have `rides` set.
create function fn.record_questions(p_ended fn.ended[], p_outcomes fn.outcome[]) returns void language plpgsql as $$
begin
  insert into sluice.reconciliations (
    job_id, epoch, started_at, sent_at, at, status, verdict, error, cost, excerpt, truncated, sha256, headers)
  -- A poll that ends its operation (`concludes`) stores its response in the call's attempt instead (operations.sql).
  select e.job_id, e.epoch, e.admitted_at,
         case when e.rides is null then e.sent_at end,  -- only a pack's leader has sent something
         e.ended_at, o.status, o.verdict, case when o.concludes is null then o.error end,
         1 as cost,  -- in the rate limits
         answer.*
    from unnest(p_outcomes) o
    join unnest(p_ended) e on (e.job_id, e.epoch) = (o.job_id, o.epoch)
    left join lateral (
      select o.excerpt, o.truncated, decode(o.sha256, 'hex'), o.headers
       where o.has_answer and o.concludes is null) answer on true
   where o.verdict is not null  -- only questions have one
     and (e.rides and o.reason = 'following') is not true;  -- only a pack's leader stores "still working"
  update sluice.jobs x set asks_first = o.asks_first
    from unnest(p_outcomes) o
    join unnest(p_ended) e on (e.job_id, e.epoch) = (o.job_id, o.epoch)
   where o.asks_first is not null and x.id = any (array[o.job_id]);  -- null: unchanged
  -- An error that may have come from a gateway has the code `unconfirmed` until a lookup has checked it. If that lookup
  -- was unclear and no further one is due, the code is removed, so the call counts as an ordinary error.
  update sluice.attempts a set code = null
    from unnest(p_outcomes) o
    join unnest(p_ended) e on (e.job_id, e.epoch) = (o.job_id, o.epoch)
   where o.verdict = 'unclear' and not o.asks_first and a.job_id = any (array[o.job_id]) and a.code = 'unconfirmed';
  -- `answers` has long response bodies. If a lookup has found a record, delete the body that an earlier lookup has
  -- stored.
  delete from sluice.answers b
   using unnest(p_outcomes) o
    join unnest(p_ended) e on (e.job_id, e.epoch) = (o.job_id, o.epoch)
   where o.verdict in ('applied', 'failed') and b.job_id = any (array[o.job_id]) and b.number = fn.number_of_question();
end $$;

-- The call that a lookup asks about, as `LastCall` (src/engine/model/jobs/job.ts), which explains the fields; null:
-- none. A corrected job that `replaces` another and has made no call yet asks about the call of the replaced job.
-- p_decided: when a person last decided to send the job again.
create function fn.last_call(p_job uuid, p_decided timestamptz, p_now timestamptz) returns json
language plpgsql stable as $$
begin
  return (
    select json_build_object(
             'ageMs', fn.age_ms(greatest(last.ended_at, a.late_at), p_now),
             'isRetried', greatest(p_decided, j.call_asked_at) > last.ended_at is true,
             'isRepeatable', (select p.is_repeatable from sluice.packs p where p.id = a.pack_id),
             'isUnconfirmed', a.code = 'unconfirmed' is true, 'followsFailure', fn.follows_failure(p_job, a.epoch),
             'isAssumed', a.code = 'restored' is true,
             -- The API has replayed a stored 5xx for the idempotency key, so another repeat would get the same.
             'isFutile', a.code = 'replayed' and fn.is_server_failure(a.status) and a.rule is null
                         and a.pack_id is null and a.ended_at > coalesce(j.retried_at, '-infinity'),
             'hasOpenRecord', (select true from sluice.reconciliations q
                                where q.job_id = p_job and q.epoch > coalesce(a.epoch, 0)
                                  and q.verdict in ('held', 'unfinished') limit 1))  -- found, but the job did not end
      from sluice.jobs j
      left join lateral (select * from sluice.attempts x where x.job_id = p_job and fn.may_be_handled(x)
                          order by x.number desc limit 1) a on true
     cross join lateral (select coalesce(a.ended_at, j.inherited_doubt_at) as ended_at) last
     where j.id = p_job and last.ended_at is not null);
end $$;

-- Whether an earlier failure of the job, or of a job that it replaces, may have left a record at the API. A lookup
-- could mistake that record for the effect of the last call, which has p_epoch.
create function fn.follows_failure(p_job uuid, p_epoch int) returns boolean language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return exists (
    with recursive chain as (
      select p_job as job_id
       union
      select d.job_id
        from chain c
       cross join lateral (select * from sluice.done_jobs x
                            where x.replaced_by = c.job_id and x.reason <> 'superseded' offset 0) d)
    select from chain c
     where (select true from sluice.attempts a
             where a.job_id = c.job_id
               -- The API has accepted the call, and the polls have ended. The last call does not count if its result is
               -- unknown.
               and (a.accepted_status is not null and (a.job_id, a.epoch, a.outcome) <> (p_job, p_epoch, 'unknown')
                    -- A refusal may leave a record if it is a 2xx, a declined payment or matched a rule.
                    or fn.effect_of(a) = 'refused' and (a.status < 300 or a.status = 402 or a.rule is not null))
             limit 1)
        or (select true from sluice.reconciliations q
             where q.job_id = c.job_id and q.verdict = 'failed' limit 1));  -- a lookup has found a failed record
end $$;

-- The error of the last question after this call, which says why the call's effect is still unknown; null: none.
create function fn.question_message(a sluice.attempts) returns text language plpgsql stable as $$
begin
  return (select q.error
            from sluice.reconciliations q
           where q.job_id = a.job_id and q.epoch > a.epoch
           order by q.epoch desc
           limit 1);
end $$;

-- Whether a job may use a lookup. It may not if it has to be repeated in its original bulk call (`sealed_pack`).
create function fn.may_look_up(j sluice.jobs, p_first_sent timestamptz) returns boolean language sql stable as $$
  select j.sealed_pack is null and fn.has_lookup(j, p_first_sent)
$$;

-- Whether an entry of `lookups` has the method and the path of a sent job. Only the address that got the call is asked.
create function fn.has_lookup(j sluice.jobs, p_first_sent timestamptz) returns boolean language plpgsql stable as $$
declare
  v_lookups jsonb := (select u.definition -> 'lookups' from sluice.upstreams u where u.name = j.upstream collate "C");
begin
  -- `lookups` and `packs` match a job by the same rule.
  if p_first_sent is null or fn.pack_entry_of(j, v_lookups) is null then return false; end if;
  return not fn.has_other_address(j, coalesce(
    (select max(a.started_at) from sluice.attempts a where a.job_id = j.id), p_first_sent));
end $$;

-- sluice.answers stores long response bodies by the number of their call, from 1. A question's body has the number 0.
create function fn.number_of_question() returns int language sql immutable as $$
  select 0
$$;

-- The response that ended a job: that of its last call, or the record that a lookup has found (`reconciled`).
-- The arguments are columns of `done_jobs`. Without p_status, no response has ended the job.
create function fn.deciding_response(p_job uuid, p_status smallint, p_calls int, p_evidence text)
returns table (
  number int, excerpt text, truncated boolean, sha256 bytea, content_type text, headers text, message text,
  lacks_answer boolean
) language sql stable as $$
  select a.number, a.excerpt, a.truncated, a.sha256, a.content_type, a.headers, a.message, fn.lacks_answer(a)
    from sluice.attempts a
   where a.job_id = p_job and a.number = p_calls and p_status is not null and p_evidence is distinct from 'reconciled'
  union all
  (select fn.number_of_question(), q.excerpt, q.truncated, q.sha256, null, q.headers, null, false
     from sluice.reconciliations q
    where q.job_id = p_job and q.verdict in ('applied', 'failed') and p_status is not null and p_evidence = 'reconciled'
    order by q.epoch desc
    limit 1)
$$;
