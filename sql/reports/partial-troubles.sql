-- Decides whether only some accounts (customers) of an upstream are in trouble, or the whole API. If 1 of 500 shops
-- gets a 401, that shop's key has expired, and the overview raises no alert for the whole API. If ten shops have begun
-- to fail since the upstream's last success, and that success is over two minutes old, the trouble is not partial.
--
-- An account without work counts as healthy, so a quiet night changes nothing. fn.take_snapshot stores the result for
-- src/features/overview/levels.ts.
--
-- fn.partial_troubles is the entry. It lists each upstream's problems with fn.signs_of_trouble. The trouble is partial
-- if another account still works (fn.has_working_account), and the failures did not begin at once (fn.fail_together).

-- The upstreams whose trouble is partial. Some of their problems can still concern the whole upstream, as when its own
-- host is down while accounts with other hosts work. `shared` lists the kinds of those problems.
-- The parameters are parts of the overview's data (snapshot.sql):
-- - p_obstacles: the reasons why calls wait.
-- - p_blocking: the jobs that block others until a person decides.
-- - p_live_refusals: the failing calls through Sluice's gateway, which passes requests on while the caller waits.
create function fn.partial_troubles(p_obstacles jsonb, p_blocking jsonb, p_live_refusals jsonb, p_now timestamptz)
returns table (upstream text, shared text[]) language plpgsql stable set sluice.plan = 'indexes' as $$
declare
  v_troubled_keys text[];
  v_starts timestamptz[];
begin
  for upstream in
    select o.name from jsonb_to_recordset(p_obstacles) o ("is" text, name text)
     where o."is" in ('stop', 'no_token', 'outage', 'unsent', 'refused_questions')
    union
    select x ->> 'upstream' from jsonb_array_elements(p_blocking || p_live_refusals) x
  loop
    -- No account could work, so the trouble is not partial.
    continue when not fn.has_working_account(upstream, '{}', p_now);
    -- Collect the kinds of the problems that concern the whole upstream, the troubled accounts, and when each began to
    -- fail. A problem is the whole upstream's if its key names no account, or if accounts share its cause.
    with sign as materialized (
      select s.*, a.upstream is null or s.is_shared as is_of_upstream
        from fn.signs_of_trouble(upstream, p_obstacles, p_blocking, p_live_refusals, p_now) s
        left join lateral fn.account(partial_troubles.upstream, nullif(s.key, '')) a on true)
    select array(select distinct s.kind from sign s where s.is_of_upstream and s.kind is not null),
           array(select s.key from sign s where s.key is not null),
           array(select min(s.since) from sign s where not s.is_of_upstream group by s.key)
      into shared, v_troubled_keys, v_starts;
    if fn.has_working_account(upstream, v_troubled_keys, p_now) and not fn.fail_together(upstream, v_starts, p_now) then
      return next;
    end if;
  end loop;
end $$;

-- A row for each problem of each partition key. `key` null: the problem is the whole upstream's. `kind` null: calls
-- fail, but the overview reports no problem yet. `is_shared`: the cause is a host or credentials that the account takes
-- from its upstream.
create function fn.signs_of_trouble(
  p_upstream text, p_obstacles jsonb, p_blocking jsonb, p_live_refusals jsonb, p_now timestamptz
) returns table (kind text, key text, since timestamptz, is_shared boolean) language sql stable as $$
  -- Outages, and failures that no success has followed. `targets` has a row for each upstream, account or host with
  -- such trouble. The host '' is the upstream's own.
  select case when fn.is_down(t, p_now) then 'cooling' end, t.partition_key::text collate "C",
         least(t.outage_since, fn.refused_since(t)), false
    from sluice.targets t
   where t.name = p_upstream collate "C" and (t.kind = 'upstream' or t.kind = 'host' and t.partition_key = '')
     and (fn.is_down(t, p_now) or t.failed_job is not null and fn.refused_since(t) is not null)
  union all
  -- The API refuses all calls of an account (`stops`), or the GETs that ask for a call's result (`refused_questions`).
  select 'stopped', s.key, s.at,
         -- A 401 is shared if an operator's account has no credentials, headers or address of its own.
         exists (select from fn.account(p_upstream, s.key) a
                  where s.status = 401 and (a.credentials, a.headers, a.base_url, a.written_by) is null)
    from (select l.partition_key, x.at, x.status
            from sluice.stops x
           cross join lateral fn.lanes_by_id(array[x.lane_id]) l
            join sluice.lane_groups g on g.id = l.group_id
           where g.upstream = p_upstream collate "C" and x.state <> 'resumed'
          union all
          select unnest(o.partition_keys), o.since, o.status
            from jsonb_to_recordset(p_obstacles)
                 o ("is" text, name text, partition_keys text[], since timestamptz, status int)
           where o."is" = 'refused_questions' and o.name = p_upstream) s (key, at, status)
  union all
  -- An OAuth token cannot be fetched.
  select case when t.refused_at is null then 'no_token' else 'stopped' end, t.partition_key,
         coalesce(t.refused_at, t.retry_at), false
    from sluice.tokens t
   where t.upstream = p_upstream collate "C" and t.error is not null
     and (t.refused_at is not null or not fn.is_usable(t, p_now))
  union all
  -- Calls cannot be sent, because no connection is made.
  select 'cannot_connect', o.partition_keys[1], o.since,
         (select r.host = '' from fn.route_of(p_upstream, '{}', o.partition_keys[1]) r)
    from jsonb_to_recordset(p_obstacles) o ("is" text, name text, partition_keys text[], since timestamptz)
   where o."is" = 'unsent' and o.name = p_upstream
  union all
  -- A job that needs a person blocks the jobs behind it.
  select 'order_blocked', unnest(b.partition_keys), null, false
    from jsonb_to_recordset(p_blocking) b (upstream text, partition_keys text[]) where b.upstream = p_upstream
  union all
  -- Failed calls through the gateway. Only a call that has waited leaves a ticket, whose row of `jobs` names its
  -- account. If 100 calls were refused, and tickets name an account for fewer than 50, the cause counts as shared. At
  -- most 1,000 tickets are read, so at most 1,000 refusals count.
  select 'live_refused', k.key, k.since, sum(k.calls) over () < least(r.calls, 1000) / 2
    from jsonb_to_recordset(p_live_refusals) r (upstream text, calls bigint, first_at timestamptz)
    left join lateral fn.keys_of_failed_tickets(r.upstream, r.first_at) k on true
   where r.upstream = p_upstream
