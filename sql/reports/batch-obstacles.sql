-- Finds why a batch waits, for its poll and for the list of batches. The result is a list of obstacles, such as "the
-- queue is paused" or "the rate limit is used up until 12:00", which fn.obstacles finds for each lane.
-- A batch for 50,000 customers has 50,000 lanes, too many to examine at each poll. So this takes 200 of its jobs, and
-- examines only their lanes. That sample could miss the one customer whose lane is stopped because the API answers 401.
-- A stop needs a person and must not be missed, so the stopped lanes of a large batch are added to the sample.

-- The entry of this file. p_is_brief: the caller lists many batches, so take 20 jobs, and never read the whole batch.
-- known: the obstacles that earlier calls have found, by set of lanes, so that a list examines the same lanes once.
-- sampled: how the sampled jobs wait, such as `due` or `scheduled` (`state` of fn.lanes_of_jobs).
-- can_move: a sampled job can go on without a person, so the caller can skip the expensive fn.is_batch_stuck.
-- watched_lanes: the lanes in which a change must invalidate the cached status of the batch (fn.stamp).
create function fn.batch_obstacles(
  p_batch uuid, p_is_brief boolean, p_now timestamptz, inout known jsonb default '{}',
  out obstacles jsonb, out sampled text, out can_move boolean, out watched_lanes bigint[]
) language plpgsql stable set sluice.plan = 'lookups generic' as $$
declare
  batch sluice.batches := (select b from sluice.batches b where b.id = p_batch);
  sample_size int := case when p_is_brief then 20 else fn.poll_sample_size() end;
  jobs uuid[] := fn.sample_jobs(p_batch, sample_size);
  sample record := fn.lanes_of_jobs(jobs);
  of_jobs jsonb := '[]';
  key text;
  stopped record;
  missed fn.lane_ref[];
begin
  -- The lanes of running jobs are watched too, because such a job may wait again at the next poll.
  watched_lanes := sample.all_lanes;
  -- If no sampled job waits, search the whole batch, because its last few jobs are often stuck.
  if sample.state is null and not p_is_brief then
    jobs := fn.search_waiting_jobs(p_batch, sample_size);
    sample := fn.lanes_of_jobs(jobs);
    watched_lanes := watched_lanes || sample.all_lanes;
  end if;
  sampled := sample.state;
  -- Add the obstacles of single jobs: an earlier job with the same ordering key, or calls that keep failing.
  if sample.has_keys then
    of_jobs := fn.order_obstacles(p_batch, jobs, p_now);
    watched_lanes := fn.with_other_queues(watched_lanes);
  end if;
  of_jobs := of_jobs || fn.failing_among(jobs, p_now);
  -- Add the obstacles of the lanes, unless `known` has them from another batch. Two batches in one lane can differ: a
  -- stop may not apply to one batch's job, or its job may be delayed by an unreadable definition. So the key has these
  -- two facts too, for the first sampled job of each lane. While the lane's retries are in debt, it has that job's id.
  key := array(
    select (l.id, (select fn.passes_stop(s, l.job_id) from sluice.stops s where s.lane_id = l.id),
            (select true from sluice.parked_jobs p where p.job_id = l.job_id and p.reason = 'unreadable_definition'),
            (select l.job_id from sluice.retry_debts d where d.lane_id = l.id and fn.is_in_debt(d, p_now)))
      from unnest(sample.lanes) l order by l.id)::text;
  if not known ? key then
    known := known || jsonb_build_object(key, fn.obstacles(sample.lanes, batch.tenant, p_now));
  end if;
  obstacles := (known -> key) || of_jobs;
  can_move := sample.has_free_job
              and not obstacles @? '$[*] ? (@.is == "restored" || @.is == "paused" || @.is == "stop")';
  obstacles := fn.mark_behind_held(obstacles, p_batch, sample.lanes);
  if batch.total <= sample_size then return; end if;

  -- The batch is larger than the sample, so add the stopped lanes that the sample has missed.
  stopped := fn.stopped_lanes_of_batch(p_batch, p_is_brief, p_has_stop => obstacles @> '[{"is": "stop"}]');
  missed := array(
    select m from unnest(stopped.lanes) m where not exists (select from unnest(sample.lanes) l where l.id = m.id));
  if missed <> '{}' then
    obstacles := fn.obstacles(sample.lanes || missed, batch.tenant, p_now) || of_jobs;
    obstacles := fn.mark_behind_held(obstacles, p_batch, sample.lanes);
  end if;
  obstacles := fn.mark_sampled(obstacles, stopped.has_all);
