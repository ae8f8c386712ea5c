-- Lets calls start again after a person has resumed an upstream or a batch, or has corrected credentials or an address
-- (src/engine/io/jobs/stopped-lanes.ts is the main caller). Sluice suspends calls by itself in three tables, and this
-- file resets their rows:
--
-- - `stops`: the API has answered 401, so Sluice has stopped the lane.
-- - `targets`: the API has answered 429 or is down. So Sluice waits for a cooldown, or has learned a slower pace. A row
--   is for an upstream, a host, an account or a rate limit.
-- - `tokens`: an OAuth token could not be fetched.
--
-- The cause may still be there, so the calls begin again with a single one.

-- Ends the cooldowns, learned paces and stops of one account, or of the whole upstream (p_partition null). One call can
-- start at once (`ramp` = 1), and more follow as after any cooldown.
-- p_keeps_cooldowns: the waits that the API has asked for go on. Returns the seconds until the last of them ends.
create function fn.resume_upstream(p_upstream text, p_partition text, p_keeps_cooldowns boolean) returns int
language plpgsql as $$
declare
  v_limits text[] := array(select r.name::text from sluice.rate_limits r
                            where r.shares_cooldown and r.deleted_at is null
                              and exists (select from sluice.lane_groups g
                                           where g.upstream = p_upstream and r.name = any (g.shared_limits || g.partition_limits))
                            order by r.name);
  v_now timestamptz;
  v_tokens text[] := case when p_partition is not null then array[p_partition] end;
  kept_until timestamptz;
begin
  perform fn.lock_upstream(p_upstream);
  perform fn.lock_limits(v_limits);
  v_now := fn.at_us(fn.clock_us());
  update sluice.targets t
     set version = txid_current(), in_row = 0, until = v_now, quota_until = null,
         -- `ramp` is how many calls may be in flight (null: any number). It becomes 1 only if the target is in a
         -- cooldown, is still speeding up after one, or obeys a quota that the API has reported.
         ramp = case when t.until > v_now or t.ramp is not null or t.quota_until is not null and t.kind <> 'host' then 1 end,
         reason = case when fn.has_ever_closed(t) then t.reason else 'quota' end,
         at = case when fn.has_ever_closed(t) then t.at else v_now end,
         -- A pace that comes from the configured limits stays, because a call may just have started. For a learned
         -- pace, the subquery has no row, so all four columns become null.
         (per_second, pace_since, pace_until, last_start_at) = (
           select t.per_second, t.pace_since, t.pace_until, t.last_start_at where not fn.is_pace_learned(t)),
         pace_in_flight = null, pace_status = null, memory = fn.memory_without_pace(t),
         overload_in_flight = null, overload_until = null, overload_memory = null
   where t.name = any (v_limits || p_upstream) and (p_partition is null or t.partition_key = p_partition)
     and fn.is_resumed_with(t, p_upstream, v_limits)
     and not (p_keeps_cooldowns and fn.is_in_cooldown(t, v_now));
  if p_keeps_cooldowns then
    select coalesce(array_agg(x.partition_key) filter (where w.until is null), '{}'), max(w.until)
      into v_tokens, kept_until
      from sluice.tokens x
     cross join lateral (select case when x.error_code = 'throttled' and x.retry_at > v_now then x.retry_at end) w (until)
     where x.upstream = p_upstream and x.error is not null;
    select greatest(kept_until, max(t.until)) into kept_until from sluice.targets t
     where t.name = any (v_limits || p_upstream) and fn.is_resumed_with(t, p_upstream, v_limits) and t.until > v_now;
  end if;
  perform fn.resume_tokens(p_upstream, v_tokens);
  perform fn.resume_lanes(fn.stopped_lanes(p_upstream, p_partition));
  perform fn.wake_all(array(select g.id from sluice.lane_groups g where g.upstream = p_upstream) || fn.groups_under(v_limits));
  -- Let a few of the jobs that wait for a retry go at once.
  perform fn.resume_repeats(p_upstream, p_partition);
  return ceil(date_part('epoch', kept_until - v_now));
end $$;

create function fn.is_in_cooldown(t sluice.targets, p_now timestamptz) returns boolean language sql immutable as $$
  select case fn.phase_of(t, p_now)
           when 'cooling' then true
           when 'down' then false when 'down_probing' then false
           when 'open' then false when 'probing' then false when 'ramping' then false end
$$;

