-- Finds out whether jobs of a batch wait because the API refuses all their calls. The batch's status, its callbacks and
-- its resume use the result.
--
-- Suppose that the key of the account `shop-7` has expired, and the API answers 401. Sluice then stops the lane of that
-- call. It records this as a row of `stops`. That row names no batch, so fn.batch_stops returns the rows in whose lanes
-- this batch has a waiting job.

-- The job of a duplicate counts too, so a stop can occur twice.
-- A stop does not count if the batch was submitted after it with other headers, such as a new key (fn.passes_stop). For
-- a large batch, this searches each stopped lane instead of reading all the batch's jobs.
create function fn.batch_stops(p_batch uuid) returns setof sluice.stops language plpgsql stable
set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  k_large constant int := 20000;
  b sluice.batches;
  ends record;
begin
  if not exists (select 1 from sluice.stops s where s.state <> 'resumed') then return; end if;
  select * into b from sluice.batches x where x.id = p_batch;
  select * into ends from fn.ends_of_batch(p_batch);
  return query
    select * from sluice.stops s
     where case when b.accepted >= k_large or s.lane_id in (select j.lane_id from sluice.jobs j where j.batch_id = p_batch)
                then fn.waits_in_lane(p_batch, s.lane_id, ends.first_seq, ends.last_seq) and not fn.passes_stop(s, ends.first_id) end;
  -- The stops of lanes in which the job of a duplicate item waits.
  if b.duplicate = 0 then return; end if;
  return query
    select * from sluice.stops s
     where s.lane_id in (
       select d.lane_id from (select j.id, j.lane_id, j.rank, j.seq from sluice.stored_items i
                                join sluice.jobs j on j.id = i.job_id join sluice.stops x on x.lane_id = j.lane_id
                               where i.batch_id = p_batch and i.verdict = 'duplicate' offset 0) d
        where exists (select 1 from sluice.ready_jobs r where r.lane_id = d.lane_id and r.rank = d.rank and r.seq = d.seq)
           or exists (select 1 from sluice.parked_jobs p where p.job_id = d.id and p.state <> 'held'));
end $$;

-- Whether a job that the batch created waits in a lane. p_first, p_last: the first and the last seq of these jobs.
create function fn.waits_in_lane(p_batch uuid, p_lane bigint, p_first bigint, p_last bigint) returns boolean
language plpgsql stable as $$
declare
  v_rank int := -2147483648;
begin
  -- The index has the rank (priority) before the seq, so each rank needs its own range, from the lowest on.
  loop
    select min(r.rank) into v_rank from sluice.ready_jobs r where r.lane_id = p_lane and r.rank > v_rank;
    exit when v_rank is null;
    if exists (select 1 from sluice.ready_jobs r
                where r.lane_id = p_lane and r.rank = v_rank and r.seq between p_first and p_last
                  and (select j.batch_id from sluice.jobs j where j.id = r.job_id) = p_batch) then return true; end if;
  end loop;
  return exists (select 1 from sluice.parked_jobs p
                  where p.lane_id = p_lane and p.seq between p_first and p_last and p.state <> 'held'
                    and (select j.batch_id from sluice.jobs j where j.id = p.job_id) = p_batch);
end $$;
