-- Finds the failures that failures.sql groups, and the items of a batch that were not accepted.

-- The failures of p_batch, or else the jobs of p_jobs, or else all dead letters. Each has the settings of its job. A
-- batch also counts the failures behind its duplicates, whose jobs are in another batch.
create function fn.failures_to_group(p_batch uuid, p_jobs uuid[]) returns table (f fn.failure, j fn.job_traits)
language sql stable as $$
  with by_key as (
    select f from fn.failures() f where p_batch is null and p_jobs is null and f.state in ('failed', 'held')
    union all
    select f from fn.duplicate_failures(p_batch) f where p_batch is not null
    union all
    select x.f from unnest(p_jobs) u (id)
     cross join lateral (select f from fn.failures() f where f.job_id = u.id offset 0) x)
  select k.f, x.j from by_key k
   cross join lateral (select j from fn.traits_of_jobs() j where j.id = (k.f).job_id offset 0) x
  union all
  select * from fn.own_failures(p_batch) where p_batch is not null
$$;

-- The failures that a batch created. If they are many, it reads all its jobs in one pass.
create function fn.own_failures(p_batch uuid) returns table (failure fn.failure, job fn.job_traits)
language plpgsql stable set sluice.plan = 'indexes no_loops' as $$
declare
  -- A read by key costs about as much as this many rows of a pass.
  k_rows_per_key constant int := 20;
  v_few int := (select b.accepted / k_rows_per_key from sluice.batches b where b.id = p_batch);
  ends record := fn.ends_of_batch(p_batch);
  v_first fn.failure[] := array(select f from fn.failures_between(ends.first_id, ends.last_id) f limit v_few + 1);
begin
  if cardinality(v_first) <= v_few then
    return query
      select x.f, x.j
        from (select f, (select j from fn.traits_of_jobs() j where j.id = f.job_id) from unnest(v_first) f offset 0) x
       where (x.j).batch_id = p_batch;
  else
    return query
      select f, j from fn.traits_of_jobs() j join fn.failures_between(ends.first_id, ends.last_id) f on f.job_id = j.id
       where j.batch_id = p_batch and j.id between ends.first_id and ends.last_id;
  end if;
end $$;

-- The list of states lets the index done_jobs_unsuccessful find the range.
create function fn.failures_between(p_first uuid, p_last uuid) returns setof fn.failure language sql stable as $$
  select * from fn.failures() f
   where f.state in ('failed', 'cancelled', 'expired', 'held') and f.job_id between p_first and p_last
$$;

create function fn.traits_of_jobs() returns setof fn.job_traits language sql stable as $$
  select j.id, j.tenant, j.batch_id, j.queue, j.ordering_key is not null, j.partition_key <> '', j.method, j.supersede,
         j.max_attempts, j.operation is not null, j.fresh_keys, j.retried_at, j.inherited_doubt_at
    from sluice.jobs j
$$;

-- Failed jobs of other batches, of which items of this batch are duplicates.
create function fn.duplicate_failures(p_batch uuid, p_states text[] default '{failed,cancelled,expired,held}')
returns setof fn.failure language sql stable as $$
  -- It starts from the smaller side. If the whole service has few failures, `ids` lists those that concern this batch.
  -- Otherwise `ids` is null, and it checks each duplicate. The jobs are sorted by id, so that a caller that needs only
  -- one page can stop early.
  with few as materialized (
    select fn.unsuccessful_jobs(p_batch, p_states, b.duplicate / 4) as ids
      from sluice.batches b where b.id = p_batch and b.duplicate > 0)
  select behind.job_id, f.state, f.reason, f.status, f.cause, f.at, f.outcome_unknown, f.first_sent_at,
         f.may_have_unrefused_call
    from (select unnest(few.ids) as job_id from few
          union all
          select d.job_id from fn.duplicated_jobs(p_batch) d where (select few.ids is null from few)
          order by 1) behind
   cross join lateral (select * from fn.failures() x where x.job_id = behind.job_id offset 0) f
   where f.state = any (p_states)
     and (select j.batch_id from sluice.jobs j where j.id = f.job_id) is distinct from p_batch
   order by 1
$$;

-- The jobs of which items of this batch are duplicates. The index batch_items_duplicates has the duplicates of all
-- batches. So for up to 10,000 items it is cheaper to read the batch, and `offset 0` keeps the planner from that index.
create function fn.duplicated_jobs(p_batch uuid) returns table (job_id uuid) language sql stable as $$
  with batch as materialized (
    select b.total > 10000 as is_long from sluice.batches b where b.id = p_batch and b.duplicate > 0)
  select i.job_id from (select x.job_id, x.verdict from sluice.stored_items x where x.batch_id = p_batch offset 0) i
   where i.verdict = 'duplicate' and not (select b.is_long from batch b)
  union
  select i.job_id from sluice.stored_items i
   where i.batch_id = p_batch and i.verdict = 'duplicate' and (select b.is_long from batch b)
$$;

-- The failures that can be overtaken, of a batch or among the dead letters of the tenant (p_batch null). A read for
-- each of a million failures without ordering keys would take seconds. So this joins the tables and not fn.failures,
-- and PostgreSQL can begin with the smaller side.
create function fn.ordered_failures(p_tenant text, p_batch uuid) returns uuid[] language plpgsql stable
set sluice.plan = 'indexes' set plan_cache_mode = force_custom_plan as $$
declare
  v_first uuid := '00000000-0000-0000-0000-000000000000';
  v_last uuid := 'ffffffff-ffff-ffff-ffff-ffffffffffff';
