-- Replaces jobs by corrected ones: a submitted item with `replaces` takes over from an earlier job, which is never sent
-- again. src/features/submit/store/replace-jobs.ts checks the result of fn.lock_replaced, then calls fn.replace_jobs.

-- Locks the jobs with these idempotency keys. "isOvertaken": a later job of its ordering key may have taken effect.
create function fn.lock_replaced(p_tenant text, p_keys text[])
returns table (key text, "jobId" uuid, state text, "replacedBy" uuid, "isOvertaken" boolean) language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_jobs uuid[];
  overtaken uuid[];
begin
  -- Waits for a change of definitions, which also moves jobs.
  perform fn.share_definitions();
  v_jobs := fn.jobs_with_keys(p_tenant, p_keys);
  perform fn.lock_orders(fn.orders_of(v_jobs));
  overtaken := fn.lock_overtaken(v_jobs);
  return query
    -- A job that waits between two polls counts as running, because the API is at work on it.
    select k.key, k.job_id,
           coalesce(ready.state, case when fn.is_following(k.job_id) then 'running' else l.state end),
           l.replaced_by, k.job_id in (select unnest(overtaken))
      from (select * from unnest(p_keys, v_jobs) x (key, job_id)
             where x.job_id is not null order by x.job_id offset 0) k
      -- A table can replace thousands of ready jobs, for which fn.lock_job would need four statements each.
      left join lateral (
        select 'ready'::text as state from sluice.jobs j
          join sluice.ready_jobs r on r.lane_id = any (array[j.lane_id]) and r.rank = j.rank and r.seq = j.seq
         where j.id = k.job_id and r.job_id = j.id and j.operation is null for update of r) ready on true
      left join lateral (select * from fn.lock_job(k.job_id) where ready.state is null offset 0) l on true;
end $$;

-- Replaces the jobs of p_old that wait for their first call, and so have no doubt to pass on. Returns these jobs.
-- A table can replace thousands of them, for which the loop of fn.replace_jobs is too slow.
create function fn.replace_unsent_jobs(p_old uuid[], p_new uuid[]) returns fn.waiting_job[] language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  unsent fn.waiting_job[];
begin
  unsent := fn.take_waiting(array(
    select u.earlier from unnest(p_old, p_new) u (earlier, later)
     where (select j.inherited_doubt_at is null from sluice.jobs j where j.id = u.earlier) and not fn.is_held(u.earlier)
       and (select true from sluice.attempts a where a.job_id = u.earlier limit 1) is null
       and (select d.replaced_by from sluice.done_jobs d where d.job_id = u.later) is null
    -- A job that replaces another in this batch can still inherit a doubt.
    except select unnest(p_new)));
  if unsent = '{}' then return unsent; end if;
  perform fn.end_jobs(unsent, 'cancelled', 'cancelled', v_now);
  update sluice.done_jobs d set dismissed_at = v_now, replaced_by = p_new[array_position(p_old, d.job_id)]
   where d.job_id = any (array(select w.job_id from unnest(unsent) w where w.calls = 0)) and not d.outcome_unknown;
  return unsent;
end $$;

-- Replaces each job of p_old by the job of p_new at the same index, and cancels old jobs that wait. Returns the new
-- jobs that are held for a person, because the old call may have taken effect.
-- p_lanes: the lanes in which the new jobs wait, one for each queue and account. They are woken only after the slow
-- loop, because waking locks them until the commit.
create function fn.replace_jobs(p_old uuid[], p_new uuid[], p_lanes bigint[]) returns uuid[] language plpgsql as $$
declare
  k_reason constant text := 'replaced_outcome_unknown';
  held uuid[] := '{}';
  old_waiting fn.waiting_job[];
  new_waiting fn.waiting_job[];
  cancelled fn.waiting_job[] := fn.replace_unsent_jobs(p_old, p_new);
  nth int;
  is_undecided boolean;
  was_at_conflict boolean;
  ended sluice.done_jobs;
begin
  for nth in select u.n from unnest(p_old) with ordinality u (id, n)
              where (select d.replaced_by from sluice.done_jobs d where d.job_id = u.id) is null order by u.n loop
    -- If the item is a duplicate, its job is not new, and may have been replaced since. Such a job replaces nothing.
    continue when exists (select 1 from sluice.done_jobs d where d.job_id = p_new[nth] and d.replaced_by is not null);
    -- The old job may itself be a replacement that was held because an earlier call may have taken effect. If no person
    -- has decided about that call, the new job must be held too. Cancelling the old job is no such decision.
    is_undecided := exists (select 1 from sluice.parked_jobs p where p.job_id = p_old[nth] and p.reason = k_reason)
      or exists (select 1 from sluice.done_jobs d join sluice.jobs j on j.id = d.job_id
                  where d.job_id = p_old[nth] and d.calls = 0 and d.state = 'cancelled' and j.retried_at is null
                    and j.inherited_doubt_at is not null);
    -- After a 409, the old job may be waiting for its own earlier call, which the API is still processing.
    was_at_conflict := fn.waits_at_conflict(p_old[nth]);
    -- Cancel the old job if it waits, and mark it as replaced.
    old_waiting := fn.take_waiting(array[p_old[nth]]);
    if old_waiting <> '{}' then
      perform fn.end_jobs(old_waiting, 'cancelled', 'cancelled', fn.at_us(fn.clock_us()));
      cancelled := cancelled || old_waiting[1];
    end if;
    update sluice.done_jobs d set dismissed_at = coalesce(d.dismissed_at, fn.at_us(fn.clock_us())), replaced_by = p_new[nth]
     where d.job_id = p_old[nth] and d.state <> 'succeeded' returning d.* into ended;
    if not found then
      raise exception 'the job % was started before it could be replaced', p_old[nth] using errcode = 'serialization_failure';
    end if;
    perform fn.pass_on_doubt(ended);
    -- Hold the new job if sending it could repeat the effect of an old call.
    if is_undecided or was_at_conflict or fn.holds_replacement(p_old[nth], ended.outcome_unknown, ended.reason) then
      new_waiting := fn.take_waiting(array[p_new[nth]]);
      perform fn.park(new_waiting, 'held', k_reason, null);
      if new_waiting <> '{}' then held := held || p_new[nth]; end if;
    end if;
  end loop;
  perform fn.wake_lanes_of(cancelled);
  perform fn.wake_lanes(p_lanes);
  return held;
end $$;
