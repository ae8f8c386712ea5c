-- Stores what a response such as a 429, 503 or 401 means for other jobs. Suppose that a call gets a 429 with
-- `Retry-After: 30`. The controller (src/engine/decisions/targets) reads target-state.sql, and decides that the
-- upstream must wait for 30 s. The settle then uses this file to take the locks, check that the state is still the one
-- that was read, and write the wait to `targets`.
--
-- In each function, `p` has the controller's changes (stored-state.ts in its folder). Three functions write them:
-- - fn.store_targets: the waits, outages, spacing of calls and reported quota of upstreams, accounts, hosts or limits.
-- - fn.store_verdicts: attempts that jobs get back after an outage, and OAuth tokens to drop or confirm.
-- - fn.store_stops: the lanes that must stop, because the API refuses their credentials.

-- Takes the locks for these changes: upstreams, then limits, then accounts, each sorted, so that two settles cannot
-- deadlock. If a change delays the calls of a whole upstream, its lock is exclusive. It then waits for the claims in
-- progress, so that none starts a call after this commit.
-- p_shared: more upstreams, which get a shared lock.
create function fn.lock_for_changes(p jsonb, p_shared text[]) returns void language plpgsql as $$
declare
  x record;
  needs fn.needed_lock[] := array(  -- kind, name, scope, is_whole (claims of the whole upstream must obey)
    select row(t.kind, t.name, case t.kind when 'host' then '@' else '' end || t.partition_key,
               t.delays_calls and (t.kind = 'host' or t.partition_key = ''))::fn.needed_lock
      from jsonb_to_recordset(p -> 'targets') t (kind text, name text, partition_key text, delays_calls boolean)
    union all
    select row('upstream', g.upstream, fn.partition_scope(l.partition_key), false)::fn.needed_lock
      from jsonb_to_recordset(p -> 'stops') s (lane_id bigint) cross join lateral fn.lanes_by_id(array[s.lane_id]) l
      join sluice.lane_groups g on g.id = any (array[l.group_id])
    union all
    select row('upstream', u, null, false)::fn.needed_lock from unnest(p_shared) u);
begin
  for x in select n.name, bool_or(n.is_whole) as is_whole from unnest(needs) n where n.kind <> 'limit' group by 1 order by 1 loop
    if x.is_whole then perform fn.lock_upstream(x.name); else perform fn.share_upstream(x.name); end if;
  end loop;
  perform fn.lock_limits(array(select n.name from unnest(needs) n where n.kind = 'limit' group by 1 order by n.name collate "C"));
  perform fn.lock_partitions(array(select distinct fn.partition_lock(n.name, n.scope) from unnest(needs) n
                                    where n.kind <> 'limit' and n.scope is not null order by 1));
end $$;

-- Whether the rows that these changes replace are still those that the controller has read.
create function fn.is_unchanged(p jsonb) returns boolean language plpgsql as $$
begin
  return not exists (select from jsonb_to_recordset(p -> 'targets') c (kind text, name text, partition_key text, version bigint)
                      where c.version <> coalesce((select t.version from fn.target(c.kind, c.name, c.partition_key) t), 0))
     and not exists (select from jsonb_to_recordset(p -> 'stops') c (lane_id bigint, version text)
                      where c.version is distinct from (select s.xmin::text from sluice.stops s where s.lane_id = c.lane_id));
end $$;

-- Replaces each row of `targets`, or deletes it if the upstream or account is healthy. After repeated conflicts, the
-- settle stores `p` even though the rows have changed since the controller read them. Such a change is *stale*.
create function fn.store_targets(p jsonb) returns void language plpgsql as $$
declare
  change jsonb;
  target sluice.targets;
  old sluice.targets;
  is_stale boolean;  -- the row has changed since the controller read it
  weakens_cooldown boolean;
