-- A claim picks the jobs that a worker may start, charges their rate limits, and leases them to that worker. Suppose
-- that a worker has 32 free slots, five jobs wait, and their limit of 100 calls a minute has counted 98. The claim
-- returns two jobs, counts them, and says when the worker should claim again.
--
-- fn.claim is the entry, and its helpers follow it. The numbered folders have the steps:
--
--   1-due      makes scheduled jobs ready when their time has come. fn.claim then reads the groups that are due.
--   2-slots    offers each of these groups a share of the worker's free slots.
--   3-contest  gives the offered slots to the tenants that compete for the same rate limits, in fair order.
--   4-visit    goes through one tenant's lanes in a group, and runs steps 5 to 7 for each.
--   5-gates    says whether a pause, a cooldown or a FIFO order forbids a call, and locks the limits' counters.
--   6-room     sets quota aside for jobs that come earlier in the fair order, but cannot start yet.
--   7-take     picks the lane's jobs while they fit.
--   8-lease    moves the picked jobs to running_jobs after each visit. At the end, it returns them to the worker.
--
-- A claim is one statement, so the charges and the leases commit together. It skips rows that another claim has locked,
-- and reports that as `busy`. Only step 1 can wait for a lock. Lanes that are empty or must wait are closed, and claims
-- skip them, so a backlog makes no claim slower. docs/internals/architecture.md has the lock order and idioms.

-- Returns a row for each leased job, and a last row about the claim. Its caller, src/engine/io/claim/claim-jobs.ts,
-- defines p_request as ClaimRequest.
create function fn.claim(p_request jsonb) returns setof fn.claimed language plpgsql
set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_claim fn.claim_state := fn.new_claim(p_request, v_now);
  began_ms float8 := date_part('epoch', v_now) * 1000;
  job_time timestamptz;
  v_group sluice.lane_groups;
  due int[] := '{}';
  next_us bigint;
begin
  if v_claim.size is null then
    return next fn.new_claimed(about => json_build_object('leaseLost', true, 'memory', v_claim.memory));
    return;
  end if;
  -- If the database was restored from a backup, its ready jobs may already have been sent. So claims take nothing until
  -- an operator resumes (sql/actions/restored.sql).
  if fn.has_new_origin() and fn.notice_restore(false) then
    return next fn.new_claimed(about => json_build_object('memory', v_claim.memory));
    return;
  end if;

  -- Step 1: make the due jobs ready, including the next job of an ordering key whose turn has come (fn.check_orders).
  -- Then read the groups that may have a job to start.
  job_time := fn.next_job_time('-infinity');
  if job_time <= v_now then v_claim.has_more := fn.move_due_jobs(v_now); end if;
  v_claim := fn.check_orders(v_claim);
  v_now := fn.at_us(fn.clock_us());
  foreach v_group in array array(
    select g from sluice.lane_groups g where g.opens_at <= v_now order by g.opens_at limit fn.max_groups())
  loop
    if due = '{}' then v_claim.first_due := v_group; end if;
    due := due || v_group.id;
  end loop;

  -- Steps 2 to 8. Each step calls later ones.
  if due <> '{}' then v_claim := fn.offer_slots(v_claim, due); end if;
  if cardinality(due) = fn.max_groups() then v_claim := fn.leave_groups_for_later(v_claim, due, v_now); end if;

  -- The worker gets its jobs, and the time of its next claim.
  -- This row says that their calls have not started, so that they can simply return to their queue if the worker dies.
  if v_claim.has_prefetched then
    insert into sluice.claims_ahead (id, worker_id) values (v_claim.claim_id, v_claim.worker_id);
  end if;
  if v_claim.leases <> '{}' then return query select * from fn.leased_jobs(v_claim.leases, v_claim.used); end if;
  if job_time is not null then job_time := fn.next_job_time(v_now); end if;
  next_us := fn.next_claim_us(least(v_claim.retry_at, job_time), v_now);
  return next fn.new_claimed(about => fn.about_claim(v_claim, began_ms, next_us));
end $$;

-- A claim reads at most 32 groups, so more may be due. This moves the groups that it has read to the back. The worker
-- is to claim again at once only if this claim made progress: it has closed a group or leased a job.
create function fn.leave_groups_for_later(c fn.claim_state, p_due int[], p_now timestamptz) returns fn.claim_state
language plpgsql as $$
begin
  c.has_more := fn.postpone_groups(p_due, p_now) < cardinality(p_due) or c.has_more or c.leases <> '{}';
  c.retry_at := least(c.retry_at, fn.recheck_at(p_now));
  return c;
end $$;

