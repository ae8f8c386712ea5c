-- Answers "why does no call start?" for some lanes. Suppose that an API has answered 429 with `Retry-After: 30`, and
-- that an operator has paused the queue. fn.obstacles then returns two *obstacles*: a `cooldown` of the upstream with
-- its end, and `paused` for the queue. src/engine/decisions/reports turns them into a job's explanation, a batch's
-- condition and ETA, and the overview's problems. This file makes the same checks as a worker's claim, but takes no
-- lock and changes nothing.
--
-- The entry is fn.obstacles. The `find_*` functions follow, each with its helpers, and can be read alone. Each looks
-- for one kind of reason, and returns *findings*, each for one account or for all.
-- fn.obstacles merges those that are alike: 500 accounts in a cooldown become one obstacle, with their number and 20 of
-- their keys.

-- Returns a JSON array of `Obstacle`. p_tenant: the tenant who asks, and who must not see the API's response to another
-- tenant's job; null: an operator asks.
create function fn.obstacles(p_lanes fn.lane_ref[], p_tenant text, p_now timestamptz) returns jsonb language plpgsql stable
set sluice.plan = 'lookups generic' as $$
declare
  findings fn.finding[] := array(
    select f from fn.find_in_service(p_now) f
    union all select f from fn.find_in_workers(p_lanes, p_now) f
    union all select f from fn.find_pauses(p_lanes) f
    union all select f from fn.find_in_lanes(p_lanes, p_now) f
    union all select f from fn.find_in_windows(p_lanes, p_now) f);
  has_targets boolean := (select t.name from sluice.targets t order by t.name limit 1) is not null;
begin
  -- The plans below take long to start, so each is skipped while the tables that it reads are empty.
  if has_targets then
    findings := findings || array(select f from fn.find_in_targets(p_lanes, p_tenant, p_now) f
                                  union all select f from fn.find_overloads(p_lanes, p_now) f);
  end if;
  if has_targets or (select min(p.due_at) from sluice.parked_jobs p where p.due_at is not null) is not null
     or (select min(m.lane_id) from sluice.missed_permits m) is not null then
    findings := findings || array(select f from fn.find_standstills(p_lanes, p_now) f
                                  union all select f from fn.find_unsent(p_lanes, p_now) f
                                  union all select f from fn.find_unreadable(p_lanes) f);
  end if;
  if (select min(d.lane_id) from sluice.retry_debts d) is not null then
    findings := findings || array(select f from fn.find_yielding_retries(p_lanes, p_now) f);
  end if;
  if findings = '{}' then return '[]'; end if;
  return (
    with finding as (select * from unnest(findings)),
    -- Keep one finding of each kind for each account. The one with the lowest `rank` gives the details. Findings with
    -- different `variant`s are never merged.
    once as (
      select distinct on (f."is", f.kind, f.name, f.variant, f.partition_key) f::fn.finding as finding,
             array_agg(f.lane_id) over (partition by f."is", f.kind, f.name, f.variant, f.partition_key) as lanes
        from finding f order by f."is", f.kind, f.name, f.variant, f.partition_key, f.rank),
    -- Merge the accounts that have the same finding.
    gathered as (
      select (array_agg(o.finding order by f.rank, f.partition_key))[1] as first, count(f.partition_key) as partitions,
             (array_remove(array_agg(f.partition_key order by f.rank, f.partition_key), null))[:20] as partition_keys,
             jsonb_path_query_array(jsonb_agg(o.lanes order by f.rank) filter (where f."is" = 'stop'), '$[0 to 19][*]') as lanes
        from once o cross join lateral (select (o.finding).*) f group by f."is", f.kind, f.name, f.variant, f.partition_key is null)
    select coalesce(jsonb_agg(
             jsonb_build_object('is', f."is", 'kind', f.kind, 'name', f.name, 'partitions', g.partitions, 'partition_keys', g.partition_keys,
                                'since', f.since, 'until', f.until, 'job_id', f.job_id)
             || coalesce(f.details, '{}')
             || case when f."is" in ('pace', 'concurrency', 'probing') or f.details ? 'is_failover'
                     then jsonb_build_object('busy', fn.has_calls(f.kind, f.name))
                     -- A stop, as after a 401, also gets the response and the number of jobs that wait in the listed
                     -- accounts. It names their tenant if all accounts are listed and have the same one.
                     when f."is" = 'stop' then jsonb_build_object('response', fn.plain_refusal(f.job_id), 'jobs', (
                       select coalesce(sum(w.n), 0) from jsonb_array_elements_text(g.lanes) x (id)
                        cross join lateral fn.lane_work(x.id::bigint, null, null, 1000) w), 'tenant', (
                       select min(l.tenant) from fn.lanes_by_id(array(select jsonb_array_elements_text(g.lanes)::bigint)) l
                       having count(distinct l.tenant) = 1 and g.partitions = cardinality(g.partition_keys)))
                     else '{}' end
             order by f.kind desc, f.name, g.partitions > 0, f.rank), '[]')
      from gathered g cross join lateral (select (g.first).*) f);
