-- During a rolling upgrade, several versions of Sluice share the database. This file finds and shuts out older ones.

-- Whether a replica of another version has run lately. Each version renews its `used_at` once an hour.
create function fn.is_upgrading() returns boolean language sql stable as $$
  select count(*) > 1 from sluice.function_schemas s where s.used_at > now() - interval '3 hours'
$$;

create function fn.older_workers(p_version int) returns table (id uuid, host text, release text) language sql as $$
  select w.id, w.host, w.release
    from sluice.workers w
   where w.version < p_version and w.lease_expires_at > clock_timestamp()
   order by w.started_at
$$;
