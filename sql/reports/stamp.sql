-- Computes a hash (the *stamp*) that invalidates a cache. A client may request the status of its batch each second, and
-- it is expensive to find out why the jobs wait. So the process reuses its last explanation for a few seconds, as long
-- as the stamp stays the same (src/features/batches/poll-memory.ts). If an operator pauses the upstream, the stamp
-- changes, and the next request shows the pause.
--
-- The stamp covers definitions, pauses, stops, cooldowns and outages. It looks at the lanes of the batch. It reads the
-- rows themselves, so no writer has to keep a counter.

-- p_lanes: the lanes that the last explanation has examined (`watched_lanes` of fn.batch_obstacles). p_items: the size
-- of the batch. The explanation of a large batch reads the stops of all lanes, so its stamp covers them all.
create function fn.stamp(p_lanes bigint[], p_items int, p_now timestamptz) returns text language plpgsql stable
set sluice.plan = 'lookups generic' as $$
begin
  return hashtextextended(row(
    (select v.version from sluice.definition_version v),
    fn.is_restored(),
    (select count(*) from sluice.workers w where w.lease_expires_at > p_now),
    (select row(count(*), max(p.at)) from sluice.pauses p),
    (select sum(hash_record(s)) from sluice.stops s where s.lane_id = any (p_lanes)),
    (select sum(hash_record(s)) from sluice.stops s where p_items > fn.poll_sample_size()),
    (select count(*) from sluice.retry_debts d where d.lane_id = any (p_lanes) and d.until > p_now),
    -- The accounts of the lanes, and their OAuth tokens. The account '' has the upstream's own credentials.
    (select sum(hashtext(row(a.partition_key, a.revision, a.updated_at, t.refused_at, t.failures)::text))
       from (select g.upstream, unnest(array['', l.partition_key]) as partition_key
               from fn.lanes_by_id(p_lanes) l join sluice.lane_groups g on g.id = any (array[l.group_id])) k
      cross join lateral (select * from sluice.accounts x
                           where x.upstream = k.upstream collate "C" and x.partition_key = k.partition_key collate "C"
                          offset 0) a
       left join lateral (select * from sluice.tokens x
                           where x.upstream = a.upstream and x.partition_key = a.partition_key offset 0) t on true),
    -- Cooldowns and outages are rows of `targets`. Under evenly spaced calls, each call updates that row, so the stamp
    -- takes only the fields that explain a wait.
    (select sum(hashtext(row(t.name, t.partition_key, t.until, t.reason, t.until > p_now, t.ramp > 1,
                             case when t.quota_until is not null then fn.quota_opens_at(t) end)::text))
       from fn.targets_over(p_lanes) t)
  )::text, 0)::text;
end $$;