end $$;

-- Makes one finding. p_is: the reason, such as `paused`. p_kind and p_name: what it concerns, such as the queue
-- `default`. p_partition_key: the account; null: all accounts.
create function fn.new_finding(p_is text, p_kind text, p_name text, p_partition_key text, p_details jsonb default null,
  since timestamptz default null, until timestamptz default null, job_id uuid default null, variant text default null,
  rank float8 default null, lane_id bigint default null) returns setof fn.finding language sql stable as $$
  select p_is, p_kind, p_name collate "default", p_partition_key collate "default", since, until, job_id, p_details, variant, rank, lane_id
$$;

-- Reasons that stop the whole service: the database was restored from a backup, or no worker is alive.
create function fn.find_in_service(p_now timestamptz) returns setof fn.finding language sql stable as $$
  select f.* from fn.new_finding('restored', 'service', '', null) f where fn.is_restored()
  union all
  select f.* from (select count(*) filter (where w.lease_expires_at > p_now) as live, max(w.lease_expires_at) as last_lease,
                          (array_agg(w.host order by w.lease_expires_at desc))[1] as host from sluice.workers w) w
   cross join lateral fn.new_finding('no_workers', 'service', '', null, jsonb_build_object('host', w.host), since => w.last_lease) f
   where w.live = 0
$$;

create function fn.find_pauses(p_lanes fn.lane_ref[]) returns setof fn.finding language sql stable as $$
  select f.* from (
    select 'upstream', u.name, u.updated_at from sluice.upstreams u
     where u.name = any (array(select unnest(array[l.upstream, fn.routed_from(l.tenant)]) from unnest(p_lanes) l)) and fn.is_paused(u.definition)
    union all
    select 'queue', q.name, q.updated_at from sluice.queues q
     where q.name = any (array(select l.queue from unnest(p_lanes) l)) and fn.is_paused(q.definition)) x (kind, name, at)
   cross join lateral fn.pause_finding(x.kind, x.name, null, x.at, false) f
$$;

-- p_is_zero: a limit of 0 causes the pause. p_at: its start, if `pauses` has no row for it.
create function fn.pause_finding(p_kind text, p_name text, p_partition_key text, p_at timestamptz, p_is_zero boolean)
returns setof fn.finding language sql stable as $$
  select f.* from (select) one
    left join sluice.pauses p on p.kind = p_kind and p.name = p_name collate "C" and p.partition_key = coalesce(p_partition_key, '') collate "C"
   cross join lateral fn.new_finding('paused', p_kind, p_name, p_partition_key, jsonb_build_object('by', p.by, 'reason', p.reason,
       'is_zero', p_is_zero) || coalesce((select jsonb_build_object('upstreams', r.upstreams) from sluice.rate_limits r
                                           where p_kind = 'limit' and r.name = p_name collate "C"), '{}'),
                                 since => coalesce(p.at, p_at), variant => p_is_zero::text) f
