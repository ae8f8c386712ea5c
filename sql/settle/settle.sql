-- In a settle, a worker (src/engine/io/settle) writes the outcomes of many calls in one transaction. For example, a job
-- with a 200 ends, and a job with a 500 is scheduled for a retry. A row leaves running_jobs only if job, worker and
-- epoch match, and moves to exactly one other table. A job that goes back keeps its position in its lane.
--
-- An outcome such as a 429 or a 401 affects other jobs too. The *controller* (src/engine/decisions/targets) decides
-- how. If its decision (p_changes) is needed but missing, fn.settle only returns the `state` to decide on.

-- The entry of this file. Records each outcome, and moves its job to the next state. p_request: SettleRequest
-- (src/engine/io/settle/settle-jobs.ts).
-- - `ids`: the jobs that this worker still had leased.
-- - `state`: set if nothing was written, because the controller must decide first, or has decided on an outdated state.
-- - `needs_claim`: a waiting job may now be able to start, such as the next job of an ordering key.
-- - `standstills`: the lanes whose calls keep missing their permits (missed-permits.sql).
create function fn.settle(
  p_request jsonb, outcomes fn.outcome[], p_bodies bytea[], p_changes jsonb,
  out ids json, out state text, out needs_claim boolean, out standstills jsonb
) language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  v_worker uuid := p_request ->> 'workerId';
  v_now timestamptz;
  ended fn.ended[];
  settled uuid[];
  pack_mates uuid[];  -- only for an operation of a bulk call: its other jobs, which the response may quote
  polling_lanes bigint[];
  controller record;
  summary record;
begin
  -- 1. Take the shared lock, for which the cancel of a batch waits (src/engine/io/jobs/cancel-jobs.ts).
  perform fn.share_settles();
  controller := fn.consult_controller(v_worker, p_request, outcomes, p_changes);
  state := controller.state;
  if state is not null then return; end if;
  ids := '[]';
  if (p_request ->> 'onlyExpired')::boolean then
    if fn.lock_renewed_worker(v_worker) then return; end if;
  end if;
  v_now := fn.at_us(fn.clock_us());
  if (p_request ->> 'hasOperations')::boolean then
    pack_mates := fn.settle_operations(v_worker, outcomes, v_now);
    polling_lanes := fn.follow_late_acceptances(v_worker, outcomes, v_now);
  end if;

  -- 2. Record each call, and move its job to the next state (end-leases.sql).
  ended := fn.end_leases(v_worker, outcomes, v_now);
  if p_changes is not null then perform fn.store_job_changes(p_changes, v_now); end if;

  -- 3. Correct the rate windows, and wake the lanes that may go on.
  summary := fn.settle_side_effects(ended, v_now);
  settled := summary.jobs;
  if polling_lanes is not null then perform fn.wake_rivals(polling_lanes); end if;
  if controller.steady is not null then perform fn.store_steady(controller.steady, v_now); end if;
  if p_changes is not null then perform fn.store_target_changes(p_changes); end if;

  -- 4. Store what else the responses have brought, and decide when the next jobs may start.
  if cardinality(settled) < cardinality(outcomes) or cardinality(p_bodies) > 0 or pack_mates is not null then
    settled := fn.store_late_and_long(v_worker, outcomes, p_bodies, settled, pack_mates);
  end if;
  needs_claim := fn.check_new_orders(v_now);
  if summary.has_repeats or summary.has_recovered then perform fn.note_repeats(ended, v_now); end if;
  if summary.has_recovered then needs_claim := fn.release_repeats(ended, v_now) or needs_claim; end if;
  if summary.changes_debts then perform fn.note_retry_debts(ended, v_now); end if;
  if summary.has_missed then perform fn.give_back_starts(ended), fn.return_turns(ended); end if;
  if summary.has_missed or summary.had_missed then standstills := fn.count_missed_permits(ended, v_now); end if;
  ids := to_json(settled);
end $$;

-- Takes the locks for the controller's changes, and returns the `state` (target-state.sql) if the controller must
-- decide first. `steady`: the rows that count the successes of evenly spaced calls without it (steady-pace.sql).
create function fn.consult_controller(
  p_worker uuid, p_request jsonb, p_outcomes fn.outcome[], p_changes jsonb, out state text, out steady sluice.targets[]
) language plpgsql as $$
declare
  -- The upstreams of jobs that will be sent again, although their call may have worked. They are locked, so that a
  -- change of an upstream's address waits for this settle.
  v_returning text[] := translate(p_request ->> 'returning', '[]', '{}');
