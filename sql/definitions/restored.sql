-- Whether this database was restored from a backup. It then does not know which jobs have succeeded since, so no claim gives a
-- job until an operator resumes.
--
-- The only row of `sluice.origin` records which transaction wrote it, into which table. pg_dump copies the record, but the restore
-- writes it in another transaction and into another table. Standbys, copies by CREATE DATABASE and pg_upgrade keep both.
-- It also records the timeline, which changes when a standby is promoted. Without a row, the database was never used.

create function fn.is_restored() returns boolean language plpgsql stable as $$
begin
  return exists (select 1 from sluice.origin o where fn.is_copy(o.written_by, o.xmin, o.written_to, o.tableoid));
end $$;

create function fn.is_copy(p_written_by xid, p_writer xid, p_written_to oid, p_table oid) returns boolean language sql immutable as $$
  select p_written_by is distinct from p_writer or p_written_to is distinct from p_table
$$;

-- Whether the database was restored, or a standby was promoted, since fn.notice_restore looked.
create function fn.has_new_origin() returns boolean language plpgsql stable as $$
begin
  return exists (select 1 from sluice.origin o
                  where fn.is_copy(o.written_by, o.xmin, o.written_to, o.tableoid) or o.timeline is not null and o.timeline <> fn.timeline());
end $$;

-- Looks for a restore or a failover, and returns whether calls are paused. p_by_hand: an operator says that it is a restore.
-- Recovery to a point in time copies the files, so only the timeline differs. A promoted standby has a new timeline too, but no
-- recovery target: it replayed everything that it received.
create function fn.notice_restore(p_by_hand boolean) returns boolean language plpgsql as $$
declare
  v_timeline int := fn.timeline();
begin
  insert into sluice.origin (written_by, written_to, timeline)
  select pg_current_xact_id()::xid, 'sluice.origin'::regclass, v_timeline where not exists (select 1 from sluice.origin)
      on conflict (only_row) do nothing;
  update sluice.origin o set written_by = null
   where o.written_by is not null and (p_by_hand or o.timeline <> v_timeline and exists (
     select 1 from pg_settings s where s.setting <> ''
        and s.name in ('recovery_target', 'recovery_target_lsn', 'recovery_target_name', 'recovery_target_time', 'recovery_target_xid')));
  if fn.is_restored() then return true; end if;
  perform fn.notice_failover(v_timeline);
  return false;
end $$;

-- Lets claims give jobs again. Changes nothing if they do.
create function fn.resume_restored() returns void language plpgsql as $$
begin
  update sluice.origin o set written_by = pg_current_xact_id()::xid, written_to = o.tableoid, timeline = fn.timeline()
   where fn.is_restored();
end $$;

-- null: this server does not say.
create function fn.timeline() returns int language plpgsql as $$
begin
  return ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int;
exception when others then
  return null;
end $$;