$$;

-- Lanes that have a stop, lack an OAuth token, or wait because of FIFO order.
create function fn.find_in_lanes(p_lanes fn.lane_ref[], p_now timestamptz) returns setof fn.finding language plpgsql stable as $$
declare
  v_found record;
  ref fn.lane_ref;
  stop sluice.stops;
  token sluice.tokens;
  v_pause_ends timestamptz;
  gate fn.gate;
begin
  for v_found in
    select l as ref, g as lane_group, (select s from sluice.stops s where s.lane_id = l.id) as stop,
           (select t.upstream from sluice.tokens t where t.upstream = fn.called_upstream(l.upstream, l.tenant) collate "C"
             order by 1 limit 1) is not null as has_tokens
      from unnest(p_lanes) l left join lateral fn.lanes_by_id(array[l.id]) lane on true
      left join sluice.lane_groups g on g.id = lane.group_id
     where l.upstream is not null
  loop
    ref := v_found.ref;
    ref.upstream := fn.called_upstream(ref.upstream, ref.tenant);
    stop := v_found.stop;
    -- None of the three reasons can apply.
    continue when stop.lane_id is null and not v_found.has_tokens and (v_found.lane_group).fifo is not true;
    token := case when v_found.has_tokens then fn.token_of(ref.upstream, coalesce(ref.partition_key, ''), ref.tenant) end;
    gate := case when stop.lane_id is null then fn.open_gate() else fn.judge_stop(v_found.lane_group, stop, p_now) end;
    -- Report a stop, or a refused token. If the caller asks about one job (`job_id`), the stop counts only if it
    -- applies to that job. If it asks about a whole upstream or account (no `tenant`), a refused token does not count.
    if stop.lane_id is not null and (ref.job_id is null or not fn.passes_stop(stop, ref.job_id))
       or token.refused_at is not null and ref.tenant is not null then
      return query select * from fn.stop_finding(ref, stop, token, gate);
    end if;
    -- A new token is needed, and either a lane waits for it or its fetch is planned.
    if token.upstream is not null and token.refused_at is null and (not fn.is_usable(token, p_now) or fn.awaits_refresh(token, ref.id))
       and (ref.tenant is not null or token.fetch_at is not null) then
      select max(case when token.status in (403, 429) then p.of_throttled else p.of_others end) into v_pause_ends
        from fn.token_pause(token.upstream, p_now) p where p.host in (token.host, '*');
      if v_pause_ends > p_now then
        -- The provider's words to another account may be another tenant's, so this does not quote them.
        token.error := coalesce(token.error, 'The token endpoint has throttled several accounts, so all of them wait');
        token.retry_at := greatest(token.retry_at, v_pause_ends);
      end if;
      return query select * from fn.new_finding(
        'no_token', 'upstream', ref.upstream, nullif(token.partition_key, ''),
        jsonb_build_object('failures', token.failures, 'error', fn.start_of(token.error, 200)),
        until => case when token.retry_at > p_now then token.retry_at end, variant => (token.error is not null)::text,
        rank => - token.failures);
    end if;
    if ref.queue is not null and (v_found.lane_group).fifo and (fn.judge_order(v_found.lane_group, ref.id, p_now)).opens_at is not null then
      return query select * from fn.new_finding('order', 'queue', ref.queue, ref.partition_key);
    end if;
  end loop;
end $$;

