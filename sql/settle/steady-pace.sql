-- A shortcut for recording the successes of evenly spaced calls. Suppose that an upstream has `"pace": "even"` and a
-- limit of 20 calls a second, and its API refuses none. Its row in `targets` counts the successes. Usually, fn.settle
-- returns such a row to the controller, which decides whether to change the rate. That costs a second statement and the
-- upstream's exclusive lock, although only the counts would change.
--
-- So the controller marks such a pace as *steady* (`isSteady` in src/engine/decisions/targets/pace/pace-stored.ts), and
-- this file then adds the successes to the counts in SQL. A test compares the rows that both ways store.

-- Returns the rows of `targets` with these successes (`PacedSuccess[]` in settle-jobs.ts) added, for fn.store_steady.
-- It takes the same locks as a worker that leases jobs, so that nothing else writes the rows, but does not wait for
-- them. null: the controller must decide, because a row is not steady, or is locked.
create function fn.try_count_steady(p_worker uuid, p_calls jsonb) returns sluice.targets[] language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  ended record;
  target sluice.targets;
  targets sluice.targets[];
begin
  for ended in
    select t as target, count(*) as calls, bool_and(r.throttles = 0 and r.admitted_at <= v_now) as are_plain,
           (array_agg(c."tookS" order by r.booked_for desc))[1] as took_s,
           -- A call that has left late moves the next start, as in `followLateCalls` (pace.ts).
           max(r.booked_for + (c."lateMs" + least(0, c."gapMs" - 1000 / t.per_second)) * interval '1 ms') as start_at
      from jsonb_to_recordset(p_calls) c ("jobId" uuid, epoch int, "tookS" float8, "lateMs" float8, "gapMs" float8)
      join sluice.running_jobs r on r.job_id = any (array[c."jobId"]) and r.epoch = c.epoch and r.worker_id = p_worker
     cross join lateral fn.targets_over(array[r.lane_id]) t
     group by 1
  loop
    target := ended.target;
    if (ended.are_plain and fn.is_steady(target, v_now)) is not true then return null; end if;
    if not (fn.try_share_upstream(target.name) and fn.try_share_partition(target.name, target.partition_key)
            and fn.try_lock_target(target.kind, target.name, target.partition_key)) then
      return null;
    end if;
    target.memory := fn.memory_after_successes(target, ended.calls, ended.took_s, v_now);
    target.last_start_at := ended.start_at;
    targets := targets || target;
  end loop;
  return targets;
end $$;

-- The pace is steady, and the target has nothing else that a success would end or change.
create function fn.is_steady(t sluice.targets, p_now timestamptz) returns boolean language sql immutable as $$
  select fn.remembers_only_steady_pace(t) and t.pace_until > p_now and t.until <= p_now and not fn.limits_calls(t)
     and t.in_row = 0 and t.outage_since is null and t.failed_job is null and t.overload_until is null
$$;

-- Writes these rows. Another settle may have changed a row after fn.try_count_steady read it, and before it got the
-- locks. That version stays, because it may record a 429.
create function fn.store_steady(p_targets sluice.targets[], p_now timestamptz) returns void language plpgsql as $$
declare
  t sluice.targets;
begin
  foreach t in array p_targets loop
    update sluice.targets x
       set memory = t.memory, last_start_at = greatest(x.last_start_at, t.last_start_at), version = txid_current(),
           changed_at = p_now
     where x.name = t.name and x.partition_key = t.partition_key and x.kind = t.kind and x.version = t.version;
  end loop;
end $$;