begin
  if p_changes is not null or v_returning <> '{}' then perform fn.lock_for_changes(p_changes, v_returning); end if;
  if p_changes is null and p_request ? 'paced' then
    steady := fn.try_count_steady(p_worker, p_request -> 'paced');
  end if;
  if fn.needs_decision(p_request, p_changes, steady is not null) then
    state := fn.read_state(
      p_worker, array(select o.job_id from unnest(p_outcomes) o),
      translate(p_request ->> 'refused', '[]', '{}')::uuid[], (p_request ->> 'isSlow')::boolean);
  end if;
end $$;

-- Whether the controller must decide first, or again. `overwrites`: after repeated conflicts, its changes are stored
-- even if they are outdated. PostgreSQL inlines this function.
create function fn.needs_decision(p_request jsonb, p_changes jsonb, p_is_steady boolean) returns boolean
language sql as $$
  select case
    when p_changes is null
    then fn.has_state(translate(p_request ->> 'lanes', '[]', '{}')::bigint[], (p_request ->> 'quota')::int,
                      (p_request ->> 'hasTokens')::boolean, p_is_steady)
    else not (p_changes ->> 'overwrites')::boolean and not fn.is_unchanged(p_changes)
  end
$$;

-- The sweep of dead workers settles in their name. This locks such a worker, and says whether it has renewed its lease
-- meanwhile. A later renewal waits, and then finds its jobs gone.
create function fn.lock_renewed_worker(p_worker uuid) returns boolean language plpgsql as $$
begin
  perform 1 from sluice.workers w where w.id = p_worker for update;
  return exists (select 1 from sluice.workers w where w.id = p_worker and w.lease_expires_at > fn.at_us(fn.clock_us()));
end $$;

-- Stores what the controller has decided for jobs: attempts that they get back, OAuth tokens to replace, and stops.
create function fn.store_job_changes(p_changes jsonb, p_now timestamptz) returns void language plpgsql as $$
begin
  if (p_changes -> 'refunds') || (p_changes -> 'tokens') <> '[]' then
    perform fn.store_verdicts(p_changes, p_now);
  end if;
  if p_changes -> 'stops' <> '[]' then perform fn.store_stops(p_changes); end if;
end $$;

-- Stores what the controller has decided for targets, such as the cooldown after a 429.
create function fn.store_target_changes(p_changes jsonb) returns void language plpgsql as $$
begin
  perform fn.store_targets(p_changes);
  if (p_changes ->> 'overwrites')::boolean then perform fn.erase_outdated_evidence(p_changes); end if;
end $$;

-- Stores the outcomes that came after their lease had ended (late-outcomes.sql), and the long bodies. It then erases
-- those that quote an erased job (../erasure/later-writes.sql). Returns p_settled, plus the jobs whose outcome an
-- earlier settle has already stored.
create function fn.store_late_and_long(
  p_worker uuid, p_outcomes fn.outcome[], p_bodies bytea[], p_settled uuid[], p_pack_mates uuid[]
) returns uuid[] language plpgsql as $$
declare
  late_jobs uuid[];
begin
  if cardinality(p_settled) < cardinality(p_outcomes) then
    late_jobs := array(select o.job_id from unnest(p_outcomes) o where o.job_id <> all (p_settled));
    p_settled := p_settled || fn.keep_late_outcomes(p_worker, p_outcomes, p_settled);
  end if;
  if cardinality(p_bodies) > 0 then perform fn.store_bodies(p_worker, p_outcomes, p_bodies); end if;
  if late_jobs || p_pack_mates is not null then perform fn.erase_late_outcomes(late_jobs || p_pack_mates); end if;
  return p_settled;
end $$;

-- Unpacks the outcomes that a worker sends. Most calls end alike, so only the fields that always differ come as arrays
-- of their own. p_shared has the other fields of each call, or null if they are the same as in the call before. There,
-- `body` only marks a call with a long body. This function replaces the mark with the body's index in p_bodies of
-- fn.settle.
create function fn.outcomes_of(
  p_shared fn.outcome[], p_jobs uuid[], p_sent_after_ms float8[], p_ended_after_ms float8[], p_excerpts text[],
  p_digests text[], p_headers text[]
) returns fn.outcome[] language plpgsql immutable as $$
declare
  outcomes fn.outcome[] := '{}';
  outcome fn.outcome;
  bodies int := 0;