-- A resume concerns the rows of the upstream, and of the rate limits through which it shares cooldowns. A limit that an
-- operator has closed has no `job_id`, and stays closed.
create function fn.is_resumed_with(t sluice.targets, p_upstream text, p_limits text[]) returns boolean
language sql immutable as $$
  select case t.kind when 'limit' then t.name = any (p_limits) and t.job_id is not null else t.name = p_upstream end
$$;

-- Ends the stops of these lanes. Their credentials may still be wrong, so each sends one call first, with a new token.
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
  perform fn.resume_tokens(y.upstream, y.partitions, true)
     from (select g.upstream, array_agg(distinct l.partition_key::text) as partitions
             from sluice.stops s join sluice.lanes l on l.id = s.lane_id join sluice.lane_groups g on g.id = l.group_id
            where s.lane_id = any (p_lanes) and s.state <> 'resumed' group by 1 order by 1) y;
  update sluice.stops s
     -- The refused jobs become `suspects`. The first call avoids them, because they may have caused the 401 themselves.
     set state = 'resumed', at = fn.at_us(fn.clock_us()), last_seq = null, later_jobs_pass = false, tries = 0, refused = '{}',
         suspects = s.suspects || s.refused, probe_at = null
   where s.lane_id = any (p_lanes) and s.state <> 'resumed';
  perform fn.wake_lanes(p_lanes);
end $$;

create function fn.stopped_lanes(p_upstream text, p_partition text default null) returns bigint[] language sql stable as $$
  select array(select s.lane_id from sluice.stops s
                 join sluice.lanes l on l.id = s.lane_id
                 join sluice.lane_groups g on g.id = l.group_id
                where g.upstream = p_upstream and (p_partition is null or l.partition_key = p_partition) and s.state <> 'resumed')
$$;

-- A person has resumed lanes with these partition keys: a refused grant is tried once more, and a failed fetch is repeated at once.
-- p_partitions null: all. p_drops: the lanes were stopped, so their access tokens are dropped.
create function fn.resume_tokens(p_upstream text, p_partitions text[], p_drops boolean default false) returns void language plpgsql as $$
declare
  v_keys text[];
  v_key text;
  resumed text[] := '{}';
begin
  if p_partitions is null then
    v_keys := array(select x.partition_key from sluice.tokens x where x.upstream = p_upstream and x.error is not null order by 1);
  else
    v_keys := array(select distinct (fn.token_of(p_upstream, k)).partition_key from unnest(p_partitions) k order by 1);
  end if;
  foreach v_key in array v_keys loop
    update sluice.tokens x
       set refused_at = null, retry_at = null, failures = 0, status = null, error = null, replaces_unproven = false,
           access_token = case when not p_drops then x.access_token end,
           -- The next token is on trial: if the API refuses it too, that counts towards stopping the lane. Only a fetch
           -- in progress keeps `fetch_at`.
           trial_until = case when p_drops and x.access_token is not null then 'infinity' else x.trial_until end,
           fetch_at = case when x.lease_id is not null then x.fetch_at end
     where x.upstream = p_upstream and x.partition_key = v_key and (x.error is not null or p_drops);
    if found then resumed := resumed || v_key; end if;
  end loop;
  perform fn.wake_token_lanes(p_upstream, k) from unnest(resumed) k;
end $$;

-- Forgets the outage, pace and quota of an account's or (p_account null) upstream's old address. A throttle stays.
create function fn.forget_address(p_upstream text, p_account text) returns void language sql as $$
  update sluice.targets t
     set version = txid_current(), ramp = null, in_row = 0, outage_since = null, failed_job = null,
         quota_until = null, quota_left = null,
         until = case when fn.was_closed_by_throttle(t) then t.until else least(t.until, fn.at_us(fn.clock_us())) end,
         per_second = null, pace_in_flight = null, pace_since = null, pace_status = null, pace_until = null,
         last_start_at = null, memory = fn.memory_without_pace_and_outage(t),
         overload_in_flight = null, overload_until = null, overload_memory = null
   where t.name = p_upstream and t.kind <> 'limit'
     -- An account with its own `base_url` is not affected by the upstream's new address.
     and case when p_account is not null then t.kind = 'upstream' and t.partition_key = p_account
              when t.kind = 'host' then t.partition_key = ''
              else not exists (select from fn.account(p_upstream, t.partition_key) a where a.base_url is not null) end;
  select fn.resume_repeats(p_upstream, p_account);
$$;
