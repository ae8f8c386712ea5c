-- Lets an upstream's accounts wait together if their provider throttles token requests with a 429, or a 403 that does
-- not blame the account. Suppose that 80 accounts need a token, and the provider gives 30 a minute. If each of the
-- other 50 retried by itself, their requests alone could use up the limit for ever.
--
-- - Three accounts of one token `host` are throttled with no success there. That host pauses, after their Retry-After.
-- - Three hosts are throttled with no success anywhere. They may share a limit, so all hosts ('*') pause.
-- - After a pause, one fetch tries. Each further account or host that is throttled doubles the pause.
-- - A success ends the pause. All fetches go singly for 10 s more, because the limit may have little room.
--
-- A banned user may get a plain 403 too. So a repeated failure delays only the accounts that were throttled themselves.

-- Returns a row for each host whose fetches go singly. `of_throttled`: when the pause ends for an account whose
-- last fetch was throttled. `of_others`: when it ends for the rest. null: there is no pause.
create function fn.token_pause(p_upstream text, p_now timestamptz)
returns table (host text, of_throttled timestamptz, of_others timestamptz) language sql stable as $$
  select r.host, r.last_at + p.pause, r.last_first_at + p.pause
    from (select s.host, count(distinct s.member) filter (where s.at is not null) as in_row,
                 max(s.at) as last_at, max(s.at) filter (where t.failures = 1) as last_first_at,
                 bool_or(s.host = '*' and s.at is null and t.throttled_until > p_now) as is_recovering
            from fn.throttled_tokens(p_upstream, p_now) t, lateral (values
              (t.host, t.partition_key, t.host_until),
              ('*', case when t.host_until is null then t.partition_key else t.host end,  -- 4.0.0 knows no hosts
               case when t.error_code = 'throttled' then t.throttled_until end)) s (host, member, at)
           group by s.host) r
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
    where t.upstream = u.name and t.fetch_at <= p_now and not v_hosts && array[t.host, '*'] order by t.fetch_at limit 1;
  if found then return; end if;
  v_throttled_tenants := array(
    select distinct a.tenant from fn.throttled_tokens(u.name, p_now) t
      join sluice.accounts a on a.upstream = t.upstream and a.partition_key = t.partition_key
     where t.error_code = 'throttled');
  return query
    with pause as materialized (  -- a fetch that hangs keeps its turn for only 2 s
      select p.*, (select max(t.lease_until) - fn.token_lease(u) + interval '2 seconds' from sluice.tokens t
                    where t.upstream = u.name and t.fetch_at > p_now and p.host in (t.host, '*')) as free_at
        from fn.token_pause(u.name, p_now) p)
    select t.partition_key::text, greatest(p_now, t.fetch_at, (
             select max(greatest(p.free_at, case when t.status in (403, 429) then p.of_throttled else p.of_others end))
               from pause p where p.host in (t.host, '*')))
      from sluice.tokens t left join sluice.accounts a on a.upstream = t.upstream and a.partition_key = t.partition_key
     where t.upstream = u.name and t.fetch_at is not null
     order by 2, t.failures, a.tenant = any (v_throttled_tenants), t.fetched_at is null, t.partition_key limit 1;
end $$;

-- A fetch has succeeded, so earlier throttles pause neither its host nor '*'. Skips locked rows, because the caller
-- holds another row of `tokens`.
create function fn.end_token_pause(p_upstream text, p_host text, p_now timestamptz) returns void language sql as $$
  update sluice.tokens x
     set error_code = 'delayed', host_until = case when x.host <> p_host then x.host_until end,
         throttled_until = greatest(x.throttled_until, (
           select distinct p_now + interval '10 seconds' from fn.token_pause(p_upstream, p_now) p
            where p.host in (p_host, '*') and p.of_throttled is not null))
   where x.upstream = p_upstream collate "C" and x.partition_key = any (array(
     select t.partition_key from sluice.tokens t
      where t.upstream = p_upstream collate "C" and t.throttled_until > p_now - interval '10 minutes'
        and (t.error_code = 'throttled' or t.host = p_host and t.host_until is not null) for no key update skip locked))
$$;