end $$;

create function fn.poll_sample_size() returns int language sql immutable as $$ select 200 $$;

-- These lanes, and the lanes of the same accounts in other queues. An earlier job of an ordering key may wait there.
create function fn.with_other_queues(p_lanes bigint[]) returns bigint[] language plpgsql stable as $$
begin
  return array(
    select distinct other.id from fn.lanes_by_id(p_lanes) l
      join sluice.lane_groups g on g.upstream = (select x.upstream from sluice.lane_groups x where x.id = l.group_id)
     cross join lateral (select x.id from sluice.lanes x
                          where x.group_id = g.id and x.partition_key = l.partition_key and x.tenant = l.tenant
                         offset 0) other);
end $$;

-- The stopped lanes in which jobs of a batch wait. `has_all`: it has read all stops of the service.
-- With over 200 stops, that is expensive. It then returns nothing if the caller has already found a stop (p_has_stop),
-- and for a list (p_is_brief) it only looks at the lanes of 200 sampled jobs.
create function fn.stopped_lanes_of_batch(
  p_batch uuid, p_is_brief boolean, p_has_stop boolean, out lanes fn.lane_ref[], out has_all boolean
) language plpgsql stable as $$
declare
  k_many constant int := 200;
  k_max_lanes constant int := 1000;
  has_many_stops boolean := exists (select from sluice.stops offset k_many);
begin
  has_all := false;
  if has_many_stops and p_has_stop then return; end if;
  if has_many_stops and p_is_brief then
    lanes := (fn.lanes_of_jobs(array(
      select i.id from unnest(fn.sample_jobs(p_batch, k_many)) i (id)
       where exists (select from sluice.stops s
                      where s.lane_id = (select j.lane_id from sluice.jobs j where j.id = i.id))))).lanes;
    return;
  end if;
  has_all := true;
  lanes := fn.lane_refs(array(
    select s.lane_id from fn.batch_stops(p_batch) s group by s.lane_id order by max(s.at) desc limit k_max_lanes));
end $$;

-- Marks the obstacle of a FIFO queue if jobs of the batch wait there behind a held job of another batch.
create function fn.mark_behind_held(p_obstacles jsonb, p_batch uuid, p_lanes fn.lane_ref[]) returns jsonb
language plpgsql stable as $$
begin
  if not p_obstacles @> '[{"is": "order"}]' then return p_obstacles; end if;
  return to_jsonb(array(
    select case when o ->> 'is' <> 'order' or o ? 'head' then o else o || jsonb_build_object('is_behind_held', exists (
             select from unnest(p_lanes) l
              cross join lateral (select p.job_id from sluice.parked_jobs p
                                   where p.lane_id = l.id and p.state = 'held'
                                     and p.seq < (select j.seq from sluice.jobs j where j.id = l.job_id)
                                   order by p.seq limit 1) held
              where l.queue = o ->> 'name' and not fn.is_in_batch(held.job_id, p_batch))) end
      from jsonb_array_elements(p_obstacles) o));
end $$;

-- An obstacle from a sample may concern more accounts than it lists.
create function fn.mark_sampled(p_obstacles jsonb, p_has_all_stops boolean) returns jsonb
language plpgsql stable as $$
begin
  return to_jsonb(array(
    select case when p_has_all_stops and o ->> 'is' = 'stop' then o else o || '{"has_more": true}' end
      from jsonb_array_elements(p_obstacles) o));
end $$;

