-- The main step of fn.settle, which writes the outcomes of a worker's calls. One statement deletes the jobs from
-- running_jobs, writes their attempts, and puts each job into the table of its next state. For example, a job with a
-- 200 goes to done_jobs. A job with a 500 goes to parked_jobs until its retry. A job that the worker never sent returns
-- to ready_jobs, without an attempt.
--
-- fn.end_leases is the entry. The small functions after it each compute one value from the running job (`r`) and the
-- worker's report (`o`). The type fn.outcome explains the fields of that report.
--
-- Usually, the worker has sent the job's own call, and `o.outcome` says how it ended. Sometimes it has only asked the
-- API about an earlier call, with a lookup or a poll. It then reports an `o.verdict` instead, and `absent` means that
-- the earlier call had no effect. If the worker has sent nothing, both are null.

-- The statement has three steps:
-- - `job` deletes the leases that this worker still has, and computes each job's counters and next state (`goes_to`).
-- - `attempt` records each call.
-- - The final select builds the result, and passes each job to fn.end_jobs, fn.make_ready or fn.park, by `goes_to`.
-- The result has the facts about each ended lease that the later steps of fn.settle need, as for rate limits. Only
-- after a question, or if a job needs a lookup next, fn.record_questions stores that too.
create function fn.end_leases(p_worker uuid, p_outcomes fn.outcome[], p_now timestamptz) returns fn.ended[]
language plpgsql as $$
declare
  written record;
