-- Changes the state of waiting jobs without a call, as for a cancel or an expiry. A `take_` function deletes their rows
-- from `ready_jobs` or `parked_jobs` (scheduled, held for a person, or blocked by an ordering key), and returns them as
-- values. The caller must pass these to fn.park, fn.end_jobs or fn.make_ready (states.sql) in the same transaction.

-- Takes parked jobs first, in a separate statement, so that it misses no job that becomes ready meanwhile. A follower
-- of a FIFO run waits too, although it is leased (fifo-run.sql). Its rate limits keep its charge.
create function fn.take_waiting(p_jobs uuid[]) returns fn.waiting_job[] language plpgsql as $$
declare
  taken fn.waiting_job[] := fn.take_parked(p_jobs);
begin
  taken := taken || fn.take_ready(p_jobs);
  if cardinality(taken) < cardinality(p_jobs) then
    with gone as (
      delete from sluice.running_jobs r where r.job_id = any (p_jobs) and r.run_stamp is not null returning r)
    select taken || array_agg(fn.waiting_job_of(g.r)) into taken from gone g;
  end if;
  return taken;
end $$;

create function fn.take_parked(p_jobs uuid[]) returns fn.waiting_job[] language plpgsql
set sluice.plan = 'lookups' as $$
declare
  taken fn.waiting_job[];
begin
  with gone as (
    delete from sluice.parked_jobs p where p.job_id = any (p_jobs) returning p.*)
  select array_agg(fn.new_waiting_job(job_id => g.job_id, lane_id => g.lane_id, rank => g.rank, seq => g.seq, cost => g.cost,
      expires_at => g.expires_at, epoch => g.epoch, calls => g.calls, attempts_used => g.attempts_used, throttles => g.throttles,
      first_sent_at => g.first_sent_at, outcome_unknown => g.outcome_unknown, reconcile_failures => g.reconcile_failures,
      failing_since => g.failing_since, yields_until => g.yields_until, eligible_at => g.due_at))
    into taken from gone g;
  return coalesce(taken, '{}');
end $$;

create function fn.take_ready(p_jobs uuid[]) returns fn.waiting_job[] language plpgsql
set sluice.plan = 'lookups' as $$
declare
  taken fn.waiting_job[];
begin
  with located as materialized (
    select j.id, j.lane_id, j.rank, j.seq from sluice.jobs j where j.id = any (p_jobs) order by j.lane_id, j.rank, j.seq),
  gone as (
    delete from sluice.ready_jobs r using located p
     where r.lane_id = any (array[p.lane_id]) and r.rank = p.rank and r.seq = p.seq and r.job_id = p.id returning r.*)
  select array_agg(fn.new_waiting_job(job_id => g.job_id, lane_id => g.lane_id, rank => g.rank, seq => g.seq, cost => g.cost,
      expires_at => g.expires_at, epoch => g.epoch, calls => g.calls, attempts_used => g.attempts_used, throttles => g.throttles,
      first_sent_at => g.first_sent_at, outcome_unknown => g.outcome_unknown, reconcile_failures => g.reconcile_failures,
      failing_since => g.failing_since, yields_until => g.yields_until))
    into taken from gone g;
  return coalesce(taken, '{}');
end $$;

-- Takes a running job from its worker, whose outcome then no longer changes the job's state.
create function fn.take_running(p_job uuid) returns fn.waiting_job language plpgsql as $$
declare
  r sluice.running_jobs;
begin
  delete from sluice.running_jobs x where x.job_id = p_job returning * into r;
  return fn.waiting_job_of(r);
end $$;

create function fn.waiting_job_of(r sluice.running_jobs) returns fn.waiting_job language sql immutable as $$
  select fn.new_waiting_job(
    job_id => r.job_id, lane_id => r.lane_id, rank => r.rank, seq => r.seq, cost => r.cost, expires_at => r.expires_at,
    epoch => r.epoch, calls => r.calls, attempts_used => r.attempts_used, throttles => r.throttles,
    first_sent_at => r.first_sent_at, outcome_unknown => r.outcome_unknown, reconcile_failures => r.reconcile_failures)
$$;

