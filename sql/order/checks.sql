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
