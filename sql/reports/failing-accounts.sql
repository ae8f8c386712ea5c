-- Finds the accounts (customers at an upstream) whose calls keep failing, and since when, for troubled-accounts.sql.
-- Suppose that `shop-7` last succeeded at 9:00, and all its calls have got a 500 since 9:10. Once one of its jobs has
-- failed as often as it has attempts (five by default), the account is failing since 9:10.
--
-- fn.failing_accounts is the entry, and its three helpers follow. Their cost grows with the failing jobs, not with the
-- accounts. fn.blocked_lanes, at the end, finds another trouble for the same report.

-- Each account that has a failing job. `since`: from when its calls have failed with no success in between.
-- `is_failing`: a job has spent its attempts in that time. `status` and `message` are from that job's last response.
--
-- No row has an account's last success, because that would cost a write for each call. Two sources stand in: the newest
-- entries in the feed of ended jobs (`results`), and the account's row of `targets`, which remembers the failures that
-- no success has followed. Together they show every success from some time on, `known_from`. If that is 9:30, `since`
-- is 9:30 and not 9:10. It errs on the late side, because applications disable accounts by it.
create function fn.failing_accounts(p_upstream text, p_tenant text)
returns table (partition_key text, is_failing boolean, status smallint, message text, since timestamptz)
language plpgsql stable set sluice.plan = 'indexes' as $$
declare
  k_results_of_tenant constant int := 10000;
  k_results_of_all constant int := 50000;
  u sluice.upstreams := (select x from sluice.upstreams x where x.name = p_upstream collate "C");
begin
  return query
    with lane as materialized (select * from fn.failing_lanes(u, p_tenant, u.max_attempts)),
    feed as materialized (
      select t.tenant, e.*
        from (select l.tenant, count(*) over () as tenants from lane l group by 1) t
       cross join lateral fn.last_ends(
         p_upstream, t.tenant, least(k_results_of_tenant, 1 + k_results_of_all / t.tenants)::int) e)
    select l.partition_key,
           -- is_failing: the attempts were spent after the last success and the last change of address.
           s.spent_at > greatest(e.succeeded_at, l.moved_at, '-infinity')
             -- If they were spent before `known_from`, a success may have followed unseen. It surely has if `targets`
             -- remembers failures of this kind, because only a success makes it forget them.
             and (s.spent_at >= k.known_from or not k.is_remembered),
           s.status, s.message,
           -- since: the earliest failure of any source, but not before a success, a new address or `known_from`.
           greatest(least(l.since, e.failed_at, l.refused_since), e.succeeded_at, l.moved_at, k.known_from)
      from lane l
      -- e: what the feed says about the account. s: one of its jobs that has spent its attempts.
      join feed f on f.tenant = l.tenant
     cross join lateral jsonb_to_record(coalesce(f.by_key -> l.partition_key, '{}'))
           e (succeeded_at timestamptz, failed_at timestamptz)
      left join lateral (select x.* from unnest(l.jobs, l.jobs_since) j (id, since)
                          cross join lateral fn.spent_attempts(j.id, j.since, u.max_attempts) x limit 1) s on true
     cross join lateral (
       select least(f.known_from, l.refused_since) as known_from,
              -- `targets` remembers a 5xx or a lack of response, unless a user's rule decided or `outage` is off.
              l.is_target and fn.is_server_failure(coalesce(s.status, 500)) and s.rule is null
                and u.definition -> 'outage' is distinct from 'null' as is_remembered) k;
end $$;

-- The lanes that have failing jobs.
-- `jobs`: the newest ten with at least p_calls calls. `jobs_since`: when each of them began to fail.
-- `is_target`: the account has its own row of `targets`, because its outages are tracked apart from its upstream.
-- `moved_at`: when its address last changed. Earlier failures say nothing about the new one.
-- `refused_since`: from that row, the first failure or throttle that no success has followed.
create function fn.failing_lanes(u sluice.upstreams, p_tenant text, p_calls int)
returns table (partition_key text, tenant text, since timestamptz, jobs uuid[], jobs_since timestamptz[],
               moved_at timestamptz, is_target boolean, refused_since timestamptz)
language sql stable as $$
  select a.partition_key, a.tenant, f.since, f.jobs[:10], f.jobs_since[:10], fn.moved_at(u, a), r.scope <> '',
         (select fn.refused_since(t) from fn.target('upstream', u.name, nullif(r.scope, '')) t)
    from (select j.lane_id, min(j.since) as since,
                 array_agg(j.id order by j.since desc) filter (where j.calls >= p_calls) as jobs,
                 array_agg(j.since order by j.since desc) filter (where j.calls >= p_calls) as jobs_since
            from (select x.job_id, x.lane_id, x.failing_since, x.calls from sluice.parked_jobs x
                   where x.failing_since is not null and x.state <> 'held'
                  union all
                  select x.job_id, x.lane_id, x.failing_since, x.calls from sluice.ready_jobs x
                   where x.failing_since is not null
                  union all
                  select x.job_id, x.lane_id, x.failing_since, x.calls from sluice.running_jobs x
                   where x.failing_since is not null) j (id, lane_id, since, calls)
           group by j.lane_id) f
   cross join lateral fn.lanes_by_id(array[f.lane_id]) l
    join sluice.lane_groups g on g.id = l.group_id and g.upstream = u.name
   cross join lateral fn.account(g.upstream, nullif(l.partition_key, '')) a
   cross join lateral fn.route_of(g.upstream, g.partition_limits, l.partition_key) r
   where l.tenant = a.tenant and (p_tenant is null or a.tenant = p_tenant)