$$;

-- The accounts whose calls through the gateway have failed, among the newest 1,000 such calls.
create function fn.keys_of_failed_tickets(p_upstream text, p_since timestamptz)
returns table (key text, calls bigint, since timestamptz) language sql stable set sluice.plan = 'lookups' as $$
  select j.partition_key, count(*), min(j.created_at)
    from (select * from sluice.jobs x
           where x.batch_id = fn.ticket_batch() and x.item_index = -1 order by x.id desc limit 1000) j
    left join lateral (select * from sluice.attempts x where x.job_id = j.id order by x.number desc limit 1) a on true
   where j.created_at >= p_since and fn.called_upstream(j.upstream, j.tenant) = p_upstream collate "C"
     -- A ticket has failed if it got no call, or its last call was no success. A rejection counts only if it has
     -- stopped the account, as a 401 does. Such a rejection spends no attempt (`charged`).
     and coalesce(a.outcome <> 'success' and (a.outcome <> 'rejected' or a.charged = 'none'), true)
     and not exists (select from sluice.running_jobs r where r.job_id = j.id)
   group by 1
$$;

-- Whether one of the first 1,000 other accounts has a host that is not down.
create function fn.has_working_account(p_upstream text, p_troubled text[], p_now timestamptz) returns boolean
language plpgsql stable as $$
begin
  return exists (
    select from (select x.partition_key from sluice.accounts x
                  where x.upstream = p_upstream collate "C" and x.partition_key > ''
                    and x.partition_key not in (select unnest(p_troubled))
                  order by x.partition_key limit 1000) a
     cross join lateral fn.route_of(p_upstream, '{}', a.partition_key) r
     where (select fn.is_down(t, p_now) from fn.target('host', p_upstream, r.host) t) is not true);
end $$;

-- Whether many accounts have begun to fail since the upstream's last success: ten, or more than half, but at
-- least three. Accounts die one by one, with successes in between. A provider or a network fails for all at once.
create function fn.fail_together(p_upstream text, p_starts timestamptz[], p_now timestamptz) returns boolean
language plpgsql stable as $$
declare
  k_few constant int := 3;
  k_many constant int := 10;
  v_accounts int;
  v_worked_at timestamptz;
begin
  if cardinality(p_starts) < k_few then return false; end if;
  v_accounts := (select count(*) from (select from sluice.accounts a
                                        where a.upstream = p_upstream collate "C" and a.partition_key > ''
                                        limit 2 * k_many) x);
  -- Find the last success in `history`, which counts calls by minute, and for older times by half hour. If the success
  -- was at 10:00:40, this takes 10:00:00, so that the accounts that failed in that minute count too.
  select max(h.at) into v_worked_at from fn.history_ranges() r
   cross join lateral (select x.at from sluice.history x
                        where x.seconds = r.seconds and x.upstream = p_upstream collate "C" and x.successes > 0
                        order by x.at desc limit 1) h;
  if v_worked_at > p_now - interval '2 minutes' then return false; end if; -- the upstream still works
  return (select count(*) from unnest(p_starts) s where s >= v_worked_at)
         >= least(k_many, greatest(k_few, v_accounts / 2 + 1));
end $$;
