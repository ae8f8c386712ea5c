-- After a restore from a backup, treats waiting jobs as if their calls were lost. Suppose that the backup is from
-- 12:00, and POST /orders was sent at 12:05. The restored job still waits, although the order exists. So the job gets
-- an attempt with the outcome `unknown`, and goes on as after a timeout: under its idempotency key, with a search for
-- the order (a lookup), or held for a person. src/engine/io/definitions/restored.ts passes the jobs in steps.

-- The entry. Changes nothing once the pause has ended. A job that gets here twice keeps its one attempt.
-- p_began: the earliest time of a lost call. p_trusts_keys: false if the APIs may ignore idempotency keys.
create function fn.assume_lost_calls(p_jobs uuid[], p_began timestamptz, p_trusts_keys boolean) returns void
language plpgsql set sluice.plan = 'lookups generic' as $$
declare
  k_error constant text := 'the database was restored from a backup, which may lack a call of this job';
  v_now timestamptz := fn.at_us(fn.clock_us());
  risky uuid[];
  parked fn.waiting_job[];
  taken fn.waiting_job[];
  job fn.waiting_job;
  v_job sluice.jobs;
  is_covered boolean;
  ready fn.waiting_job[];
  later fn.waiting_job[];
begin
  perform from sluice.origin for update;  -- the pause cannot end during this step
  if not fn.is_restored() then return; end if;
  perform fn.share_definitions();
  risky := array(select j.id from fn.risky_repeats(p_jobs) j);
  -- A job past its deadline expires now, which is in doubt during the pause. Its lookup would take quota from live
  -- jobs, and if it were held, a retry of all held jobs would send it.
  perform fn.call_off(array(
    select j.id from sluice.jobs j
     where j.id = any (risky) and j.expires_at <= v_now
       and not exists (select from sluice.parked_jobs p where p.job_id = j.id and p.state = 'held')), v_now);
  parked := fn.take_parked(array(
    select p.job_id from sluice.parked_jobs p where p.job_id = any (risky) and p.state <> 'held' for update));
  taken := parked || fn.take_ready(risky);
  for nth in 1 .. cardinality(taken) loop
    job := taken[nth];
    select * into v_job from sluice.jobs j where j.id = job.job_id;
    perform from sluice.attempts a
     where a.job_id = job.job_id and a.number = job.calls and a.epoch = job.epoch and a.code = 'restored';
    if not found then job.calls := job.calls + 1; end if;
    -- A lookup asks only about calls that are not older than their upstream.
    insert into sluice.attempts (job_id, number, epoch, worker_id, outcome, charged, started_at, ended_at, error, code)
    select job.job_id, job.calls, job.epoch, gen_random_uuid(), 'unknown', 'none', greatest(p_began, u.created_at),
           v_now, k_error, 'restored'
      from sluice.upstreams u where u.name = v_job.upstream collate "C"
        on conflict (job_id, number) do update set ended_at = v_now;
    if v_job.key_age_from > p_began then  -- a person's retry has restarted the age of the key
      update sluice.jobs j set key_age_from = p_began where j.id = job.job_id returning * into v_job;
    end if;
    job.first_sent_at := coalesce(job.first_sent_at, p_began);
    job.outcome_unknown := true;
    job.is_blocked := nth <= cardinality(parked) and job.eligible_at is null;
    is_covered := p_trusts_keys and fn.is_covered_by_key(v_job, job.first_sent_at, v_now);
    if not is_covered then
      job.asks_first := fn.has_lookup(v_job, job.first_sent_at);
      update sluice.jobs j set asks_first = job.asks_first, sealed_pack = null
       where j.id = job.job_id and (job.asks_first or j.asks_first or j.sealed_pack is not null);
    end if;
    if not is_covered and not job.asks_first then  -- held
      job.reason := 'outcome_unknown';
      job.cause := fn.cause(job.job_id, job.reason, null, k_error);
      job.is_blocked := false;
      job.eligible_at := null;
      job.expires_at := null;
      later := later || job;
    elsif nth <= cardinality(parked) then
      later := later || job;
    else
      job.eligible_at := v_now;
      ready := ready || job;
    end if;
  end loop;
  perform fn.park(later), fn.make_ready(ready), fn.wake_lanes_of(taken);
end $$;

-- Picks the jobs that could have been sent by now, and whose repeat could act twice. The receiver of a callback knows a
-- repeat, and a job that follows an operation only polls.
create function fn.risky_repeats(p_jobs uuid[]) returns setof sluice.jobs language sql stable as $$
  select j.* from unnest(p_jobs) u (id) cross join lateral (select * from sluice.jobs x where x.id = u.id offset 0) j
   where (j.run_at > (select fn.at_us(fn.clock_us()))) is not true and j.operation is null
     and not fn.is_callback(j.key_source, j.idempotency_key)
     and (not fn.is_safe_under_new_key(j.id, 'unknown')
          or j.method not in ('POST', 'PATCH') and not j.supersede and not fn.has_repeatable_entry(j.id))  -- a bulk PUT
$$;

-- Whether the API would know a repeat of the job by its idempotency key. A lost pack had a key of its own.
create function fn.is_covered_by_key(j sluice.jobs, p_first_sent timestamptz, p_now timestamptz) returns boolean
language plpgsql stable as $$
declare
  v_upstream jsonb := (select u.definition from sluice.upstreams u where u.name = j.upstream collate "C");
begin
  if v_upstream ->> 'idempotency_header' is null or v_upstream ->> 'on_unknown' = 'hold' then return false; end if;
  if v_upstream ? 'packs' and fn.pack_entry_of(j, fn.pack_entries_of((
    select g from sluice.lane_groups g where g.queue = j.queue and g.upstream = j.upstream))) is not null then
    return false;
  end if;
  return (j.sealed_pack is null and not fn.has_moved(j.upstream, j.lane_id, p_first_sent)
    and fn.age_ms(fn.key_age_start(j.id, p_first_sent, j.key_age_from), p_now)
        <= (v_upstream ->> 'key_ttl_s')::float8 * 1000) is true;
end $$;

-- A time before the backup: its newest call, or without calls its oldest definition.
create function fn.time_of_backup() returns timestamptz language sql stable as $$
  select coalesce(
    (select max(a.started_at) from sluice.attempts a
      -- Any call will do as a bound, which lets the index skip the older ones.
      where a.code is distinct from 'restored' and a.started_at >= (
        select x.started_at from sluice.attempts x where x.code is distinct from 'restored'
         order by x.job_id desc limit 1)),
    least((select min(u.created_at) from sluice.upstreams u), (select min(q.updated_at) from sluice.queues q)))
$$;
