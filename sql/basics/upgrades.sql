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

-- Refuses programs below p_version from now on (src/db/program-version.ts), unless a worker of such a program is alive. Returns
-- those workers. It runs as the owner, because the role of a service may not change a table.
-- Claims queue behind the request for the lock, and a backup locks the table for hours. So it waits only briefly.
create function fn.take_over(p_version int, p_release text) returns table (id uuid, host text, release text)
language plpgsql security definer set search_path = pg_catalog, pg_temp set lock_timeout = '500ms' as $$
begin
  return query select * from fn.older_workers(p_version);
  if found then return; end if;
  lock table sluice.workers;
  -- One may have started meanwhile.
  return query select * from fn.older_workers(p_version);
  if found then return; end if;
  -- The rows of dead workers stay until their jobs are returned. The constraint keeps such a worker from renewing its lease.
  alter table sluice.workers drop constraint workers_version;
  execute format('alter table sluice.workers add constraint workers_version check (version >= %s) not valid', p_version);
  execute format('comment on constraint workers_version on sluice.workers is %L', p_release);
end $$;
revoke execute on function fn.take_over from public;
