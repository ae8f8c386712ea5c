-- Stopped lanes. After a 401, or another response that means `stop` by a rule of the upstream, probably no call of the lane
-- can succeed. The lane closes, and one other job tries. If it gets such a response too, the lane stays closed until a
-- person resumes it. Otherwise, the lane opens, and only the first job fails.

create function fn.stop_lane(e fn.ended, o fn.outcome) returns void language plpgsql as $$
declare
  s sluice.stops;
begin
  select * into s from sluice.stops x where x.lane_id = e.lane_id for update;
  if not found then
    insert into sluice.stops (lane_id, state, job_id, status, message, at)
    values (e.lane_id, 'asking', e.job_id, o.status, o.message, fn.at_us(fn.clock_us()))
    on conflict do nothing;
  elsif s.state = 'asking' and s.job_id <> e.job_id then
    update sluice.stops x set state = 'stopped' where x.lane_id = e.lane_id;
    perform fn.close_lane(e.lane_id, 'infinity', 'stopped', o.upstream);
  end if;
end $$;

-- Closes a stopped lane in which only the job that stopped it is left, until another job comes. Returns whether it did.
create function fn.wait_for_other_job(p_lane bigint, p_upstream text) returns boolean language plpgsql as $$
declare
  v_job uuid := (select s.job_id from sluice.stops s where s.lane_id = p_lane);
begin
  if v_job is null then return false; end if;
  -- As in fn.close_empty_lanes: no transaction may be adding a job, and the search must follow the lock.
  perform from sluice.lanes l where l.id = p_lane for update skip locked;
  if not found or exists (select from sluice.ready_jobs r where r.lane_id = p_lane and r.job_id <> v_job) then return false; end if;
  perform fn.close_lane(p_lane, 'infinity', 'stopped', p_upstream);
  return true;
end $$;

-- Another job of a stopped lane got a different response, so only the first job fails.
create function fn.end_stop(e fn.ended) returns void language plpgsql as $$
declare
  s sluice.stops;
  failed uuid[];
begin
  delete from sluice.stops x where x.lane_id = e.lane_id and x.state = 'asking' and x.job_id <> e.job_id and x.at <= e.admitted_at
  returning * into s;
  if not found then return; end if;
  failed := fn.end_jobs(fn.take_ready(array[s.job_id]), 'failed', 'rejected_by_upstream', fn.at_us(fn.clock_us()));
  update sluice.done_jobs d set status = s.status, message = s.message, evidence = 'response' where d.job_id = any (failed);
  perform fn.open_lanes(array[e.lane_id], array['stopped']);
end $$;

-- The state that the API reports. If no other job can try, the lane waits for a person, and so counts as stopped.
create function fn.reported_stop_state(s sluice.stops) returns text language plpgsql stable as $$
begin
  if s.state = 'asking'
     and array(select r.job_id from sluice.ready_jobs r where r.lane_id = s.lane_id order by r.rank, r.seq limit 2) = array[s.job_id]
     and not exists (select 1 from sluice.running_jobs r where r.lane_id = s.lane_id) then
    return 'stopped';
  end if;
  return s.state;
end $$;
