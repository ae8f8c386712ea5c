-- Quotas that an upstream reports in the headers of its responses (`rate_headers`, src/engine/outcome/rate-headers.ts).
--
-- A response says how many more calls the upstream takes. It may not include calls that started after the one that it
-- answers. So at most that many later calls may be in flight, and the upstream refuses none of them. If nothing is left,
-- the upstream is closed until its quota is full again. Rate limits apply as well.

create function fn.note_quota(e fn.ended, o fn.outcome) returns void language plpgsql as $$
declare
  -- The order of the calls can differ from the order of their admission, by the length of a permit (fn.window_permit_ms).
  k_longest_permit constant interval := interval '1 second';
  v_now timestamptz := fn.at_us(fn.clock_us());
  g sluice.lane_groups;
  partition text;
  old sluice.cooldowns;
  slots bigint;
begin
  select * into g from sluice.lane_groups x where x.id = e.group_id;
  -- A success without a quota (`noQuota`) ends the wait of fn.expect_quota, and nothing else.
  if o.quota_ms = 0 then
    update sluice.cooldowns x set quota_until = null
     where x.kind = 'upstream' and x.name = g.upstream and x.partition_key = '' and x.quota_left is null and x.quota_until is not null;
    return;
  end if;
  slots := (select sum(w.concurrency) from sluice.workers w);
  partition := fn.cooldown_scope(g, (select l.partition_key from sluice.lanes l where l.id = e.lane_id));
  select * into old from sluice.cooldowns x
   where x.kind = 'upstream' and x.name = g.upstream and x.partition_key = partition for update;
  if old.quota_until is null and o.quota_left >= slots then return; end if;
  -- The upstream may have processed this call before the call that reported less quota.
  if old.quota_until > v_now and e.admitted_at < old.quota_at and o.quota_left >= old.quota_left then return; end if;

  insert into sluice.cooldowns as x (kind, name, partition_key, until, reason, at, quota_left, quota_size, quota_until, quota_at,
                                     quota_from)
  values ('upstream', g.upstream, partition, v_now, 'quota', v_now, o.quota_left,
          coalesce(o.quota_size, least(o.quota_left::bigint + 1, 2147483647)),
          v_now + o.quota_ms * interval '1 millisecond', v_now, e.admitted_at - k_longest_permit)
  on conflict (kind, name, partition_key) do update
     set quota_left = excluded.quota_left, quota_at = excluded.quota_at, quota_from = excluded.quota_from,
         quota_size = coalesce(o.quota_size, greatest(x.quota_size, excluded.quota_size)),
         quota_until = case when excluded.quota_left < slots then excluded.quota_until end;
  -- Under "auto", calls are counted only while a quota is short. Skips locked rows, because a settle deletes them.
  if old.quota_until is null and not g.counted then
    update sluice.running_jobs r set counted = true
     where r.job_id = any (array(select j.job_id from sluice.running_jobs j join sluice.lane_groups x on x.id = j.group_id
                                  where x.upstream = g.upstream and not j.counted for no key update of j skip locked));
  end if;
  if o.quota_left > 0 then return; end if;

  update sluice.cooldowns x
     set until = x.quota_until, reason = 'quota_used', status = o.status, header = o.quota_header, job_id = e.job_id, at = v_now
   where x.kind = 'upstream' and x.name = g.upstream and x.partition_key = partition and x.until < x.quota_until;
end $$;

-- If an upstream was not called lately, its quota is unknown until the first response. So at first, only one call may be in
-- flight. The number doubles after each second without a response. Under "auto", the upstream may report no quota at all, so the
-- wait is half a second at most.
create function fn.expect_quota(p_upstreams text[]) returns void language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  insert into sluice.cooldowns (kind, name, partition_key, until, reason, at, quota_size, quota_until, quota_at, quota_from)
  select 'upstream', u.name, '', v_now, 'quota', v_now, 2147483647,
         v_now + case when u.definition ->> 'rate_headers' = 'auto' then interval '0.5 seconds' else interval '10 seconds' end, v_now, v_now
    from sluice.upstreams u where u.name = any (p_upstreams) and u.definition ->> 'rate_headers' <> 'off'
      on conflict do nothing;
end $$;

-- How many calls that started after `since` may be in flight. null: any number.
create function fn.quota_calls(d sluice.cooldowns, out calls int, out since timestamptz) language plpgsql stable as $$
begin
  if d.quota_until is null
     or not exists (select 1 from sluice.upstreams u where u.name = d.name and u.definition ->> 'rate_headers' <> 'off') then
    return;
  end if;
  if d.quota_until > fn.at_us(fn.clock_us()) then
    calls := coalesce(d.quota_left, 2 ^ floor(extract(epoch from fn.at_us(fn.clock_us()) - d.quota_at)));
    since := d.quota_from;
  else
    calls := d.quota_size;
    since := d.quota_until;
  end if;
end $$;
