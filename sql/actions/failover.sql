-- Keeps the rate limits safe after a failover of PostgreSQL. Suppose that a limit allows 100 calls a minute, and the
-- primary dies just after it has counted all 100. The promoted standby may lack these commits, and would allow 100 more
-- at once. So Sluice closes each limit for as long as a fully used limit needs to recover, here about a minute.
--
-- If commits wait for a standby, nothing is lost, and no limit closes. `sluice.origin` records whether they do, because
-- the new primary may have other settings.

-- Called by fn.notice_restore in the first claim after a failover; other claims wait for its commit. A higher timeline
-- of the server shows a failover. A lower one comes from pg_upgrade, which loses no commit.
create function fn.notice_failover(p_timeline int) returns void language plpgsql as $$
declare
  lost_nothing boolean;
begin
  select coalesce(o.synchronous, false) into lost_nothing
    from sluice.origin o where o.timeline < p_timeline for update;
  if not found then return; end if;
  update sluice.origin o
     set timeline = p_timeline, synchronous = fn.is_synchronous(), written_by = pg_current_xact_id()::xid,
         failover_at = case when lost_nothing then o.failover_at else fn.at_us(fn.clock_us()) end;
  if lost_nothing then return; end if;
  perform fn.close_all_limits(fn.clock_us());
  raise warning 'a standby was promoted, and may lack the last commits: each rate limit is closed for one period';
end $$;

-- Keeps `origin.synchronous` up to date. Each write of that row must set `written_by`, which would erase the sign of a
-- restore (restored.sql). So after a restore or a failover, this does nothing until a claim has looked at the row.
create function fn.note_synchronous() returns void language plpgsql as $$
begin
  update sluice.origin o set synchronous = fn.is_synchronous(), written_by = pg_current_xact_id()::xid
   where o.synchronous is distinct from fn.is_synchronous() and not fn.has_new_origin();
end $$;

create function fn.is_synchronous() returns boolean language sql stable as $$
  select current_setting('synchronous_standby_names') <> ''
$$;

-- Closes each limit until a full window would have emptied. Accounts can have their own sizes of a limit, and the size
-- that takes longest counts. A limit that is already closed for longer stays so. Without its time zone, the end of a
-- calendar window is unknown, so it is closed for a whole period.
create function fn.close_all_limits(p_now_us bigint) returns void language plpgsql as $$
begin
  perform fn.close_limit(y.name, '', y.until, 'failover', p_by_operator => false)
     from (select x.name, fn.at_us(max(case when fn.has_lost_zone(r) then p_now_us + r.per_seconds * 1000000::bigint
                                            else fn.full_window_ends_us(r, p_now_us) end)) as until
             from sluice.rate_limits x cross join fn.all_sizes(x) r
            -- 'fleet': all replicas share the window. A "job limit" is only the part of another limit that
            -- `live_reserve` leaves to jobs.
            where r."limit" > 0 and x.scope = 'fleet' and not fn.is_job_limit(x.name) group by x.name order by x.name) y;
end $$;
