-- Finds the failed jobs whose retry could overwrite a newer value. Suppose that "price = 5" fails in a FIFO queue, and
-- the next job, "price = 6", succeeds. Sluice allows a retry of the first job, because it cannot know whether both jobs
-- change the same record. Only the user knows that, so the advice asks (src/features/advice).
--
-- Such a failure is *passed*: its retry is allowed, although a later job may take effect first. fn.passed_in_lanes
-- searches the lanes of FIFO queues, and fn.passed_in_keys searches the jobs with the same ordering key.

create function fn.passed_jobs(p_jobs uuid[]) returns setof uuid language sql stable as $$
  select fn.passed_in_keys(p_jobs) union all select fn.passed_in_lanes(p_jobs)
$$;

-- If a later job of an ordering key has succeeded or has an unknown outcome, Sluice refuses the retry anyway
-- (sql/order/overtaken.sql). This finds the remaining case: the later job has failed, but the API has not clearly
-- refused its call, as when a rule treats a 201 as a failure. It reads only the next 200 other jobs of a key.
create function fn.passed_in_keys(p_jobs uuid[]) returns setof uuid language plpgsql stable strict
set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  k_max_others constant int := 200;
begin
  return query
    select job.job_id
      from (select o.order_id, array_agg(o) as jobs, min(o.position) as first
              from unnest(p_jobs) u (id) cross join lateral fn.ordered_job(u.id) o
             group by o.order_id) k
     cross join lateral (
       select max(later.position) as position
         from (select * from sluice.ordered_jobs x
                where x.order_id = k.order_id and x.position > k.first
                order by x.position limit cardinality(k.jobs) + k_max_others) later
        where not later.is_open
          -- With `and`, the planner would make the expensive check first.
          and case when (select fn.is_plain_refusal(d) from sluice.done_jobs d where d.job_id = later.job_id) then false
                   else fn.has_unrefused_call(later.job_id) end) last
     cross join lateral unnest(k.jobs) job
     where job.position < last.position;
end $$;

-- No index has the ended jobs of a lane, so this reads the next jobs of the same tenant, queue and upstream. If there
-- are too many to read, a failure that has ended counts as passed, to be safe. A failure that is held does not, because
-- it blocks the later jobs of its lane.
create function fn.passed_in_lanes(p_jobs uuid[]) returns setof uuid language plpgsql stable strict
set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  k_max_after_ended constant int := 5000;
  k_max_after_held constant int := 200;
  -- After this time, retention may have deleted a later job with its batch.
  k_surely_kept constant interval := '7 days';
  flow record;
  v_max int;
begin
  for flow in
    select fn.jobs_kind(j.tenant, j.queue, j.upstream) as kind,
           (min(array[j.id]))[1] as first_id, array_agg(j.id) as jobs,
           min(j.created_at) < fn.at_us(fn.clock_us()) - k_surely_kept as is_old,
           array_agg(j.id) filter (where not fn.is_held(j.id)) as ended
      from unnest(p_jobs) u (id) cross join lateral fn.fifo_job(u.id) j
     group by j.tenant, j.queue, j.upstream
  loop
    v_max := cardinality(flow.jobs) + case when flow.ended is null then k_max_after_held else k_max_after_ended end;
    return query
      with later as materialized (
        select j.id, j.partition_key, j.seq, j.id in (select unnest(flow.jobs)) as is_asked
          from sluice.jobs j
         where (fn.jobs_kind(j.tenant, j.queue, j.upstream), j.id) >= (flow.kind, flow.first_id)
           and fn.jobs_kind(j.tenant, j.queue, j.upstream) <= flow.kind
         order by fn.jobs_kind(j.tenant, j.queue, j.upstream), j.id limit v_max),
      lane as (
        select array_agg(l.id order by l.seq desc) as jobs, array_agg(l.is_asked order by l.seq desc) as are_asked
          from later l group by l.partition_key having bool_or(l.is_asked))
      -- Each lane's jobs are listed newest first. All that follow the first one that may take effect are passed.
      select job.id
        from lane
       cross join lateral (select x.nth from unnest(lane.jobs) with ordinality x (id, nth)
                            where fn.may_act_first(x.id) limit 1) newest
       cross join lateral unnest(lane.jobs, lane.are_asked) with ordinality job (id, is_asked, nth)
       where job.is_asked and job.nth > newest.nth
      union
      select unnest(flow.ended) where flow.is_old or (select count(*) from later) = v_max;
  end loop;
end $$;

-- Whether a later job of its FIFO lane has succeeded, among the next 200 of the same tenant, queue and upstream.
create function fn.has_later_success(p_job uuid) returns boolean language plpgsql stable
set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  k_max_later constant int := 200;
  job record;
begin
  select fn.jobs_kind(j.tenant, j.queue, j.upstream) as kind, j.partition_key, j.seq into job
    from sluice.jobs j where j.id = p_job;
  return exists (
    select from (select j.id, j.partition_key, j.seq from sluice.jobs j
                  where (fn.jobs_kind(j.tenant, j.queue, j.upstream), j.id) > (job.kind, p_job)
                    and fn.jobs_kind(j.tenant, j.queue, j.upstream) <= job.kind
                  order by fn.jobs_kind(j.tenant, j.queue, j.upstream), j.id limit k_max_later) later
     where later.partition_key = job.partition_key and later.seq > job.seq
       and (select d.state from sluice.done_jobs d where d.job_id = later.id) = 'succeeded');
end $$;

-- The expression of the index jobs_newest. src/db/jobs-kind.ts says why a query orders by it.
create function fn.jobs_kind(p_tenant text, p_queue text, p_upstream text) returns bigint language sql immutable as $$
  select hashtextextended(p_tenant, hashtextextended(p_queue, hashtextextended(p_upstream, 0)))
$$;

-- Whether a FIFO job may have taken effect, or may do so before a person has read the advice.
create function fn.may_act_first(p_job uuid) returns boolean language plpgsql stable as $$
declare
  done sluice.done_jobs := (select d from sluice.done_jobs d where d.job_id = p_job);
begin
  if fn.is_plain_refusal(done) then return false; end if;
  if done.state = 'succeeded' or fn.has_unrefused_call(p_job) then return true; end if;
  if done.state is not null then return false; end if;
  -- The job still waits. It can be sent soon, unless it or a job before it is held.
  return (select first.state = 'held' and first.seq <= j.seq
            from sluice.jobs j
           cross join lateral (select * from sluice.parked_jobs p
                                where p.lane_id = j.lane_id order by p.seq limit 1) first
           where j.id = p_job) is not true;
end $$;
