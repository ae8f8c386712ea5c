-- Describes a group of failures (failures.sql) by its example, p_job, and by that job's last call.
-- `FailureGroup` in src/features/failures/queries.ts explains the columns.
create function fn.failure_example(p_job uuid, p_newest uuid)
returns table (upstream text, state text, reason text, status int, code text, message text,
               "amidSuccesses" boolean, "isOneRecord" boolean, "retryPolls" boolean, "operationEnded" boolean)
language plpgsql stable set sluice.plan = 'indexes no_sorts' as $$
begin
  return query
    select j.upstream, f.state, f.reason, coalesce(f.status, a.status)::int, a.code,
           -- `pack_cap` 1: its pack got a 4xx, and the job would be sent alone next.
           case when f.state = 'held' and j.pack_cap = 1 and a.pack_size > 1 and a.status / 100 = 4
                then 'its whole pack was refused (explain the job to see whether split_on helps): ' else '' end
             || coalesce(fn.operation_message(j.id, j.operation, f.reason),
                         a.question_message, a.seal_message, a.message, a.error) as message,
           a.status is not null and a.rule is null and a.accepted_status is null and a.question_message is null
             and fn.has_success_near(p_job, j.upstream) as amid_successes,
           (j.ordering_key = (select x.ordering_key from sluice.jobs x where x.id = p_newest)) is true as is_one_record,
           -- The reason `upstream_changed` is left out, because its group mixes jobs with and without operations.
           f.reason = 'operation_unknown' and j.operation is not null as retry_polls,
           a.accepted_status is not null as operation_ended
      from sluice.jobs j cross join fn.failures() f
      left join lateral (select x.*, fn.seal_message(x), fn.question_message(x) from sluice.attempts x
                          where x.job_id = p_job and f.state in ('failed', 'held')
                          order by x.number desc limit 1) a on true
     where j.id = p_job and f.job_id = p_job;
end $$;

-- Whether a job that was submitted at about the same time has succeeded at this upstream. Ids ascend with time.
create function fn.has_success_near(p_job uuid, p_upstream text) returns boolean language plpgsql stable
set sluice.plan = 'indexes no_sorts' as $$
declare
  k_neighbours constant int := 100;
begin
  return exists (
    select from ((select * from sluice.done_jobs d where d.job_id < p_job order by d.job_id desc limit k_neighbours)
                 union all
                 (select * from sluice.done_jobs d where d.job_id > p_job order by d.job_id limit k_neighbours)) x
     where x.state = 'succeeded'
       and (select j.upstream from sluice.jobs j where j.id = x.job_id) = p_upstream collate "C");
end $$;

-- The job's last response as a `PlainRefusal` (src/engine/decisions/reports/stated-limit.ts): a 4xx, or an error that a
-- rule has found in a 2xx. The advice could propose a new rule for it. null: it is neither, or a new rule of the
-- upstream would not apply. That is so if a later GET has decided the call, or if it is one entry of a bulk response.
create function fn.plain_refusal(p_job uuid) returns jsonb language plpgsql stable as $$
begin
  return (
    select jsonb_build_object(
             'status', a.status, 'excerpt', a.excerpt, 'has_retry_after', a.retry_after_ms is not null,
             'headers', a.headers, 'content_type', a.content_type, 'method', j.method,
             'rules', (select u.definition -> 'rules' from sluice.upstreams u
                        where u.name = j.upstream collate "C" and a.rule is not null),
             'present_rules', (select u.definition -> 'rules' from sluice.upstreams u
                                where u.name = j.upstream collate "C"),
             'outage', case when a.status = 404 and fn.is_error_page(a) then fn.outage_of_pages(a, j.upstream) end)
      from sluice.attempts a join sluice.jobs j on j.id = p_job
     where a.job_id = p_job and a.number = (select max(x.number) from sluice.attempts x where x.job_id = p_job)
       and (a.status / 100 = 4 or a.status / 100 = 2 and a.rule is not null)
       and a.outcome in ('rejected', 'error', 'unknown')
       and a.pack_list is null and a.accepted_status is null and fn.question_message(a) is null);
end $$;

-- The label under which a batch's failures show a job. A duplicate has its own: "row 7" of a table can be "row 9" in
-- the next run. p_batch null: the label of the job. Index used: batch_items_duplicates.
create function fn.label_in(p_batch uuid, p_job uuid) returns text language sql stable as $$
  select case when p_batch is null or j.batch_id = p_batch then j.label
              else (select i.label
                      from (select x.batch_id, x.index, x.label from sluice.stored_items x
                             where x.job_id = p_job and x.verdict = 'duplicate' offset 0) i
                     where i.batch_id = p_batch order by i.index limit 1) end
    from sluice.jobs j where j.id = p_job
$$;