begin
  with job as (
    delete from sluice.running_jobs r using unnest(p_outcomes) o
     where r.job_id = any (array[o.job_id]) and r.epoch = o.epoch and r.worker_id = p_worker
    returning r.job_id, r.lane_id, r.group_id, r.rank, r.seq, r.cost, r.epoch, r.counted, r.admitted_at, r.eligible_at,
              r.expires_at, r.booked_for, r.charged as charges, r.pack_id, r.pack_size, r.rides, r.is_cancelled,
              o.outcome, o.verdict, o.next, o.state, o.reason, o.evidence, o.status, o.delay_ms, o.charged, o.costs,
              o.unused, o.retry_after_ms, o.capped, o.truncated, o.sha256, o.error, o.code, o.excerpt, o.message,
              o.rule, o.content_type, o.headers, o.missing, o.suspect, o.seals, o.pack_cap, o.pack_list,
              o.has_answer, o.asks_first, o.longest_ms, o.missed, fn.next_state_after(r, o) as goes_to,
              case when o.time_left_ms is not null then fn.latest_repeat(r, o, p_now) end as latest_repeat,
              r.calls + (o.outcome is not null)::int as calls, r.throttles + (o.charged = 'throttle')::int as throttles,
              r.attempts_used + (o.charged = 'attempt')::int as attempts_used,
              o.charged <> 'attempt' and o.code is distinct from 'still_running' as is_excused,
              fn.reconcile_failures_after(r, o) as reconcile_failures, fn.first_sent_after(r, o) as first_sent_at,
              fn.failing_since_after(r, o) as failing_since, fn.is_unknown_after(r, o) as outcome_unknown,
              r.admitted_at + o.sent_after_ms * interval '1 millisecond' as sent_at,
              coalesce(r.admitted_at + o.ended_after_ms * interval '1 millisecond', p_now) as ended_at,
              fn.repeats_doubt(r, o) as is_repeat, fn.yields_until_after(r, o, p_now) as yields_until,
              r.failing_since is null and o.outcome is not null as is_first_call,
              fn.failed_retry_took(r, o) as failed_retry_took,
              o.outcome is null and o.verdict is null as is_unused, coalesce(r.booked_for, r.admitted_at) as began_at),
  attempt as (
    insert into sluice.attempts (
      job_id, number, epoch, worker_id, outcome, charged, status, started_at, booked_for, sent_at, ended_at,
      slot_wait_ms, retry_after_ms, retry_after_capped, rule, message, excerpt, truncated, sha256,
      error, code, costs, content_type, headers, pack_id, pack_size, rides, pack_list)
    select j.job_id, j.calls, j.epoch, p_worker, j.outcome, j.charged, j.status, j.admitted_at, j.booked_for,
           j.sent_at, j.ended_at, fn.wait_ms(j.eligible_at, j.began_at), j.retry_after_ms::bigint,
           coalesce(j.capped, false), j.rule, j.message, j.excerpt, coalesce(j.truncated, false),
           decode(j.sha256, 'hex'), j.error, j.code, j.costs, j.content_type, j.headers,
           j.pack_id, j.pack_size, j.rides, j.pack_list from job j where j.outcome is not null returning 1)
  select
    coalesce(array_agg(fn.new_ended(
      job_id => j.job_id, lane_id => j.lane_id, group_id => j.group_id, admitted_at => j.admitted_at, epoch => j.epoch,
      next => coalesce(nullif(j.next, 'done'), j.goes_to, 'done'), rides => j.rides, asks_first => j.asks_first,
      tracked => j.counted, cost => j.cost, charges => j.charges, costs => j.costs, unused => j.unused,
      sent_at => j.sent_at, ended_at => j.ended_at, status => j.status, pack_id => j.pack_id, seals => j.seals,
      pack_cap => j.pack_cap, latest_at => j.latest_repeat, is_cancelled => j.is_cancelled and j.goes_to <> 'held',
      patient_at => p_now + j.longest_ms * interval '1 millisecond', is_excused => j.is_excused, missed => j.missed,
      is_throttled => fn.is_api_throttle(j.outcome, j.code, j.verdict, j.status), booked_for => j.booked_for,
      failed_retry_took => j.failed_retry_took, is_first_call => j.is_first_call,
      failed_for => case when j.state = 'succeeded' then p_now - j.failing_since end
    )), '{}') as ended, bool_or(j.verdict is not null or j.asks_first is not null) as has_questions,
    fn.record_repeats(array_agg(j.job_id) filter (where j.is_repeat)),
    fn.end_jobs(array_agg(fn.new_done_job(
      job_id => j.job_id, state => j.state, reason => j.reason, evidence => j.evidence, epoch => j.epoch,
      calls => j.calls, attempts_used => j.attempts_used, throttles => j.throttles, first_sent_at => j.first_sent_at,
      outcome_unknown => j.outcome_unknown, answer_missing => j.missing, suspect => j.suspect,
      status => case when j.verdict is null or j.has_answer then j.status end,
      message => case when j.state = 'failed' then coalesce(j.message, j.error) end,
      cause => case when j.state = 'failed'
                    then fn.cause(j.job_id, j.reason, j.status, coalesce(j.message, j.error)) end
    )) filter (where j.goes_to = 'done'), p_now),
    fn.make_ready(array_agg(fn.new_waiting_job(
      job_id => j.job_id, lane_id => j.lane_id, rank => j.rank, seq => j.seq, cost => j.cost,
      expires_at => j.expires_at, epoch => j.epoch, calls => j.calls, attempts_used => j.attempts_used,
      throttles => j.throttles, first_sent_at => j.first_sent_at, outcome_unknown => j.outcome_unknown,
      reconcile_failures => j.reconcile_failures, failing_since => j.failing_since, yields_until => j.yields_until,
      asks_first => j.asks_first, eligible_at => case when j.is_unused then j.eligible_at else p_now end
    )) filter (where j.goes_to = 'ready')),
    fn.park(array_agg(fn.new_waiting_job(
      job_id => j.job_id, lane_id => j.lane_id, rank => j.rank, seq => j.seq, cost => j.cost,
      expires_at => j.expires_at, epoch => j.epoch, calls => j.calls, attempts_used => j.attempts_used,
      throttles => j.throttles, first_sent_at => j.first_sent_at, outcome_unknown => j.outcome_unknown,
      failing_since => j.failing_since, yields_until => j.yields_until,
      reconcile_failures => case when j.goes_to = 'scheduled' then j.reconcile_failures end,
      eligible_at => case when j.goes_to = 'scheduled' then p_now + j.delay_ms * interval '1 millisecond' end,
      reason => case when j.next <> j.goes_to then 'upstream_changed' else j.reason end,
      cause => case when j.next = 'held' then fn.cause(j.job_id, j.reason, j.status, coalesce(j.message, j.error)) end
    )) filter (where j.goes_to in ('scheduled', 'held')))
    -- This condition is always true. It makes PostgreSQL insert the attempts first, because fn.end_jobs reads them.
    into written from job j where (select count(*) from attempt) >= 0;
  if written.has_questions then perform fn.record_questions(written.ended, p_outcomes); end if;
  return written.ended;
end $$;

-- These jobs were sent again although an earlier call may have had its effect. Records the jobs whose call is unsafe to
-- repeat, because that effect may now exist twice. If the upstream holds such a call, a person has decided that it had
-- no effect, so it is left out (`isNeverRepeated` in src/engine/decisions/outcome/doubts/effect.ts).
create function fn.record_repeats(p_jobs uuid[]) returns void language plpgsql strict as $$
begin
  insert into sluice.repeated_jobs (job_id)
  select j.id from sluice.jobs j join sluice.upstreams u on u.name = j.upstream collate "C"
   where j.id = any (p_jobs) and fn.is_unsafe_call(j)
     and (j.retried_at is null or coalesce(u.definition ->> 'on_unknown' = 'resend',
            u.definition ->> 'idempotency_header' is not null or j.supersede or fn.is_at_resend_path(j)))
      on conflict do nothing;
