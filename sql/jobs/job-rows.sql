-- Small reads and locks of jobs that many folders share. A job has a row in `jobs`, and one in the table of its state:
-- `ready_jobs`, `parked_jobs` (scheduled, held for a person, or behind another job), `running_jobs` or `done_jobs`.

-- Locks the row of a job's state, and returns that state; null: the job is deleted. A running job is not locked. A job
-- can move to another table between two reads, so this tries several times.
create function fn.lock_job(p_job uuid, out state text, out replaced_by uuid) language plpgsql as $$
declare
  -- A job changes its state a few times a second at most, and each attempt waits for the transaction that changes it.
  k_max_tries constant int := 20;
  j record;
begin
  for i in 1 .. k_max_tries loop
    select d.state, d.replaced_by into state, replaced_by from sluice.done_jobs d where d.job_id = p_job for update;
    if found then return; end if;
    select p.state into state from sluice.parked_jobs p where p.job_id = p_job for update;
    if found then return; end if;
    select x.lane_id, x.rank, x.seq into j from sluice.jobs x where x.id = p_job;
    if not found then return; end if;
    select 'ready' into state from sluice.ready_jobs r
     where r.lane_id = j.lane_id and r.rank = j.rank and r.seq = j.seq and r.job_id = p_job for update;
    if found then return; end if;
    -- The follower of a FIFO run still waits.
    select 'ready' into state from sluice.running_jobs r where r.job_id = p_job and r.run_stamp is not null for update;
    if found then return; end if;
    select 'running' into state from sluice.running_jobs r where r.job_id = p_job and r.run_stamp is null;
    if found then return; end if;
  end loop;
  raise exception 'the job % moved whenever it was looked for', p_job using errcode = 'serialization_failure';
end $$;

