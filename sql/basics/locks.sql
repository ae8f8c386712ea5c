-- Advisory locks, in the order in which transactions take them. docs/internals/architecture.md has that order with the row locks.
--
-- Claims only try to take them, shared, so a claim never waits. A transaction that changes the basis of claims takes the same
-- lock alone: it waits for the current claims, and later claims see the change.
-- Functions that the claim calls are in PL/pgSQL if PostgreSQL cannot inline them. It would plan SQL functions again in each
-- transaction. Replicas of 1.0.0 and ac26aa64 use the same numbers.

-- Changes of definitions take place one at a time. Only changes wait for this lock.
create function fn.lock_changes() returns void language sql as $$
  select pg_advisory_xact_lock(7305008)
$$;

-- Held by each settle.
create function fn.share_settles() returns void language plpgsql as $$
begin
  perform pg_advisory_xact_lock_shared(7305005);
end $$;

-- Waits until the current settles have ended.
create function fn.lock_settles() returns void language sql as $$
  select pg_advisory_xact_lock(7305005)
$$;

-- Held while an application creates an account. It covers the key at all upstreams (fn.is_key_of_others).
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

-- Waits for the current claims at these upstreams. It holds one lock at a time, so it cannot cause a deadlock.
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

-- The lock of one partition of an upstream. Partitions share 1,024 locks, which bounds how many a transaction can hold.
create function fn.partition_lock(p_upstream text, p_scope text) returns int language sql immutable as $$
  select hashtext(p_upstream) # (hashtext(p_scope) & 1023)
$$;

create function fn.try_share_partition(p_upstream text, p_scope text) returns boolean language sql as $$
  select pg_try_advisory_xact_lock_shared(7305011, fn.partition_lock(p_upstream, p_scope))
$$;

-- Held while targets or stops change. p_locks: in ascending order.
create function fn.lock_partitions(p_locks int[]) returns void language plpgsql as $$
begin
  for i in 1 .. cardinality(p_locks) loop
    perform pg_advisory_xact_lock(7305011, p_locks[i]);
  end loop;
end $$;

-- Held by the one claim that counts the probes of a target, or gives out the starts of its pace.
create function fn.try_lock_target(p_kind text, p_name text, p_scope text) returns boolean language sql as $$
  select pg_try_advisory_xact_lock(7305010, hashtext(p_kind || p_name || chr(10) || p_scope))
$$;

-- Held while lane groups are created, and while a person moves jobs.
create function fn.share_definitions() returns void language sql as $$
  select pg_advisory_xact_lock_shared(7305001)
$$;

-- Held while a change of definitions updates lane groups or moves jobs. Migrations take it too (migrate.ts).
create function fn.lock_definitions() returns void language sql as $$
  select pg_advisory_xact_lock(7305001)
$$;

-- Held by the one check for the ends of batches (sql/jobs/batch-ends.sql).
create function fn.try_lock_end_checks() returns boolean language sql as $$
  select pg_try_advisory_xact_lock(7305020)
$$;

-- Held while ends are recorded, because that check locks the same rows in any order.
create function fn.share_end_checks() returns void language sql as $$
  select pg_advisory_xact_lock_shared(7305020)
$$;

-- Held by a transaction that leaves no note for that check.
create function fn.try_share_end_checks() returns boolean language sql as $$
  select pg_try_advisory_xact_lock_shared(7305020)
$$;

-- Held while the row of a window is created.
create function fn.try_lock_new_window(p_limit text, p_partition text) returns boolean language sql as $$
  select pg_try_advisory_xact_lock(7305006, hashtext(p_limit || chr(10) || p_partition))
$$;

-- Held while lanes of a group are opened, so that no claim closes the group at the same moment.
create function fn.share_group(p_group int) returns void language plpgsql as $$
begin
  perform pg_advisory_xact_lock_shared(7305007, p_group);
end $$;

create function fn.try_lock_group(p_group int) returns boolean language sql as $$
  select pg_try_advisory_xact_lock(7305007, p_group)
$$;

-- Held while results get their positions, or are deleted.
create function fn.lock_results() returns void language sql as $$
  select pg_advisory_xact_lock(7305025)
$$;

-- Held by the process that takes a snapshot.
create function fn.try_lock_snapshot() returns boolean language sql as $$
  select pg_try_advisory_xact_lock(7305009)
$$;

-- Held by an erasure, before any other lock, so that no snapshot brings an erased message back.
create function fn.lock_snapshot() returns void language sql as $$
  select pg_advisory_xact_lock(7305009)
$$;

-- Held while a label, a file or a callback is stored that an erasure may have to remove (sql/erasure/later-writes.sql).
create function fn.share_erasures(p_tenant text) returns void language sql as $$
  select pg_advisory_xact_lock_shared(7305030, hashtext(p_tenant))
$$;

-- p_tenants: in the order of their names.
create function fn.lock_erasures(p_tenants text[]) returns void language plpgsql as $$
begin
  perform pg_advisory_xact_lock(7305030, hashtext(t)) from unnest(p_tenants) t;
end $$;
