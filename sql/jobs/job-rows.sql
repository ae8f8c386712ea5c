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
    select 'running' into state from sluice.running_jobs r where r.job_id = p_job;
    if found then return; end if;
  end loop;
  raise exception 'the job % moved whenever it was looked for', p_job using errcode = 'serialization_failure';
end $$;

create function fn.is_held(p_job uuid) returns boolean language plpgsql stable as $$
begin
  return (select p.state from sluice.parked_jobs p where p.job_id = p_job) is not distinct from 'held';
end $$;

-- Whether a job has ended, is dismissed or is deleted.
create function fn.blocks_nothing(p_job uuid) returns boolean language plpgsql stable strict as $$
begin
  return exists (select from sluice.done_jobs d where d.job_id = p_job)
      or exists (select from sluice.parked_jobs p where p.job_id = p_job and p.dismissed_at is not null)
      or not exists (select from sluice.jobs j where j.id = p_job);
end $$;

-- The jobs that are held or ended without success, and are not dismissed.
create function fn.failures() returns setof fn.failure language sql stable as $$
  select d.job_id, d.state, d.reason, d.status, d.cause, d.ended_at from sluice.done_jobs d
   where d.state <> 'succeeded' and d.dismissed_at is null
  union all
  select p.job_id, p.state, p.reason, null::smallint, p.cause, p.parked_at from sluice.parked_jobs p
   where p.state = 'held' and p.dismissed_at is null
$$;

-- As `isCallback` in src/engine/model/jobs/callback.ts.
create function fn.is_callback(p_key_source text, p_key text) returns boolean language sql immutable as $$
  select p_key_source = 'derived' and p_key like 'sluice-callback-%'
$$;

-- Bounds on the `id` and `seq` of the jobs that a batch created, so that readers can scan a range of an index.
create function fn.ends_of_batch(p_batch uuid, out first_id uuid, out last_id uuid, out first_seq bigint, out last_seq bigint)
language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
begin
  -- Reads the first and last accepted job: by id if `item_index` is -1, as in a stream, and otherwise by that index.
  select (array_agg(x.id order by x.id))[1], (array_agg(x.id order by x.id desc))[1],
         -- A job that supersedes another inherits its seq, so the ends alone do not bound the jobs between them.
         least(min(x.seq), (select b.inherited_seq from sluice.batches b where b.id = p_batch)),
         case when bool_or(x.supersede) and count(distinct x.id) > 1 then pg_sequence_last_value('sluice.job_seq') else max(x.seq) end
    into first_id, last_id, first_seq, last_seq from (
    (select j.id, j.seq, j.supersede from sluice.jobs j where j.batch_id = p_batch and j.item_index = -1 order by j.id limit 1) union all
    (select j.id, j.seq, j.supersede from sluice.jobs j where j.batch_id = p_batch and j.item_index = -1 order by j.id desc limit 1) union all
    (select j.id, j.seq, j.supersede from sluice.jobs j where j.batch_id = p_batch and j.item_index >= 0 order by j.item_index limit 1) union all
    (select j.id, j.seq, j.supersede from sluice.jobs j where j.batch_id = p_batch and j.item_index >= 0 order by j.item_index desc limit 1)) x;
end $$;

-- Which of these jobs have had their data erased, also if only a receipt is left; null: none.
create function fn.erased_among(p_jobs uuid[]) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return (select array_agg(e.id) from (
    select j.id from sluice.jobs j where j.id = any (p_jobs) and j.erased_at is not null
    union
    select r.job_id from sluice.receipts r where r.job_id = any (p_jobs) and r.erased_at is not null) e);
end $$;
