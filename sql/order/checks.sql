-- A check asks to advance an ordering key, at once or at a time (heads.sql). A transaction leaves one if a job ends or
-- returns, or if the next job must wait. A settle does its own checks if their keys are free, and claims do the others.
--
-- While another session keeps a snapshot open, vacuum cannot remove the checks that were done, and each search reads
-- all of them. So after a long search, a worker reads only recent checks for two seconds. The checks of a slow
-- transaction wait for its next full search.

create function fn.ask_for_checks(p_orders uuid[]) returns void language plpgsql strict as $$
begin
  insert into sluice.order_checks (order_id, due_at) select distinct unnest(p_orders), now.at
    from (select fn.at_us(fn.clock_us()) offset 0) now (at);
end $$;

-- A part of each claim: advances the keys whose checks are due, and notes when the next check is.
create function fn.check_orders(c fn.claim_state) returns fn.claim_state language plpgsql as $$
declare
  k_long_search constant int := 1000;
  -- Another transaction has locked an ordering key. A small intake takes about this long.
  k_pause constant interval := interval '10 milliseconds';
  k_commit_time constant interval := interval '1 second';
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_until timestamptz := fn.at_us((c.memory #>> '{recentChecks,untilUs}')::bigint);
  v_from timestamptz := case when v_until > v_now then fn.at_us((c.memory #>> '{recentChecks,fromUs}')::bigint) end;
  read_before bigint := fn.checks_read();
  v_next timestamptz := fn.next_check_at(v_from);
begin
  if v_from is null then
    v_until := case when fn.checks_read() - read_before > k_long_search then v_now + interval '2 seconds' end;
  end if;
  if v_next <= v_now then
    c.has_more := (fn.advance_checked_orders(v_next, v_now)).has_more or c.has_more;
    v_next := fn.next_check_at(v_next);
    -- A job that was released can be scheduled.
    c.retry_at := fn.next_job_time(v_now);
  end if;
  c.retry_at := least(c.retry_at, v_until, case when v_next <= v_now then v_now + k_pause else v_next end);
  c.memory := c.memory - 'recentChecks';
  if v_until is not null then
    c.memory := c.memory || jsonb_build_object('recentChecks', jsonb_build_object(
      'fromUs', fn.us_of(least(v_next - k_pause, v_now - k_commit_time)), 'untilUs', fn.us_of(v_until)));
  end if;
  return c;
end $$;

-- About how many entries of the index this transaction has read. Entries that are known to be dead count only by their
-- blocks.
create function fn.checks_read() returns bigint language sql volatile as $$
  select pg_stat_get_xact_tuples_returned('sluice.order_checks_due'::regclass)
       + 100 * pg_stat_get_xact_blocks_fetched('sluice.order_checks_due'::regclass)
$$;

-- p_from null: of all checks.
create function fn.next_check_at(p_from timestamptz) returns timestamptz language plpgsql stable as $$
begin
  return (select c.due_at from sluice.order_checks c
           where c.due_at >= coalesce(p_from, '-infinity') order by c.due_at limit 1);
end $$;

-- The last step of a settle that began at p_since. Returns whether a claim must follow.
create function fn.check_new_orders(p_since timestamptz) returns boolean language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  if (fn.next_check_at(p_since) <= v_now) is not true then return false; end if;
  if (fn.advance_checked_orders(p_since, v_now)).has_released then return true; end if;
  return fn.next_check_at(p_since) is not null;
end $$;

-- Skips locked keys. `has_more`: there is more to do at once.
create function fn.advance_checked_orders(
  p_from timestamptz, p_until timestamptz, out has_released boolean, out has_more boolean
) language plpgsql set sluice.plan = 'no_bitmaps' as $$
declare
  k_max constant int := 500;
  v_orders uuid[] := array(
    select k.id from sluice.order_checks c
     cross join lateral (select x.id from sluice.ordering_keys x where x.id = c.order_id for update skip locked) k
     where c.due_at between p_from and p_until
     order by c.due_at limit k_max);
  v_lanes bigint[] := fn.advance_orders(v_orders);
begin
  if v_lanes <> '{}' then perform fn.wake_lanes(v_lanes); end if;
  has_released := v_lanes is not null;
  has_more := has_released and cardinality(v_orders) = k_max;
end $$;
