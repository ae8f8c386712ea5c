-- The facts that only the `problems` of a poll need (src/features/advice/problem.ts). For example, one POST is held,
-- and 40 updates of its record wait behind it. Its entry then counts 41 jobs, and comes before 25 failed ones.
-- Each function reads a bounded number of jobs, because a client may poll each second.

-- The largest causes in a sample of the batch's failures in one state, for a batch with too many to examine. The cause
-- often changes during a run, as when the credit ends. So it takes some failures from each of 20 parts of the batch,
-- and only then fills the sample from the start.
create function fn.sampled_failures(p_batch uuid, p_state text)
returns table (jobs int, "jobId" uuid, "orderedIds" uuid[], cause text)
language plpgsql stable set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  k_sample constant int := 1000;
  k_per_part constant int := 50;
  -- One more than a poll lists.
  k_max_causes constant int := 11;
  ends record := fn.ends_of_batch(p_batch);
  batch sluice.batches := (select b from sluice.batches b where b.id = p_batch);
begin
  return query
    with part as (select generate_series(0, batch.total - 1, batch.total / (k_sample / k_per_part) + 1) as index),
    spread as materialized (
      select f.job_id, f.cause from part
       cross join lateral (select i.job_id from sluice.batch_items i
                            where i.batch_id = p_batch and i.index = part.index offset 0) start
       cross join lateral fn.next_failures(p_batch, p_state, greatest(start.job_id, ends.first_id), ends.last_id,
                                           k_per_part) f
       union
      select f.job_id, f.cause from part
       cross join lateral (select i.job_id from sluice.stored_items i
                            where i.batch_id = p_batch and i.index between part.index and part.index + k_per_part - 1
                              and batch.duplicate > 0 and (i.verdict = 'duplicate')::int = 1 offset 0) item
       cross join lateral (select * from fn.failures() x where x.job_id = item.job_id offset 0) f
       where f.state = p_state),
    sample as (
      table spread
      union all
      select r.* from (select * from fn.next_failures(p_batch, p_state, ends.first_id, ends.last_id, k_sample)
                       union all
                       select d.job_id, d.cause from fn.duplicate_failures(p_batch, array[p_state]) d) r
       where r.job_id not in (select s.job_id from spread s)
      limit k_sample)
    select count(*)::int, (min(array[s.job_id]))[1], array_agg(s.job_id),
           -- Cancelled jobs get one entry whatever their causes, and so do expired ones.
           fn.cause_text((p_state, case when p_state in ('failed', 'held') then
             coalesce(s.cause, (select fn.cause(f.job_id, f.reason, f.status, null) from fn.failures() f
                                 where f.job_id = s.job_id)) end, false, false, false))
      from sample s group by 4
     order by 1 desc, 2 limit k_max_causes;
end $$;

-- The first p_max failures in one state that the batch has created between two ids. The comparison of rows keeps the
-- planner from the primary key, in which it would read all jobs for a state that has none.
-- Indexes used: done_jobs_unsuccessful, parked_jobs_held.
create function fn.next_failures(p_batch uuid, p_state text, p_first uuid, p_last uuid, p_max int)
returns table (job_id uuid, cause bigint) language sql stable as $$
  select f.job_id, f.cause
    from ((select d.job_id, d.cause from sluice.done_jobs d
            where (d.state, d.job_id) between (p_state, p_first) and (p_state, p_last)
              and d.state <> 'succeeded' and d.dismissed_at is null order by d.state, d.job_id)
          union all
          select p.job_id, p.cause from sluice.parked_jobs p
           where p_state = 'held' and p.state = 'held' and p.dismissed_at is null
             and p.job_id between p_first and p_last offset 0) f
   where (select j.batch_id from sluice.jobs j where j.id = f.job_id) = p_batch limit p_max
$$;

-- How many jobs of a batch wait behind the held jobs p_held, or in the stopped lanes of p_upstream. It reads at most
-- p_max waiting jobs. `isCut`: more may wait. Then `jobs` is 0, unless p_counts_cut is set.
create function fn.count_behind(
  p_batch uuid, p_held uuid[], p_upstream text, p_max int, p_counts_cut boolean, out jobs int, out "isCut" boolean
) language plpgsql stable set sluice.plan = 'lookups no_bitmaps' as $$
declare
  ends record := fn.ends_of_batch(p_batch);
  has_duplicates boolean := (select b.duplicate > 0 from sluice.batches b where b.id = p_batch);
