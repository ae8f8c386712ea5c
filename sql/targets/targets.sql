-- Targets: what an answer says something about. The target of a lane is its account if that has an origin of its own, else its
-- partition if a limit counts by partition, else its upstream. A lane also obeys the rows of its host and of its limits.
--
-- The controller (src/engine/decisions/targets) decides what the rows say. These functions read its state and store its changes, always
-- by key. A healthy target has no row, so its settles skip the controller.

-- The `partition_key` of the row of one partition. An empty one stands for the whole, so jobs without a key get a space, which
-- no key can be.
create function fn.partition_scope(p_partition_key text) returns text language sql immutable as $$
  select case when p_partition_key = '' then ' ' else p_partition_key end
$$;

create function fn.origin_of(p_url text) returns text language sql immutable as $$
  select regexp_replace(lower(substring(p_url from '^[^/]*//[^/?#]*')), '^(https://.*):443$|^(http://.*):80$', '\1\2')
$$;

-- The `partition_key` of the target of a lane, and that of its host, which is empty for the origin of the upstream. Returns a
-- set, so that PostgreSQL can plan it as a part of the calling query.
create function fn.route_of(p_upstream text, p_partition_limits text[], p_key text) returns table (scope text, host text)
language sql stable as $$
  select case when x.origin is not null or p_partition_limits <> '{}' then fn.partition_scope(p_key) else '' end, coalesce(x.origin, '')
    from (select (select nullif(fn.origin_of(a.base_url), fn.origin_of((select u.definition ->> 'base_url' from sluice.upstreams u
                                                                          where u.name = p_upstream)))
                    from fn.account(p_upstream, p_key) a where a.base_url is not null)
                 as origin offset 0) x
$$;

-- The keys of the rows of a target, of a host, and of these limits for these partitions.
create function fn.target_keys(p_upstream text, p_scope text, p_host text, p_limits text[], p_limit_scopes text[])
returns table (kind text, name text, partition_key text) language sql stable as $$
  select 'upstream', p_upstream collate "C", p_scope collate "C"
  union all select 'host', p_upstream, p_host
  union all select 'limit', n, k from unnest(p_limits) n, unnest(p_limit_scopes) k
  offset 0
$$;

create function fn.target(p_kind text, p_name text, p_partition text) returns setof sluice.targets language sql stable as $$
  select * from sluice.targets t where t.name = p_name collate "C" and t.partition_key = p_partition collate "C" and t.kind = p_kind offset 0
$$;

-- A join with its groups could otherwise read all their lanes, if the statistics are old.
create function fn.lanes_by_id(p_lanes bigint[]) returns setof sluice.lanes language sql stable as $$
  select * from sluice.lanes l where l.id = any (p_lanes) offset 0
$$;

-- The rows that these lanes obey. A row can occur several times.
create function fn.targets_over(p_lanes bigint[]) returns setof sluice.targets language sql stable as $$
  select t.* from fn.lanes_by_id(p_lanes) l join sluice.lane_groups g on g.id = any (array[l.group_id])
   cross join lateral fn.route_of(g.upstream, g.partition_limits, l.partition_key) r
   cross join lateral fn.target_keys(g.upstream, r.scope, r.host, g.shared_limits || g.partition_limits,
                                     array['', fn.partition_scope(l.partition_key)]) k
   cross join lateral fn.target(k.kind, k.name, k.partition_key) t
$$;

-- The rows as the API shows them: an outage of the upstream's own host is one of the whole upstream.
create function fn.cooldowns() returns table (kind text, name text, partition_key text, until timestamptz, ramp int, reason text,
  status int, header text, job_id uuid, at timestamptz) language sql stable as $$
  select case x.kind when 'limit' then 'limit' else 'upstream' end, x.name, x.partition_key, t.until, t.ramp, t.reason, t.status, t.header,
         t.job_id, t.at
    from sluice.targets x
   -- The next jobs are read only where the tokens nearly ran out, because an upstream can have many accounts.
   cross join lateral unnest(array[case when x.quota_tokens is not null and x.memory #> '{quota,window,calls}' = '1'
                                        then fn.with_quota_wait(x) else x end]) t
   where x.kind <> 'host' or x.partition_key = ''
$$;

-- ---------------------------------------------------------------------------------------------- reading

