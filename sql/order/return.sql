-- Jobs that return to an old position of their ordering key: by a retry, as a replacement, or because they are held
-- after a new judgement. A job that is overtaken is not sent again (overtaken.sql).

-- The head of the job's key, if it is open and comes after the job.
create function fn.later_head(o sluice.ordered_jobs) returns uuid language plpgsql stable as $$
begin
  return (select h.job_id from sluice.ordering_keys k cross join lateral fn.ordered_job(k.head) h
           where k.id = o.order_id and h.is_open and h.position > o.position);
end $$;

-- Opens these waiting jobs at their positions. They, and the waiting heads that come after them, are blocked unless they are held.
-- The next claim finds the new heads. The caller has locked the keys.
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
  -- This records the effects of a job that is no longer the head, and asks for the check.
  perform fn.leave_order(v_jobs);
  update sluice.ordered_jobs o set is_open = true, not_before = null where o.job_id = any (v_jobs);
  update sluice.ordering_keys k set head = null from unnest(v_jobs) u (id) cross join lateral fn.ordered_job(u.id) o
   where k.id = any (array[o.order_id]) and k.head = o.job_id;
  taken := fn.take_waiting(v_not_held);
  update sluice.ordered_jobs o set not_before = t.eligible_at from unnest(taken) t
   where o.job_id = any (array[t.job_id]) and t.eligible_at is not null;
  perform fn.park(taken, 'ready', null, fn.at_us(fn.clock_us()));
  perform fn.wake_lanes_of(taken);
end $$;

-- Whether a bulk retry may still return an earlier job of the key (src/features/failures/keep-order.ts). This blocked
-- job would overtake it. Behind a long run of jobs without an effect, it waits too, so that the search stays short.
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
     where earlier.nth > k_max or (select f.at from fn.failures() f where f.job_id = earlier.job_id) <= v_began
     limit 1) is not null;
end $$;

-- Blocks the heads again that could overtake these failed jobs before a bulk retry reaches them. It locks their keys.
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