-- Locks the row of a waiting job. false: the job does not wait, or another transaction has locked it.
create function fn.try_lock_waiting(p_job uuid) returns boolean language plpgsql as $$
begin
  perform from sluice.parked_jobs p where p.job_id = p_job for update skip locked;
  if found then return true; end if;
  perform from sluice.jobs j
     join sluice.ready_jobs r on r.lane_id = any (array[j.lane_id]) and r.rank = j.rank and r.seq = j.seq
    where j.id = p_job and r.job_id = p_job for update of r skip locked;
  return found;
end $$;

-- Parks all jobs as `scheduled` until p_due, as `held`, or as `ready` but blocked. A held job does not expire.
create function fn.park(p_jobs fn.waiting_job[], p_state text, p_reason text, p_due timestamptz) returns void language plpgsql as $$
declare
  parked fn.waiting_job[];
  job fn.waiting_job;
begin
  foreach job in array coalesce(p_jobs, '{}') loop
    job.reason := p_reason;
    job.eligible_at := p_due;
    job.is_blocked := p_state = 'ready';
    if p_state = 'held' then job.expires_at := null; end if;
    parked := parked || job;
  end loop;
  perform fn.park(parked);
end $$;

-- Ends all jobs in one state, and returns their ids. A ticket gets no row in `done_jobs` (sql/basics/tickets.sql).
create function fn.end_jobs(p_jobs fn.waiting_job[], p_state text, p_reason text, p_now timestamptz) returns uuid[] language plpgsql as $$
declare
  ids uuid[] := array(select j.job_id from unnest(p_jobs) j where j.rank <> fn.ticket_rank());
  -- During the pause after a restore, a waiting job may have been sent since the backup (sql/actions/lost-calls.sql).
  is_restored boolean := ids <> '{}' and exists (select from sluice.origin o where o.written_by is null);
begin
  perform fn.end_jobs(array_agg(fn.new_done_job(job_id => j.job_id, state => p_state, reason => p_reason, epoch => j.epoch + 1,
      calls => j.calls, attempts_used => j.attempts_used, throttles => j.throttles, first_sent_at => j.first_sent_at,
      outcome_unknown => j.outcome_unknown
                         or is_restored and not fn.is_safe_under_new_key(j.job_id, 'unknown'))), p_now)
    from unnest(p_jobs) j where j.rank <> fn.ticket_rank();
  perform fn.tell_ended(p_state, p_reason, ids);
  return ids;
end $$;

-- Workers skip a lane whose first job cannot start. This makes them look at the lanes of these removed jobs again,
-- because the next jobs may be able to start (sql/lanes/wake.sql).
create function fn.wake_lanes_of(p_jobs fn.waiting_job[]) returns void language plpgsql as $$
begin
  perform fn.wake_lanes(array(select distinct j.lane_id from unnest(p_jobs) j));
end $$;

-- Reports to the process that sent this statement which jobs have ended without the outcome of a call. The process counts
-- and logs them (src/db/ended-jobs.ts).
create function fn.tell_ended(p_state text, p_reason text, p_jobs uuid[]) returns void language plpgsql
set client_min_messages = notice as $$
begin
  if p_jobs <> '{}' then
    raise notice 'sluice: jobs ended' using detail =
      json_build_object('state', p_state, 'reason', p_reason, 'jobs', cardinality(p_jobs), 'job_ids', p_jobs[:10]);
  end if;
end $$;

-- Reports in the same way how many jobs of each upstream have become held.
create function fn.tell_held(p_jobs uuid[]) returns void language plpgsql strict
set client_min_messages = notice set sluice.plan = 'indexes' as $$
declare
  v_held record;
begin
  for v_held in
    select (select j.upstream from sluice.jobs j where j.id = h.id) as upstream, count(*) as jobs
      from unnest(p_jobs) h (id)
     group by 1
  loop
    raise notice 'sluice: jobs held' using detail = to_json(v_held);
  end loop;
end $$;

-- A retry can be postponed far beyond its backoff, so that retries use little quota (repeats.sql). This returns the
-- job's due time if that wait is cut to p_rest. A Retry-After still applies.
create function fn.due_without_budget(p sluice.parked_jobs, p_rest interval) returns timestamptz language sql stable as $$
  select least(p.due_at, p.parked_at + greatest(p_rest, (
    select a.retry_after_ms * interval '1 millisecond'
      from sluice.attempts a where a.job_id = p.job_id and a.number = p.calls)))
$$;
