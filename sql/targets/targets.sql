-- Finds the rows of `targets` that apply to some jobs. The calls of a target wait together after a 429 or in an outage.
-- Suppose that a call for the account `acme` gets a 429 from the upstream `crm`. Usually all of `crm` waits, and the
-- row's (kind, name, partition_key) is ('upstream', 'crm', ''). If `acme` has its own origin, or a limit counts each
-- account separately, only `acme` waits: ('upstream', 'crm', 'acme'). That last value is the *scope*.
--
-- A lane also obeys the rows of its host and of its rate limits.
-- A healthy target has no row. src/engine/decisions/targets decides what the rows say, sql/settle/target-changes.sql
-- stores them, phase.sql derives their phase, and claims obey them through target-gate.sql.

-- The rows that these lanes obey. A row can occur several times.
create function fn.targets_over(p_lanes bigint[]) returns setof sluice.targets language sql stable as $$
  select t.* from fn.lanes_by_id(p_lanes) l join sluice.lane_groups g on g.id = any (array[l.group_id])
   cross join lateral fn.route_of(g.upstream, g.partition_limits, l.partition_key) r
   cross join lateral fn.target_keys(g.upstream, r.scope, r.host, g.shared_limits || g.partition_limits,
                                     array['', fn.partition_scope(l.partition_key)]) k
   cross join lateral fn.target(k.kind, k.name, k.partition_key) t
$$;

-- The keys of a lane's two rows. `scope` is the account's key if the account waits alone, and otherwise ''. `host` is
-- the account's own origin, such as https://acme.example.com, or '' if it uses the upstream's. Returns a set, so that
-- PostgreSQL can plan it as a part of the calling query.
create function fn.route_of(p_upstream text, p_partition_limits text[], p_key text) returns table (scope text, host text)
language sql stable as $$
  select case when x.origin is not null or p_partition_limits <> '{}' then fn.partition_scope(p_key) else '' end, coalesce(x.origin, '')
    from (select (select nullif(fn.origin_of(a.base_url), fn.origin_of((select u.definition ->> 'base_url' from sluice.upstreams u
                                                                          where u.name = p_upstream)))
                    from fn.account(p_upstream, p_key) a where a.base_url is not null)
                 as origin offset 0) x
$$;

-- The keys of the rows of a target, of a host, and of these limits for these partitions.
create function fn.target_keys(p_upstream text, p_scope text, p_host text, p_limits text[], p_limit_scopes text[])
returns table (kind text, name text, partition_key text) language sql stable as $$
  select 'upstream', p_upstream collate "C", p_scope collate "C"
  union all select 'host', p_upstream, p_host
  union all select 'limit', n, k from unnest(p_limits) n, unnest(p_limit_scopes) k
  offset 0
$$;

create function fn.target(p_kind text, p_name text, p_partition text) returns setof sluice.targets language sql stable as $$
  select * from sluice.targets t where t.name = p_name collate "C" and t.partition_key = p_partition collate "C" and t.kind = p_kind offset 0
$$;

-- The scope of one partition key. The scope '' already means the whole upstream. So jobs without a partition key get a
-- single space, which no key can be. btrim() turns a scope back into the key.
create function fn.partition_scope(p_partition_key text) returns text language sql immutable as $$
  select case when p_partition_key = '' then ' ' else p_partition_key end
$$;

-- The scheme and host of a URL, in lower case and without a default port: HTTPS://A.com:443/v1 gives https://a.com.
create function fn.origin_of(p_url text) returns text language sql immutable as $$
  select regexp_replace(lower(substring(p_url from '^[^/]*//[^/?#]*')), '^(https://.*):443$|^(http://.*):80$', '\1\2')
$$;

-- The rows as the API shows them: an outage of the upstream's own host is one of the whole upstream.
create function fn.cooldowns() returns table (kind text, name text, partition_key text, until timestamptz, ramp int, reason text,
  status int, header text, job_id uuid, at timestamptz) language sql stable as $$
  select case x.kind when 'limit' then 'limit' else 'upstream' end, x.name, x.partition_key, t.until, t.ramp, t.reason, t.status, t.header,
         t.job_id, t.at
    from sluice.targets x
   -- A wait for a reported quota of LLM tokens is shown too. Finding it reads the next jobs, which is too slow for many
   -- accounts. So it is done only where the tokens last for just one more call.
   cross join lateral unnest(array[case when x.quota_tokens is not null and fn.quota_window_calls(x) = 1
                                        then fn.with_quota_wait(x) else x end]) t
   where x.kind <> 'host' or x.partition_key = ''
$$;

-- Makes the calls under a limit, or under one of its partitions, wait until p_until. A longer wait stays. If an
-- operator has ordered the wait, a single test call follows it (`ramp` 1).
create function fn.close_limit(
  p_limit text, p_partition text, p_until timestamptz, p_reason text, p_by_operator boolean
) returns void language sql as $$
  insert into sluice.targets as target (kind, name, partition_key, version, until, reason, at, ramp, operator_until)
  values ('limit', p_limit, p_partition, txid_current(), p_until, p_reason, fn.at_us(fn.clock_us()),
          case when p_by_operator then 1 end, case when p_by_operator then p_until end)
      on conflict (name, partition_key, kind) do update
     set version = excluded.version, until = excluded.until, reason = excluded.reason, at = excluded.at,
         ramp = case when p_by_operator then 1 else target.ramp end, operator_until = excluded.operator_until,
         status = null, header = null, job_id = null
   where target.until < excluded.until;
  select fn.recall_target('limit', p_limit, p_partition);
$$;

-- Keeps the wait after a 429 when the scopes of an upstream change. Suppose that all of `crm` waits, and an admin adds
-- a limit with `by_partition` (p_to_partitions). Its jobs then obey the rows of their accounts, and would miss that
-- wait. So it is copied to the row of the host. If the last such limit is removed, the longest wait of an account is
-- copied to the whole upstream. Outages, and accounts with their own origin, are not copied.
create function fn.carry_throttles(p_upstream text, p_to_partitions boolean) returns void language sql as $$
  insert into sluice.targets as x (kind, name, version, until, ramp, reason, status, header, job_id, at)
  select case when p_to_partitions then 'host' else 'upstream' end, t.name, txid_current(), t.until, 1, t.reason, t.status, t.header, t.job_id, t.at
    from sluice.targets t
   where t.name = p_upstream and t.kind = 'upstream' and (t.partition_key = '') = p_to_partitions and t.until > fn.at_us(fn.clock_us())
     and not fn.was_closed_by_outage(t)
     and (select r.host from fn.route_of(p_upstream, '{}', btrim(t.partition_key)) r) = ''
   order by t.until desc limit 1
      on conflict (name, partition_key, kind) do update
     set version = excluded.version, until = excluded.until, ramp = 1, reason = excluded.reason, status = excluded.status,
         header = excluded.header, job_id = excluded.job_id, at = excluded.at
   where x.until < excluded.until
$$;
