-- Appends the new jobs of a batch to their ordering keys (src/features/submit/store/order-jobs.ts). The jobs of one key
-- run one at a time, by position (sql/order/heads.sql). Suppose that a batch has three jobs with the key `customer-7`.
-- The caller has stored all three as blocked. fn.join_orders records their positions, and makes the first one ready,
-- unless the key still has an unfinished job of an earlier batch. A job that replaces another takes its position.
-- Most keys of a table of updates have only one job. The caller has stored that job as ready, if its key is idle.
--
-- The caller has locked the keys before it numbered the jobs, so positions ascend in the order of commits.

-- p_orders: the id of each job's key. p_replaces: for each job, the idempotency key of the job whose position it takes,
-- or null. p_ready: whether each job is ready. p_lanes: the lanes in which the batch has jobs. They are woken last, so
-- that claims find the jobs.
create function fn.join_orders(
  p_tenant text, p_jobs uuid[], p_orders uuid[], p_replaces text[], p_ready boolean[], p_lanes bigint[]
) returns void language plpgsql set sluice.plan = 'lookups' as $$
declare
  replaced uuid;
  moved uuid[];
begin
  -- `is_open`: the job waits, so it blocks the later jobs of its key.
  insert into sluice.ordered_jobs (job_id, order_id, position, is_open)
  select u.job_id, u.order_id, (select j.seq from sluice.jobs j where j.id = u.job_id),
         u.is_ready or (select true from sluice.parked_jobs p where p.job_id = u.job_id) is not null
    from unnest(p_jobs, p_orders, p_ready) u (job_id, order_id, is_ready);
  update sluice.ordering_keys k set head = u.job_id
    from unnest(p_jobs, p_orders, p_ready) u (job_id, order_id, is_ready)
   where u.is_ready and k.id = any (array[u.order_id]) and k.head is distinct from u.job_id;
  -- One by one, because an item can replace an earlier item of its batch.
  for i in 1 .. cardinality(p_replaces) loop
    continue when p_replaces[i] is null;
    replaced := (fn.jobs_with_keys(p_tenant, array[p_replaces[i]]))[1];
    update sluice.ordered_jobs o set position = r.position from fn.ordered_job(replaced) r
     where o.job_id = p_jobs[i] and (o.order_id = r.order_id) is true;
    if found then moved := moved || p_jobs[i]; end if;
  end loop;
  -- A replacement may now come before the head of its key, which must then wait again.
  if moved is not null then perform fn.return_to_order(moved); end if;
  -- A new job with `supersede` can make the job directly before it unnecessary.
  perform fn.supersede_jobs(fn.outdated_by(p_jobs));
  -- Releases the head of each other key, which may be in another lane.
  perform fn.open_lanes(p_lanes || fn.advance_orders(array(
    select u.order_id from unnest(p_orders, p_ready) u (order_id, is_ready) where not u.is_ready)));
end $$;

-- For each of these locked keys, whether its new job (p_jobs) can start at once and inherits nothing. null: it cannot.
-- It is volatile, so that it sees what was committed while its statement waited for the locks.
create function fn.are_idle(p_orders uuid[], p_jobs uuid[]) returns boolean[] language plpgsql
set sluice.plan = 'lookups' as $$
declare
  is_retrying boolean := exists (select from sluice.bulk_retries r where r.until > fn.at_us(fn.clock_us()));
begin
  return array(
    select not is_retrying and (
             select k.head = o.job_id  -- the key is new
                 or (select j.pack_cap from sluice.jobs j where j.id = k.head) is null
                    and not (select * from fn.use_of(k))
               from sluice.ordering_keys k where k.id = o.id and o.job_id is not null) is true
      from unnest(p_orders, p_jobs) o (id, job_id));
end $$;

create function fn.jobs_with_keys(p_tenant text, p_keys text[]) returns uuid[] language plpgsql stable as $$
begin
  return array(select (select k.job_id from sluice.idempotency_keys k where k.tenant = p_tenant and k.key = u.key) from unnest(p_keys) u (key));
end $$;
