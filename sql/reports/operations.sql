-- Reports on jobs that follow an operation (sql/jobs/operations.sql). An upstream asks for this by a rule with
-- `"then": "follow"`. The table `reconciliations` has the polls. The status of a batch, the lists of failures and
-- answers, and the overview call these functions.

-- Counts the jobs of a batch that wait for their operations, including earlier jobs whose idempotency keys the batch
-- repeats. That reads every job of the batch, so it is skipped unless an upstream of the batch has a follow rule.
create function fn.count_following_jobs(p_batch uuid) returns int language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  if not exists (select from sluice.batches b join sluice.upstreams u on u.name = any (b.upstreams collate "C")
                  where b.id = p_batch and u.definition -> 'rules' @> '[{"then": "follow"}]') then
    return 0;
  end if;
  return (select count(*) filter (where fn.is_following(x.id)) from (
    select j.id from sluice.jobs j where j.batch_id = p_batch and j.operation is not null
    union
    select d.job_id from fn.duplicated_jobs(p_batch) d
     where (select j.operation from sluice.jobs j where j.id = d.job_id) is not null) x);
end $$;

-- A poll of the batch whose status hints at a wrong address, among its first jobs that follow. null: there is none.
create function fn.refused_poll(p_batch uuid) returns json language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  k_max_read constant int := 20;
begin
  return (
    select json_build_object('jobId', j.id, 'status', q.status)
      from (select x.id from sluice.jobs x
             -- The `case` makes PostgreSQL run the cheap test first.
             where x.batch_id = p_batch and case when x.operation is not null then fn.is_following(x.id) end
             limit k_max_read) j
     cross join lateral (select * from sluice.reconciliations x where x.job_id = j.id order by x.epoch desc limit 1) q
     where q.verdict = 'unclear' and q.status in (400, 404, 405, 410, 422)
     limit 1);
end $$;

create function fn.has_follow_rules() returns boolean language sql stable as $$
  select exists (select from sluice.upstreams u where u.definition -> 'rules' @> '[{"then": "follow"}]')
$$;

-- Whether a running job, or one of the next 10,000 scheduled jobs, waits for its operation.
create function fn.has_following_jobs() returns boolean language plpgsql stable set sluice.plan = 'lookups' as $$
begin
  if not fn.has_follow_rules() then return false; end if;
  return 'following' in (select coalesce(p.reason, '') from sluice.parked_jobs p
                          where p.due_at is not null order by p.due_at limit 10000)
      or exists (select from sluice.running_jobs r where fn.is_following(r.job_id));
end $$;

-- For a job that was held or cancelled before its operation had ended: what is known, and what a retry does.
-- null for any other job.
create function fn.operation_message(p_job uuid, p_operation jsonb, p_reason text) returns text
language plpgsql stable as $$
declare
  last sluice.attempts;
begin
  if p_reason = 'cancelled' and p_operation is not null then
    return 'it was cancelled after the API had accepted its call, so the work may go on. A retry polls again';
  end if;
  if p_reason is distinct from 'operation_unknown' then return null; end if;
  select * into last from sluice.attempts a where a.job_id = p_job order by a.number desc limit 1;
  -- The API accepted the call, but Sluice got no address to poll.
  if p_operation is null then
    return last.error || '. A retry sends the call again, which can apply it twice, '
        || 'unless the job has retry_polls after you have corrected follow.get';
  end if;
  return concat('the API has accepted the call, but its result is unknown', ': ' || fn.question_message(last),
                '. A retry polls again');
end $$;
