-- The queries behind the `advice` in the status of a batch, which tells a person what to do next. For example, if the
-- API has answered 400 to all 30 calls, the advice is to fix the cause and then retry them. This file only reads facts.
-- src/features/advice chooses the next step and writes the sentence.
--
-- The first functions find the jobs of a batch that lack a success. The later ones
-- answer one question each, such as "when may a call last have taken effect?".

-- At most p_max failures of a batch. They include its duplicates, whose jobs count for this batch too. It does not read
-- the batch's successes.
create function fn.first_failures(p_batch uuid, p_max int) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  ends record := fn.ends_of_batch(p_batch);
begin
  return array(
    select f.job_id from fn.failures_between(ends.first_id, ends.last_id) f
     where (select j.batch_id from sluice.jobs j where j.id = f.job_id) = p_batch
    union all
    select f.job_id from fn.duplicate_failures(p_batch) f
     limit p_max);
end $$;

-- Up to p_max jobs of a batch that are not listed as failures, but lack a success. The usual case is a failure that a
-- person has dismissed. The others are:
-- - A person has submitted a replacement for the failure, and that job has not succeeded.
-- - The job is a replacement, and was never sent, because the user has given it a receipt.
-- - Retention has deleted the job.
-- It returns one row for each `kind`. Jobs that are held for a person's decision come first, because a replacement may
-- wait behind them. Then come replaced jobs, because they may have a next step.
-- p_max_read: how many ended jobs, and how many duplicates, it may examine. null: all.
create function fn.closed_jobs(p_batch uuid, p_max int, p_max_read int) returns table (kind text, ids uuid[])
language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  ends record := fn.ends_of_batch(p_batch);
begin
  return query
    with candidate as (
      -- First, the batch's own jobs: ended ones, and held ones that a person has dismissed.
      select x.id, x.is_held
        from (select p.job_id, true, true from sluice.parked_jobs p
               where p.job_id between ends.first_id and ends.last_id and p.state = 'held' and p.dismissed_at is not null
              union all
              select d.job_id, d.dismissed_at is not null, false
                from (select y.job_id, y.dismissed_at, y.replaced_by from sluice.done_jobs y
                       where y.job_id between ends.first_id and ends.last_id and fn.is_closed(y) limit p_max_read) d
               where (select fn.is_plain_success(r) from sluice.done_jobs r where r.job_id = d.replaced_by) is not true
              offset 0) x (id, is_dismissed, is_held)
       where (select j.batch_id = p_batch
                 -- A job that a receipt has ended unsent counts only if it replaces another job.
                 and (x.is_dismissed or j.inherited_doubt_at is not null or fn.is_replacement(j.id))
                from sluice.jobs j where j.id = x.id)
      union all
      -- Second, the jobs of its duplicates.
      select i.job_id, d.is_closed is null and fn.is_held(i.job_id)
        from (select * from fn.duplicated_jobs(p_batch) limit p_max_read) i
        left join lateral (select fn.is_closed(y) is true as is_closed from sluice.done_jobs y
                            where y.job_id = i.job_id offset 0) d on true
       -- The first table that has the job decides. An ended job counts if fn.is_closed says so, and a held one if it is
       -- dismissed. Any other existing job does not count, and a deleted one does.
       where coalesce(d.is_closed,
                      (select p.dismissed_at is not null from sluice.parked_jobs p where p.job_id = i.job_id),
                      (select false from sluice.jobs j where j.id = i.job_id), true)
      offset 0)
    select s.kind, array_agg(s.id order by s.id)
      from (select c.id, case when c.is_held then 'held' when l.job_id <> c.id then 'replaced'
                              when l.result = 'unsent' then 'not_sent' when l.result = 'deleted' then 'deleted'
                              else 'dismissed' end as kind
              from candidate c cross join lateral fn.last_replacement(c.id) l
             -- A replacement in the same batch is reported as a job of its own.
             where l.result <> 'passed' and (l.job_id = c.id or l.batch_id is distinct from p_batch)
             limit p_max) s
     group by s.kind order by s.kind = 'held' desc, s.kind = 'replaced' desc, min(array[s.id]);
end $$;

-- Whether a call of this job has succeeded, and is not suspect (suspects.sql). Most replacements end so, and this test
-- is much cheaper than `fn.last_replacement`.
create function fn.is_plain_success(d sluice.done_jobs) returns boolean language sql immutable as $$
  select d.state = 'succeeded' and d.suspect is null and d.calls > 0 and d.replaced_by is null
$$;