begin
  for i in 1 .. cardinality(p_jobs) loop
    if p_shared[i] is distinct from null then outcome := p_shared[i]; end if;
    outcome.job_id := p_jobs[i];
    outcome.sent_after_ms := p_sent_after_ms[i];
    outcome.ended_after_ms := p_ended_after_ms[i];
    outcome.excerpt := p_excerpts[i];
    outcome.sha256 := p_digests[i];
    outcome.headers := p_headers[i];
    if outcome.body is not null then bodies := bodies + 1; outcome.body := bodies; end if;
    outcomes := outcomes || outcome;
  end loop;
  return outcomes;
end $$;

-- Stores the response bodies that are too long for the rows of their attempts, also for late responses. A worker may
-- send a settle twice. The conditions keep the second one from restoring a body that was removed on purpose: by an
-- erasure, or because the final result has replaced a 202.
create function fn.store_bodies(p_worker uuid, p_outcomes fn.outcome[], p_bodies bytea[]) returns void
language plpgsql as $$
begin
  insert into sluice.answers (job_id, number, body)
  select a.job_id, a.number, p_bodies[o.body]
    from unnest(p_outcomes) o
    join sluice.attempts a on a.job_id = any (array[o.job_id]) and a.epoch = o.epoch and a.worker_id = p_worker
   where o.body is not null and a.accepted_status is null  -- its operation, if any, has not ended
  union all
  -- The responses to polls and lookups, which ask the API about an earlier call. The body of the final poll
  -- (`concludes`) is the job's result, so it is stored with the attempt that the API had accepted.
  select q.job_id, coalesce(accepted.number, fn.number_of_question()), p_bodies[o.body]
    from unnest(p_outcomes) o
    join sluice.reconciliations q on q.job_id = any (array[o.job_id]) and q.epoch = o.epoch and q.verdict = o.verdict
    left join lateral (select a.number, a.is_erased from sluice.attempts a
                        where o.concludes is not null and a.job_id = q.job_id and a.epoch < q.epoch
                        order by a.number desc limit 1 for no key update) accepted on true
   where o.body is not null and o.verdict is not null and accepted.is_erased is null
      on conflict (job_id, number) do nothing;
end $$;

-- Corrects the rate windows, wakes lanes that may now go on, and applies cancels that came during a call. Most calls
-- need none of this, which their outcomes show without a query.
-- `has_recovered`: a job has succeeded after a failure. `has_repeats`: a failed job needs the budget for repeats.
-- `has_missed`: a call has missed its permit. `had_missed`: an earlier call of one of these lanes has.
-- `changes_debts`: a retry has ended, or the retries of one of these lanes must let other jobs pass (retry-debt.sql).
create function fn.settle_side_effects(
  p_ended fn.ended[], p_now timestamptz, out jobs uuid[], out has_recovered boolean, out has_repeats boolean,
  out has_missed boolean, out had_missed boolean, out changes_debts boolean
) language plpgsql as $$
declare
  returned bigint[];  -- lanes with a job that waits again
  tracked bigint[];  -- lanes with a call that a limit on calls in flight has counted
  corrected bigint[];  -- lanes with a call that is refunded, or whose real cost is now known
  has_charges boolean;
  has_margins boolean;
  has_packs boolean;
  has_throttles boolean;
  refunded uuid[];  -- throttled calls under a limit that does not count them
