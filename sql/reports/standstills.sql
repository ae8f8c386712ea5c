-- Reports jobs that are leased again and again, but never sent. Under a rate limit, a leased call must leave within its
-- permit. If the worker is too late, as on an overloaded machine, the job goes back to its lane. No call fails, so the
-- job has no error that would explain its wait.
--
-- sql/settle/missed-permits.sql counts the misses. A lane is in a *standstill* after at least three misses in a row
-- over at least 30 seconds, if it still has jobs, and no pause or the like explains its wait. fn.obstacles then shows
-- `missed_permits` as the reason.

-- The standstills among these lanes, for fn.obstacles. An element of p_lanes without a tenant and a partition key
-- stands for a whole upstream. It gets the 20 latest standstills of each queue there.
create function fn.find_standstills(p_lanes fn.lane_ref[], p_now timestamptz) returns setof fn.finding
language sql stable as $$
  select f.* from (
    select m as series from unnest(p_lanes) l join sluice.missed_permits m on m.lane_id = any (array[l.id])
     where fn.is_lasting(m)
    union all
    select newest.m from unnest(p_lanes) l join sluice.lane_groups g on g.upstream = l.upstream collate "C"
     cross join lateral (select m from sluice.missed_permits m where m.group_id = g.id and fn.is_lasting(m)
                          order by m.last_at desc limit 20) newest
     where l.tenant is null and l.partition_key is null) s
   cross join lateral fn.standstill_finding(s.series, p_now) f
$$;

-- The report for one lane's misses. No row: the misses have ceased, the lane is empty, or its wait has another cause.
create function fn.standstill_finding(m sluice.missed_permits, p_now timestamptz) returns setof fn.finding
language plpgsql stable as $$
declare
  refs fn.lane_ref[];
begin
  if not fn.series_goes_on(m, p_now) then return; end if;
  if not exists (select from fn.first_jobs(m.lane_id, 1))
     and not exists (select from sluice.running_jobs r where r.lane_id = m.lane_id) then
    return;
  end if;
  refs := fn.lane_refs(array[m.lane_id]);
  -- A full rate limit or the gap between evenly spaced calls does not count as another cause. The lease that is about
  -- to miss its permit can itself have filled the limit, or begun the gap.
  if exists (select from (select * from fn.find_in_service(p_now)
                          union all select * from fn.find_pauses(refs)
                          union all select * from fn.find_in_lanes(refs, p_now)
                          union all select * from fn.find_in_targets(refs, null, p_now)
                          union all select * from fn.find_in_windows(refs, p_now)) f
              where f."is" in ('restored', 'no_workers', 'paused', 'stop', 'no_token', 'cooldown')) then
    return;
  end if;
  return query select * from fn.new_finding(
    'missed_permits', 'upstream', refs[1].upstream, refs[1].partition_key,
    jsonb_build_object('queue', refs[1].queue, 'misses', m.misses),
    since => m.first_at, variant => refs[1].queue, rank => fn.ms_of(m.first_at));
end $$;

-- Whether any lane in a standstill has a leased job. That job shows as running, but may never be sent. So the status of
-- a batch must look for obstacles even if all its jobs are running.
create function fn.has_claims_in_standstill() returns boolean language plpgsql stable as $$
begin
  if not exists (select from sluice.missed_permits m where fn.is_lasting(m)) then return false; end if;
  return exists (select from sluice.running_jobs r join sluice.missed_permits m using (lane_id) where fn.is_lasting(m));
end $$;
