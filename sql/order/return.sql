-- Puts a job back at its old position among the jobs of its ordering key, which run one at a time (heads.sql).
--
-- Suppose that job 1 of a key has failed, so job 2 has become the key's head. Before job 2 is sent, a person retries
-- job 1. fn.return_to_order then blocks job 2 again, so that job 1 goes first. The same happens if a corrected job
-- replaces job 1, or if changed rules hold job 1 for a person's decision. If job 2 may already have had an effect, job
-- 1 is not sent again (overtaken.sql).

-- Puts these waiting jobs back at their positions. It blocks them, and also each later job that is the head of their
-- key and still waits. Held jobs stay held. The next claim then chooses the new heads. The caller has locked the keys.
create function fn.return_to_order(p_jobs uuid[]) returns void language plpgsql strict
set sluice.plan = 'lookups' as $$
declare
  v_jobs uuid[];
  v_not_held uuid[];
  taken fn.waiting_job[];
begin
  select array_agg(x.id), array_agg(x.id) filter (where l.state <> 'held') into v_jobs, v_not_held
    from (select distinct unnest(array[o.job_id, fn.later_head(o)]) as id from sluice.ordered_jobs o where o.job_id = any (p_jobs)) x
   cross join lateral fn.lock_job(x.id) l
   where l.state in ('ready', 'scheduled', 'held');
  if v_jobs is null then return; end if;
  -- Records the effects of the former heads, and asks the next claim to advance the keys.
  perform fn.leave_order(v_jobs), fn.ask_for_checks(fn.orders_of(v_jobs));
  update sluice.ordered_jobs o set is_open = true, not_before = null where o.job_id = any (v_jobs);
  update sluice.ordering_keys k set head = null from unnest(v_jobs) u (id) cross join lateral fn.ordered_job(u.id) o
   where k.id = any (array[o.order_id]) and k.head = o.job_id;
  taken := fn.take_waiting(v_not_held);
  -- A blocked job has no due time, so `not_before` keeps its backoff.
  update sluice.ordered_jobs o set not_before = t.eligible_at from unnest(taken) t
   where o.job_id = any (array[t.job_id]) and t.eligible_at is not null;
  perform fn.park(taken, 'ready', null, fn.at_us(fn.clock_us()));  -- parked as `ready` means blocked
  perform fn.wake_lanes_of(taken);
end $$;

-- The head of the job's key, if it is unfinished and comes after the job.
create function fn.later_head(o sluice.ordered_jobs) returns uuid language plpgsql stable as $$
begin
  return (select h.job_id from sluice.ordering_keys k cross join lateral fn.ordered_job(k.head) h
           where k.id = o.order_id and h.is_open and h.position > o.position);
end $$;

-- A bulk retry goes through many failed jobs, page by page (src/features/failures/keep-order.ts). Returns whether job o
-- must stay blocked, because a running bulk retry may still put back an earlier job of its key. The search reads at
-- most k_max earlier jobs, back to the last one that may have had an effect. If there are more, o stays blocked too.
create function fn.awaits_retry(k sluice.ordering_keys, o sluice.ordered_jobs, p_retrying sluice.bulk_retries[])
returns boolean language plpgsql stable as $$
declare
  k_max constant int := 100;
  v_began timestamptz := (
    select max(r.began_at) from unnest(p_retrying) r
     where r.tenant = (select j.tenant from sluice.jobs j where j.id = o.job_id));
begin
  return v_began is not null and (
    select true
      from (select x.job_id, row_number() over (order by x.position desc) as nth from sluice.ordered_jobs x
             where x.order_id = k.id and x.position >= k.effect_position and x.position < o.position
             order by x.position desc) earlier
     -- The retry covers the jobs that had failed when it began.
     where earlier.nth > k_max or (select f.at from fn.failures() f where f.job_id = earlier.job_id) <= v_began
     limit 1) is not null;
end $$;

-- A bulk retry will put these failed jobs back, but a later job of their key could be sent before that. So this blocks
-- those later heads again. It locks their keys.
create function fn.block_later_heads(p_tenant text, p_jobs uuid[]) returns void language plpgsql
set sluice.plan = 'lookups' as $$
declare
  heads uuid[] := array(
    select h.id
      from (select distinct fn.later_head(o) as id from unnest(p_jobs) u (id) cross join lateral fn.ordered_job(u.id) o
            offset 0) h
     where (select j.tenant from sluice.jobs j where j.id = h.id) = p_tenant and not fn.may_have_effect(h.id));
begin
  perform fn.lock_orders(fn.orders_of(heads));
  perform fn.return_to_order(array(
    select u.id from unnest(heads) u (id) where (fn.lock_job(u.id)).state in ('ready', 'scheduled')));
end $$;
