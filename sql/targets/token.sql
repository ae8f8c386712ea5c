-- Fetches OAuth access tokens on demand, so that an idle account is never refreshed. Suppose that a job of the account
-- `acme` is due, but its token has expired:
-- - The claim sets `fetch_at` in the token's row. It also closes the lane, so that later claims skip it
--   (fn.judge_token).
-- - A worker (src/engine/io/tokens) leases the fetch (fn.lease_tokens), and calls the OAuth provider.
-- - The worker stores the token, and wakes the lanes (fn.end_fetch).
--
-- The claim and the worker lock the row of the token before they close or wake lanes, so no wake-up is lost.

-- Returns a gate that is open if the lane has a usable token or needs none, otherwise closed, or busy if the token is
-- locked. Requests a fetch if the token is missing or ends soon. The claim calls this only if nothing else delays the
-- lane.
create function fn.judge_token(g sluice.lane_groups, l sluice.lanes, p_now timestamptz) returns fn.gate language plpgsql as $$
declare
  t sluice.tokens := fn.token_of(g.upstream, l.partition_key, l.tenant);
  was_usable boolean := fn.is_usable(t, p_now);
  v_job uuid;
begin
  if t.upstream is null then return fn.open_gate(); end if;  -- the lane does not use OAuth
  if was_usable and fn.awaits_refresh(t, l.id) then
    return fn.closed_gate(fn.recheck_at(p_now), 'token', t.partition_key);
  end if;
  if was_usable and fn.is_repeated(t) and t.retry_at > p_now and fn.has_spent_tries(l.id) then
    return fn.closed_gate(t.retry_at, 'token', t.partition_key);
  end if;
  -- The token needs no refresh yet, or one is already requested.
  if was_usable and (t.refresh_at > p_now or t.fetch_at is not null) then return fn.open_gate(); end if;
  select r.job_id into v_job from fn.first_jobs(l.id, 1) r;
  if not found then return fn.open_gate(); end if;  -- an empty lane needs no token
  select * into t from sluice.tokens x where x.upstream = t.upstream and x.partition_key = t.partition_key for no key update skip locked;
  if not found then return case when was_usable then fn.open_gate() else fn.busy_gate() end; end if;
  if t.refused_at is not null then  -- the provider has refused the credentials for good
    if fn.is_live(l.tenant) then return fn.closed_gate(fn.recheck_at(p_now), 'token', t.partition_key); end if;
    return fn.stop_for_refusal(g, l, t, v_job);
  end if;
  if t.fetch_at is null and (t.access_token is null or t.refresh_at <= p_now) then
    -- After a repeated token, only the refused jobs pause, because one bad call would otherwise delay all good ones.
    update sluice.tokens x set fetch_at = greatest(p_now, case when not fn.is_repeated(t) then t.retry_at end)
     where x.upstream = t.upstream and x.partition_key = t.partition_key;
    -- The claim reports this to its worker.
    perform set_config('sluice.wants_token', 'on', true);
  end if;
  if fn.is_usable(t, p_now) then return fn.open_gate(); end if;
  -- The new token will wake this lane, so it can sleep for ever. The exception is a gateway call that was routed here
  -- from another upstream, and uses that upstream's token. Nothing wakes its lane, so it checks again soon.
  return fn.closed_gate(case when t.upstream = g.upstream then 'infinity' else fn.recheck_at(p_now) end, 'token', t.partition_key);
end $$;

-- The token for the lanes of a partition key: that of the account's credentials, or else of the upstream's. All null: they are not OAuth.
-- A lane that names the account of another tenant has none. p_tenant null: the account's own.
create function fn.token_of(p_upstream text, p_partition text, p_tenant text default null) returns sluice.tokens language plpgsql stable as $$
declare
  a sluice.accounts;
  t sluice.tokens;
begin
  p_upstream := fn.called_upstream(p_upstream, p_tenant);
  select * into a from sluice.accounts x where x.upstream = p_upstream and x.partition_key = p_partition;
  if p_partition <> '' then
    if a.tenant <> fn.tenant_of(p_tenant) then return t; end if;
    -- Only an operator's account (`written_by` null) falls back on the credentials of the upstream.
    if a.credentials is null and a.written_by is null then
      select * into a from sluice.accounts x where x.upstream = p_upstream and x.partition_key = '';
    end if;
  end if;
  if fn.is_oauth(a) then select * into t from sluice.tokens x where x.upstream = p_upstream and x.partition_key = a.partition_key; end if;
  return t;