begin
  select array_agg(distinct x.lane_id) filter (where x.next <> 'done'),
         array_agg(distinct x.lane_id) filter (where x.tracked),
         array_agg(distinct x.lane_id) filter (where x.charges is not null and (x.unused or x.costs is not null)),
         count(x.charges) > 0, bool_or(x.pack_id is not null and (x.unused or x.seals is not null or x.pack_cap > 0)),
         bool_or(x.is_throttled), coalesce(array_agg(x.job_id), '{}'), count(x.failed_for) > 0, count(x.latest_at) > 0,
         bool_or(x.missed),
         exists (select from sluice.missed_permits m where m.lane_id = any (array_agg(x.lane_id))),
         count(x.failed_retry_took) + count(x.failed_for) > 0
           or exists (select from sluice.retry_debts d where d.lane_id = any (array_agg(x.lane_id)) and d.calls > 0)
    into returned, tracked, corrected, has_charges, has_packs, has_throttles, jobs, has_recovered, has_repeats,
         has_missed, had_missed, changes_debts
    from unnest(p_ended) x;
  if has_charges and has_throttles then
    select array_agg(x.job_id), corrected || array_agg(distinct x.lane_id) into refunded, corrected
      from fn.refunded_throttles(p_ended) x;
  end if;
  if has_packs then perform fn.settle_packs(p_ended); end if;
  -- A sliding window counts each call for some extra time, its margin. The unused part returns (window-charges.sql).
  has_margins := has_charges and fn.has_margins(p_ended, p_now);
  if has_margins or corrected is not null then
    perform fn.correct_charges(p_ended, has_margins, refunded, p_now);
  end if;
  -- Freed room in a limit also wakes the other lanes under it. One call wakes all, so that it locks the lanes in order.
  if coalesce(tracked, corrected) is not null then
    perform fn.wake_rivals(returned || tracked || corrected);
  elsif returned is not null then
    perform fn.wake_lanes(returned);
  end if;
  perform fn.note_call_times(array_agg(c.lane_id), array_agg(c.call_s)) from fn.changed_call_times(p_ended, p_now) c;
  if returned is not null then
    perform fn.cancel_jobs(array_agg(x.job_id), p_now) from unnest(p_ended) x where x.is_cancelled having count(*) > 0;
    perform fn.call_off_returned(p_ended, p_now);
    perform fn.check_returned(array(select x.job_id from unnest(p_ended) x where x.next <> 'done'));
  end if;
end $$;

-- Each lane stores an estimate of how long its calls take (`call_s`). To save writes, this returns only the lanes that
-- need a new one: after their first call, or if the calls of a slow lane have halved or doubled in length.
-- Only for a FIFO lane: it is updated after any rise, and after a fall of about 10 %. A rate limit keeps room for the
-- lane's next job by this estimate, and a call that takes longer loses that room.
create function fn.changed_call_times(p_ended fn.ended[], p_now timestamptz)
returns table (lane_id bigint, call_s float8) language sql stable as $$
  select l.id, e.call_s
    from (select y.lane_id, y.group_id, bool_or(y.next <> 'ready') as was_called,
                 -- A `tracked` call counts as in flight until this settle, so its length includes that wait.
                 date_part('epoch', max(case when y.tracked or y.sent_at is null then p_now - y.admitted_at
                                             else y.ended_at - y.sent_at end)) as longest_s,
                 greatest(1, count(*) filter (where y.unused is not true)) as calls
            from unnest(p_ended) y
           where y.charges is null or y.unused is not true group by 1, 2) x
    join sluice.lane_groups g on g.id = any (array[x.group_id])
    join sluice.lanes l on l.id = any (array[x.lane_id])
    -- The calls of a FIFO run were leased together, and have followed each other.
   cross join lateral (select x.longest_s / case when g.fifo then x.calls else 1 end) e (call_s)
   where case when l.call_s is null then g.fifo or x.was_called
              when g.fifo then e.call_s not between 0.9 * l.call_s - 0.01 / x.calls and l.call_s
              else greatest(e.call_s, l.call_s) >= fn.slow_s() and e.call_s not between l.call_s / 2 and l.call_s * 2
         end
$$;

-- Skips lanes that are locked, because the times are only estimates.
create function fn.note_call_times(p_lanes bigint[], p_seconds float8[]) returns void language plpgsql strict as $$
begin
  update sluice.lanes x set call_s = c.call_s
    from (select l.id, e.call_s from unnest(p_lanes, p_seconds) e (lane_id, call_s)
            join sluice.lanes l on l.id = any (array[e.lane_id]) for no key update of l skip locked) c
   where x.id = any (array[c.id]);
end $$;

-- Stores whether the jobs of a pack must be repeated together (`sealed_pack`) or in smaller packs (`pack_cap`), and
-- deletes new packs whose call was never made.
create function fn.settle_packs(p_ended fn.ended[]) returns void language plpgsql as $$
begin
  update sluice.jobs j
     set sealed_pack = case when e.seals then e.pack_id when e.seals is null then j.sealed_pack end,
         pack_cap = coalesce(e.pack_cap, j.pack_cap)
    from unnest(p_ended) e
   where j.id = any (array[e.job_id]) and (e.seals is not null or e.pack_cap is not null);
  perform fn.forget_packs(array_agg(distinct e.pack_id))
     from unnest(p_ended) e where e.unused and e.pack_id is not null;
end $$;