-- The last job in a chain of replacements, or p_job itself. Its `result` is one of these:
-- - `passed`: nothing is left to do. It has succeeded without being suspect, or was superseded.
-- - `unsent`: it is a replacement, and a receipt has ended it before its call.
-- - `deleted`: retention has deleted it, and no receipt says that it succeeded.
-- - `open`: it is unfinished, has failed, or is suspect.
create function fn.last_replacement(p_job uuid, out job_id uuid, out batch_id uuid, out result text)
language plpgsql stable as $$
declare
  v_job uuid := p_job;
  v_seen uuid[] := '{}';
  done sluice.done_jobs;
begin
  loop
    select * into done from sluice.done_jobs d where d.job_id = v_job;
    -- The receipt of a deleted job continues the chain.
    if not found then done.replaced_by := (select r.replaced_by from sluice.receipts r where r.job_id = v_job); end if;
    exit when done.replaced_by is null or done.reason = 'superseded' or v_job = any (v_seen);
    v_seen := v_seen || v_job;
    v_job := done.replaced_by;
  end loop;
  job_id := v_job;
  batch_id := (select j.batch_id from sluice.jobs j where j.id = v_job);
  if batch_id is null then
    result := case (select r.state from sluice.receipts r where r.job_id = v_job)
                when 'succeeded' then 'passed' else 'deleted' end;
  elsif done.evidence = 'receipt' and done.calls = 0 then
    result := case when fn.inherited_doubt_at(v_job) is not null or fn.is_replacement(v_job)
                   then 'unsent' else 'passed' end;
  elsif done.reason = 'superseded' or done.state = 'succeeded' and done.suspect is null then
    result := 'passed';
  else
    result := 'open';
  end if;
end $$;

create function fn.is_replacement(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.done_jobs d where d.replaced_by = p_job and d.reason <> 'superseded');
end $$;

-- Another batch, not cancelled, that has an unfinished job of which this batch has a duplicate; null: none.
create function fn.sending_batch(p_batch uuid) returns uuid language plpgsql stable set sluice.plan = 'lookups' as $$
begin
  return (select j.batch_id
            from fn.duplicated_jobs(p_batch) i
           cross join lateral (select * from sluice.jobs x where x.id = i.job_id offset 0) j
           where (select true from sluice.done_jobs d where d.job_id = j.id) is null
             and (select p.state from sluice.parked_jobs p where p.job_id = j.id) is distinct from 'held'
             and (select b.cancelled_at from sluice.batches b where b.id = j.batch_id) is null
           limit 1);
end $$;

-- After a call with an unknown outcome, Sluice can search the API for the record (`lookups` of the upstream). Returns
-- whether it has done so in vain since the job's last call, and since `lookups` last changed (p_lookups_since).
create function fn.is_left_undecided(p_job uuid, p_lookups_since timestamptz) returns boolean
language plpgsql stable as $$
declare
  -- Sluice gives up after this many searches, so a job that has ended after fewer was interrupted. Keep it equal to
  -- `maxUnclearLookups` in the TypeScript code.
  k_max_unclear constant int := 10;
begin
  return (
    select count(*) > 0 and fn.is_held(p_job) or count(*) >= k_max_unclear
      from sluice.reconciliations q
     where q.job_id = p_job and q.verdict in ('unclear', 'throttled', 'held', 'unfinished')
       and q.started_at > coalesce(p_lookups_since, '-infinity')
       and q.epoch > (select max(a.epoch) from fn.unrefused_calls(p_job) a));
end $$;

-- Examples of a batch's suspect successes, from the first 1,000: one for each upstream, method and rule, the most
-- frequent first. It takes only jobs whose upstream's definition has changed since they were submitted.
create function fn.suspect_examples(p_batch uuid, p_max int) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups' as $$
declare
  k_sample constant int := 1000;
begin
  -- Only the job of a duplicate can be older than the batch.
  if (select b.duplicate = 0 and b.created_at >= (select max(u.updated_at) from sluice.upstreams u)
        from sluice.batches b where b.id = p_batch) then return '{}'; end if;
  return array(
    select (min(array[d.job_id]))[1]
      from fn.batch_suspects(p_batch, k_sample) d
     where (select u.updated_at from sluice.upstreams u where u.name = d.upstream collate "C") > d.created_at
     group by d.upstream, d.method, d.evidence, d.suspect -> 'rule'
     order by count(*) desc limit p_max);
end $$;

-- When the latest call ended that may have taken effect, of this job or of one that it replaces. null: it has no call.
create function fn.last_possible_effect_at(p_job uuid) returns timestamptz language plpgsql stable
set sluice.plan = 'lookups' as $$
declare
  v_called_at timestamptz;