begin
  with lane as (
    select j.lane_id as id, min(j.seq) as after_seq from unnest(p_held) u (id), lateral fn.fifo_job(u.id) j group by 1
     union
    select s.lane_id, 0 from fn.batch_stops(p_batch) s
     where p_upstream is not null
       and (select g.upstream from sluice.lane_groups g
             where g.id = (select l.group_id from sluice.lanes l where l.id = s.lane_id)) = p_upstream collate "C"),
  waiting as (
    select later.job_id
      from (select o.order_id, min(o.position) as position
              from unnest(p_held) u (id) cross join lateral fn.ordered_job(u.id) o group by 1) k
     cross join lateral (select x.job_id from sluice.ordered_jobs x
                          where x.order_id = k.order_id and x.is_open and x.position > k.position offset 0) later
     where later.job_id not in (select unnest(p_held))
    union all
    select w.job_id from lane
     cross join lateral (select r.job_id, r.seq from sluice.ready_jobs r where r.lane_id = lane.id
                         union all
                         select p.job_id, p.seq from sluice.parked_jobs p
                          where p.lane_id = lane.id and p.state <> 'held' offset 0) w
     where w.seq > lane.after_seq and (has_duplicates or w.seq between ends.first_seq and ends.last_seq)
     limit p_max)
  select (select count(*) from waiting w
           where (p_counts_cut or not seen.is_cut)
             and ((select j.batch_id from sluice.jobs j where j.id = w.job_id) = p_batch
                  or has_duplicates and fn.is_in_batch(w.job_id, p_batch))), seen.is_cut
    into jobs, "isCut" from (select count(*) = p_max from waiting) seen (is_cut);
end $$;

-- Whether a cancel of p_job, or, if that is null, a resume of the batch may start a job of an ordering key or a FIFO
-- queue. It reads no failure, so it serves a batch with too many to examine.
create function fn.may_release_order(p_batch uuid, p_job uuid) returns boolean
language plpgsql stable set sluice.plan = 'lookups no_bitmaps' as $$
declare
  ends record;
begin
  if p_job is not null then return exists (select from fn.order_of_job(p_job)); end if;
  ends := fn.ends_of_batch(p_batch);
  return exists (select from fn.batch_stops(p_batch) s where fn.is_in_fifo_lane(s))
      or exists (select from fn.duplicated_jobs(p_batch) d, fn.ordered_job(d.job_id))
      or exists (select from sluice.ordered_jobs o
                  where o.job_id between ends.first_id and ends.last_id
                    and (select j.batch_id from sluice.jobs j where j.id = o.job_id) = p_batch);
end $$;

-- One of p_failures that later jobs would overtake after a cancel of p_job, or, if that is null, after a resume of the
-- batch. null: none. A resume need not wait for a FIFO lane in which a success has already passed these failures.
create function fn.failure_in_the_way(p_batch uuid, p_failures uuid[], p_job uuid) returns uuid
language plpgsql stable set sluice.plan = 'lookups no_bitmaps' as $$
begin
  return (
    with stop as materialized (select s.lane_id, s.job_id from fn.batch_stops(p_batch) s where p_job is null),
    released as materialized (
      select o.* from (select p_job union select s.job_id from stop s) x (id), lateral fn.order_of_job(x.id) o),
    ahead as materialized (
      select u.*, o.* from unnest(p_failures) with ordinality u (id, nth) cross join lateral fn.order_of_job(u.id) o
       where o.position < (select max(r.position) from released r where r.order_id = o.order_id)
          -- A stopped lane has the jobs of many ordering keys.
          or p_job is null
             and (select (select j.lane_id from sluice.jobs j where j.id = x.job_id) from sluice.ordered_jobs x
                   where x.order_id = o.order_id and x.is_open and x.position > o.position
                   order by x.position limit 1) in (select s.lane_id from stop s))
    select o.first_id
      from (select (array_agg(a.id order by a.nth))[1] as first_id, a.is_fifo,
                   (array_agg(a.id order by a.position desc))[1] as last_id
              from ahead a group by a.order_id, a.is_fifo order by min(a.nth) offset 0) o
     where case when p_job is null and o.is_fifo then not fn.has_later_success(o.last_id) else true end
     limit 1);
end $$;