begin
  for change in select jsonb_array_elements(p -> 'targets') loop
    target := jsonb_populate_record(null::sluice.targets, change);
    delete from sluice.targets x
     where x.name = target.name and x.partition_key = target.partition_key and x.kind = target.kind
    returning * into old;
    is_stale := found and old.version <> target.version;
    -- Only in an outage: lanes sleep until the API is tested again (sql/targets/outage.sql). This change may end that
    -- wait early, so wake them.
    if found and fn.was_closed_by_outage(old) and old.partition_key = ''
       and (target.until < old.until or fn.invited_lane(old) is not null) then
      perform fn.wake_after_outage(target.name::text collate "default");
    end if;
    -- A stale change must not shorten a cooldown, such as the wait after a 429. Nor may it turn a cooldown into an
    -- outage, because calls through the gateway ignore an outage.
    weakens_cooldown := is_stale and not fn.was_closed_by_outage(old)
      and old.until > case when fn.was_closed_by_outage(target) then fn.at_us(fn.clock_us()) else target.until end;
    if weakens_cooldown then
      target := old;
    elsif (change ->> 'is_healthy')::boolean then
      continue;  -- the row stays deleted
    end if;
    -- A stale change must not raise the remaining quota either. It leaves at least one call, whose response will report
    -- the true quota.
    if is_stale and old.quota_left < target.quota_left then target.quota_left := greatest(1, old.quota_left); end if;
    target.last_start_at := greatest(target.last_start_at, old.last_start_at);
    target.version := txid_current();
    target.changed_at := fn.at_us(fn.clock_us());
    -- A wait begins or grows. So the workers must return the calls that they have leased for a later start.
    if target.until > greatest(old.until, target.changed_at) then
      perform fn.recall_target(target.kind, target.name, target.partition_key);
      -- The start times of those calls become free, so evenly spaced calls can use them again.
      if target.last_start_at = old.last_start_at and old.last_start_at > target.changed_at then
        target.last_start_at := target.changed_at;
      end if;
    end if;
    insert into sluice.targets select target.* on conflict do nothing;
    -- Only if this change begins to limit the calls in flight: fn.calls_left sees only leases marked as `counted`, so
    -- mark the calls that are already running. A locked lease is skipped, because another settle is deleting it.
    update sluice.running_jobs r set counted = true
     where (change ->> 'begins_count')::boolean and r.job_id = any (array(
       select j.job_id from sluice.running_jobs j join sluice.lane_groups g on g.id = j.group_id
        where g.upstream = target.name and not j.counted and j.rides is null for no key update of j skip locked));
  end loop;
end $$;

-- Gives back the attempts that an outage has cost, and drops or confirms OAuth tokens.
create function fn.store_verdicts(p jsonb, p_now timestamptz) returns void language plpgsql as $$
declare
  x record;
begin
  for x in
    -- The other jobs that shared a bulk call with this job (fn.mates_since) get their attempts back too.
    select y.job_id, min(y.first_call) as first_call
      from jsonb_to_recordset(p -> 'refunds') r ("jobId" uuid, "firstCall" int)
     cross join lateral (select r."jobId" as job_id, r."firstCall" as first_call
                         union all select * from fn.mates_since(r."jobId", r."firstCall")) y
     group by 1 order by 1
  loop
    perform fn.give_back_attempts(x.job_id, x.first_call);
  end loop;
  for x in
    select * from jsonb_to_recordset(p -> 'tokens')
                  t (upstream text, partition_key text, version int, "isDropped" boolean, "isUnproven" boolean, "quietUntilMs" float8,
                     "isNew" boolean)
     order by t.upstream collate "C", t.partition_key collate "C"
  loop
    -- - `isDropped`: the API has refused the token, so it counts as expired (fn.is_dropped).
    -- - `isUnproven`: the API has accepted no call since such a refusal. For that long, `trial_until` is not null.
    -- - `isNew`: the token is too young to have expired. `trial_until` says until when: 5 s after its fetch
    --   (fn.end_fetch in sql/targets/token.sql), or 'infinity' while there is no token.
    update sluice.tokens t
       set usable_until = case when x."isDropped" then 'epoch' else t.usable_until end,
           refresh_at = case when x."isDropped" then 'epoch' else t.refresh_at end,
           quiet_until = to_timestamp(x."quietUntilMs" / 1000),
           replaces_unproven = case when x."isDropped" and not fn.is_dropped(t) then t.trial_until is not null
                                    else t.replaces_unproven and x."isUnproven" end,
           trial_until = case when x."isDropped" or fn.is_dropped(t) then 'infinity'
                              when x."isUnproven" and not x."isNew" then least(t.trial_until, p_now + fn.token_trial())
                              when x."isUnproven" then t.trial_until end
     where t.upstream = x.upstream and t.partition_key = x.partition_key and t.version = x.version;
  end loop;