-- The finding for a lane whose calls get a response such as 401, or whose OAuth token was refused. After the first 401,
-- a few other jobs try, to show whether only that job was bad. During these tries, and during the test after a resume,
-- the finding is `checking`. Otherwise it is `stop` (fn.reported_stop_state).
-- `room`: how many calls may start. `has_untried`: the lane has a job that the API has not refused.
-- Only for a refused token: it counts even before a worker has stored a stop for it (fn.stop_for_refusal). Such a lane
-- ranks last, because the status of a batch (`held_by`) names the refused job, which only a stored stop has.
create function fn.stop_finding(l fn.lane_ref, s sluice.stops, t sluice.tokens, p_gate fn.gate) returns setof fn.finding
language sql stable as $$
  select f.* from (
    select t.refused_at is not null as refused, coalesce(s.at, t.refused_at) as at,
           exists (select from fn.account(l.upstream, nullif(l.partition_key, '')) a where a.credentials is not null) as of_account,
           fn.own_header(s.job_id) as own_header offset 0) x
   cross join lateral fn.new_finding(
     case when x.refused or fn.reported_stop_state(s) = 'stopped' then 'stop' else 'checking' end, 'upstream', l.upstream, l.partition_key,
     jsonb_build_object('refused', x.refused, 'of_account', x.of_account, 'is_resumed', coalesce(s.state = 'resumed', false),
                        'own_header', x.own_header,
                        'status', case when x.refused then t.status else s.status end,
                        'message', case when x.refused then t.error else s.message end,
                        'room', case when x.refused then 0 else p_gate.calls end,
                        'has_untried', x.refused or not fn.is_in_fifo_lane(s) and fn.has_other_job(l.id, s.refused)),
     until => case when not x.refused and fn.reported_stop_state(s) = 'stopped' then s.probe_at end,
     since => x.at, job_id => s.job_id, variant => concat(x.refused, x.of_account, x.own_header),
     rank => coalesce(- fn.ms_of(s.at), 0), lane_id => l.id) f
$$;

-- The `name` of the header with which the item of this job brings its own credential, and the job's `queue`. null: the
-- credential is the upstream's or the account's. Beside a credential in their headers, only `authorization` counts.
-- A header that they have too is not sent (src/engine/decisions/requests/declare-headers.ts).
create function fn.own_header(p_job uuid) returns jsonb language plpgsql stable as $$
declare
  job record;
  account sluice.accounts;
  declared text[];
begin
  select j.headers, j.upstream, j.queue, j.partition_key into job from sluice.jobs j where j.id = p_job;
  if job.headers is null then return null; end if;
  select * into account from fn.account(job.upstream, nullif(job.partition_key, ''));
  if account.credentials is not null then return null; end if;
  declared := array(select lower(n) from jsonb_object_keys(account.headers) n);
  -- An account that an application has written inherits nothing.
  if account.written_by is null then
    if exists (select from fn.account(job.upstream, '') a where a.credentials is not null) then return null; end if;
    declared := declared || array(select lower(n) from sluice.upstreams u, jsonb_object_keys(u.definition -> 'headers') n
                                   where u.name = job.upstream collate "C");
  end if;
  return (select jsonb_build_object('name', n, 'queue', job.queue)
            from jsonb_object_keys(job.headers::jsonb) n
           where fn.names_credential(n) and n <> all (declared)
             and (n = 'authorization' or not exists (select from unnest(declared) d where fn.names_credential(d)))
           order by n <> 'authorization', n limit 1);
end $$;

-- The twin of `hasCredential` in src/system/request/credential-header.ts.
create function fn.names_credential(p_header text) returns boolean language sql immutable as $$
  select p_header ~* ('(auth|authorization|authentication|key|token|secret|password|passphrase|passcode|cookie'
                      || '|session([-_]?id)?|jwt|honeycomb-team)$')
     and p_header !~* '(project|space|tenant|site|partition|routing|idempotency)[-_]?key$'
$$;

-- The targets of these lanes, as fn.judge_targets reads them. `account` null: it applies to all accounts.
-- The row for jobs without a partition key has the key ' ', which `btrim` turns back into ''.
create function fn.targets_of(p_lanes fn.lane_ref[]) returns table (target sluice.targets, account text) language sql stable as $$
  select shown, k.account from (
    select distinct k.*, case when k.partition_key = '' then null when k.kind = 'host' then l.partition_key
                              else btrim(k.partition_key) end as account
      from unnest(p_lanes) l
     cross join lateral fn.target_keys(l.upstream, l.scope, l.host, l.limits, array['', fn.partition_scope(l.partition_key)]) k) k
   cross join lateral fn.target(k.kind, k.name, k.partition_key) t cross join lateral fn.with_quota_wait(t) shown
   where t.kind <> 'limit' or (select r.scope from sluice.rate_limits r where r.name = t.name) = 'fleet'