end $$;

create function fn.is_oauth(a sluice.accounts) returns boolean language sql immutable as $$
  select coalesce(a.credentials_type like 'oauth2%', false)
$$;

create function fn.is_usable(t sluice.tokens, p_now timestamptz) returns boolean language sql immutable as $$
  select t.access_token is not null and t.usable_until > p_now
$$;

-- Whether there is no token, or the API has refused it. A refused token stays stored, so that the next fetch can tell
-- whether the provider only repeats it.
create function fn.is_dropped(t sluice.tokens) returns boolean language sql immutable as $$
  select t.access_token is null or t.usable_until = 'epoch'
$$;

-- Whether the last fetch has brought the refused token back, and another fetch may follow at `retry_at`.
create function fn.is_repeated(t sluice.tokens) returns boolean language sql immutable as $$
  select t.error is null and t.retry_at is not null
$$;

-- Whether the lane has tried a repeated token in vain (src/engine/decisions/targets/stop.ts).
create function fn.has_spent_tries(p_lane bigint) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.stops s where s.lane_id = p_lane and s.state = 'resumed' and s.tries > 0);
end $$;

-- A fetch has brought the refused token back. Returns the earliest time for the next fetch. The pauses double from a
-- second. null: they have taken about a minute, so the token is not just about to expire.
create function fn.after_repeated_token(t sluice.tokens, p_now timestamptz) returns timestamptz
language sql stable as $$
  select case when not t.replaces_unproven then p_now + interval '1 second'
              when t.retry_at is not null and x.pause <= interval '45 seconds' then p_now + x.pause end
    from (select 2 * (greatest(p_now, t.retry_at) - t.fetched_at)) x (pause)
$$;

-- A PUT has changed, repaired or removed these credentials, so the access token is dropped. A fetch in progress keeps
-- its lease, so that two fetches never overlap. A refresh token that the provider has issued stays, because a later PUT
-- may need it. p_key_is_lost: no encryption key can decrypt that refresh token, so it is dropped too.
create function fn.credentials_changed(p_upstream text, p_partition text, p_key_is_lost boolean default false) returns void
language plpgsql as $$
declare
  a sluice.accounts;
begin
  select * into a from sluice.accounts x where x.upstream = p_upstream and x.partition_key = p_partition;
  update sluice.tokens t
     set credentials_version = a.credentials_version, access_token = null, refresh_token = case when not p_key_is_lost then t.refresh_token end,
         fetch_at = case when t.lease_id is not null then t.fetch_at end, retry_at = null, trial_until = null, failures = 0, status = null,
         error = null, refused_at = null, host = ''
   where t.upstream = p_upstream and t.partition_key = p_partition;
  if not fn.is_oauth(a) then
    delete from sluice.tokens t where t.upstream = p_upstream and t.partition_key = p_partition and t.refresh_token is null and t.lease_id is null;
  elsif not found then
    insert into sluice.tokens (upstream, partition_key, credentials_version) values (p_upstream, p_partition, a.credentials_version);
  end if;
end $$;

-- Whether the lane waits for a refresh in progress, although its token has not expired. The refresh may have revoked
-- the old token. If the API has already refused a call, further calls would only be refused too.
create function fn.awaits_refresh(t sluice.tokens, p_lane bigint) returns boolean language plpgsql stable as $$
begin
  return t.lease_id is not null and fn.has_refused_try(p_lane);
end $$;

-- The provider has refused the credentials, so no job needs to try them. Stops the lane at once (stop.sql). p_job: the
-- first job of the lane.
create function fn.stop_for_refusal(g sluice.lane_groups, l sluice.lanes, t sluice.tokens, p_job uuid) returns fn.gate language plpgsql as $$
begin
  delete from sluice.stops s where s.lane_id = (select x.lane_id from sluice.stops x where x.lane_id = l.id for update skip locked);
  if exists (select from sluice.stops s where s.lane_id = l.id) then return fn.busy_gate(); end if;  -- it was locked
  insert into sluice.stops (lane_id, state, job_id, status, message, at) values (l.id, 'stopped', p_job, t.status, t.error, t.refused_at);
  return fn.closed_gate('infinity', 'stopped', g.upstream);