$$;

-- When a job had failed as often as it has attempts, and its last response. No row: it has not. This counts the failed
-- calls, and not `attempts_used`, because an outage gives attempts back, and a 503 with Retry-After spends none.
create function fn.spent_attempts(p_job uuid, p_since timestamptz, p_attempts int)
returns table (spent_at timestamptz, status smallint, message text, rule smallint) language sql stable as $$
  select spent.ended_at, a.status, fn.start_of(coalesce(a.message, a.error), 200), a.rule
    from (select x.ended_at from sluice.attempts x
           where x.job_id = p_job and x.ended_at >= p_since and (x.outcome <> 'throttled' or x.status = 503)
           order by x.number limit 1
          offset (select coalesce(j.max_attempts, p_attempts) - 1 from sluice.jobs j where j.id = p_job)) spent
   cross join (select * from sluice.attempts x where x.job_id = p_job order by x.number desc limit 1) a
$$;

-- What the newest p_max results say. `by_key` has for each partition key its last success, and the first call of the
-- jobs that have given up after it. Before `known_from`, successes may be missing.
create function fn.last_ends(p_upstream text, p_tenant text, p_max int, out by_key jsonb, out known_from timestamptz)
language plpgsql stable set sluice.plan = 'lookups' as $$
begin
  with filed as materialized (
    select r.job_id, r.at from sluice.results r
     where r.tenant || '/' || r.upstream = (p_tenant || '/' || p_upstream) collate "C"
     order by r.position desc limit p_max),
  -- Results that have no position in the feed yet.
  pending as materialized (
    select unnest(n.job_ids) as job_id, n.at from sluice.new_results n order by n.id desc limit p_max),
  ended as materialized (
    select r.job_id, r.at, j.partition_key, d.reason, d.ended_at,
           max(d.ended_at) filter (where d.state = 'succeeded') over (partition by j.partition_key) as succeeded_at
      from (table filed union all table pending) r
      left join lateral (select * from sluice.jobs x where x.id = r.job_id offset 0) j on true
      left join lateral (select * from sluice.done_jobs x where x.job_id = r.job_id offset 0) d on true
     where j.id is null or j.tenant = p_tenant collate "C" and j.upstream = p_upstream collate "C")
  select (select jsonb_object_agg(k.partition_key, k)
            from (select e.partition_key, e.succeeded_at,
                         min((select a.started_at from sluice.attempts a
                               where a.job_id = e.job_id order by a.number limit 1))
                           filter (where e.reason = 'attempts_exhausted'
                                     and e.ended_at > coalesce(e.succeeded_at, '-infinity')) as failed_at
                    from ended e where e.partition_key is not null group by 1, 2) k),
         greatest('-infinity',
                  -- A read that reached p_max has missed older results.
                  (select min(r.at) from filed r having count(*) = p_max),
                  (select min(r.at) from pending r having count(*) = p_max),
                  -- The retention has deleted jobs, or the start of the feed.
                  (select max(e.at) from ended e where e.partition_key is null),
                  (select case when r.position > 1 then r.at end from sluice.results r
                    where r.tenant = p_tenant collate "C" order by r.position limit 1))
    into by_key, known_from;
end $$;

-- The oldest job of each FIFO lane of an upstream that is held. It blocks all later jobs (fn.judge_order).
create function fn.blocked_lanes(p_upstream text, p_tenant text)
returns table (partition_key text, status smallint, message text, since timestamptz)
language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  v_groups int[] := array(select g.id from sluice.lane_groups g where g.upstream = p_upstream collate "C" and g.fifo);
begin
  if v_groups = '{}' then return; end if;
  return query
    select l.partition_key::text, a.status, fn.start_of(coalesce(a.message, a.error), 200), p.parked_at
      from (select distinct on (x.lane_id) x.*
              from (select * from sluice.parked_jobs y where y.state = 'held' offset 0) x order by x.lane_id, x.seq) p
     cross join lateral fn.lanes_by_id(array[p.lane_id]) l
      left join lateral (select * from sluice.attempts x
                          where x.job_id = p.job_id order by x.number desc limit 1) a on true
     where l.group_id = any (v_groups) and (p_tenant is null or l.tenant = p_tenant);
end $$;
