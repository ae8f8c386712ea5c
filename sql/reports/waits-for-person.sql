-- Decides whether a batch is *stuck*: none of its waiting jobs goes on until a person acts. Suppose that 40 jobs are
-- left. 30 are in a paused queue, and 10 belong to an account whose key gets a 401, so that Sluice has stopped their
-- lane. The batch is stuck. If one more job only waited for a rate limit, it would not be. A job is also stuck behind
-- an earlier job that is held.
--
-- Clients stop waiting for a stuck batch (src/features/batches/count-batch-jobs.ts), so "stuck" must hold for every
-- job. The entry is fn.is_batch_stuck. It collects the waiting jobs, and fn.are_stuck judges them.

-- p_waiting: how many jobs of the batch the caller has counted as scheduled or ready. If this function finds another
-- number, a job has moved, so the batch is not stuck. An item that repeats a known idempotency key (a duplicate) counts
-- with the job of that key.
create function fn.is_batch_stuck(p_batch uuid, p_waiting int, p_now timestamptz) returns boolean
language plpgsql stable
set sluice.plan = 'lookups generic' as $$
declare
  batch sluice.batches := (select b from sluice.batches b where b.id = p_batch);
  v_jobs uuid[];
  v_waiting int;
begin
  -- Every upstream of the batch is paused.
  if (select bool_and((select fn.is_paused(u.definition) from sluice.upstreams u
                        where u.name = x.name collate "C") is true)
        from unnest(batch.upstreams) x (name)) then
    return true;
  end if;
  -- One sampled job that can move saves the read of the whole batch.
  if not fn.are_stuck(fn.unfinished_sample(p_batch), p_now) then return false; end if;
  -- Find all waiting jobs. One scan of the batch's range of ids is faster if few jobs of other batches lie in that
  -- range (fn.is_dense). But it would miss the jobs of duplicates, so otherwise each job is read by its id.
  if batch.duplicate = 0 and fn.is_dense(p_batch) then
    select * into v_jobs, v_waiting from fn.waiting_examples(p_batch);
  else
    v_jobs := array(select distinct unnest(fn.search_waiting_jobs(p_batch, batch.total)));
    v_waiting := cardinality(v_jobs);
  end if;
  return v_waiting = p_waiting and fn.are_stuck(v_jobs, p_now);
end $$;

-- The jobs in a sample of a batch that are neither ended nor held. Empty for a batch that is as fast to read whole.
create function fn.unfinished_sample(p_batch uuid, p_size int default 20) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups generic' as $$
begin
  if (select b.total from sluice.batches b where b.id = p_batch) <= p_size then return '{}'; end if;
  return array(select s.id from unnest(fn.sample_jobs(p_batch, p_size)) s (id)
                where (select true from sluice.done_jobs d where d.job_id = s.id) is null
                  and (select p.state from sluice.parked_jobs p where p.job_id = s.id) is distinct from 'held');
end $$;

-- Counts the jobs of a batch that are neither ended nor held, in one pass. Jobs with the same lane and ordering key
-- wait for the same things, so the oldest and the newest of them stand for all (`examples`). In a stopped lane, their
-- headers must be the same too, because these may have other credentials.
-- p_with_blockers is only for refused-questions.sql, which needs more examples. Failing jobs then get their own, and
-- each job is one whose next request only asks the API about an earlier call (`asks_first`).
create function fn.waiting_examples(
  p_batch uuid, p_with_blockers boolean default false, out examples uuid[], out jobs int
) language plpgsql stable
set sluice.plan = 'merges' as $$
declare
  ends record := fn.ends_of_batch(p_batch);
begin
  with alike as (
    select array_agg(j.id order by j.seq) as ids
      from sluice.jobs j
      left join (select r.job_id from fn.failing_rows() r
                  where p_with_blockers and r.job_id between ends.first_id and ends.last_id) f on f.job_id = j.id
     where j.batch_id = p_batch and j.id between ends.first_id and ends.last_id
       and not exists (select from sluice.done_jobs d
                        where d.job_id = j.id and d.job_id between ends.first_id and ends.last_id)
       and not exists (select from sluice.parked_jobs p
                        where p.job_id = j.id and p.state = 'held' and p.job_id between ends.first_id and ends.last_id)
     group by j.lane_id, j.ordering_key, f.job_id is null, case when p_with_blockers and j.asks_first then j.id end,
              case when j.headers is not null and j.lane_id in (select s.lane_id from sluice.stops s)
                   then j.headers end)
  select array(select a.ids[1] from alike a union select a.ids[cardinality(a.ids)] from alike a),
         (select coalesce(sum(cardinality(a.ids)), 0) from alike a)
    into examples, jobs;
end $$;

-- Whether all these waiting jobs are stuck: paused, in a stopped lane, or behind a held or stuck job that must go
-- first. Jobs with the same lane and headers are judged together.
-- p_blockers: more jobs that block the jobs behind them, as a held job does (refused-questions.sql).
create function fn.are_stuck(p_jobs uuid[], p_now timestamptz, p_blockers uuid[] default '{}') returns boolean
language plpgsql stable
set sluice.plan = 'lookups generic' as $$
declare
  alike record;
  v_paused_group int;
