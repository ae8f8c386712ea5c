-- Step 8 of a claim, the transaction that hands jobs to a worker. Earlier steps have picked the jobs. fn.lease
-- moves them from ready_jobs to running_jobs, and adds 1 to each job's `epoch`, so that a late outcome of an older
-- lease is recognised. The other functions build what fn.claim returns to the worker: the requests (fn.leased_jobs),
-- their upstreams with credentials (fn.upstreams_of), and their queues (fn.queues_of).
-- sql/basics/types.sql and ClaimedJob (src/engine/model/jobs/job.ts) explain the fields.

-- Leases the jobs of p_picks, which belong to one group.
-- - p_starts: how many can start at once (null: all). With 10 picks and p_starts 8, the last two are prefetched, and
--   their `claim_ahead` has the id of this claim.
-- - p_run_stamp: if set, those jobs are the followers of a FIFO run, and get this mark instead (fifo-run.sql).
-- - p_tracks: whether the calls count as in flight (`counted`), as `max_in_flight` needs.
-- Only for a bulk call (`pack`): its first job stands for the call. The others have `rides` set, and are not counted.
create function fn.lease(
  p_worker uuid, p_claim uuid, p_group int, p_picks fn.picked_job[], p_tracks boolean, p_starts int,
  p_run_stamp text, p_now timestamptz
) returns fn.leased[] language plpgsql as $$
declare
  leases fn.leased[];
begin
  with pick as materialized (select x.*, x.ordinality as nth from unnest(p_picks) with ordinality x),
  gone as (
    delete from sluice.ready_jobs x using pick where x.ctid = pick.at
    returning x.*, pick.permit_ms, pick.charges, pick.settle_from, pick.starts_at, pick.nth,
              pick.write_gap_ms, pick.pack, pick.pack_id, pick.pack_size, pick.rides,
              p_tracks and pick.rides is null as counted,
              fn.step_of(x.job_id, x.rank, pick.probes_path, pick.pack_id, x.calls, x.first_sent_at) as step),
  leased as (
    insert into sluice.running_jobs (
      job_id, lane_id, group_id, rank, seq, cost, expires_at, eligible_at, worker_id, admitted_at, charged, counted,
      claim_ahead, epoch, calls, attempts_used, throttles, first_sent_at, outcome_unknown, reconcile_failures,
      booked_for, failing_since, step, pack_id, pack_size, rides, run_stamp)
    select x.job_id, x.lane_id, p_group, x.rank, x.seq, x.cost, x.expires_at, x.eligible_at, p_worker, p_now,
           x.charges, x.counted, case when x.nth > p_starts and p_run_stamp is null then p_claim end,
           x.epoch + 1, x.calls,
           x.attempts_used, x.throttles, x.first_sent_at, x.outcome_unknown, x.reconcile_failures, x.starts_at,
           x.failing_since, x.step, x.pack_id, x.pack_size, x.rides, case when x.nth > p_starts then p_run_stamp end
      from gone x)
  select array_agg(fn.new_leased(
      job_id => x.job_id, group_id => p_group, epoch => x.epoch + 1, calls => x.calls,
      attempts_used => x.attempts_used, throttles => x.throttles, first_sent_at => x.first_sent_at,
      outcome_unknown => x.outcome_unknown, reconcile_failures => x.reconcile_failures, permit_ms => x.permit_ms,
      slot_wait_ms => fn.wait_ms(x.eligible_at, coalesce(x.starts_at, p_now)), settle_from => x.settle_from,
      prefetched => x.nth > p_starts is true, counted => x.counted, admitted_at => p_now, starts_at => x.starts_at,
      failing_since => x.failing_since, step => x.step, pack => fn.claimed_pack(x.pack), rides => x.rides,
      write_gap_ms => x.write_gap_ms, is_follower => (x.nth > p_starts and p_run_stamp is not null) is true
    ) order by x.nth)
    into leases from gone x;
  return leases;
end $$;

