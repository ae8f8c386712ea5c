-- Lets the next job of an ordering key start after the job before it has ended. Jobs with one key run one at a time
-- (heads.sql), and the code calls such a key an "order".
--
-- Suppose that job 1 of the key `customer-7` succeeds, and job 2 waits behind it. Job 2 can be released only under the
-- lock of the key, but a large submission may hold that lock. So the transaction that ends job 1 does not wait. It
-- inserts a check into `order_checks`, which says "see at `due_at` whether this key's next job can start". fn.settle,
-- which stores the outcomes of calls, runs its own checks if their keys are not locked. The next claim runs the others.
-- The last job of a key leaves no check, if it can lock that key (fn.leave_order).

create function fn.ask_for_checks(p_orders uuid[]) returns void language plpgsql strict as $$
begin
  insert into sluice.order_checks (order_id, due_at) select distinct unnest(p_orders), now.at
    from (select fn.at_us(fn.clock_us()) offset 0) now (at);
end $$;

-- Runs the checks that have become due since p_since. fn.settle calls this last, with the time at which it began.
-- Returns whether a claim must follow, because a job was released or a check is left.
create function fn.check_new_orders(p_since timestamptz) returns boolean language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  if (fn.next_check_at(p_since) <= v_now) is not true then return false; end if;  -- no new check is due
  if (fn.advance_checked_orders(p_since, v_now)).has_released then return true; end if;
  return fn.next_check_at(p_since) is not null;  -- a check was skipped or postponed
end $$;

-- Runs the checks that are due in this period, and skips locked keys. `has_more`: there is more to do at once.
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
  has_released := v_lanes is not null;  -- empty: the released jobs are scheduled for later
  has_more := has_released and cardinality(v_orders) = k_max;
end $$;

-- When the first check from p_from on is due. p_from null: the first of all.
create function fn.next_check_at(p_from timestamptz) returns timestamptz language plpgsql stable as $$
begin
  return (select c.due_at from sluice.order_checks c
           where c.due_at >= coalesce(p_from, '-infinity') order by c.due_at limit 1);
end $$;

-- Estimates how many entries of the index `order_checks_due` this transaction has read. While another session keeps a
-- snapshot open, deleted checks stay in that index and slow each search. So if this number is high, a worker reads only
-- recent checks for two seconds (sql/claim/1-due/due.sql). The checks of a slow transaction then wait that long.
-- PostgreSQL does not count the entries that are flagged as dead, so the blocks count too.
create function fn.checks_read() returns bigint language sql volatile as $$
  select pg_stat_get_xact_tuples_returned('sluice.order_checks_due'::regclass)
       + 100 * pg_stat_get_xact_blocks_fetched('sluice.order_checks_due'::regclass)  -- a block counts as 100 entries
$$;
