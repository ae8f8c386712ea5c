-- Finds jobs that get only 429 while other jobs succeed. Some APIs store a 429 under the job's idempotency key, and
-- replay it to each repeat without saying so. Waiting does not help such a job, but Sluice retries it until its
-- throttles and its time are spent.
--
-- A job counts as throttled alone after ten 429s in a row, if another job of its lane has succeeded in between. Only
-- reports use this; it changes no retry. Indexes used: ready_jobs_called, parked_jobs_called.

-- The time of the first 429 in the row; null: the job is not throttled alone. Another job of its lane must have
-- succeeded with a call that started between the first 429 and the sixth from last. A later success proves nothing,
-- because the API's limit may only just have reset. Job ids ascend with time, so the search reads the 500 ended jobs on
-- each side of this id.
create function fn.throttled_alone_since(p_job uuid) returns timestamptz language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  k_neighbours constant int := 500;
  k_last_few constant int := 5;
  v_lane bigint := (select j.lane_id from sluice.jobs j where j.id = p_job);
  -- When each of the job's latest 429s in a row ended. Bulk calls and calls before a manual retry do not count.
  v_ends timestamptz[] := array(
    select a.ended_at from sluice.attempts a
     where a.job_id = p_job
       and a.ended_at >= (select coalesce(j.retried_at, '-infinity') from sluice.jobs j where j.id = p_job)
       and a.number > (select coalesce(max(x.number), 0) from sluice.attempts x
                        where x.job_id = p_job and (x.status is distinct from 429 or x.pack_id is not null))
     order by a.number);
begin
  if cardinality(v_ends) < fn.many_throttles() or not fn.may_have_sent_key(p_job, v_ends[1]) then return null; end if;
  return (
    select v_ends[1]
      from ((select * from sluice.done_jobs x where x.job_id > p_job order by x.job_id limit k_neighbours)
            union all
            (select * from sluice.done_jobs x where x.job_id < p_job order by x.job_id desc limit k_neighbours)) d
     where d.state = 'succeeded' and d.ended_at > v_ends[1]
       and (select j.lane_id from sluice.jobs j where j.id = d.job_id) = v_lane
       and (select a.started_at from sluice.attempts a where a.job_id = d.job_id and a.number = d.calls)
           between v_ends[1] and v_ends[cardinality(v_ends) - k_last_few]
     limit 1);
end $$;

-- The unfinished jobs of a batch that are throttled alone, among the p_max with the most throttles.
create function fn.throttled_alone(p_batch uuid, p_max int) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
begin
  return array(
    select most.job_id
      from (select c.job_id from fn.called_jobs_near(p_batch) c
             where c.throttles >= fn.many_throttles() and fn.is_in_batch(c.job_id, p_batch)
             order by c.throttles desc limit p_max) most
     where fn.throttled_alone_since(most.job_id) is not null);
end $$;

-- A sample of the unfinished jobs that have made a call, and whose ids allow that they are in this batch.
create function fn.called_jobs_near(p_batch uuid) returns table (job_id uuid, calls int, throttles int)
language plpgsql stable set sluice.plan = 'lookups no_bitmaps' as $$
#variable_conflict use_column
declare
  k_max_called constant int := 5000;
  ends record := fn.ends_of_batch(p_batch);
begin
  if (select b.duplicate > 0 from sluice.batches b where b.id = p_batch) then
    ends.first_id := '00000000-0000-0000-0000-000000000000';
    ends.last_id := 'ffffffff-ffff-ffff-ffff-ffffffffffff';
  end if;
  return query
    select s.job_id, s.calls, s.throttles from fn.called_jobs() s
     where s.job_id between ends.first_id and ends.last_id
     limit k_max_called;
end $$;

-- The number of 429s in a row that is suspicious. A throttled job keeps its place in the lane, so an ordinary limit
-- rarely refuses it ten times while other jobs succeed.
create function fn.many_throttles() returns int language sql immutable as $$
  select 10
$$;