-- The last row of a claim, which tells the worker when to claim again. `more`: at once, because jobs are left. `short`:
-- jobs wait for a free slot. `nextInMs`: after this time, if there is one. PostgreSQL inlines this function.
create function fn.about_claim(c fn.claim_state, p_began_ms float8, p_next_us bigint) returns json language sql as $$
  select json_build_object(
    'more', c.has_more or c.bytes <= 0, 'short', c.needs_slots, 'busy', c.busy,
    'nextInMs', case when p_next_us is not null then greatest(0, p_next_us - fn.clock_us()) / 1000::float8 end,
    'nextIsBeat', coalesce(p_next_us % (c.beat).length_us = 0, false),
    'tookMs', date_part('epoch', clock_timestamp() - statement_timestamp()) * 1000, 'beganAtMs', p_began_ms,
    'wantsToken', current_setting('sluice.wants_token', true) = 'on', 'partitioned', c.partitioned,
    'memory', c.memory, 'upstreams', fn.upstreams_of(c.upstreams, c.leases), 'queues', fn.queues_of(c.leases),
    'endedAtMs', fn.clock_us() / 1000::float8)
$$;

-- Copies the worker's request into the state that the steps pass on. The type fn.claim_state explains each field.
-- `size`, the number of the worker's slots, is null if the worker has lost its lease. The function is volatile, so that
-- it reads the lease anew if it has waited for the lock of a migration.
create function fn.new_claim(p_request jsonb, p_now timestamptz) returns fn.claim_state language plpgsql as $$
declare
  -- A claim takes the ticket of a live call like a job. Tickets need no slots, because the gateway bounds its open
  -- calls. This number only bounds one claim.
  k_max_tickets constant int := 2048;
  v_claim fn.claim_state;
begin
  v_claim.worker_id := p_request ->> 'workerId';
  v_claim.claim_id := p_request ->> 'claimId';
  v_claim.permit_ms := p_request ->> 'permitMs';
  v_claim.longer_permits := p_request -> 'longerPermits';
  v_claim.runs := p_request -> 'runs';
  v_claim.beat.length_us := (p_request #>> '{beat,lengthMs}')::float8 * 1000;
  v_claim.beat.lead_us := (p_request #>> '{beat,leadMs}')::float8 * 1000;
  v_claim.free := p_request ->> 'slots';
  v_claim.tickets := coalesce(translate(p_request ->> 'tickets', '[]', '{}'), '{}');
  v_claim.live_slots := case when v_claim.tickets = '{}' then 0 else k_max_tickets end;
  v_claim.used := p_request -> 'used';
  v_claim.prefetch := p_request -> 'prefetch';
  v_claim.prefetching := p_request -> 'prefetching';
  v_claim.lane_loads := coalesce(p_request -> 'lanes', '{}');
  v_claim.slow := p_request -> 'slow';
  if p_request -> 'fullTargets' <> '[]' then
    v_claim.full_targets := array(select jsonb_array_elements_text(p_request -> 'fullTargets'));
  end if;
  v_claim.bytes := p_request ->> 'bytes';
  v_claim.pack_bytes := p_request ->> 'packBytes';
  v_claim.fills_packs := coalesce((p_request ->> 'fillsPacks')::boolean, true);
  v_claim.memory := p_request -> 'memory';
  -- A leased call must leave within a short time (`permit_ms`). Reading many more lanes could take longer than that.
  v_claim.lanes_left := 160;
  v_claim.leases := '{}';
  v_claim.upstreams := '{}';
  v_claim.partitioned := '{}';
  v_claim.finished := '{}';
  v_claim.has_more := false;
  v_claim.needs_slots := false;
  v_claim.busy := false;
  select w.concurrency, fn.slots_of_one_upstream(w.concurrency),
         exists (select from sluice.queues q where (q.definition->>'reserved_slots')::int > 0)
    into v_claim.size, v_claim.upstream_slots, v_claim.has_reserved
    from sluice.workers w where w.id = v_claim.worker_id and w.lease_expires_at > p_now;
  v_claim.retry_slots := fn.slots_of_retries(v_claim.upstream_slots);
  if p_request -> 'retryLanes' <> '[]' then
    v_claim.retry_slots := v_claim.retry_slots - (
      select count(*) from jsonb_array_elements_text(p_request -> 'retryLanes') retry (lane_id)
        join sluice.lanes l on l.id = retry.lane_id::bigint
       where fn.has_hanging_retries(fn.retry_debt_of(l.id, l.group_id), p_now));
  end if;
  return v_claim;
end $$;

-- When another claim may find jobs: at p_retry_at, the earliest time that this claim has noted, or when the next closed
-- group opens again, if that is sooner. null: no time is known.
create function fn.next_claim_us(p_retry_at timestamptz, p_since timestamptz) returns bigint language plpgsql as $$
declare
  v_at timestamptz := least(
    p_retry_at,
    (select g.opens_at from sluice.lane_groups g where g.opens_at > p_since and g.closed_by is not null
      order by g.opens_at limit 1));
begin
  return case when v_at < 'infinity' then fn.us_of(v_at) end;
end $$;
