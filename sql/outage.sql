-- Outages. If calls of several jobs fail in a row, with no success in between, the upstream is down, and the jobs are not
-- to blame. The upstream cools down until a probe succeeds, and the jobs get back the attempts that they spent in the
-- outage.
--
-- Each failure is a row of sluice.recent_failures, until a success deletes it. It counts for the whole upstream and, if a
-- limit by partition covers the job, also for this partition. So a partition can have an outage of its own.
--
-- A call that was sent before the outage can still succeed some seconds after the outage began. So a success only deletes
-- failures from before, or shortly after, its call was sent.
--
-- A job that still fails after another job has succeeded is itself to blame. So a job counts only with its first failure,
-- and gets back attempts from only one outage.

-- The failures that belong to an outage, each with the upstream or partition to close. If all calls succeed, this reads an
-- empty table.
create function fn.find_outages(p_outcomes fn.outcome[]) returns fn.report[] language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  reports fn.report[];
begin
  if not exists (select 1 from unnest(p_outcomes) o where o.outage is not null)
     and not exists (select 1 from sluice.recent_failures)
     and not exists (select 1 from sluice.cooldowns c where c.outage_since is not null) then return '{}'; end if;
  reports := fn.forget_failures_before_success(array(
    select row(o.ordinality, o.job_id, r.calls + 1, o.upstream, k.partition_key,
               o.outage is not null and (r.calls = 0 or not fn.has_failed(o.job_id)),
               o.reason is not distinct from 'attempts_exhausted', o.outage, r.admitted_at + fn.surely_worked())::fn.report
      from unnest(p_outcomes) with ordinality o
      join sluice.running_jobs r on r.job_id = any (array[o.job_id]) and r.epoch = o.epoch
      join sluice.lane_groups g on g.id = r.group_id
      join sluice.lanes l on l.id = any (array[r.lane_id])
     cross join lateral (select '' union select fn.cooldown_scope(g, l.partition_key)) k (partition_key)
     where o.outage is not null or o.outcome = 'success' or o.verdict in ('applied', 'absent')), v_now);
  insert into sluice.recent_failures as f (upstream, partition_key, job_id, first_call, is_first, at)
  select p.upstream, p.partition_key, p.job_id, p.call, p.is_first, v_now from unnest(reports) p
      on conflict (upstream, partition_key, job_id) do update set at = excluded.at;
  return array(select distinct on (p.nth) p from unnest(reports) p where fn.is_outage(p, v_now) order by p.nth, p.partition_key desc);
end $$;