-- The lanes in which these jobs wait.
-- state: `due` if one job is due, else `following` if one polls for work that the API has accepted, else `scheduled`.
-- That order is alphabetical, so `min` finds it. null: no job waits.
-- has_free_job: one of them waits behind no other job, neither of its ordering key nor of a FIFO lane.
-- all_lanes: the lanes of all these jobs, waiting or not. has_keys: one of all these jobs has an ordering key.
create function fn.lanes_of_jobs(
  p_jobs uuid[],
  out lanes fn.lane_ref[], out state text, out has_free_job boolean, out all_lanes bigint[], out has_keys boolean
) language plpgsql stable as $$
begin
  select fn.lane_refs(array_agg(x.lane_id) filter (where x.state is not null),
                      array_agg(x.job_id) filter (where x.state is not null)),
         min(x.state),
         bool_or(x.is_free and not (select g.fifo from sluice.lane_groups g
                                     where g.id = (select l.group_id from sluice.lanes l where l.id = x.lane_id))),
         array_agg(x.lane_id), bool_or(x.has_keys)
    into lanes, state, has_free_job, all_lanes, has_keys
    from (select j.lane_id, (array_agg(j.id order by j.seq) filter (where s.state is not null))[1] as job_id,
                 min(s.state) as state, bool_or(j.ordering_key is not null) as has_keys,
                 bool_or(s.is_in_lane or s.state is not null and j.ordering_key is null) as is_free
            from unnest(p_jobs) i (id)
           cross join lateral (select * from sluice.jobs y where y.id = i.id offset 0) j
            left join lateral fn.waiting_state(j.id, j.lane_id, j.rank, j.seq) s on true
           group by j.lane_id) x;
end $$;

-- How one job waits, with the states of fn.lanes_of_jobs. No row: it does not wait. `is_in_lane`: it is in
-- `ready_jobs`, where a worker can claim it. In `parked_jobs`, `ready` means due, but behind an earlier job of its
-- ordering key.
create function fn.waiting_state(p_job uuid, p_lane bigint, p_rank int, p_seq bigint)
returns table (state text, is_in_lane boolean) language sql stable as $$
  select 'due', true from sluice.ready_jobs r
   where r.lane_id = p_lane and r.rank = p_rank and r.seq = p_seq and r.job_id = p_job
  union all
  select case when p.state = 'ready' then 'due' when p.reason = 'following' then p.reason else p.state end, false
    from sluice.parked_jobs p
   where p.job_id = p_job and p.state <> 'held'
  union all
  -- A running job counts as waiting if its lane's jobs are leased again and again, but never sent (standstills.sql).
  select 'due', false from sluice.missed_permits m
   where m.lane_id = p_lane and fn.is_lasting(m) and (select true from sluice.running_jobs r where r.job_id = p_job)
   limit 1
$$;

-- Up to p_max due or scheduled jobs of a batch. An item that repeats an earlier one (`duplicate`) counts with the
-- earlier item's job. This may read the whole batch, like fn.count_batch_jobs.
create function fn.search_waiting_jobs(p_batch uuid, p_max int) returns uuid[] language plpgsql stable as $$
declare
  k_large constant int := 20000;
  batch sluice.batches := (select b from sluice.batches b where b.id = p_batch);
begin
  return array(
    select x.id
      from (select j.id from sluice.jobs j where batch.accepted < k_large and j.batch_id = p_batch
            union all
            select fn.unended_by_merge(p_batch) where batch.accepted >= k_large
            union all
            select i.job_id from sluice.stored_items i
             where batch.duplicate > 0 and i.batch_id = p_batch and i.verdict = 'duplicate') x (id)
     -- A job waits if it still exists and is not ended, held or running.
     where case when (select true from sluice.done_jobs d where d.job_id = x.id) then false
                else coalesce((select p.state <> 'held' from sluice.parked_jobs p where p.job_id = x.id),
                              (select false from sluice.running_jobs r where r.job_id = x.id),
                              (select true from sluice.jobs j where j.id = x.id)) end
     limit p_max);
end $$;

-- The jobs of a large batch that have not ended and are not held, in one pass (see fn.count_by_merge).
create function fn.unended_by_merge(p_batch uuid) returns setof uuid language plpgsql stable
set sluice.plan = 'merges' as $$
declare
  ends record := fn.ends_of_batch(p_batch);
begin
  return query
    select j.id from sluice.jobs j
     -- -1: the job's item has a row in `stored_items`, as in a stream.
     where j.batch_id = p_batch and j.item_index = -1
       and not exists (select from sluice.done_jobs d
                        where d.job_id = j.id and d.job_id between ends.first_id and ends.last_id)
       and not exists (select from sluice.parked_jobs p
                        where p.job_id = j.id and p.state = 'held' and p.job_id between ends.first_id and ends.last_id);
end $$;