-- Whether the outcomes of these lanes can change anything, even if no call was refused.
-- p_quota: more slots than this can overrun a quota that they report. p_has_tokens: a call had an OAuth token.
create function fn.has_state(p_lanes bigint[], p_quota int, p_has_tokens boolean) returns boolean language plpgsql stable as $$
begin
  if exists (select from sluice.stops s where s.lane_id = any (p_lanes)) then return true; end if;
  -- To begin the search of the rows takes longer than to find that the table is empty.
  if (select t.name from sluice.targets t order by t.name limit 1) is not null then
    if exists (select from fn.targets_over(p_lanes)) then return true; end if;
  end if;
  if p_quota is not null then
    if p_quota < (select sum(w.concurrency) from sluice.workers w) then return true; end if;
  end if;
  if not p_has_tokens then return false; end if;
  return exists (select from fn.lanes_by_id(p_lanes) l join sluice.lane_groups g on g.id = any (array[l.group_id])
                   join sluice.tokens t on t.upstream = fn.called_upstream(g.upstream, l.tenant) and t.partition_key = any (array['', l.partition_key])
                  where t.trial_until is not null);
end $$;

-- State (src/engine/decisions/targets/state.ts) for these jobs, as far as the worker still has them. p_refused: those that were refused.
create function fn.read_state(p_worker uuid, p_jobs uuid[], p_refused uuid[]) returns text language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  return (
    with lease as materialized (
      select r.*, r.job_id = any (p_refused) as is_refused from sluice.running_jobs r where r.job_id = any (p_jobs) and r.worker_id = p_worker),
    lane as materialized (select array_agg(distinct r.lane_id) as ids, array_agg(r.lane_id) filter (where r.is_refused) as refused from lease r)
    select json_build_object(
      'nowMs', fn.ms_of(v_now), 'slots', (select coalesce(sum(w.concurrency), 0) from sluice.workers w),
      'leases', array(
        select json_build_object(
                 'jobId', r.job_id, 'epoch', r.epoch, 'laneId', r.lane_id, 'seq', r.seq, 'admittedMs', fn.ms_of(r.admitted_at), 'calls', r.calls,
                 'spent', r.attempts_used + r.throttles, 'throttles', r.throttles, 'bookedMs', fn.ms_of(r.booked_for),
                 'createdMs', case when r.counted or r.is_refused then (select fn.ms_of(j.created_at) from sluice.jobs j where j.id = r.job_id) end,
                 'passesStop', case when r.counted then (select fn.passes_stop(s, r.job_id) from sluice.stops s where s.lane_id = r.lane_id) end,
                 'maxAttempts', case when r.counted or r.is_refused then (select j.max_attempts from sluice.jobs j where j.id = r.job_id) end,
                 'isOfFile', case when r.is_refused then (
                   select b.name is not null
                     from sluice.jobs j join sluice.batches b on b.id = any (array[j.batch_id])
                    where j.id = r.job_id) end,
                 'probeBudgets', case when r.is_refused or r.probes_path
                                      then fn.probe_budgets(r.lane_id, r.charged) end,
                 'hasOpenOperations', case when r.is_refused and r.pack_id is not null and r.rides is null
                                           then fn.has_open_operations(r.lane_id) end,
                 'orderId', (k.job).order_id,
                 'hasJobBehind', case when r.is_refused and (k.job).is_open then fn.has_job_behind(k.job) end,
                 'isRefusedRecord', case when r.is_refused and (k.job).is_open
                                         then fn.has_refused_record(r.lane_id, k.job) end,
                 'firstRefusals', case when r.is_refused then fn.record_refusals(r.job_id, r.calls) end)
          from lease r left join lateral (select o as job from fn.ordered_job(r.job_id) o) k on true),
      'lanes', (select fn.lane_states(x.ids, coalesce(x.refused, '{}'), p_jobs, v_now) from lane x),
      'targets', array(select distinct on (t.name, t.partition_key, t.kind) t from lane x cross join lateral fn.targets_over(x.ids) t)));
end $$;

create function fn.ms_of(t timestamptz) returns float8 language sql immutable as $$
  select fn.us_of(t) / 1000::float8
$$;