begin
  with recursive chain as (
    select p_job as job_id
     union
    select d.job_id from chain c
     cross join lateral (select x.job_id from sluice.done_jobs x
                          where x.replaced_by = c.job_id and x.reason <> 'superseded' offset 0) d)
  select max(greatest(a.ended_at, a.late_at)) into v_called_at
    from chain c
   cross join lateral (
     select x.ended_at, x.late_at from fn.calls_without_evidence(c.job_id) x
      -- Two kinds of call count although fn.is_refused may be true: a call whose work the API has accepted for later,
      -- and a bulk call that got a 5xx. Only the job's `outcome_unknown` records that they may have taken effect.
      where not fn.is_refused(x) or x.code = 'accepted'
         or x.pack_id is not null and fn.is_server_failure(x.status) and fn.may_be_handled(x)
     offset 0) a;
  -- Retention may have deleted a replaced job, so its replacement stores that time too (`inherited_doubt_at`). If the
  -- API has refused all calls, the end of the last one counts.
  return coalesce(greatest(v_called_at, fn.inherited_doubt_at(p_job)),
                  (select max(a.ended_at) from sluice.attempts a where a.job_id = p_job));
end $$;

-- What a person needs to find a job's call at the API: a `NamedCall` (src/features/advice/question.ts). The query is
-- left out, because it can hold a secret. p_batch: as for fn.label_in.
create function fn.named_call(p_job uuid, p_batch uuid) returns json language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return (
    select json_build_object(
             'tenant', j.tenant, 'key', j.idempotency_key, 'keySource', j.key_source, 'method', j.method,
             'label', fn.label_in(p_batch, j.id),
             'path', case when j.erased_at is null then split_part(j.path, '?', 1) end,
             'sentOutboundKey', j.fresh_keys = 0 and exists (
               select from sluice.upstreams u
                where u.name = j.upstream collate "C" and u.definition ->> 'idempotency_header' is not null
                  and u.definition ->> 'key_format' is null
                  -- The present definition says nothing about a call from before a change of the header.
                  and (select bool_and(a.pack_id is null
                                       and a.started_at >= greatest(u.target_changed_at, u.created_at, '-infinity'))
                         from sluice.attempts a where a.job_id = j.id)))
      from sluice.jobs j where j.id = p_job);
end $$;

-- The calls of the jobs that this one replaces, if they may have taken effect: fn.named_call, the oldest first.
-- A null stands for such jobs that retention has deleted.
create function fn.replaced_calls(p_job uuid) returns json language plpgsql stable set sluice.plan = 'lookups' as $$
begin
  return (
    with recursive chain as (
      select p_job as job_id, false as is_unknown
       union
      select d.job_id, d.outcome_unknown from chain c
       cross join lateral (select x.job_id, x.outcome_unknown from sluice.done_jobs x
                            where x.replaced_by = c.job_id and x.reason <> 'superseded' offset 0) d),
    member as (
      select j.*, c.is_unknown from chain c
       cross join lateral (select x.id, x.inherited_doubt_at from sluice.jobs x
                            where x.id = c.job_id offset 0) j)
    select coalesce(json_agg(fn.named_call(r.id, null) order by r.id nulls first), '[]')
      from (select m.id from member m
             where m.id <> p_job and (fn.own_doubt(m.id, m.is_unknown) is not null or fn.has_unrefused_call(m.id))
             union all
            select null from member m
             where m.inherited_doubt_at is not null
               and (select true from sluice.done_jobs x
                     where x.replaced_by = m.id and x.reason <> 'superseded' limit 1) is null) r);
end $$;

-- Picks the failures with an ordering key or in a FIFO queue that can be retried together without breaking their order.
-- Suppose that jobs 1, 2 and 3 of one key have failed, and p_jobs has 1 and 3. Only job 1 is picked, because job 2
-- comes before 3. A job is also left out if a later one may have taken effect (passed-jobs.sql). The result is sorted
-- by position, so its first job can also go alone.
create function fn.free_in_order(p_jobs uuid[]) returns uuid[] language plpgsql stable strict as $$
begin
  return array(
    with failure as (
      select u.id, u.id in (select fn.passed_jobs(p_jobs)) as is_in_the_way from unnest(p_jobs) u (id)
       union all
      select a.id, true from fn.failures_ahead(p_jobs, 1) a (id)
       union all
      select a.id, true from fn.fifo_failures_before(p_jobs) a (id)
       union all
      select a.id, true from unnest(fn.earlier_doubts(p_jobs)) a (id) where a.id not in (select unnest(p_jobs))),
    in_order as (
      select f.id, o.position, bool_or(f.is_in_the_way) over (partition by o.order_id order by o.position) as is_blocked
        from failure f cross join lateral fn.order_of_job(f.id) o)
    select o.id from in_order o where not o.is_blocked order by o.position, o.id);
end $$;

-- The API's own words in response to a job's last call, or what went wrong with that call.
create function fn.last_message(p_job uuid) returns text language plpgsql stable as $$
begin
  return (select coalesce(a.message, a.error) from sluice.attempts a
           where a.job_id = p_job order by a.number desc limit 1);
end $$;