end $$;

-- Whether the lane has no token, and a worker is to fetch one.
create function fn.waits_for_token(g sluice.lane_groups, l sluice.lanes, p_now timestamptz) returns boolean language sql stable as $$
  select t.fetch_at is not null and not fn.is_usable(t, p_now) from fn.token_of(g.upstream, l.partition_key, l.tenant) t
$$;

-- The caller has locked the row of the token.
create function fn.wake_token_lanes(p_upstream text, p_partition text) returns void language plpgsql as $$
declare
  v_groups int[] := array(select g.id from sluice.lane_groups g where g.upstream = p_upstream);
begin
  if p_partition = '' then
    -- Any lane may use the upstream's own token. `<> 'empty'` is the condition of the index lanes_closed_until.
    perform fn.wake_lanes(array(select l.id from sluice.lanes l
                                 where l.group_id = any (v_groups) and l.closed_by <> 'empty' and l.opens_at = 'infinity'
                                   and l.closed_by = 'token' and l.closed_name = ''));
  else
    perform fn.wake_lanes(array(
      select l.id from unnest(v_groups) g (id)
       cross join lateral (select * from sluice.lanes x where x.group_id = g.id and x.partition_key = p_partition offset 0) l
       where l.closed_by = 'token'));
  end if;
end $$;

-- The time limit of a token call: 10 to 30 s. It is never short, because the response may carry the only valid refresh
-- token. If Sluice gave up on that response, the account could lose its access.
create function fn.token_timeout_ms(u sluice.upstreams) returns int language sql immutable as $$
  select greatest(10000, least(30000, (u.definition ->> 'timeout_ms')::int))
$$;

-- The length of a lease: the token call, and 3 s to store its result.
create function fn.token_lease(u sluice.upstreams) returns interval language sql immutable as $$
  select (fn.token_timeout_ms(u) + 3000) * interval '1 millisecond'
$$;

-- The upstreams that have wanted tokens, and when the first one is due. Reads one row of each, unless its fetches go
-- singly (token-pause.sql).
create function fn.wanted_tokens(p_now timestamptz) returns table (upstream text, first_at timestamptz)
language sql stable set sluice.plan = 'indexes no_sorts' as $$
  with recursive w as (
    (select x.upstream, x.fetch_at from sluice.tokens x where x.fetch_at is not null order by 1, 2 limit 1)
    union all
    select n.* from w cross join lateral (
      select x.upstream, x.fetch_at from sluice.tokens x where x.fetch_at is not null and x.upstream > w.upstream order by 1, 2 limit 1) n)
  select w.upstream::text, coalesce((select s.at from sluice.upstreams u, fn.next_single_fetch(u, p_now) s
                                      where u.name = w.upstream), w.fetch_at) from w
$$;

-- Leases up to p_max wanted tokens. p_busy: fetches of this worker by upstream; it gets at most p_of_upstream for each.
-- Returns TokenLeases (src/engine/io/tokens/token-store.ts).
create function fn.lease_tokens(p_lease uuid, p_max int, p_of_upstream int, p_busy jsonb) returns json language plpgsql
set sluice.plan = 'lookups generic no_sorts' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  leases json[] := '{}';
  v_until timestamptz;
  v_next timestamptz;
  v_hosts text[];
  v_token sluice.tokens;
  v_upstream_row sluice.upstreams;
  v_account sluice.accounts;