$$;

-- The obstacle that reports show if this target delays calls.
create function fn.obstacle_of_target(target sluice.targets, p_now timestamptz) returns text
language sql immutable as $$
  select case fn.phase_of(target, p_now)
           when 'down' then 'outage'
           when 'down_probing' then 'outage'
           when 'cooling' then 'cooldown'
           when 'probing' then 'probing'
           when 'ramping' then 'probing'
           when 'open' then 'probing'  -- near the end of a reported quota
         end
$$;

create function fn.is_down(target sluice.targets, p_now timestamptz) returns boolean language sql immutable as $$
  select fn.obstacle_of_target(target, p_now) = 'outage'
$$;

-- The texts of a job's last call that got this status. p_tenant: as in fn.obstacles.
create function fn.evidence_of(p_job uuid, p_status int, p_tenant text) returns table (message text, error text)
language sql stable as $$
  select a.message, a.error from sluice.attempts a
   where a.job_id = p_job and a.status is not distinct from p_status
     and (p_tenant is null or p_tenant = (select fn.tenant_of(j.tenant) from sluice.jobs j where j.id = p_job))
   order by a.number desc limit 1
$$;

-- Adds `is_unreached` to an obstacle if no call of this job has got a connection to its present address, and the
-- history shows no success there. The history covers a day, and says nothing about an account's own address.
create function fn.unreached_detail(p_job uuid) returns jsonb language plpgsql stable set sluice.plan = 'indexes' as $$
declare
  v record;
begin
  select j.upstream, a.base_url is not null as is_own,
         coalesce(fn.moved_at(u, a), '-infinity') as moved_at
    into v
    from sluice.jobs j join sluice.upstreams u on u.name = j.upstream collate "C"
    left join lateral fn.account(j.upstream, nullif(j.partition_key, '')) a on true
   where j.id = p_job;
  if (select bool_and(x.outcome = 'not_sent') from sluice.attempts x
       where x.job_id = p_job and x.started_at >= v.moved_at) is not true then
    return '{}';
  end if;
  if not v.is_own and exists (
       select from fn.history_ranges() r join sluice.history h on h.seconds = r.seconds
        where h.at >= v.moved_at and h.upstream = v.upstream collate "C" and h.successes > 0) then
    return '{}';
  end if;
  return '{"is_unreached": true}';
end $$;