-- The jobs with their requests. p_slots: how many calls each group may have at once.
create function fn.leased_jobs(p_leases fn.leased[], p_slots jsonb) returns setof fn.claimed language sql stable as $$
  -- Most jobs of a batch differ only in id, key, path and body. So the other fields are one record, `shared`, which is
  -- null if it equals that of the row before. `*=` compares bytes, because json has no equality operator.
  select job.id, job.idempotency_key::text collate "default", nullif(job.partition_key, '')::text collate "default",
         job.lane_id::float8, job.path, job.body,
         case when job.shared *= lag(job.shared) over () then null else to_json(job.shared) end, null::json
    from (
      select j.id, j.idempotency_key, j.partition_key, j.lane_id, j.path, j.body, shared
        from unnest(p_leases) x cross join lateral (select * from sluice.jobs y where y.id = x.job_id offset 0) j
       cross join lateral (select coalesce(x.starts_at, x.admitted_at) as at) start
       -- In a bulk call, only the first job gets the facts about its earlier calls. Reading them for every job could
       -- take so long that the call misses the time within which it must leave (`permit_ms`).
       cross join lateral (select x.step <> 'pack' or x.rides is null as needs_calls) own
       cross join lateral (
         select x.epoch, x.calls, x.attempts_used as "attemptsUsed", x.throttles, x.outcome_unknown as "outcomeUnknown",
                case when x.first_sent_at is not null
                     then fn.age_ms(fn.key_age_start(x.job_id, x.first_sent_at, j.key_age_from), start.at)
                end as "firstSentAgeMs",
                case when x.outcome_unknown and own.needs_calls
                     then fn.age_ms(fn.last_doubt_at(x.job_id), start.at) end as "doubtAgeMs",
                case when x.first_sent_at is not null and own.needs_calls
                     then fn.last_call(x.job_id, j.key_age_from, start.at) end as "lastCall",
                case when x.calls > 0 and own.needs_calls
                     then fn.last_server_error(x.job_id, x.first_sent_at, start.at) end as "lastServerError",
                case when j.operation is not null
                     then (select fn.claimed_operation(y, start.at) from sluice.jobs y where y.id = j.id)
                end as operation,
                fn.age_ms(x.failing_since, start.at) as "failingAgeMs", x.step,
                x.reconcile_failures as "reconcileFailures", x.permit_ms as "permitMs", x.slot_wait_ms as "slotWaitMs",
                x.settle_from as "settleFrom", x.group_id as "groupId",
                fn.count_of(p_slots, x.group_id) as "groupSlots",
                x.prefetched, x.counted, date_part('epoch', x.starts_at) * 1000 as "startsAtMs",
                x.write_gap_ms as "writeGapMs", x.is_follower as "isFollower",
                j.batch_id as "batchId", j.correlation_id as "correlationId", j.tenant, j.queue, j.upstream,
                fn.routed_from(j.tenant) as "routedFrom",
                j.key_source as "keySource", j.fresh_keys as "freshKeys", j.method,
                coalesce(j.headers, '{}')::json as headers,
                j.body_is_text as "bodyIsText", j.body_is_base64 as "bodyIsBase64", j.cost, j.costs,
                j.payload_version as "payloadVersion", j.max_attempts as "maxAttempts", j.timeout_ms as "timeoutMs",
                j.ordering_key is not null as "isOrdered", j.supersede, x.pack, x.rides,
                case when j.partition_key <> ''
                      and (fn.is_live(j.tenant)
                           or j.upstream = any ((select fn.upstreams_with_accounts(p_leases))::text[]))
                     then fn.needs_account(fn.called_upstream(j.upstream, j.tenant), j.partition_key, j.created_at)
                end as "needsAccount") shared
      offset 0) job
$$;

-- The upstreams of these jobs that have accounts, or had some. Only their jobs need fn.needs_account.
create function fn.upstreams_with_accounts(p_leases fn.leased[]) returns text[] language plpgsql stable as $$
declare
  v_groups int[] := array(select distinct x.group_id from unnest(p_leases) x);