begin
  for v_upstream_row in select x.* from fn.wanted_tokens(v_now) w join sluice.upstreams x on x.name = w.upstream
      where w.first_at <= v_now order by w.first_at loop
    for nth in 1 .. least(p_max - cardinality(leases), p_of_upstream - fn.count_at(p_busy, v_upstream_row.name)) loop
      v_hosts := array(select p.host from fn.token_pause(v_upstream_row.name, v_now) p);
      if v_hosts <> '{}' then
        select x.* into v_token from fn.next_single_fetch(v_upstream_row, v_now) s
          join sluice.tokens x on x.upstream = v_upstream_row.name and x.partition_key = s.partition_key collate "C"
         where s.at <= v_now and x.fetch_at <= v_now for no key update of x skip locked;
      else
        select * into v_token from sluice.tokens x where x.upstream = v_upstream_row.name and x.fetch_at <= v_now
         order by x.fetch_at limit 1 for no key update skip locked;
      end if;
      exit when not found;
      if v_token.lease_until is not null then
        -- An earlier lease has expired. If the database was unreachable, its worker may still have a new refresh token
        -- to store. So wait 2 s before the next fetch.
        update sluice.tokens x set lease_until = null, fetch_at = v_now + interval '2 seconds'
         where x.upstream = v_token.upstream and x.partition_key = v_token.partition_key;
        continue;
      end if;
      select * into v_account from sluice.accounts x where x.upstream = v_token.upstream and x.partition_key = v_token.partition_key;
      if not fn.is_oauth(v_account) then  -- the credentials have changed since the token was requested
        update sluice.tokens x set fetch_at = null where x.upstream = v_token.upstream and x.partition_key = v_token.partition_key;
        continue;
      end if;
      v_until := v_now + fn.token_lease(v_upstream_row);
      update sluice.tokens x set lease_id = p_lease, lease_until = v_until, fetch_at = v_until
       where x.upstream = v_token.upstream and x.partition_key = v_token.partition_key;
      leases := leases || json_build_object(
        'id', p_lease, 'atUs', fn.us_of(v_now), 'timeoutMs', fn.token_timeout_ms(v_upstream_row), 'upstream', fn.stored_upstream(v_upstream_row),
        'partitionKey', v_token.partition_key, 'credentials', encode(v_account.credentials, 'base64'), 'credentialsVersion',
            v_account.credentials_version,
        'grants', encode(v_token.refresh_token, 'base64'), 'rotations', v_token.rotations, 'failures', v_token.failures,
        'writtenBy', v_account.written_by, 'pausedHosts', array_remove(v_hosts, v_token.host),
        'refusedToken', case when fn.is_dropped(v_token) then encode(v_token.access_token, 'base64') end,
        'isUnconfirmed', fn.has_unconfirmed_refusal(v_token),
        'usableForMs', case when fn.is_usable(v_token, v_now)
                            then (fn.us_of(least(v_token.usable_until, v_now + interval '1 day')) - fn.us_of(v_now)) / 1000 else 0 end);
      p_busy := p_busy || jsonb_build_object(v_upstream_row.name, fn.count_at(p_busy, v_upstream_row.name) + 1);
    end loop;
  end loop;
  select min(w.first_at) into v_next from fn.wanted_tokens(v_now) w where fn.count_at(p_busy, w.upstream) < p_of_upstream;
  return json_build_object('leases', leases, 'nextInMs', (fn.us_of(v_next) - fn.clock_us()) / 1000.0);
end $$;

-- Whether the provider has refused the last fetch, but Sluice wants a second refusal before it gives up.
create function fn.has_unconfirmed_refusal(t sluice.tokens) returns boolean language sql immutable as $$
  select t.error is not null and t.error_code = 'unconfirmed_refusal'
$$;

create function fn.count_at(p_counts jsonb, p_name text) returns int language sql immutable as $$
  select coalesce((p_counts ->> p_name)::int, 0)
$$;

-- Writes how a fetch has ended: FetchEnd (src/engine/io/tokens/token-store.ts). Writing it twice is harmless. Returns
-- true in one rare case: a worker that has lost its lease brings a new refresh token, and the provider has meanwhile
-- refused the old one. The account can then work again.
create function fn.end_fetch(p_fields jsonb) returns boolean language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_began timestamptz := fn.at_us((p_fields ->> 'atUs')::bigint);
  v_rotated bytea := decode(p_fields ->> 'newGrants', 'base64');
  v_token sluice.tokens;
  is_newest boolean;  -- no refresh token was stored since the lease began