-- Outages, cooldowns, the few test calls that follow them (`probing`), and paces. `ramp` is the number of test calls
-- that may be in flight, and `room` the number that may start now. `ramp` starts at 1 and doubles as the API answers,
-- so a higher value shows that a test call has had its answer (`is_answered`).
create function fn.find_in_targets(p_lanes fn.lane_ref[], p_tenant text, p_now timestamptz) returns setof fn.finding language sql stable as $$
  select f.* from fn.targets_of(p_lanes) x cross join lateral (select (x.target).*) t
   cross join lateral (
     select fn.obstacle_of_target(x.target, p_now) as "is",
            case when t.until > p_now then 0
                 else coalesce(fn.calls_left_without_overload(x.target), 2147483647) end as room -- in calls
      where t.until > p_now or fn.limits_calls(x.target) offset 0) c
    left join lateral fn.evidence_of(t.job_id, t.status, p_tenant) a on true
   cross join lateral fn.new_finding(
     c."is", case t.kind when 'limit' then 'limit' else 'upstream' end, t.name, x.account,
     jsonb_build_object('reason', t.reason, 'status', t.status, 'header', t.header, 'message', fn.start_of(a.message, 200),
                        'error', fn.start_of(a.error, 200), 'room', c.room, 'after_cooldown', t.ramp is not null,
                        'is_answered', coalesce(t.ramp > 1, false), 'closed_until', t.until)
       || case when fn.was_closed_by_failover(x.target) then '{"is_failover": true}'::jsonb else '{}' end
       || case when c."is" = 'outage' and a.error is not null then fn.unreached_detail(t.job_id) else '{}' end
       || jsonb_strip_nulls(jsonb_build_object('spent_since', fn.quota_spent_since(x.target)))
       || fn.throttled_in_row_detail(x.target, p_tenant, p_now),
     since => case when fn.was_closed_by_outage(x.target) and fn.has_unended_outage(x.target) then t.outage_since
                   else t.at end,
     until => case when t.until > p_now then t.until end, job_id => t.job_id,
     variant => case c."is" when 'probing' then (t.ramp is null)::text end,
     -- An account and its host give one finding, so the row with less room must come first.
     rank => case when c.room < 1 then - fn.ms_of(t.until) else c.room end) f
  union all
  -- Paces, and the limits on calls in flight that Sluice has learned. `scope` is the account, or '' for the whole
  -- upstream. With `"pace": "even"`, the pace of the whole upstream applies to each account too.
  select f.* from (select l.upstream, l.scope from unnest(p_lanes) l
                   union
                   select u.name::text collate "default", '' from sluice.upstreams u
                    where u.name = any (array(select l.upstream from unnest(p_lanes) l)) and fn.pace_mode(u) = 'even') s
   cross join lateral (select * from fn.paces_in_force(p_now) y
                        where y.upstream = s.upstream collate "C" and y.partition_key = s.scope collate "C" offset 0) p
   cross join lateral (select
     jsonb_build_object('per_second', p.per_second, 'status', p.status, 'message', (
       select fn.start_of(a.message, 200) from fn.target('upstream', p.upstream, s.scope) t
        cross join lateral fn.evidence_of(t.job_id, p.status, p_tenant) a where p.status is not null))
       || case when p.status is null then '{}' else (
            select fn.throttled_in_row_detail(t, p_tenant, p_now) from fn.target('upstream', p.upstream, s.scope) t) end
       || case when p.max_in_flight is null then jsonb_build_object(
            'could_be_even', p.status is not null and fn.could_be_even(p.upstream, s.scope)) else jsonb_build_object(
            'max_in_flight', p.max_in_flight,
            'room', (select fn.calls_left_without_overload(t) from fn.target('upstream', p.upstream, s.scope) t)) end
     as details offset 0) x
   cross join lateral fn.new_finding(
     case when p.max_in_flight is null then 'pace' else 'concurrency' end, 'upstream', p.upstream,
     case when s.scope <> '' then btrim(s.scope) end, x.details,
     since => p.since, until => case when p.max_in_flight is null then p.next_at end, variant => (p.status is null)::text,
     rank => p.per_second) f
$$;

-- Finds for each upstream the newest call that could not be sent, as when the connection is refused. It reads the last
-- call of two sets of jobs: those that failed in the last hour with no success since, and the next 100 scheduled ones.
-- If the job has an account, the finding is only for that account, which may have its own host and credentials.
create function fn.find_unsent(p_lanes fn.lane_ref[], p_now timestamptz) returns setof fn.finding language sql stable as $$
  select distinct on (j.upstream) f.*
    from (select (x.target).failed_job as job_id from fn.targets_of(p_lanes) x where (x.target).changed_at > p_now - interval '1 hour'
          union
          (select p.job_id from sluice.parked_jobs p where p.due_at is not null order by p.due_at limit 100)) x
   cross join lateral (select * from sluice.attempts y where y.job_id = x.job_id order by y.number desc limit 1) a
   cross join lateral (select y.upstream, y.partition_key from sluice.jobs y
                        where y.id = x.job_id and a.outcome = 'not_sent' and a.error is not null offset 0) j
    left join lateral fn.account(j.upstream, nullif(j.partition_key, '')) account on true
   cross join lateral fn.new_finding('unsent', 'upstream', j.upstream, account.partition_key,
                                 jsonb_build_object('error', fn.start_of(a.error, 400)),
                                 since => a.ended_at, job_id => a.job_id) f
   where exists (select from unnest(p_lanes) l
                  where l.upstream = j.upstream collate "C" and coalesce(l.partition_key = account.partition_key collate "C", true))
   order by j.upstream, a.ended_at desc