-- The first refusal of each kind since the job was accepted, or since a person retried it. A stop counts only if it was the
-- job's last call: after another response, the credentials have ended again. The probe of a stop does not count.
-- p_calls: its earlier calls.
create function fn.first_refusals(p_job uuid, p_calls int) returns jsonb language plpgsql stable as $$
begin
  return (
    select jsonb_object_agg(x.kind, jsonb_build_object(
             'number', x.number, 'status', case when x.code is distinct from 'unavailable' then x.status end,
             'wasSent', x.sent_at is not null and x.code is distinct from 'unavailable',
             'admittedMs', fn.ms_of(x.started_at), 'endedMs', fn.ms_of(x.ended_at),
             'lastEndedMs', fn.ms_of(x.last_ended_at)))
      from (select distinct on (k.kind) k.kind, a.*, max(a.ended_at) over (partition by k.kind) as last_ended_at from sluice.attempts a
             cross join lateral (select case when a.outcome = 'throttled' then 'throttle'
                                             when a.outcome = 'rejected' and a.charged = 'none' and a.number = p_calls
                                                  and fn.attempt_code(a.code, a.error) is distinct from 'stop_probe' then 'stop'
                                             when a.outcome not in ('success', 'rejected') and a.charged <> 'throttle' then 'failure' end) k (kind)
             where a.job_id = p_job and k.kind is not null
               -- The API has worked if it has judged the elements of a pack, or has caused its split.
               and (k.kind = 'failure' and a.pack_id is not null and a.status < 500
                    and a.code is distinct from 'unavailable') is not true
               and a.started_at >= coalesce((select j.retried_at from sluice.jobs j where j.id = p_job), '-infinity')
             order by k.kind, a.number) x);
end $$;

-- The AttemptCode of an attempt, or null. Release 1.0.0 stores no code, and marks a probe only in the sentence. Its attempts
-- stay in the database after its last replica has stopped.
create function fn.attempt_code(p_code text, p_error text) returns text language sql immutable as $$
  select coalesce(p_code, case when p_error like '%(stop_probe)' then 'stop_probe' end)
$$;