begin
  return array(
    select g.upstream from sluice.lane_groups g
     where g.id = any (v_groups) and coalesce(
       (select true from sluice.accounts a where a.upstream = g.upstream and a.partition_key > ''
         order by a.partition_key limit 1),
       (select true from sluice.deleted_accounts d where d.upstream = g.upstream order by d.partition_key limit 1)));
end $$;

-- A job without an account uses the upstream's own credentials. But if a person deletes an account, its waiting jobs
-- must not do that. So this is true if the account was deleted after the job was created. It is also true if the
-- account exists, because it can still be deleted before fn.accounts_of reads it.
create function fn.needs_account(p_upstream text, p_partition text, p_created timestamptz) returns boolean
language plpgsql stable as $$
begin
  return exists (select from sluice.accounts a where a.upstream = p_upstream and a.partition_key = p_partition)
      or coalesce((select d.deleted_at from sluice.deleted_accounts d
                    where d.upstream = p_upstream and d.partition_key = p_partition) >= p_created, false);
end $$;

-- The accounts that the jobs name at this upstream, and its own credentials: ClaimedAccount
-- (src/engine/model/jobs/job.ts).
create function fn.accounts_of(p_upstream text, p_leases fn.leased[]) returns json language plpgsql stable as $$
begin
  return (
    select json_strip_nulls(json_agg(json_build_object(
             'partitionKey', a.partition_key, 'tenant', a.tenant, 'baseUrl', a.base_url, 'headers', a.headers,
             'writtenBy', a.written_by,
             'hasOwnOrigin', case when a.base_url is not null
                                  then (select r.host <> '' from fn.route_of(p_upstream, '{}', k.partition_key) r) end,
             'credentials', encode(a.credentials, 'base64'), 'tokenVersion', t.version,
             'usableUntilMs', date_part('epoch', nullif(t.usable_until, 'infinity')) * 1000,
             'accessToken', case when not fn.is_dropped(t) then encode(t.access_token, 'base64') end,
             'refreshToken', encode(t.refresh_token, 'base64'))))
      from (select j.partition_key from unnest(p_leases) x
             cross join lateral (select * from sluice.jobs y where y.id = x.job_id offset 0) j
             where fn.called_upstream(j.upstream, j.tenant) = p_upstream
             union select '') k  -- '' has the upstream's own credentials
     cross join lateral fn.account(p_upstream, k.partition_key) a
      left join lateral (select * from sluice.tokens y
                          where y.upstream = p_upstream and y.partition_key = k.partition_key
                            and y.credentials_version = a.credentials_version offset 0) t on true);
end $$;

-- The definitions of these upstreams, each with the accounts that the jobs need.
create function fn.upstreams_of(p_names text[], p_leases fn.leased[]) returns json language plpgsql as $$
begin
  if p_names = '{}' then return '[]'; end if;
  return (
    -- The subquery calls fn.accounts_of only if the upstream has an account.
    select json_agg(fn.stored_upstream(u, (
             select fn.accounts_of(u.name::text collate "default", p_leases)
               from sluice.accounts a where a.upstream = u.name limit 1)))
      from sluice.upstreams u
     where u.name = any (p_names));
end $$;

-- The definitions of the jobs' queues.
create function fn.queues_of(p_leases fn.leased[]) returns json language plpgsql as $$
begin
  if coalesce(cardinality(p_leases), 0) = 0 then return '[]'; end if;
  return to_json(array(
    select json_build_object('name', q.name, 'definition', q.definition) from sluice.queues q
     where q.name = any (array(select g.queue from sluice.lane_groups g
                                where g.id = any (array(select distinct x.group_id from unnest(p_leases) x))))));
end $$;

-- ClaimedPack (src/engine/model/jobs/job.ts), for the first job of a bulk call. null: an ordinary call.
create function fn.claimed_pack(p fn.pack) returns jsonb language sql stable as $$
  select case when p.id is not null
              then jsonb_build_object(
                'id', p.id, 'entry', p.entry, 'isSealed', p.is_sealed, 'costs', p.costs, 'members', p.members) end
$$;