$$;

-- Finds lanes whose definitions a worker cannot read. The only trace is that the worker puts their jobs off for some
-- seconds, with the reason `unreadable_definition`. The job in `job_id` may be scheduled for another reason, so this
-- also looks at the next 100 scheduled jobs.
create function fn.find_unreadable(p_lanes fn.lane_ref[]) returns setof fn.finding language sql stable as $$
  select f.* from unnest(p_lanes) l
   cross join lateral fn.new_finding('unreadable', 'upstream', l.upstream, null,
                                     jsonb_build_object('queue', l.queue), variant => l.queue) f
   where l.job_id is not null
     and ((select p.reason from sluice.parked_jobs p where p.job_id = l.job_id) = 'unreadable_definition'
          or l.id in (select soon.lane_id
                        from (select * from sluice.parked_jobs p
                               where p.due_at is not null order by p.due_at limit 100) soon
                       where soon.reason = 'unreadable_definition'))
$$;

-- Finds the rate limits that delay these lanes.
-- - `paused`: a person has paused the limit, or its size is 0.
-- - `full`: the window has no room for the next job of any of these lanes.
-- - `lost_zone`: the window does not renew, so `full` has no end.
-- - `in_flight`: `max_in_flight` calls are running.
-- - `saved`: the room is kept for a job that does not fit yet, so that cheaper jobs cannot starve it.
-- A limit with the scope `process` has no stored window. A row that is left from an earlier scope is ignored.
create function fn.find_in_windows(p_lanes fn.lane_ref[], p_now timestamptz) returns setof fn.finding language sql stable as $$
  with asked as materialized (
    select r.name, case when r.by_partition then l.partition_key end as account,
           -- Calls in flight count for existing lanes, and if the caller asks about a shared limit by itself.
           bool_or(l.id is not null or l.upstream is null and not r.by_partition) as counts_calls,
           coalesce(min(case when l.id is not null then fn.next_cost(l.id, r, l.partition_key) end), 1) as cost,
           -- true: a lane waits because the room is saved. false: lanes wait because they found no room. null: no lane
           -- waits for this limit.
           bool_or((select bool_or(x.is_saved) from fn.awaited_limits(l.id, p_now) x where x.name = r.name)) as is_saved
      from unnest(p_lanes) l join sluice.rate_limits r on r.name = any (l.limits) group by 1, 2)
  select f.* from asked a join sluice.rate_limits r on r.name = a.name
   cross join lateral (select fn.sized(r, coalesce(a.account, '')) as rule offset 0) own
    left join lateral (select (n.state).* from fn.find_window(a.name, case when r.by_partition then a.account else '' end) n
                        where r.scope = 'fleet' offset 0) w on true
    -- As an argument, this call would keep fn.opens_at from being inlined, so that PostgreSQL would plan it each time.
    left join lateral (select fn.window_roll(w, own.rule, fn.us_of(p_now)) as state
                        where w.limit_name is not null and (own.rule)."limit" > 0 offset 0) rolled on true
   cross join lateral (
     select coalesce(fn.is_window_paused(w, own.rule), false) as is_paused, fn.has_lost_zone(r) as has_lost_zone,
            case when w.limit_name is null then fn.at_us(fn.window_starts_us(own.rule, fn.us_of(p_now)))
                 when (own.rule)."limit" > 0
                 then fn.opens_at(rolled.state, own.rule, fn.us_of(p_now), a.cost) end as opens_at,
            case when a.counts_calls and r.max_in_flight is not null then fn.in_flight(a.name, a.account) end as calls offset 0) x
   cross join lateral (
     select * from fn.pause_finding('limit', a.name, case when r."limit" is distinct from 0 then a.account end, r.updated_at,
                                    coalesce((own.rule)."limit" = 0, false))
      -- `live_reserve` adds a second, smaller limit named `…~jobs`. A size of 0 is not reported again for that one.
      where x.is_paused and (w.paused or not fn.is_job_limit(a.name))
     union all
     select * from fn.new_finding('full', 'limit', a.name, a.account, rank => fn.ms_of(x.opens_at),
                              until => case when not x.has_lost_zone then x.opens_at end,
                              -- Short waits are reported apart, so that they do not hide long ones.
                              variant => (x.opens_at > p_now + interval '2 seconds')::text)
      where not x.is_paused and x.opens_at > p_now and x.opens_at < 'infinity'
     union all
     select * from fn.new_finding('lost_zone', 'limit', fn.parent_limit(a.name), null,
                                  jsonb_build_object('timezone', r.timezone))
      where x.has_lost_zone
     union all
     select * from fn.new_finding('in_flight', 'limit', a.name, a.account, jsonb_build_object('calls', x.calls)) where x.calls >= r.max_in_flight
     union all
     select * from fn.new_finding('saved', 'limit', a.name, null)
      -- A lane that found no room also counts if the window has room by now. But a window without a row is empty, so
      -- the lane's note is then outdated.
      where (a.is_saved or a.is_saved is not null and w.limit_name is not null)
        -- The window is not paused or full, and more calls may be in flight.
        and (x.is_paused or x.opens_at > p_now or x.calls >= r.max_in_flight) is not true) f