begin
  if p_batch is not null then
    select e.first_id, e.last_id into v_first, v_last from fn.ends_of_batch(p_batch) e;
  end if;
  return array(
    select f.job_id
      from (select d.job_id from sluice.done_jobs d join sluice.ordered_jobs o on o.job_id = d.job_id
             where d.state <> 'succeeded' and d.dismissed_at is null and (p_batch is not null or d.state = 'failed')
               and d.job_id between v_first and v_last and o.job_id between v_first and v_last
            union all
            select p.job_id from sluice.parked_jobs p join sluice.ordered_jobs o on o.job_id = p.job_id
             where p.state = 'held' and p.dismissed_at is null
               and p.job_id between v_first and v_last and o.job_id between v_first and v_last
            offset 0) f
     where (select j.tenant = p_tenant and (p_batch is null or j.batch_id = p_batch)
              from sluice.jobs j where j.id = f.job_id)
       and exists (select from sluice.ordered_jobs o where o.job_id between v_first and v_last)
    union all
    select f.job_id from fn.duplicate_failures(p_batch) f where p_batch is not null);
end $$;

-- The upstreams and methods of a batch's cancelled jobs that are in doubt, and whose retry would send the call again. A
-- job whose work the API has accepted (`operation`) is left out, because its retry only polls.
create function fn.cancelled_in_doubt(p_batch uuid) returns table (upstream text, method text, supersede boolean)
language plpgsql stable set sluice.plan = 'indexes' as $$
declare
  ends record := fn.ends_of_batch(p_batch);
begin
  return query
    with ended as (
      select d.*, false as is_duplicate from sluice.done_jobs d where d.job_id between ends.first_id and ends.last_id
      union all
      select d.*, true from fn.duplicated_jobs(p_batch) i
       cross join lateral (select * from sluice.done_jobs x where x.job_id = i.job_id offset 0) d)
    -- A PUT that creates a record is as unsafe to repeat as a POST, so it counts as one. The upstream allows the repeat
    -- of a POST to one of its `resend_paths`, so that counts like `supersede`.
    select distinct j.upstream::text, case when fn.is_unsafe_call(j) then 'POST' else j.method::text end,
           j.supersede or fn.is_at_resend_path(j)
      from ended d
     cross join lateral (select * from sluice.jobs x where x.id = d.job_id offset 0) j
     where d.state = 'cancelled' and d.dismissed_at is null and j.operation is null
       and (d.is_duplicate or j.batch_id = p_batch)
       -- The first test spares jobs without a call the read of their attempts.
       and (d.outcome_unknown or d.calls > 0) and fn.has_unknown_outcome(d.job_id, d.outcome_unknown);
end $$;

-- The first p_max_items items of a batch that were not accepted, by verdict and by the code and the field of their
-- first error. The other columns are of the first item of a group. The errors are matched as text, because PostgreSQL
-- refuses JSON that names a NUL.
create function fn.refused_groups(p_batch uuid, p_max_items int, p_max_groups int)
returns table (verdict text, items int, index int, idempotency_key text, label text, errors text, resubmitted int,
               has_one_message boolean)
language plpgsql stable set sluice.plan = 'lookups' as $$
#variable_conflict use_column
declare
  v_tenant text := (select b.tenant from sluice.batches b where b.id = p_batch);
  v_since timestamptz := (select b.created_at from sluice.batches b where b.id = p_batch);
begin
  return query
    select g.verdict, g.items, g.index, example.idempotency_key::text, example.label, example.errors, g.resubmitted,
           g.has_one_message
      from (select i.verdict, count(*)::int as items, min(i.index) as index,
                   count(distinct substring(i.errors from '"message":"(?:[^"\\]|\\.)*') collate "C") <= 1
                     as has_one_message,
                   -- Rejected items whose keys a later batch has taken. A key outlasts its job, as its receipt does.
                   count(*) filter (where i.verdict = 'rejected' and (
                     select k.created_at >= v_since
                            and p_batch is distinct from (select j.batch_id from sluice.jobs j where j.id = k.job_id)
                       from sluice.idempotency_keys k
                      where k.tenant = v_tenant collate "C"
                        and k.key = i.idempotency_key collate "C"))::int as resubmitted
              from (select x.verdict, x.index, x.errors, x.idempotency_key from sluice.stored_items x
                     where x.batch_id = p_batch and x.verdict in ('rejected', 'conflict')
                     order by x.index limit p_max_items) i
             group by i.verdict, fn.refusal_cause(i.verdict, i.errors)
             order by 2 desc, 3 limit p_max_groups) g
     cross join lateral (select * from sluice.stored_items x
                          where x.batch_id = p_batch and x.index = g.index offset 0) example
     order by g.items desc, g.index;
end $$;

-- Refused items with equal causes form a group: the verdict, and the code and the field of the first error.
create function fn.refusal_cause(p_verdict text, p_errors text) returns text language sql immutable as $$
  select p_verdict || ' ' || split_part(split_part(p_errors, '"code":"', 2), '"', 1) || ' '
         || ltrim(split_part(split_part(p_errors, '"pointer":"/items/', 2), '"', 1), '0123456789')
$$;