end $$;

-- The next state of a job: usually the one that the worker has chosen (`o.next`). But suppose that a call may have had
-- its effect, and the upstream has moved since. A repeat could then duplicate the effect, so the job is held for a
-- person. null: a call through the gateway, which has no job. PostgreSQL inlines this function and the next five.
create function fn.next_state_after(r sluice.running_jobs, o fn.outcome) returns text language sql stable as $$
  select case
    when r.rank = fn.ticket_rank() then null
    -- A rare case: the job is expired or its batch is cancelled (fn.is_called_off), and a last lookup has found no
    -- effect. The job becomes ready, so that sql/actions/last-lookups.sql ends it as expired or cancelled, even if it
    -- has no attempts left. The `coalesce` spares each success, whose verdict is null, the call of that function.
    when o.next = 'done' and coalesce(o.verdict, '') = 'absent' and fn.is_called_off(r.job_id) then 'ready'
    when o.next in ('done', 'held') then o.next
    -- The API has accepted the work, as with a 202, and the job polls for it. Each poll checks for a move itself.
    when o.operation is not null or r.step = 'poll' and o.concludes is null then o.next
    when (o.counts_as_sent or r.first_sent_at is not null) and fn.has_moved(o.upstream, r.lane_id, r.admitted_at)
    then 'held'
    else o.next
  end
$$;

-- Whether this call was sent although an earlier call of the job may have had its effect, as after a timeout. For a
-- first call, the result is null, and `attempts` is not read.
create function fn.repeats_doubt(r sluice.running_jobs, o fn.outcome) returns boolean language sql stable as $$
  select case when o.counts_as_sent and (r.outcome_unknown or r.calls > 0)
              then fn.own_doubt(r.job_id, r.outcome_unknown) is not null end
$$;

-- How many lookups in a row have given no clear verdict. Calls and polls (`following`) leave the count as it is.
create function fn.reconcile_failures_after(r sluice.running_jobs, o fn.outcome) returns int language sql stable as $$
  select case
    when o.verdict is null or o.is_uncounted or o.reason = 'following' then r.reconcile_failures
    when o.verdict in ('throttled', 'unclear') and o.asks_first is null then r.reconcile_failures + 1
    else 0
  end
$$;

-- When the first call left that may have had its effect. null: there is none.
create function fn.first_sent_after(r sluice.running_jobs, o fn.outcome) returns timestamptz language sql stable as $$
  select case
    when coalesce(o.verdict, '') = 'absent' and not fn.has_moved(o.upstream, r.lane_id, r.admitted_at) then null
    when o.code = 'not_applied' and not o.unknown then null  -- a bulk response says: no effect
    else coalesce(
      r.first_sent_at,
      case when o.counts_as_sent then r.admitted_at + coalesce(o.sent_after_ms, 0) * interval '1 millisecond' end)
  end
$$;

-- Since when the job has been failing: the start of its first call with an error or a timeout. null: it is not failing.
-- These count as failures too:
-- - a throttle with the status 503, or one beyond `max_throttles` (`begins_period`)
-- - a lookup that is refused or has to wait (`is_uncounted`), so that the pauses between lookups grow
-- Only for bulk calls: one that is refused, as with a 400, and is retried in smaller calls (`pack_cap`), is no
-- failure of its jobs.
create function fn.failing_since_after(r sluice.running_jobs, o fn.outcome) returns timestamptz
language sql stable as $$
  select coalesce(
    r.failing_since,
    case when o.pack_cap is not null and not fn.is_server_failure(o.status) and o.begins_period is null then null
         when o.outcome in ('error', 'timeout', 'not_sent', 'unknown') or o.outcome = 'throttled' and o.status = 503
           or o.is_uncounted or o.begins_period
         then coalesce(r.booked_for, r.admitted_at) end)
$$;

-- Whether the effect of the job is unknown. The verdict `absent` proves nothing if the upstream has moved.
create function fn.is_unknown_after(r sluice.running_jobs, o fn.outcome) returns boolean language sql stable as $$
  select case
    when coalesce(o.verdict, '') = 'absent' and fn.has_moved(o.upstream, r.lane_id, r.admitted_at)
      or o.outcome is null and o.verdict is null  -- the lease was not used
    then r.outcome_unknown
    else o.unknown
  end
$$;