begin
  -- A database that was restored from a backup starts no call until an operator resumes it.
  if fn.is_restored() then return true; end if;
  for alike in
    with of_lane as materialized (
      select j.lane_id, j.headers, array_agg(j.id order by j.seq) as ids,
             bool_and(j.ordering_key is not null) as all_have_keys
        from (select x.id, x.lane_id, x.seq, x.ordering_key,
                     -- Headers matter only under a stop, which a job with other credentials may pass.
                     case when x.headers is not null and (select true from sluice.stops s where s.lane_id = x.lane_id)
                          then x.headers end as headers
                from sluice.jobs x where x.id = any (p_jobs)) j
       group by j.lane_id, j.headers)
    select o.*, l.group_id from of_lane o cross join lateral fn.lanes_by_id(array[o.lane_id]) l order by l.group_id
  loop
    -- Each `continue` means that these jobs are stuck. The rows are ordered by group, so each pause is looked up only
    -- once.
    continue when alike.group_id = v_paused_group;
    if fn.is_group_paused(alike.group_id, p_now) then
      v_paused_group := alike.group_id;
      continue;
    end if;
    -- The oldest and the newest job stand for those between. If the oldest is behind a held job, all are. A stop lets
    -- only jobs through that were submitted after it (fn.passes_stop), so if the newest cannot pass, none can.
    continue when fn.is_stuck_in_lane(alike.ids[1], p_now, p_blockers)
              and (cardinality(alike.ids) = 1
                   or fn.is_stuck_in_lane(alike.ids[cardinality(alike.ids)], p_now, p_blockers));
    -- The lane lets a job move. So the jobs can all be stuck only if each must wait for an earlier job: by its ordering
    -- key, or in a FIFO queue.
    if not alike.all_have_keys and not (select g.fifo from sluice.lane_groups g where g.id = alike.group_id) then
      return false;
    end if;
    if not fn.are_stuck_behind_heads(alike.ids, p_now, p_blockers) then return false; end if;
  end loop;
  return true;
end $$;

-- Whether the head of each job's ordering key is held or stuck. A job without a key is its own head.
create function fn.are_stuck_behind_heads(p_jobs uuid[], p_now timestamptz, p_blockers uuid[]) returns boolean
language plpgsql stable as $$
begin
  -- The `case` says whether a head can move. An ended head counts as moving, because the next job will take over.
  return not exists (
    select from (select distinct o.order_id, case when o.order_id is null then u.id end as job_id
                   from unnest(p_jobs) u (id) left join lateral fn.ordered_job(u.id) o on true) x
     cross join lateral (select coalesce(x.job_id, (select fn.next_head(k) from sluice.ordering_keys k
                                                     where k.id = x.order_id)) as id offset 0) head
     where case when (select p.state from sluice.parked_jobs p where p.job_id = head.id) = 'held' then false
                when head.id = any (p_blockers) then false
                when (select true from sluice.running_jobs r where r.job_id = head.id) then true
                when (select true from sluice.done_jobs d where d.job_id = head.id) then true
                else not fn.is_stuck_in_lane(head.id, p_now, p_blockers) end);
end $$;

-- Whether a pause applies to all accounts of a group.
create function fn.is_group_paused(p_group int, p_now timestamptz) returns boolean language plpgsql stable as $$
declare
  whole fn.lane_ref;
begin
  select g.queue, g.upstream, g.shared_limits || g.process_limits into whole.queue, whole.upstream, whole.limits
    from sluice.lane_groups g where g.id = p_group;
  return fn.has_pause(array[whole], p_now);
end $$;

-- Whether a waiting job is in a stopped or paused lane, or behind a held job of its FIFO lane.
create function fn.is_stuck_in_lane(p_job uuid, p_now timestamptz, p_blockers uuid[]) returns boolean
language plpgsql stable as $$
declare
  job record;
  lane fn.lane_ref[];
begin
  select j.lane_id, j.seq, g.fifo into job
    from sluice.jobs j cross join lateral fn.lanes_by_id(array[j.lane_id]) l
    join sluice.lane_groups g on g.id = any (array[l.group_id])
   where j.id = p_job;
  if not found then return false; end if;
  if job.fifo and exists (select from sluice.parked_jobs p
                           where p.lane_id = job.lane_id and p.seq < job.seq and p.state = 'held') then
    return true;
  end if;
  if job.fifo and p_blockers <> '{}' and exists (
    select from fn.front_of_lane(job.lane_id) f where f.seq < job.seq and f.job_id = any (p_blockers)) then
    return true;
  end if;
  lane := fn.lane_refs(array[job.lane_id], array[p_job]);
  if exists (select from fn.find_in_lanes(lane, p_now) f where f."is" = 'stop') then return true; end if;
  return fn.has_pause(lane, p_now);
end $$;

create function fn.has_pause(p_lanes fn.lane_ref[], p_now timestamptz) returns boolean language plpgsql stable as $$
begin
  if exists (select from fn.find_pauses(p_lanes)) then return true; end if;
  return exists (select from fn.find_in_windows(p_lanes, p_now) f where f."is" = 'paused');
end $$;