create function fn.is_held(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return (select p.state from sluice.parked_jobs p where p.job_id = p_job) is not distinct from 'held';
end $$;

-- Whether a job has ended or is deleted, or a person has dismissed it while it was held.
create function fn.blocks_nothing(p_job uuid) returns boolean language plpgsql stable strict as $$
begin
  return exists (select from sluice.done_jobs d where d.job_id = p_job)
      or exists (select from sluice.parked_jobs p where p.job_id = p_job and p.dismissed_at is not null)
      or not exists (select from sluice.jobs j where j.id = p_job);
end $$;

-- The jobs that are held or ended without success, and are not dismissed.
create function fn.failures() returns setof fn.failure language sql stable as $$
  select d.job_id, d.state, d.reason, d.status, d.cause, d.ended_at, d.outcome_unknown, d.first_sent_at,
         d.calls > 0 and not fn.is_plain_refusal(d)
    from sluice.done_jobs d
   where d.state <> 'succeeded' and d.dismissed_at is null
  union all
  select p.job_id, p.state, p.reason, null::smallint, p.cause, p.parked_at, p.outcome_unknown, p.first_sent_at,
         p.calls > 0
    from sluice.parked_jobs p
   where p.state = 'held' and p.dismissed_at is null
$$;

-- Whether a job's only call got a 4xx that ended it. Then the call had no effect, and readers can skip `attempts`.
-- The index done_jobs_unclear repeats this expression.
create function fn.is_plain_refusal(d sluice.done_jobs) returns boolean language sql immutable as $$
  select (d.reason = 'rejected_by_upstream' and d.evidence = 'response' and d.calls = 1 and d.status / 100 = 4
          and not d.outcome_unknown and d.ended_again_at is null) is true
$$;

-- Whether a job delivers one of Sluice's own callbacks, as `isCallback` in src/engine/model/jobs/callback.ts decides.
create function fn.is_callback(p_key_source text, p_key text) returns boolean language sql immutable as $$
  select p_key_source = 'derived' and p_key like 'sluice-callback-%'
$$;

-- Bounds on the `id` and `seq` of the jobs that a batch created, so that readers can scan a range of an index.
create function fn.ends_of_batch(p_batch uuid, out first_id uuid, out last_id uuid, out first_seq bigint, out last_seq bigint)
language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
begin
  -- Reads the first and last job by `item_index`. The jobs of a streamed batch have the index -1, so they are read by
  -- id.
  select (array_agg(x.id order by x.id))[1], (array_agg(x.id order by x.id desc))[1],
         -- A job with `supersede` takes the place of an older job, and so its lower `seq`. The first and the last job
         -- then do not bound the others, so both bounds are widened.
         least(min(x.seq), (select b.inherited_seq from sluice.batches b where b.id = p_batch)),
         case when bool_or(x.supersede) and count(distinct x.id) > 1 then pg_sequence_last_value('sluice.job_seq') else max(x.seq) end
    into first_id, last_id, first_seq, last_seq from (
    -- This tests `< 0`, because with `= -1` the primary key would give the same order. The planner prefers that index
    -- if its statistics know only one batch.
    (select j.id, j.seq, j.supersede from sluice.jobs j
      where j.batch_id = p_batch and j.item_index < 0 order by j.item_index, j.id limit 1) union all
    (select j.id, j.seq, j.supersede from sluice.jobs j
      where j.batch_id = p_batch and j.item_index < 0 order by j.item_index desc, j.id desc limit 1) union all
    (select j.id, j.seq, j.supersede from sluice.jobs j where j.batch_id = p_batch and j.item_index >= 0 order by j.item_index limit 1) union all
    (select j.id, j.seq, j.supersede from sluice.jobs j where j.batch_id = p_batch and j.item_index >= 0 order by j.item_index desc limit 1)) x;
end $$;

-- Whether one pass between the ends of a batch costs less than a read of each job by key. A slow stream can have many
-- jobs of other batches between its own.
create function fn.is_dense(p_batch uuid) returns boolean language plpgsql stable as $$
declare
  k_small constant int := 500;
  k_large constant int := 20000;
  k_max_spread constant int := 10;
  v_jobs int := (select b.accepted from sluice.batches b where b.id = p_batch);
begin
  if v_jobs < k_small then return false; end if;
  if v_jobs >= k_large then return true; end if;
  return (select e.last_seq - e.first_seq < v_jobs * k_max_spread from fn.ends_of_batch(p_batch) e) is true;
end $$;

-- The jobs that a batch created, for a merge by id. The index jobs_batch has the jobs of a stream in that order.
create function fn.jobs_between(p_batch uuid, p_first uuid, p_last uuid) returns table (id uuid)
language sql stable as $$
  (select j.id from sluice.jobs j
    where j.batch_id = p_batch and j.item_index = -1 and j.id between p_first and p_last order by j.id)
  union all
  (select x.id from (select j.id from sluice.jobs j where j.batch_id = p_batch and j.item_index >= 0 offset 0) x
    order by x.id)
  order by id
$$;

-- Which of these jobs have had their data erased; null: none. A deleted job is found by the record of its result that
-- stays in `receipts`.
create function fn.erased_among(p_jobs uuid[]) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return (select array_agg(e.id) from (
    select j.id from sluice.jobs j where j.id = any (p_jobs) and j.erased_at is not null
    union
    select r.job_id from sluice.receipts r where r.job_id = any (p_jobs) and r.erased_at is not null) e);
end $$;

-- Whether an ended job is *closed*: it was dismissed or replaced, or a receipt has ended it before any call. A job that
-- is `superseded` has only given way to a newer value for its record, which is no replacement. This is the condition of
-- the index done_jobs_closed. The cast keeps the planner from using the columns' statistics.
create function fn.is_closed(d sluice.done_jobs) returns boolean language sql immutable as $$
  select (d.dismissed_at is not null and d.reason is distinct from 'superseded'
          or d.evidence = 'receipt' and d.calls = 0)::int = 1
$$;
