-- Makes waiting jobs obey a change of their account (src/engine/io/accounts/account-jobs.ts).
--
-- - New credentials: the API has answered 401 for `shop-7`, so Sluice has stopped its lanes. fn.publish_account resumes
--   them.
-- - New sizes of its rate limits: fn.outlast_sizes lets workers look at its lanes again.
-- - A new address: fn.hold_sent_jobs keeps back the jobs that the old server may already have applied.
--
-- A worker may have leased a job just before the change, and may still start that call within its permit. So the first
-- two functions return how long that can take, and their callers can wait for that time.

-- Runs after the change has committed. Waits for the claims that may have read the old account, resumes the lanes that
-- the API had refused, and wakes the others. Returns how long the permits of those claims can last, in milliseconds.
create function fn.publish_account(p_upstream text, p_partition text) returns int language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  v_lanes bigint[] := fn.lanes_of_account(p_upstream, p_partition);
  -- `routes` can count a call against the quota of another upstream. The call then waits in a lane of that upstream.
  v_upstreams text[] := array(
    select n.name from (select p_upstream
                        union
                        select r ->> 'upstream' from sluice.upstreams u, jsonb_array_elements(u.definition -> 'routes') r
                         where u.name = p_upstream) n (name)
     where fn.lanes_of_account(n.name, p_partition) <> '{}');
begin
  if v_upstreams = '{}' then return 0; end if;
  perform fn.pass_upstreams(v_upstreams);
  perform fn.resume_questions(fn.asking_lanes(p_upstream, p_partition), false);
  if exists (select from sluice.stops s where s.lane_id = any (v_lanes) and s.state <> 'resumed') then
    perform fn.resume_lanes(v_lanes);
  else
    perform fn.wake_lanes(array(select l.id from sluice.lanes l where l.id = any (v_lanes) and l.closed_by is distinct from 'empty'));
  end if;
  -- A new address may have ended a cooldown, and fn.wake_lanes leaves such lanes closed.
  perform fn.reopen_lanes(array(select l.id from sluice.lanes l where l.id = any (v_lanes) and l.closed_by = 'cooldown'));
  perform fn.wake_groups_whole(array(select l.group_id from sluice.lanes l where l.id = any (v_lanes) and l.closed_by is null));
  return (select greatest(fn.bookings_last_ms(v_upstreams), max(fn.permits_last_ms(w))) from sluice.lane_groups g
            join sluice.rate_windows w on w.limit_name = any (g.shared_limits || g.partition_limits) and w.partition_key in ('', p_partition)
           where g.upstream = any (v_upstreams));
end $$;

-- Runs after an account's own sizes of these rate limits have committed. Waits for the claims that may have read the
-- old sizes, and wakes the account's lanes. Returns how long the old permits can last, in milliseconds.
create function fn.outlast_sizes(p_limits text[], p_partition text) returns int language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  v_groups int[] := fn.groups_under(p_limits);
begin
  perform fn.pass_upstreams(array(select distinct g.upstream::text from sluice.lane_groups g where g.id = any (v_groups)));
  perform fn.wake_lanes(array(
    select l.id from unnest(v_groups) g (id)
     cross join lateral (select * from sluice.lanes x where x.group_id = g.id and x.partition_key = p_partition offset 0) l
     where l.closed_by is distinct from 'empty'));
  return (select coalesce(max(fn.permits_last_ms(w)), 0) from sluice.rate_windows w where w.limit_name = any (p_limits) and w.partition_key = p_partition);
end $$;

-- Suppose that a POST has timed out, and the address or the idempotency header changes before its retry. The API would
-- not recognise the job's key, and could apply the call twice. So this holds, for a person to decide, the waiting jobs
-- that may already have taken effect (`first_sent_at`; throttles do not count). The caller has locked the upstream.
-- p_moved: the lanes whose address changes. In the others, only the header changes. A job that only polls for accepted
-- work (`operation`) does not need that header, so it goes on there.
create function fn.hold_sent_jobs(p_lanes bigint[], p_moved bigint[]) returns void language sql as $$
  select fn.park(fn.take_waiting(array(
    select x.job_id
      from (select p.job_id, p.lane_id from sluice.parked_jobs p
             where p.lane_id = any (p_lanes) and p.first_sent_at is not null and p.state <> 'held'
            union all
            select r.job_id, r.lane_id from sluice.ready_jobs r
             where r.lane_id = any (p_lanes) and r.first_sent_at is not null) x
     where x.lane_id = any (p_moved) or (select j.operation from sluice.jobs j where j.id = x.job_id) is null)),
    'held', 'upstream_changed', null)
$$;

create function fn.account_has_jobs(p_upstream text, p_partition text) returns boolean language plpgsql stable as $$
begin
  return fn.have_jobs(fn.lanes_of_account(p_upstream, p_partition));
end $$;

-- Whether another tenant already uses this partition key. That is so if it has unfinished jobs with the key at this
-- upstream. It is also so if it has an account with the key at a connected upstream: one of the two routes calls to the
-- other, or both are under one `by_partition` limit.
create function fn.is_key_of_others(p_upstream text, p_partition text, p_tenant text) returns boolean
language plpgsql stable as $$
declare
  v_lanes bigint[] := fn.lanes_of_account(p_upstream, p_partition);
  v_lanes_of_others bigint[] := array(
    select l.id from sluice.lanes l where l.id = any (v_lanes) and fn.tenant_of(l.tenant) <> p_tenant);
begin
  return fn.have_jobs(v_lanes_of_others) or exists (
    select from sluice.upstreams u cross join lateral fn.account(u.name, p_partition) a
     where u.name <> p_upstream and a.tenant <> p_tenant
       and (u.name::text = any (fn.route_sources(p_upstream)) or p_upstream = any (fn.route_sources(u.name))
            or exists (select from sluice.rate_limits r
                        where r.by_partition
                          -- A limit on a queue can cover calls to any upstream.
                          and (r.queues <> '{}'
                               or p_upstream = any (r.upstreams) and u.name::text = any (r.upstreams)))));
end $$;