end $$;

-- Returns to an unfinished job the attempts that it has spent since this call. It skips a job that another worker is settling:
-- if that call has failed too, the job gets its refund there.
create function fn.give_back_attempts(p_job uuid, p_first_call int) returns void language plpgsql as $$
declare
  -- A retry by a person has given the earlier ones back.
  v_since timestamptz := coalesce((select j.retried_at from sluice.jobs j where j.id = p_job), '-infinity');
  spent int := (select count(*) from sluice.attempts a
                 where a.job_id = p_job and a.number >= p_first_call and a.charged = 'attempt' and a.started_at >= v_since);
begin
  if spent = 0 then return; end if;
  update sluice.running_jobs r set attempts_used = r.attempts_used - spent
   where r.ctid = (select x.ctid from sluice.running_jobs x where x.job_id = p_job for no key update skip locked);
  if not found then
    -- A claim may be moving this job to ready_jobs right now. This update waits for it, and the next one finds the job.
    update sluice.parked_jobs r set attempts_used = r.attempts_used - spent where r.job_id = p_job;
  end if;
  if not found then
    update sluice.ready_jobs r set attempts_used = r.attempts_used - spent
     where r.ctid = (select x.ctid from sluice.jobs j join sluice.ready_jobs x on x.lane_id = j.lane_id and x.rank = j.rank and x.seq = j.seq
                      where j.id = p_job for no key update of x skip locked);
  end if;
  if found then
    update sluice.attempts a set charged = 'none'
     where a.job_id = p_job and a.number >= p_first_call and a.charged = 'attempt' and a.started_at >= v_since;
  end if;
end $$;

-- Replaces the stops of lanes. A change without `state` ends the stop. `holds` lists job ids: the stop covers the
-- lane's jobs up to the last job of their batches (`last_seq`). A stop without `at` begins now. The caller has waited
-- for the claims in progress, so each later call obeys the stop.
create function fn.store_stops(p jsonb) returns void language plpgsql as $$
declare
  v_begins jsonb := jsonb_build_object('at', fn.at_us(fn.clock_us()));
begin
  delete from sluice.stops s where s.lane_id = any (array(select (c ->> 'lane_id')::bigint from jsonb_array_elements(p -> 'stops') c));
  insert into sluice.stops
  select (jsonb_populate_record(null::sluice.stops, v_begins || c || case when c ? 'holds' then
          jsonb_build_object('last_seq', (
            select max((fn.ends_of_batch(j.batch_id)).last_seq) from jsonb_array_elements_text(c -> 'holds') h
              join sluice.jobs j on j.id = any (array[h::uuid]))) else '{}' end)).*
    from jsonb_array_elements(p -> 'stops') c where c ? 'state';
  -- Make the workers return the unsent calls of the stopped lanes.
  perform fn.recall(null, null, (c ->> 'lane_id')::bigint) from jsonb_array_elements(p -> 'stops') c where c ->> 'state' <> 'resumed';
end $$;
