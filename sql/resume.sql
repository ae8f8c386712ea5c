-- Resumes what responses of an upstream have closed.

-- Ends the stops of these lanes.
create function fn.resume_lanes(p_lanes bigint[]) returns void language plpgsql as $$
declare
  v_upstream text;
begin
  for v_upstream in
    select distinct g.upstream::text collate "default" from sluice.lanes l join sluice.lane_groups g on g.id = l.group_id
     where l.id = any (p_lanes) order by 1
  loop
    perform fn.lock_upstream(v_upstream);
  end loop;
  perform fn.resume_tokens(x.upstream, x.partitions)
     from (select g.upstream, array_agg(distinct l.partition_key::text) as partitions
             from sluice.lanes l join sluice.lane_groups g on g.id = l.group_id where l.id = any (p_lanes) group by 1 order by 1) x;
  delete from sluice.stops s where s.lane_id = any (p_lanes);
  perform fn.wake_lanes(p_lanes);
end $$;

-- Ends the cooldowns, paces and stops of an upstream or of one partition. One call can start at once, and more follow as after any
-- cooldown. p_partition null: all partitions.
create function fn.resume_upstream(p_upstream text, p_partition text) returns void language plpgsql as $$
declare
  v_limits text[] := fn.limits_sharing_cooldown(p_upstream);
  v_lanes bigint[];
  v_now timestamptz;
begin
  perform fn.lock_pace(p_upstream, coalesce(p_partition, ''));
  perform fn.lock_upstream(p_upstream);
  perform fn.lock_limits(v_limits);
  v_now := fn.at_us(fn.clock_us());
  v_lanes := fn.stopped_lanes(p_upstream, p_partition);
  -- A stopped lane also starts with one call, because its credentials may still be wrong.
  insert into sluice.cooldowns as c (kind, name, partition_key, until, ramp, reason, status, job_id, at)
  select distinct on (l.partition_key) 'upstream', p_upstream, l.partition_key, v_now, 1, 'stopped', s.status, s.job_id, s.at
    from sluice.stops s join sluice.lanes l on l.id = s.lane_id
   where s.lane_id = any (v_lanes) order by l.partition_key, s.at desc
      on conflict (kind, name, partition_key) do update set ramp = 1;
  -- A limit that an operator has closed has no job_id, and stays closed.
  update sluice.cooldowns c set until = v_now, ramp = 1, in_row = 0, quota_until = null
   where (c.kind = 'upstream' and c.name = p_upstream or c.kind = 'limit' and c.name = any (v_limits) and c.job_id is not null)
     and (p_partition is null or c.partition_key = p_partition) and (c.until > v_now or c.ramp is not null or c.quota_until is not null);
  -- A settle that has locked the pace of another partition may be waiting for the lock of the upstream.
  delete from sluice.paces p where p.ctid = any (array(
    select x.ctid from sluice.paces x where x.upstream = p_upstream and (p_partition is null or x.partition_key = p_partition)
       for update skip locked));
  perform fn.resume_tokens(p_upstream, case when p_partition is not null then array[p_partition] end);
  delete from sluice.stops s where s.lane_id = any (v_lanes);
  perform fn.wake_all(array(select g.id from sluice.lane_groups g where g.upstream = p_upstream) || fn.groups_under(v_limits));
end $$;

-- The stopped lanes of an upstream, or of one partition.
create function fn.stopped_lanes(p_upstream text, p_partition text default null) returns bigint[] language sql stable as $$
  select array(select s.lane_id from sluice.stops s
                 join sluice.lanes l on l.id = s.lane_id
                 join sluice.lane_groups g on g.id = l.group_id
                where g.upstream = p_upstream and (p_partition is null or l.partition_key = p_partition))
$$;

-- A person has resumed lanes with these partition keys: a refused grant is tried once more, and a failed fetch is repeated at once.
-- A token on trial is dropped, because it may have stopped the lanes. p_partitions null: all.
create function fn.resume_tokens(p_upstream text, p_partitions text[]) returns void language plpgsql as $$
declare
  v_keys text[];
  v_key text;
  resumed text[] := '{}';
begin
  if p_partitions is null then
    v_keys := array(select x.partition_key from sluice.tokens x
                     where x.upstream = p_upstream and (x.error is not null or x.trial_until is not null) order by 1);
  else
    v_keys := array(select distinct (fn.token_of(p_upstream, k)).partition_key from unnest(p_partitions) k order by 1);
  end if;
  foreach v_key in array v_keys loop
    update sluice.tokens x
       set refused_at = null, retry_at = null, failures = 0, status = null, error = null, trial_until = null,
           access_token = case when x.trial_until is null then x.access_token end,
           fetch_at = case when x.lease_id is not null then x.fetch_at end
     where x.upstream = p_upstream and x.partition_key = v_key and (x.error is not null or x.trial_until is not null);
    if found then resumed := resumed || v_key; end if;
  end loop;
  perform fn.wake_token_lanes(p_upstream, k) from unnest(resumed) k;
end $$;