$$;

-- The limits for whose room a worker has left this lane waiting (`closed_by`). No window records that its room is
-- saved, so only this shows it. A worker can also close the lane's whole group. The group then has the reason of one
-- lane, which counts for its open lanes too.
create function fn.awaited_limits(p_lane bigint, p_now timestamptz) returns table (name text, is_saved boolean) language sql stable as $$
  select x.closed_name, x.closed_by = 'saved'
    from fn.lanes_by_id(array[p_lane]) l join sluice.lane_groups g on g.id = any (array[l.group_id])
   cross join lateral (
     select l.closed_by, l.closed_name, l.opens_at
     union all
     select g.closed_by, g.closed_name, g.opens_at where l.closed_by is null or l.opens_at <= p_now) x
   where x.closed_by = 'saved' or x.closed_by = any (fn.waits_for_room()) and x.opens_at > p_now
$$;

-- The cost of the first job of a lane under one limit. null: it has none.
create function fn.next_cost(p_lane bigint, r sluice.rate_limits, p_partition_key text) returns bigint language plpgsql stable as $$
declare
  h fn.locked_window;
begin
  h.rule := case when r.by_partition and (r.cost_from is not null or fn.is_job_limit(r.name)) then fn.sized(r, p_partition_key) else r end;
  return (fn.next_costs(p_lane, array[h]))[1];
end $$;

-- Whether a job of this upstream or limit is due or running.
create function fn.has_calls(p_kind text, p_name text) returns boolean language plpgsql stable as $$
begin
  return exists (
    select from sluice.lane_groups g
     where case p_kind when 'upstream' then g.upstream = p_name else p_name = any (g.shared_limits || g.partition_limits) end
       and (exists (select from sluice.running_jobs r where r.group_id = g.id)
            or exists (select from ((select x.id from sluice.lanes x where x.group_id = g.id and x.closed_by is null limit 100)
                                    union all
                                    (select x.id from sluice.lanes x where x.group_id = g.id and x.closed_by <> 'empty' limit 100)) l
                        cross join lateral fn.first_jobs(l.id, 1) r)));
end $$;
