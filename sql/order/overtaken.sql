-- Keeps a retry from overwriting newer data. If update 1 of a record fails and update 2 succeeds, update 1 must not be
-- sent again. A job is overtaken if a later job of its ordering key (an "order" in names) is running, or may have had
-- an effect.
--
-- Suppose that a key has jobs at the positions 1 to 1,000, and those up to 7 have run. The key's `effect_position` is
-- then 7. No later job has had an effect, except perhaps the head. The search for the last effect goes back from 7, so
-- it reads none of the waiting jobs. A job that ends writes the new bound to `order_checks`, from where heads.sql later
-- copies it to the key, so the search reads both tables.
-- If changed rules turn a success into a refusal, the bound is too high, which only costs time.

-- Returns the overtaken jobs among p_jobs. `overtaken_by`: the last job that has overtaken it, or null if retention has
-- deleted that job. `is_outdated`: that later job has succeeded, and has set a newer value with the same request line
-- and headers (fn.can_supersede).
create function fn.overtaken(p_jobs uuid[]) returns table (job_id uuid, overtaken_by uuid, is_outdated boolean)
language plpgsql stable set sluice.plan = 'lookups generic no_bitmaps' as $$
#variable_conflict use_column
begin
  return query
    with by_key as materialized (
      select o.order_id, array_agg(o) as jobs
        from unnest(p_jobs) u (id) cross join lateral fn.ordered_job(u.id) o
       group by o.order_id)
    select job.job_id, last.job_id,
           (select fn.can_supersede(newer, (select j from sluice.jobs j where j.id = job.job_id))
              from sluice.jobs newer
             where newer.id = last.job_id
               and (select d.state from sluice.done_jobs d where d.job_id = last.job_id) = 'succeeded') is true
      from by_key r
     cross join lateral (select x from sluice.ordering_keys x where x.id = r.order_id offset 0) k (key)
     cross join lateral fn.overtaking_job(k.key) last
     cross join lateral unnest(r.jobs) job
     where job.position < last.at;
end $$;

-- The job of a key that overtakes all jobs before it, and its position (`at`). It is the last job with an effect, or
-- the unfinished head if that comes later and is running or may have had an effect.
create function fn.overtaking_job(k sluice.ordering_keys)
returns table (job_id uuid, at bigint) language sql stable as $$
  select e.job_id, e.at from fn.last_effect(k) e
   union all
  select h.job_id, h.position from fn.ordered_job(k.head) h
   where h.is_open
     and (exists (select from sluice.running_jobs x where x.job_id = h.job_id) or fn.may_have_effect(h.job_id))
   order by at desc limit 1
$$;

-- Returns the overtaken jobs among p_jobs, and keeps the others from being overtaken until the commit. For that, it
-- locks each later head, so that no worker can lease it. The caller has locked the keys.
create function fn.lock_overtaken(p_jobs uuid[]) returns uuid[] language plpgsql set sluice.plan = 'lookups' as $$
declare
  -- A running head has no row to lock. It could return and be claimed again, so it counts as overtaking.
  before_running uuid[] := array(
    select unnest(h.jobs)
      from (select fn.later_head(o) as id, array_agg(o.job_id) as jobs
              from unnest(p_jobs) u (id) cross join lateral fn.ordered_job(u.id) o
             group by 1 offset 0) h
     where h.id is not null and (fn.lock_job(h.id)).state = 'running');
begin
  perform fn.lower_effect_positions(fn.orders_of(p_jobs));
  return before_running || array(select x.job_id from fn.overtaken(p_jobs) x);
end $$;

-- The last job of a key that may have had an effect, apart from an open head. `job_id` is null if retention has deleted
-- that job. `at` is its position, or 0 if there is none.
create function fn.last_effect(k sluice.ordering_keys, out job_id uuid, out at bigint) language plpgsql stable as $$
declare
  v_bound bigint;
  v_deleted bigint;
begin
  select greatest(k.effect_position, max(c.effect_position)), greatest(k.deleted_position, max(c.deleted_position))
    into v_bound, v_deleted
    from sluice.order_checks c where c.order_id = k.id;
  if v_bound = 0 then at := 0; return; end if;
  -- Release 1.0.0 has not recorded what it deleted. So a missing job at the bound counts as a deleted effect.
  if not exists (select from sluice.ordered_jobs o where o.order_id = k.id and o.position = v_bound) then
    v_deleted := v_bound;
  end if;
  select o.job_id, o.position into job_id, at
    from (select * from sluice.ordered_jobs x
           where x.order_id = k.id and x.position between v_deleted and v_bound
           order by x.position desc offset 0) o
   where fn.may_have_effect(o.job_id)
   limit 1;
  at := coalesce(at, v_deleted);
end $$;

-- Lowers each `effect_position` that is too high. The caller has locked the keys. It is one statement, so that it does
-- not lower the bound of a job that ends meanwhile.
create function fn.lower_effect_positions(p_orders uuid[]) returns void language plpgsql as $$
begin
  with effect as materialized (
    select k.id, (fn.last_effect(k)).at from sluice.ordering_keys k where k.id = any (p_orders)),
  checks as (
    update sluice.order_checks c set effect_position = e.at from effect e
     where c.order_id = any (array[e.id]) and c.effect_position > e.at)
  update sluice.ordering_keys k set effect_position = e.at from effect e
   where k.id = any (array[e.id]) and k.effect_position > e.at;
end $$;

-- Returns the only jobs of a key that can have an unknown outcome and not be overtaken. They are the first
-- unfinished job, and the jobs at the position of the last effect. That position can have several jobs, because a
-- corrected job takes the position of the job that it replaces.
create function fn.last_doubts(k sluice.ordering_keys) returns setof uuid language sql stable as $$
  select x.job_id from fn.last_effect(k) e
   cross join lateral (select * from sluice.ordered_jobs x where x.order_id = k.id and x.position = e.at offset 0) x
   where e.at > 0
   union
  (select x.job_id from sluice.ordered_jobs x where x.order_id = k.id and x.is_open order by x.position limit 1)
$$;

create function fn.last_doubts_of(p_orders uuid[]) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return array(select d.id from sluice.ordering_keys k, fn.last_doubts(k) d (id) where k.id = any (p_orders));
end $$;
