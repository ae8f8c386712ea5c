-- A name for each advisory lock. docs/internals/architecture.md has the order in which transactions must take them.
-- `lock_` takes a lock exclusively, `share_` takes it shared, and `try_` returns false instead of waiting.
--
-- A claim (which leases jobs to a worker) only tries these locks. A transaction that changes a rule for claims takes
-- the same lock exclusively: it waits for the current claims, and later claims see the change.
-- Functions that the claim calls are in PL/pgSQL if PostgreSQL cannot inline them, or each transaction would plan them
-- again. The numbers must stay, because two releases can run side by side.

-- Changes of definitions take place one at a time. Only changes wait for this lock.
create function fn.lock_changes() returns void language sql as $$
  select pg_advisory_xact_lock(7305008)
$$;

-- Operators change accounts side by side, but not while the upstream that they are checked against changes.
create function fn.share_changes() returns void language sql as $$
  select pg_advisory_xact_lock_shared(7305008)
$$;

-- Taken by each settle, the transaction that stores the outcomes of calls.
create function fn.share_settles() returns void language sql as $$
  select pg_advisory_xact_lock_shared(7305005)
$$;

-- Waits until the current settles have ended.
create function fn.lock_settles() returns void language sql as $$
  select pg_advisory_xact_lock(7305005)
$$;

-- Taken when an application creates an account. It locks the partition key at all upstreams, because the check that no
-- other tenant uses the key (fn.is_key_of_others) reads them all.
create function fn.lock_account_key(p_partition text) returns void language sql as $$
  select pg_advisory_xact_lock(7305012, hashtext(p_partition))
$$;

create function fn.try_share_upstream(p_upstream text) returns boolean language sql as $$
  select pg_try_advisory_xact_lock_shared(7305002, hashtext(p_upstream))
$$;

create function fn.share_upstream(p_upstream text) returns void language plpgsql as $$
begin
  perform pg_advisory_xact_lock_shared(7305002, hashtext(p_upstream));
end $$;

-- Waits until no claim is at work at this upstream.
create function fn.lock_upstream(p_upstream text) returns void language plpgsql as $$
begin
  perform pg_advisory_xact_lock(7305002, hashtext(p_upstream));
end $$;

-- Waits for the current claims at these upstreams. It releases each lock at once, so it cannot cause a deadlock.
create function fn.pass_upstreams(p_upstreams text[]) returns void language plpgsql as $$
begin
  perform pg_advisory_lock(7305002, hashtext(u)), pg_advisory_unlock(7305002, hashtext(u)) from unnest(p_upstreams) u;
end $$;

create function fn.try_share_limit(p_limit text) returns boolean language sql as $$
  select pg_try_advisory_xact_lock_shared(7305003, hashtext(p_limit))
$$;

-- p_limits: in the order of their names, so that two callers never wait for each other.
create function fn.lock_limits(p_limits text[]) returns void language plpgsql as $$
begin
  for i in 1 .. cardinality(p_limits) loop
    perform pg_advisory_xact_lock(7305003, hashtext(p_limits[i]));
  end loop;
end $$;

-- The lock of one partition (account) of an upstream. Partitions share 1,024 locks, which bounds a transaction's locks.
create function fn.partition_lock(p_upstream text, p_scope text) returns int language sql immutable as $$
  select hashtext(p_upstream) # (hashtext(p_scope) & 1023)
$$;

create function fn.try_share_partition(p_upstream text, p_scope text) returns boolean language sql as $$
  select pg_try_advisory_xact_lock_shared(7305011, fn.partition_lock(p_upstream, p_scope))
$$;

-- Taken to change a partition's cooldown, outage or pace, or to stop its lanes. p_locks: in ascending order.
create function fn.lock_partitions(p_locks int[]) returns void language plpgsql as $$
begin
  for i in 1 .. cardinality(p_locks) loop
    perform pg_advisory_xact_lock(7305011, p_locks[i]);
  end loop;
end $$;

-- Lets one claim at a time count the test calls to a failing API or account, or give out its paced start times.
create function fn.try_lock_target(p_kind text, p_name text, p_scope text) returns boolean language sql as $$
  select pg_try_advisory_xact_lock(7305010, hashtext(p_kind || p_name || chr(10) || p_scope))
$$;

-- Taken to create a row of `lane_groups`, and when a person changes the state of jobs.
create function fn.share_definitions() returns void language sql as $$
  select pg_advisory_xact_lock_shared(7305001)
$$;

-- Taken when a change of definitions updates lane groups or moves jobs. Migrations take it too (migrate.ts).
create function fn.lock_definitions() returns void language sql as $$
  select pg_advisory_xact_lock(7305001)
$$;

-- Lets one check for the ends of batches run at a time (sql/jobs/batch-ends.sql).
create function fn.try_lock_end_checks() returns boolean language sql as $$
  select pg_try_advisory_xact_lock(7305020)
$$;

-- Taken to record the end of a batch. The check above locks the same rows in any order, so the two could deadlock.
create function fn.share_end_checks() returns void language sql as $$
  select pg_advisory_xact_lock_shared(7305020)
$$;

-- Taken by a transaction that ends jobs without noting them for that check (fn.note_change).
create function fn.try_share_end_checks() returns boolean language sql as $$
  select pg_try_advisory_xact_lock_shared(7305020)
$$;

-- Taken to create the row of a rate window.
create function fn.try_lock_new_window(p_limit text, p_partition text) returns boolean language sql as $$
  select pg_try_advisory_xact_lock(7305006, hashtext(p_limit || chr(10) || p_partition))
$$;

-- Taken to open lanes of a group, so that no claim closes the group at the same moment (sql/lanes/wake.sql).
create function fn.share_group(p_group int) returns void language sql as $$
  select pg_advisory_xact_lock_shared(7305007, p_group)
$$;

create function fn.try_lock_group(p_group int) returns boolean language sql as $$
  select pg_try_advisory_xact_lock(7305007, p_group)
$$;

-- Taken to raise the sequences in a copy of the database, where they are behind its rows (sequences.sql).
create function fn.lock_sequences() returns void language sql as $$
  select pg_advisory_xact_lock(7305031)
$$;

-- Taken to number or delete entries in the feed of results.
create function fn.lock_results() returns void language sql as $$
  select pg_advisory_xact_lock(7305025)
$$;

-- Lets one process at a time compute the overview's figures (sql/reports/snapshot.sql).
create function fn.try_lock_snapshot() returns boolean language sql as $$
  select pg_try_advisory_xact_lock(7305009)
$$;

-- Taken by an erasure, before any other lock. Otherwise, figures that are being computed could store an erased error
-- message again.
create function fn.lock_snapshot() returns void language sql as $$
  select pg_advisory_xact_lock(7305009)
$$;

-- Taken to store a label, a file or a callback that an erasure may have to remove (sql/erasure/later-writes.sql).
create function fn.share_erasures(p_tenant text) returns void language sql as $$
  select pg_advisory_xact_lock_shared(7305030, hashtext(p_tenant))
$$;

-- p_tenants: in the order of their names.
create function fn.lock_erasures(p_tenants text[]) returns void language plpgsql as $$
begin
  perform pg_advisory_xact_lock(7305030, hashtext(t)) from unnest(p_tenants) t;
end $$;