-- Whether a call of this job has failed since it was accepted, or since a person retried it.
create function fn.has_failed(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return exists (select 1 from sluice.attempts a join sluice.jobs j on j.id = a.job_id
                  where a.job_id = p_job and a.outcome in ('error', 'timeout', 'unknown', 'not_sent') and a.charged <> 'throttle'
                    and a.started_at >= coalesce(j.retried_at, '-infinity'));
end $$;

create function fn.is_outage(p fn.report, p_now timestamptz) returns boolean language plpgsql as $$
declare
  c sluice.cooldowns;
  failures int := p.outage ->> 'failures';
begin
  select * into c from sluice.cooldowns x where x.kind = 'upstream' and x.name = p.upstream and x.partition_key = p.partition_key;
  if c.outage_since <= p_now - (p.outage ->> 'max_s')::int * interval '1 second' then return false; end if;
  -- An outage has closed the upstream, and no call has had a response since.
  if c.reason = 'outage' and c.ramp = 1 then return true; end if;
  return failures = (select count(*) from (
                       select from sluice.recent_failures f
                        where f.upstream = p.upstream and f.partition_key = p.partition_key and f.is_first
                          and f.at > p_now - (p.outage ->> 'within_s')::int * interval '1 second' limit failures) x)
         or p.is_last and fn.calls_are_rare(p, p_now);
end $$;

-- If calls are rare, a job uses up its attempts before enough other jobs have failed. They are rare if every call has
-- failed for about a second, and another unfinished job of the lane had no call in that time. In a FIFO lane, no other job
-- could show who is to blame.
create function fn.calls_are_rare(p fn.report, p_now timestamptz) returns boolean language plpgsql as $$
declare
  v_lane bigint;
  v_after timestamptz;
begin
  select r.lane_id, a.ended_at + interval '900 milliseconds' into v_lane, v_after
    from sluice.recent_failures f join sluice.attempts a on a.job_id = f.job_id and a.number = f.first_call
    join sluice.running_jobs r on r.job_id = f.job_id join sluice.lane_groups g on g.id = r.group_id
   where f.upstream = p.upstream and f.partition_key = p.partition_key and f.job_id = p.job_id and f.is_first and not g.fifo;
  if not found or v_after > p_now then return false; end if;
  return exists (select from (select x.calls - x.throttles as calls from sluice.ready_jobs x where x.lane_id = v_lane
                               order by x.rank, x.seq limit 1000) w where w.calls = 0)
      or exists (select from sluice.recent_failures f join sluice.attempts a on a.job_id = f.job_id and a.number = f.first_call
                  where f.upstream = p.upstream and f.partition_key = p.partition_key and f.is_first and a.started_at > v_after
                    and not exists (select from sluice.done_jobs d where d.job_id = f.job_id));
end $$;

-- The failures that no success has followed. It skips rows that another settle deletes or renews now.
create function fn.forget_failures_before_success(p_reports fn.report[], p_now timestamptz) returns fn.report[] language plpgsql as $$
declare
  s record;
begin
  for s in
    select p.upstream, p.partition_key, max(p.worked_until) as worked_until,
           max(p.nth) filter (where p.worked_until >= p_now) as nth
      from unnest(p_reports) p where p.outage is null group by 1, 2 order by 1, 2
  loop
    delete from sluice.recent_failures f
     where f.ctid = any (array(select x.ctid from sluice.recent_failures x
                                where x.upstream = s.upstream and x.partition_key = s.partition_key and x.at <= s.worked_until
                                  for update skip locked));
    -- If the call was sent as the outage began, the next failure is no failed probe.
    update sluice.cooldowns c set outage_since = null, ramp = case when c.ramp = 1 and c.outage_since >= s.worked_until - fn.surely_worked() then 2 else c.ramp end
     where c.ctid = (select x.ctid from sluice.cooldowns x
                      where x.kind = 'upstream' and x.name = s.upstream and x.partition_key = s.partition_key
                        and x.outage_since <= s.worked_until for no key update skip locked);
    p_reports := array(select p from unnest(p_reports) p
                        where (p.upstream, p.partition_key) <> (s.upstream, s.partition_key)
                           or p.outage is not null and p.nth > coalesce(s.nth, 0));
  end loop;
  return p_reports;
end $$;

-- How long after the start of a successful call the upstream surely worked. Most calls take less time.
create function fn.surely_worked() returns interval language sql immutable as $$
  select interval '250 milliseconds'
$$;

-- A call that failed in an outage spends no attempt and does not end its job. An unknown outcome stays unknown, and a held
-- job stays held.
create function fn.excuse_failures(p_outcomes fn.outcome[], p_outages fn.report[]) returns fn.outcome[] language plpgsql as $$
declare
  f record;
  p fn.report;
  o fn.outcome;
begin
  for f in
    delete from sluice.recent_failures x using (
      select distinct y.upstream, y.job_id from sluice.recent_failures y join unnest(p_outages) q
          on y.upstream = q.upstream and y.partition_key = q.partition_key) met
     where x.upstream = met.upstream and x.job_id = met.job_id returning x.job_id, x.first_call
  loop
    perform fn.give_back_attempts(f.job_id, f.first_call);
  end loop;
  foreach p in array p_outages loop
    o := p_outcomes[p.nth];
    o.charged := 'none';
    o.answered := false;
    -- The job had no attempt left.
    if o.next = 'done' then o.next := 'ready'; end if;
    p_outcomes[p.nth] := o;
  end loop;
  return p_outcomes;
end $$;

-- Returns to an unfinished job the attempts that it has spent since this call, unless it got attempts back before.
create function fn.give_back_attempts(p_job uuid, p_first_call int) returns void language plpgsql as $$
declare
  spent int := (select count(*) from sluice.attempts a where a.job_id = p_job and a.number >= p_first_call and a.charged = 'attempt');
begin
  if spent = 0 or exists (select 1 from sluice.attempts a where a.job_id = p_job and a.number < p_first_call and a.charged = 'none'
                                                            and a.outcome in ('error', 'timeout', 'unknown', 'not_sent')) then return; end if;
  update sluice.running_jobs r set attempts_used = r.attempts_used - spent where r.job_id = p_job;
  if not found then
    update sluice.parked_jobs r set attempts_used = r.attempts_used - spent where r.job_id = p_job;
  end if;
  if not found then
    update sluice.ready_jobs r set attempts_used = r.attempts_used - spent
      from sluice.jobs j where j.id = p_job and r.lane_id = j.lane_id and r.rank = j.rank and r.seq = j.seq;
  end if;
  if found then
    update sluice.attempts a set charged = 'none' where a.job_id = p_job and a.number >= p_first_call and a.charged = 'attempt';
  end if;
end $$;

-- Closes upstreams and partitions in an outage, for longer after each failed probe. Calls that were in flight when it
-- closed do not count.
create function fn.close_for_outages(p_outcomes fn.outcome[], p_ended fn.ended[], p_outages fn.report[]) returns void
language plpgsql as $$
declare
  x record;
begin
  for x in
    select p.upstream, p.partition_key, p.job_id, e.admitted_at, (p_outcomes[p.nth]).status
      from unnest(p_outages) p join unnest(p_ended) e on e.nth = p.nth order by p.nth
  loop
    continue when exists (select 1 from sluice.cooldowns c
                           where c.kind = 'upstream' and c.name = x.upstream and c.partition_key = x.partition_key
                             and c.reason = 'outage' and c.until > x.admitted_at);
    perform fn.extend_cooldown('upstream', x.upstream, x.partition_key, null, x.admitted_at, 'outage', x.status, null, x.job_id);
    update sluice.cooldowns c set outage_since = fn.at_us(fn.clock_us())
     where c.kind = 'upstream' and c.name = x.upstream and c.partition_key = x.partition_key and c.outage_since is null;
  end loop;
end $$;

-- Where a claim looks for the next probe. Jobs that have failed may always fail, so it prefers a job that was never called.
-- Bad jobs come in runs, so it tries the last job first. Then it searches from a random place, and from the head of the lane.
-- Without such a job, it returns the random place.
create function fn.probe_place(p_lane bigint, p_not uuid) returns fn.candidate language plpgsql as $$
declare
  -- Keeps the claim short in a long lane.
  k_most_read constant int := 1000;
  place fn.candidate := fn.random_place(p_lane, p_not);
  fresh sluice.ready_jobs;
begin
  select * into fresh from (
    (select * from sluice.ready_jobs x where x.lane_id = p_lane order by x.rank desc, x.seq desc limit 1)
    union all
    (select * from sluice.ready_jobs x where x.lane_id = p_lane and (x.rank, x.seq) > (place.rank, place.seq)
      order by x.rank, x.seq limit k_most_read)
    union all
    (select * from sluice.ready_jobs x where x.lane_id = p_lane order by x.rank, x.seq limit k_most_read)) j
   where j.calls = 0 limit 1;
  if found then
    place.rank := fresh.rank;
    place.seq := fresh.seq - 1;
  end if;
  return place;
end $$;
