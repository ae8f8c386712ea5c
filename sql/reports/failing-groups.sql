-- Shows why jobs of a batch fail while Sluice still retries them (src/features/failures). Suppose that 200 jobs wait
-- for their next attempt: 190 after "500 Database error", and 10 after a timeout. fn.failing_in_batch finds the jobs,
-- and fn.failing_groups returns two groups, each with its size, an example, and the time when Sluice gives up.
--
-- A job counts from its first failed call on, also if an earlier batch created it and this batch only has it as a
-- duplicate. failures.sql has the jobs that have ended or wait for a person. A call that the API has throttled is a
-- failure only if it got a 503, or if the job keeps getting 429 while other jobs succeed (throttled-alone.sql).
-- Indexes used: parked_jobs_failing_since, ready_jobs_failing_since, running_jobs_failing, batch_items_duplicates.

-- The largest groups by the cause of the last failed call. The example is the job that has failed for longest, but a
-- job with a `repeated_status` (fn.risky_status) comes first. `in_doubt` counts the jobs whose call may have taken
-- effect.
-- Jobs form groups of their own if they wait after a 409 (`waits_at_conflict`), or if their next step is a search for
-- the record at the API (`waits_for_lookup`). `has_keys`: the upstream takes idempotency keys. p_batch: as for
-- fn.label_in.
create function fn.failing_groups(p_jobs uuid[], p_max int, p_batch uuid default null)
returns table (upstream text, status int, message text, jobs int, in_doubt int, first_at timestamptz,
               gives_up_at timestamptz, job_id uuid, key text, was_sent boolean, waits_at_conflict boolean,
               repeated_status int, method text, is_throttled boolean, holds_replacement boolean, is_fifo boolean,
               tenant text, waits_for_lookup boolean, has_keys boolean, met_spent_quota boolean, own_call json,
               replaced_calls json)
language plpgsql stable set sluice.plan = 'lookups' as $$
begin
  return query
    with failing as materialized (
      select j.id, j.upstream, j.idempotency_key, coalesce(s.since, alone.since) as since, s.since as failing_since,
             alone.since is not null as is_alone, s.outcome_unknown, a.status, a.outcome, a.words, a.is_of_quota,
             fn.cause(j.id, null, a.status, a.words) as cause,
             fn.own_doubt(j.id, s.outcome_unknown) is not null or j.inherited_doubt_at is not null as in_doubt,
             a.status is not distinct from 409 and fn.waits_at_conflict(j.id) as waits,
             fn.risky_status(j, a.status) as repeats, j.method, j.tenant,
             fn.question_of(j.id, j.sealed_pack is not null) is not distinct from 'lookup' as looks_up
        from unnest(p_jobs) u (id)
       cross join lateral (select * from sluice.jobs x where x.id = u.id offset 0) j
        left join lateral fn.failing_state(j.id, j.lane_id, j.rank, j.seq) s on true
       cross join lateral fn.throttled_alone_since(j.id) alone (since)
       cross join lateral (select x.status, x.outcome, coalesce(x.message, x.error) as words,
                                  fn.met_spent_quota(x) as is_of_quota
                             from fn.last_failed_call(j.id, alone.since is not null) x) a
       where j.operation is null and coalesce(s.since, alone.since) is not null),
    grouped as (
      select distinct on (f.cause, f.waits, f.looks_up)
             f.*, count(*) over same as size, count(*) filter (where f.in_doubt) over same as doubts
        from failing f
      window same as (partition by f.cause, f.waits, f.looks_up)
       order by f.cause, f.waits, f.looks_up, f.repeats nulls last, f.since, f.id)
    select g.upstream::text, g.status::int, g.words, g.size::int, g.doubts::int, g.since,
           fn.gives_up_at(g.id, g.failing_since), g.id, g.idempotency_key::text, g.outcome <> 'not_sent', g.waits,
           g.repeats, g.method::text, g.is_alone, fn.holds_replacement(g.id, g.outcome_unknown, null),
           exists (select from fn.fifo_job(g.id)), g.tenant::text, g.looks_up,
           (select u.definition ->> 'idempotency_header' from sluice.upstreams u
             where u.name = g.upstream collate "C") is not null, g.is_of_quota,
           fn.named_call(g.id, p_batch), fn.replaced_calls(g.id)
      from grouped g
     order by g.size desc, g.since, g.id
     limit p_max;
end $$;

-- Some APIs store a record, answer 5xx, and forget the idempotency key. Each repeat of a POST then stores another
-- record. This returns the status that suggests this risk: after two gateway timeouts, or after three 5xx outside an
-- outage. Otherwise, it returns null. p_status: the status of the job's last failed call.
create function fn.risky_status(j sluice.jobs, p_status int) returns int language plpgsql stable as $$
declare
  statuses int[];
begin
  if not fn.is_unsafe_call(j) or j.supersede then return null; end if;
  if fn.is_gateway_timeout(p_status)
     and (select count(*) from sluice.attempts a where a.job_id = j.id and fn.is_gateway_timeout(a.status)) > 1 then
    return p_status;
  end if;
  statuses := array(select a.status from fn.undecided_calls(j.id) a
                     where fn.is_server_failure(a.status) order by a.number desc);
  if cardinality(statuses) < 3 or fn.is_in_outage(j.lane_id, fn.at_us(fn.clock_us())) then return null; end if;
  return statuses[1];
end $$;

-- Up to p_max failing jobs of a batch. It reads the batch's first items, and for a longer batch also the failing jobs
-- of the service. `is_sample`: the batch may have more.
create function fn.failing_in_batch(p_batch uuid, p_max int, out job_ids uuid[], out is_sample boolean)
language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  k_max_of_service constant int := 10000;
  is_long boolean := (select b.total > p_max from sluice.batches b where b.id = p_batch);
  of_service uuid[];
begin
  of_service := array(select f.job_id from fn.failing_rows() f
                       limit case when is_long then k_max_of_service else 1 end);
  job_ids := array(
    select j.id
      from (select x.job_id from sluice.batch_items x
             where x.batch_id = p_batch and x.index < p_max and x.verdict in ('accepted', 'duplicate')
               and of_service <> '{}') i
     cross join lateral (select * from sluice.jobs x where x.id = i.job_id offset 0) j
     cross join lateral fn.failing_state(j.id, j.lane_id, j.rank, j.seq) s
     union
    select u.id from unnest(of_service) u (id) where fn.is_in_batch(u.id, p_batch)
     union
    select unnest(fn.throttled_alone(p_batch, p_max))
     order by 1);
  is_sample := cardinality(job_ids) > p_max or cardinality(of_service) = k_max_of_service;
  job_ids := job_ids[:p_max];
end $$;

-- Whether the batch has created this job, or has an item that is a duplicate of this job.
create function fn.is_in_batch(p_job uuid, p_batch uuid) returns boolean language plpgsql stable as $$
begin
  return (select j.batch_id from sluice.jobs j where j.id = p_job) = p_batch
      or p_batch = any (array(select i.batch_id from sluice.stored_items i
                               where i.job_id = p_job and i.verdict = 'duplicate'));
end $$;