begin
  select * into v_token from sluice.tokens x where x.upstream = p_fields ->> 'upstream'
      and x.partition_key = p_fields ->> 'partitionKey' for no key update;
  if not found then return false; end if;
  is_newest := v_token.rotations = (p_fields ->> 'rotations')::int;
  if v_token.lease_id is distinct from (p_fields ->> 'id')::uuid then
    -- The lease is lost. Only a new refresh token is kept, because the provider may have ended the old one.
    if v_rotated is null or not is_newest then return false; end if;
    update sluice.tokens x set refresh_token = v_rotated, rotations = x.rotations + 1
     where x.upstream = v_token.upstream and x.partition_key = v_token.partition_key;
    return v_token.refused_at is not null and v_token.credentials_version = (p_fields ->> 'credentialsVersion')::int;
  end if;
  -- A new refresh token is kept even after a PUT, which may have changed only the secret of the client.
  if v_rotated is not null then select v_rotated, v_token.rotations + 1 into v_token.refresh_token, v_token.rotations; end if;
  select null, null into v_token.throttled_until, v_token.host_until;
  if v_token.credentials_version <> (p_fields ->> 'credentialsVersion')::int or p_fields ->> 'kind' = 'refused' and not is_newest then
    null;  -- the result is about credentials or a refresh token that have been replaced since
  elsif p_fields ->> 'kind' = 'success' then
    v_token.retry_at := case when (p_fields ->> 'isRepeated')::boolean then fn.after_repeated_token(v_token, v_now) end;
    v_token.version := v_token.version + 1;
    v_token.fetched_at := v_now;
    v_token.access_token := decode(p_fields ->> 'accessToken', 'base64');
    v_token.refresh_at := coalesce(v_began + (p_fields ->> 'refreshAfterMs')::float8 * interval '1 millisecond', 'infinity');
    v_token.usable_until := coalesce(v_began + (p_fields ->> 'usableForMs')::float8 * interval '1 millisecond', 'infinity');
    -- `trial_until` 'infinity': this token replaces one that the API refused. It now gets a *trial* of 5 s. If the API
    -- refuses it after that, it may just have expired, and is replaced again. If the previous token never worked either
    -- (`replaces_unproven`), the trial has no end.
    if v_token.trial_until = 'infinity' and not v_token.replaces_unproven then v_token.trial_until := v_now + fn.token_trial(); end if;
    select 0, null, null, null into v_token.failures, v_token.error_code, v_token.status, v_token.error;
    perform fn.end_token_pause(v_token.upstream, p_fields ->> 'host', v_now);
  elsif p_fields ->> 'kind' <> 'postponed' then
    select v_token.failures + 1, p_fields ->> 'status', p_fields ->> 'error', v_now + (p_fields ->> 'delayMs')::float8 * interval '1 millisecond'
      into v_token.failures, v_token.status, v_token.error, v_token.retry_at;
    v_token.error_code := coalesce(p_fields ->> 'code', p_fields ->> 'kind');
    if v_token.error_code = 'delayed' and v_token.status in (403, 429) then
      select 'throttled', v_now into v_token.error_code, v_token.throttled_until;
      -- Retry-After binds the host for at most two minutes, because it may be meant for this account alone.
      v_token.host_until := v_now + least(coalesce((p_fields ->> 'waitMs')::float8, 0), 120000) * interval '1 ms';
    end if;
    if p_fields ->> 'kind' = 'refused' then select v_now, null into v_token.refused_at, v_token.access_token; end if;
  end if;
  -- The lanes ask again if they still need a token.
  update sluice.tokens x
     set version = v_token.version, access_token = v_token.access_token, refresh_token = v_token.refresh_token, refresh_at = v_token.refresh_at,
         usable_until = v_token.usable_until, trial_until = v_token.trial_until, failures = v_token.failures, status = v_token.status,
         error = v_token.error, error_code = v_token.error_code, throttled_until = v_token.throttled_until,
         retry_at = v_token.retry_at, refused_at = v_token.refused_at, fetched_at = v_token.fetched_at, rotations = v_token.rotations,
         host = coalesce(p_fields ->> 'host', x.host), host_until = v_token.host_until,
         fetch_at = null, lease_id = null, lease_until = null
   where x.upstream = v_token.upstream and x.partition_key = v_token.partition_key;
  perform fn.wake_token_lanes(v_token.upstream, v_token.partition_key);
  return false;
end $$;

-- The "trial": for how long a token counts as new. If the API refuses a new token, its age is not the cause.
create function fn.token_trial() returns interval language sql immutable as $$
  select interval '5 seconds'
$$;
