-- Lets an upstream's accounts with one token `host` wait together if it *throttles* them: it answers 429, or a 403
-- that does not blame the account. Suppose that 80 accounts need a token, and the provider gives 30 a minute. If each
-- of the other 50 retried by itself, their requests alone could use up the limit for ever.
--
-- - Three accounts are throttled with no success in between (`error_code` 'throttled'). The host's fetches pause.
-- - After the pause, one fetch tries. Each further account that is throttled doubles the pause.
-- - A success ends the pause. Fetches go singly for 10 s more, because the limit may have little room.
--
-- A banned user may get a plain 403 too. So a repeated failure delays only the accounts that were throttled themselves.

-- Returns a row for each host whose fetches go singly. `of_throttled`: when the pause ends for an account whose
-- last fetch was throttled. `of_others`: when it ends for the rest. null: there is no pause.
create function fn.token_pause(p_upstream text, p_now timestamptz)
returns table (host text, of_throttled timestamptz, of_others timestamptz) language sql stable as $$
  select r.host, r.last_at + p.pause, r.last_first_at + p.pause
    from (select t.host, count(*) filter (where t.error_code = 'throttled') as in_row,
                 max(t.throttled_until) filter (where t.error_code = 'throttled') as last_at,
                 max(t.throttled_until) filter (where t.error_code = 'throttled' and t.failures = 1) as last_first_at,
                 bool_or(t.error_code is distinct from 'throttled' and t.throttled_until > p_now) as is_recovering
            from fn.throttled_tokens(p_upstream, p_now) t group by t.host) r
   -- 2 to 16 s. Four requests a minute leave a limit room to recover, even if it counts refusals.
   cross join lateral (
     select case when r.in_row >= 3 then 2 ^ least(r.in_row - 2, 4) * interval '1 second' end) p (pause)
   where p.pause is not null or r.is_recovering
$$;

-- Ten minutes hold three of the longest pauses. A PUT or a resume clears `error`, and so ends the account's part.
create function fn.throttled_tokens(p_upstream text, p_now timestamptz) returns setof sluice.tokens
language sql stable as $$
  select * from sluice.tokens t
   where t.upstream = p_upstream collate "C" and t.throttled_until > p_now - interval '10 minutes'
     and t.error is not null
$$;

create function fn.is_token_throttle(p_status int) returns boolean language sql immutable as $$
  select coalesce(p_status in (403, 429), false)
$$;

-- While a host's fetches go singly: the account whose turn is next, and when. Otherwise, no row. The account with the
-- fewest failures goes first, so that banned users come last. Their first refusals take 16 s each, so a tenant without
-- a throttled account goes next, and then an account that has had a token. Two workers choose the same row, and only
-- one can lock it.
create function fn.next_single_fetch(u sluice.upstreams, p_now timestamptz)
returns table (partition_key text, at timestamptz) language plpgsql stable as $$
declare
  v_hosts text[] := array(select p.host from fn.token_pause(u.name, p_now) p);
  v_throttled_tenants text[];
begin
  if v_hosts = '{}' then return; end if;
  return query select t.partition_key::text, t.fetch_at from sluice.tokens t  -- other hosts need no turn
    where t.upstream = u.name and t.fetch_at <= p_now and t.host <> all (v_hosts) order by t.fetch_at limit 1;
  if found then return; end if;
  v_throttled_tenants := array(
    select distinct a.tenant from fn.throttled_tokens(u.name, p_now) t
      join sluice.accounts a on a.upstream = t.upstream and a.partition_key = t.partition_key
     where t.error_code = 'throttled');
  return query
    with pause as materialized (  -- a fetch that hangs keeps its turn for only 2 s
      select p.*, (select max(t.lease_until) - fn.token_lease(u) + interval '2 seconds' from sluice.tokens t
                    where t.upstream = u.name and t.fetch_at > p_now and t.host = p.host) as free_at
        from fn.token_pause(u.name, p_now) p)
    select t.partition_key::text,
           greatest(p_now, pause.free_at, t.fetch_at,
                    case when fn.is_token_throttle(t.status) then pause.of_throttled else pause.of_others end)
      from sluice.tokens t left join pause on pause.host = t.host
      left join sluice.accounts a on a.upstream = t.upstream and a.partition_key = t.partition_key
     where t.upstream = u.name and t.fetch_at is not null
     order by 2, t.failures, a.tenant = any (v_throttled_tenants), t.fetched_at is null, t.partition_key limit 1;
end $$;

-- A fetch has succeeded, so the throttles of its host cause no pause. Neither do throttles that an older replica has
-- stored without a host. Skips locked rows, because the caller holds another row of `tokens`.
create function fn.end_token_pause(p_upstream text, p_host text, p_now timestamptz) returns void language sql as $$
  update sluice.tokens x
     set error_code = 'delayed',
         throttled_until = (select p_now + interval '10 seconds' from fn.token_pause(p_upstream, p_now) p
                             where p.host = x.host and p.of_throttled is not null)
   where x.upstream = p_upstream collate "C" and x.partition_key = any (array(
     select t.partition_key from sluice.tokens t
      where t.upstream = p_upstream collate "C" and t.throttled_until is not null and t.error_code = 'throttled'
        and t.host in (p_host, '') for no key update skip locked))
$$;
