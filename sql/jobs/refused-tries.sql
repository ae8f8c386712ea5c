-- Finds the jobs that cannot learn the result of their call, because the API refuses their GETs. For example, POST
-- /orders has timed out, and the job sends a lookup for the order. But the token may only write, so each search gets a
-- 401. The polls for work that the API has accepted can be refused in the same way. Each GET of a question
-- (questions.sql) is a *try*.
--
-- A job counts if its latest try got a 401, or matched a `stop` rule of the upstream. sql/reports/refused-questions.sql
-- reports these jobs, and sql/actions/resume-questions.sql lets them try again.

-- The jobs among these whose latest try was refused, and that have neither ended nor been held for a person. `asked_by`
-- and `epoch` are the key of that try in `reconciliations`, the table of all tries.
create function fn.refused_tries(p_jobs uuid[])
returns table (job_id uuid, lane_id bigint, status int, error text, started_at timestamptz, asked_by uuid, epoch int)
language plpgsql stable set sluice.plan = 'lookups generic' as $$
#variable_conflict use_column
begin
  return query
    with asking as materialized (
      -- The jobs of a pack share one poll, and only one of them stores each try. So they form one row here, and any
      -- other job has its own row.
      select (j.operation ->> 'pack')::uuid as pack, j.lane_id, array_agg(j.id) as jobs, max(j.retried_at) as retried_at
        from sluice.jobs j where j.id = any (p_jobs) and j.asks_first
       group by 1, 2, case when j.operation ->> 'pack' is null then j.id end),
    refused as materialized (
      select a.jobs, a.lane_id, q.job_id, q.epoch, q.status, q.error, q.started_at
        from asking a
       cross join lateral (
         select last.*
           from unnest(coalesce((select p.job_ids from sluice.packs p where p.id = a.pack), a.jobs)) u (id)
          cross join lateral (select * from sluice.reconciliations x
                               where x.job_id = u.id order by x.epoch desc limit 1) last
          order by last.started_at desc limit 1) q
       -- The refusal is outdated if a person has retried the job since, or the job has made another call.
       where fn.is_refusal(q.verdict, q.status, q.error) and q.started_at >= coalesce(a.retried_at, '-infinity')
         and (select true from sluice.attempts x where x.job_id = q.job_id and x.epoch > q.epoch limit 1) is null)
    select u.id, r.lane_id, r.status::int, r.error, r.started_at, r.job_id, r.epoch
      from refused r cross join unnest(r.jobs) u (id)
     where (select true from sluice.done_jobs d where d.job_id = u.id) is null
       and (select p.state from sluice.parked_jobs p where p.job_id = u.id) is distinct from 'held';
end $$;

-- A try does not store which rule matched. So this looks for the words of `stopRule` (src/system/stored-phrases.ts) in
-- its error: a status, and then, for example, `, which rule 2 reads as "stop"`.
create function fn.is_refusal(p_verdict text, p_status smallint, p_error text) returns boolean
language sql immutable as $$
  select p_verdict = 'unclear' and (p_status = 401 or p_error ~ '^[a-z ]+\d+, which rule \d+ reads as "stop"')
     and coalesce(p_error, '') not like '%' || fn.note_of_resume()
$$;

-- After a person has corrected the cause, sql/actions/resume-questions.sql appends this text to the error of a try, so
-- that it stops counting as a refusal. The text is stored, so it must not change.
create function fn.note_of_resume() returns text language sql immutable as $$
  select ' (before a resume or a change of the definition)'
$$;

create function fn.has_questions(u sluice.upstreams) returns boolean language sql immutable as $$
  select u.definition -> 'lookups' -> 0 is not null or u.definition -> 'rules' @> '[{"then": "follow"}]'
$$;

-- The jobs that may have a question: they have made a call or have an unknown outcome, and are neither ended nor held.
create function fn.called_jobs() returns table (job_id uuid, lane_id bigint, calls int, throttles int)
language sql stable as $$
  select s.job_id, s.lane_id, s.calls::int, s.throttles::int
    from (select job_id, lane_id, throttles, calls, outcome_unknown from sluice.running_jobs
          union all
          select job_id, lane_id, throttles, calls, outcome_unknown from sluice.parked_jobs where state = 'scheduled'
          union all
          select job_id, lane_id, throttles, calls, outcome_unknown from sluice.ready_jobs) s
   where (s.calls > 0 or s.outcome_unknown)::int = 1
$$;
