-- Answers two questions for the lists of batches and items (src/features/batches), without counting every job: does a
-- batch still have unfinished jobs, and which of its jobs have not succeeded? If a batch has 100,000 jobs, but only 12
-- jobs of the whole service are unfinished, it is faster to read those 12 and look up their batches.
-- The job of a duplicate counts for the item's batch too.

create function fn.has_few_unfinished(p_max int) returns boolean language sql stable set sluice.plan = 'lookups' as $$
  select not exists (select from sluice.ready_jobs union all select from sluice.running_jobs
                     union all select from sluice.parked_jobs offset p_max)
$$;

-- A row for each unfinished job of the service, and for each duplicate of one. `own_active`: the batch has created the
-- job, and the job is not held.
create function fn.batches_of_unfinished() returns table (batch_id uuid, own_active boolean) language sql stable
set sluice.plan = 'lookups' as $$
  with u as materialized (
    select r.job_id, true as active from sluice.ready_jobs r union all select r.job_id, true from sluice.running_jobs r
    union all select p.job_id, p.state <> 'held' from sluice.parked_jobs p)
  select j.batch_id, u.active from u join sluice.jobs j on j.id = u.job_id
  union all
  select i.batch_id, false from u join sluice.stored_items i on i.job_id = u.job_id and i.verdict = 'duplicate'
$$;

-- A row for each of these batches, in order. It may stop after reading p_max_items items, but returns at least one row.
-- unfinished: a job of the batch has not ended. own_active: a job that the batch created is neither ended nor held.
create function fn.batch_activity(p_ids uuid[], p_max_unfinished int, p_max_items int)
returns table (id uuid, unfinished boolean, own_active boolean) language plpgsql stable rows 10
set sluice.plan = 'lookups' as $$
#variable_conflict use_column
declare
  -- A large batch is counted in one scan, which costs about as much as reading this many jobs by key.
  k_pass constant int := 500;
  v_listed bigint;
  v_reads bigint;
  v_items bigint := 0;
  v_batch record;
begin
  -- Reading all unfinished jobs of the service is the cheaper way if they are few. v_reads estimates the cost of the
  -- other way, which counts the jobs of each batch.
  select sum(b.accepted + b.duplicate), sum(least(b.accepted, k_pass) + b.duplicate) into v_listed, v_reads
    from sluice.batches b where b.id = any (p_ids);
  if v_listed <= p_max_items then p_max_unfinished := least(p_max_unfinished, v_reads); end if;
  if fn.has_few_unfinished(p_max_unfinished) then
    return query
      with of_batch as materialized (
        select x.batch_id, bool_or(x.own_active) as active from fn.batches_of_unfinished() x
         where x.batch_id = any (p_ids) group by x.batch_id)
      select a.id, o.batch_id is not null, coalesce(o.active, false)
        from unnest(p_ids) with ordinality a (id, nth) left join of_batch o on o.batch_id = a.id order by a.nth;
    return;
  end if;
  -- Otherwise reads batch by batch.
  for v_batch in
    select a.id, x.accepted + x.duplicate as items
      from unnest(p_ids) with ordinality a (id, nth) join sluice.batches x on x.id = a.id order by a.nth
  loop
    id := v_batch.id;
    -- The last job of a batch usually ends last. While it is active, the batch needs no search.
    if exists (select from fn.ends_of_batch(v_batch.id) e join sluice.jobs j on j.id = e.last_id
                where not exists (select from sluice.done_jobs d where d.job_id = j.id)
                  and not exists (select from sluice.parked_jobs p where p.job_id = j.id and p.state = 'held')) then
      select true, true into unfinished, own_active;
      return next;
      continue;
    end if;
    exit when v_items > 0 and v_items + v_batch.items > p_max_items;
    v_items := v_items + v_batch.items;
    select count(*) > 0, bool_or(c.own and c.state <> 'held') is true into unfinished, own_active
      from fn.count_batch_jobs(v_batch.id) c where c.state in ('scheduled', 'ready', 'running', 'held');
    return next;
  end loop;
end $$;

-- The jobs of a batch in these states, including those behind its duplicates. The states are held, failed, cancelled or expired,
-- which have partial indexes (hence `<> 'succeeded'`). null: more than p_max jobs would have to be checked.
create function fn.unsuccessful_jobs(p_batch uuid, p_states text[], p_max int) returns uuid[] language plpgsql stable
set sluice.plan = 'indexes no_bitmaps' as $$
declare
  v_first uuid := '00000000-0000-0000-0000-000000000000';
  v_last uuid := 'ffffffff-ffff-ffff-ffff-ffffffffffff';
  v_jobs uuid[];
begin
  -- Without duplicates, all its jobs are in one range of ids.
  if (select b.duplicate from sluice.batches b where b.id = p_batch) = 0 then
    select e.first_id, e.last_id into v_first, v_last from fn.ends_of_batch(p_batch) e;
  end if;
  v_jobs := array(
    (select d.job_id from sluice.done_jobs d
      where d.state = any (p_states) and d.state <> 'succeeded' and d.job_id between v_first and v_last order by d.state, d.job_id)
    union all
    select p.job_id from sluice.parked_jobs p where 'held' = any (p_states) and p.state = 'held' and p.job_id between v_first and v_last
    limit p_max + 1);
  if cardinality(v_jobs) > p_max then return null; end if;
  return array(
    select x.id from unnest(v_jobs) x (id)
     where p_batch = (select j.batch_id from sluice.jobs j where j.id = x.id)
        or p_batch in (select i.batch_id from sluice.stored_items i where i.job_id = x.id and i.verdict = 'duplicate' offset 0));
end $$;