-- One query for all lanes, because to start it costs far more than a lane. p_refused: the lanes with a refused call.
create function fn.lane_states(p_lanes bigint[], p_refused bigint[], p_jobs uuid[], p_now timestamptz) returns json[]
language plpgsql stable as $$
begin
  return array(
    select json_build_object(
             'id', l.id, 'upstream', g.upstream, 'scope', r.scope, 'host', r.host, 'isFifo', g.fifo, 'paceMode', fn.pace_mode(u),
             'maxAttempts', coalesce((u.definition #>> '{retry,max_attempts}')::int, 5),
             'isPatient', fn.is_patient(u),
             'limits', array(select json_build_object('kind', 'limit', 'name', x.name, 'partition_key', k,
                                                      'sharesCooldown', x.shares_cooldown and x.by_partition = (k <> ''))
                               from sluice.rate_limits x, unnest(array['', fn.partition_scope(l.partition_key)]) k
                              where x.name = any (g.shared_limits || g.partition_limits)),
             'statedRate', case when l.id = any (p_refused) or exists (select from fn.target('upstream', g.upstream, r.scope))
                                then fn.stated_rate(g, r.scope) end,
             'movedMs', fn.ms_of(greatest(a.target_changed_at, case when a.base_url is null then u.target_changed_at end)),
             'credentialsMs', fn.ms_of(greatest(a.updated_at, own.updated_at, u.updated_at, case when t.fetched_at <= p_now then t.fetched_at end)),
             'stop', s.stop, 'stopVersion', s.version,
             'hasUntried', l.id = any (p_refused) and (fn.is_oauth(a) or fn.is_oauth(own))
                           and (fn.has_other_job(l.id, coalesce((s.stop).refused, '{}'))
                                or exists (select from sluice.running_jobs j where j.lane_id = l.id and j.job_id <> all (p_jobs))),
             'hasUncalled', l.id = any (p_refused)
                            and exists (select
                                          from (select * from sluice.ready_jobs j where j.lane_id = l.id
                                                 order by j.rank, j.seq limit 100) y
                                         where y.calls = least(y.throttles, 1) and y.failing_since is null),
             'token', case when t.upstream is not null then
               json_build_object('upstream', t.upstream, 'partition_key', t.partition_key, 'version', t.version,
                                 'isFetching', t.lease_id is not null, 'isDropped', t.access_token is null,
                                 'isNew', coalesce(t.trial_until > p_now, false), 'isUnproven', t.trial_until is not null,
                                 'quietUntilMs', fn.ms_of(t.quiet_until)) end)
      from fn.lanes_by_id(p_lanes) l join sluice.lane_groups g on g.id = any (array[l.group_id])
      join sluice.upstreams u on u.name = any (array[g.upstream])
     cross join lateral fn.route_of(g.upstream, g.partition_limits, l.partition_key) r
      left join lateral fn.account(fn.called_upstream(g.upstream, l.tenant), nullif(l.partition_key, '')) a on true
      left join lateral fn.account(fn.called_upstream(g.upstream, l.tenant), '') own on true
      left join lateral (select * from fn.token_of(fn.called_upstream(g.upstream, l.tenant), l.partition_key)
                          where fn.is_oauth(a) or fn.is_oauth(own) offset 0) t on true
      left join lateral (select x as stop, x.xmin::text as version from sluice.stops x where x.lane_id = l.id) s on true);
end $$;

-- ---------------------------------------------------------------------------------------------- storing
-- p: the changes of the controller (src/engine/decisions/targets/stored-state.ts).

-- Takes the locks of a settle, each kind in the order of its keys, so that two settles never wait for each other. A change that
-- claims must obey waits for the claims in progress, so that none admits a call after its commit. p_shared: more upstreams.
create function fn.lock_for_changes(p jsonb, p_shared text[]) returns void language plpgsql as $$
declare
  x record;
  needs fn.needed_lock[] := array(
    select row(t.kind, t.name, case t.kind when 'host' then '@' else '' end || t.partition_key,
               t.holds_calls and (t.kind = 'host' or t.partition_key = ''))::fn.needed_lock
      from jsonb_to_recordset(p -> 'targets') t (kind text, name text, partition_key text, holds_calls boolean)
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

create function fn.store_targets(p jsonb) returns void language plpgsql as $$
declare
  change jsonb;
  t sluice.targets;
  old sluice.targets;
begin
  for change in select jsonb_array_elements(p -> 'targets') loop
    t := jsonb_populate_record(null::sluice.targets, change);
    delete from sluice.targets x where x.name = t.name and x.partition_key = t.partition_key and x.kind = t.kind returning * into old;
    if old.reason = 'outage' and old.partition_key = '' and (t.until < old.until or fn.invited_lane(old) is not null) then
      perform fn.wake_after_outage(t.name::text collate "default");
    end if;
    -- A change that overwrites a newer one must not shorten its cooldown, or turn it into an outage, which live calls pass.
    if old.version <> t.version and (old.reason <> 'outage' or old.kind = 'limit')
       and old.until > (case t.reason when 'outage' then fn.at_us(fn.clock_us()) else t.until end) then t := old;
    elsif (change ->> 'is_healthy')::boolean then continue; end if;
    -- Nor may it raise a quota. One call stays, whose response corrects the report.
    if old.version <> t.version and old.quota_left < t.quota_left then t.quota_left := greatest(1, old.quota_left); end if;
    t.last_start_at := greatest(t.last_start_at, old.last_start_at);
    t.version := txid_current();
    t.changed_at := fn.at_us(fn.clock_us());
    insert into sluice.targets select t.* on conflict do nothing;
    if t.until > greatest(old.until, t.changed_at) then perform fn.recall_target(t.kind, t.name, t.partition_key); end if;
    -- Calls are counted only while a quota is short or a pace limits them. Skips locked rows, because a settle deletes them.
    update sluice.running_jobs r set counted = true
     where (change ->> 'begins_count')::boolean and r.job_id = any (array(
       select j.job_id from sluice.running_jobs j join sluice.lane_groups g on g.id = j.group_id
        where g.upstream = t.name and not j.counted and j.rides is null for no key update of j skip locked));
  end loop;
end $$;

-- What the changes mean for jobs and tokens.
create function fn.store_verdicts(p jsonb, p_now timestamptz) returns void language plpgsql as $$
declare
  x record;
  v_failed uuid[] := array(select jsonb_array_elements_text(p -> 'failed')::uuid);
begin
  for x in
    select y.job_id, min(y.first_call) as first_call
      from jsonb_to_recordset(p -> 'refunds') r ("jobId" uuid, "firstCall" int)
     cross join lateral (select r."jobId" as job_id, r."firstCall" as first_call
                         union all select * from fn.fellows_since(r."jobId", r."firstCall")) y
     group by 1 order by 1
  loop
    perform fn.give_back_attempts(x.job_id, x.first_call);
  end loop;
  if v_failed <> '{}' then
    -- The refusal of a pack may be the fault of any of its jobs. If it is refused again, it is split.
    -- The refusal of a question says nothing about the job's call.
    v_failed := array(
      select f.id from unnest(v_failed) f (id)
       where (select a.pack_size > 1 or fn.question_message(a) is not null
                from sluice.attempts a where a.job_id = f.id order by a.number desc limit 1) is not true);
    v_failed := fn.end_jobs(fn.take_ready(v_failed), 'failed', 'rejected_by_upstream', p_now);
    update sluice.done_jobs d
       set evidence = 'response',
           (status, message) = (select a.status, a.message from sluice.attempts a where a.job_id = d.job_id order by a.number desc limit 1)
     where d.job_id = any (v_failed);
  end if;
  for x in
    select * from jsonb_to_recordset(p -> 'tokens')
                  t (upstream text, partition_key text, version int, "isDropped" boolean, "isUnproven" boolean, "quietUntilMs" float8,
                     "isNew" boolean)
     order by t.upstream collate "C", t.partition_key collate "C"
  loop
    update sluice.tokens t
       set access_token = case when not x."isDropped" then t.access_token end, quiet_until = to_timestamp(x."quietUntilMs" / 1000),
           replaces_unproven = case when x."isDropped" and t.access_token is not null then t.trial_until is not null
                                    else t.replaces_unproven and x."isUnproven" end,
           trial_until = case when x."isDropped" or t.access_token is null then 'infinity'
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
    -- A claim makes due jobs ready without the lock of their target. Such a job is waited for, and then found ready.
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

create function fn.store_stops(p jsonb) returns void language plpgsql as $$
begin
  delete from sluice.stops s where s.lane_id = any (array(select (c ->> 'lane_id')::bigint from jsonb_array_elements(p -> 'stops') c));
  insert into sluice.stops
  select (jsonb_populate_record(null::sluice.stops, c || case when c ? 'holds' then jsonb_build_object('last_seq', (
            select max((fn.ends_of_batch(j.batch_id)).last_seq) from jsonb_array_elements_text(c -> 'holds') h
              join sluice.jobs j on j.id = any (array[h::uuid]))) else '{}' end)).*
    from jsonb_array_elements(p -> 'stops') c where c ? 'state';
  perform fn.recall(null, null, (c ->> 'lane_id')::bigint) from jsonb_array_elements(p -> 'stops') c where c ->> 'state' <> 'resumed';
end $$;

-- ---------------------------------------------------------------------------------------------- other writers

-- Closes a limit, or one of its partitions. A longer cooldown stays. p_ramp: 1 if a probe follows.
create function fn.close_limit(p_limit text, p_partition text, p_until timestamptz, p_reason text, p_ramp int) returns void
language sql as $$
  insert into sluice.targets as t (kind, name, partition_key, version, until, ramp, reason, at)
  values ('limit', p_limit, p_partition, txid_current(), p_until, p_ramp, p_reason, fn.at_us(fn.clock_us()))
      on conflict (name, partition_key, kind) do update
     set version = excluded.version, until = excluded.until, ramp = coalesce(excluded.ramp, t.ramp), reason = excluded.reason,
         status = null, header = null, job_id = null, at = excluded.at
   where t.until < excluded.until;
  select fn.recall_target('limit', p_limit, p_partition);
$$;

-- A limit by partition has begun or ceased to cover a group of this upstream, so its jobs have other targets. A throttle of the old
-- ones still holds: for the whole host, or for the whole upstream.
create function fn.carry_throttles(p_upstream text, p_to_partitions boolean) returns void language sql as $$
  insert into sluice.targets as x (kind, name, version, until, ramp, reason, status, header, job_id, at)
  select case when p_to_partitions then 'host' else 'upstream' end, t.name, txid_current(), t.until, 1, t.reason, t.status, t.header, t.job_id, t.at
    from sluice.targets t
   where t.name = p_upstream and t.kind = 'upstream' and (t.partition_key = '') = p_to_partitions and t.until > fn.at_us(fn.clock_us())
     and t.reason <> 'outage' and (select r.host from fn.route_of(p_upstream, '{}', btrim(t.partition_key)) r) = ''
   order by t.until desc limit 1
      on conflict (name, partition_key, kind) do update
     set version = excluded.version, until = excluded.until, ramp = 1, reason = excluded.reason, status = excluded.status,
         header = excluded.header, job_id = excluded.job_id, at = excluded.at
   where x.until < excluded.until
$$;
