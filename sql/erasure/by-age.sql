-- Erases the requests and responses of jobs SLUICE_ERASE_AFTER_DAYS after their end
-- (src/features/retention/erase-by-age.ts). An index by the time of the end would slow down the end of every job. But
-- ids ascend with time, and no job ends before it is accepted. So one walk goes through the jobs by id.
--
-- Suppose that the setting is 7, and a job is accepted on day 0 and ends on day 2. On day 7, the walk puts the job into
-- `erasure_checks`. The check finds that it is too early, and leaves the job there. On day 9, the next check erases it.

-- Adds checks for up to p_max jobs after p_after that were accepted before p_before. Returns the last of these jobs;
-- null: there is none. p_after null: where the last round has stopped.
create function fn.add_erasure_checks(p_after uuid, p_before timestamptz, p_max int) returns uuid language plpgsql
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  -- A job gets its id from the clock of its process, some time before the commit. So a job with a lower id can still
  -- appear. The stored position of the walk therefore stays this far in the past.
  k_unsettled constant interval := '10 minutes';
  v_settled_ms bigint := greatest(0, fn.ms_of(least(p_before, fn.at_us(fn.clock_us()) - k_unsettled)));
  -- The lowest id of that millisecond: an id begins with its time, in 12 hex digits.
  v_settled uuid := rpad(lpad(to_hex(v_settled_ms), 12, '0'), 32, '0')::uuid;
  v_after uuid := coalesce(p_after, (select w.last_job from sluice.erasure_walk w), repeat('0', 32)::uuid);
  v_last uuid;
begin
  select x.id into v_last
    from (select j.id, j.created_at from sluice.jobs j where j.id > v_after order by j.id limit p_max) x
   where x.created_at < p_before order by x.id desc limit 1;
  if not found then return null; end if;
  insert into sluice.erasure_checks (job_id, since)
  select j.id, j.created_at from sluice.jobs j
   where j.id > v_after and j.id <= v_last and j.erased_at is null and j.batch_id <> fn.ticket_batch()
      on conflict (job_id) do nothing;
  insert into sluice.erasure_walk (last_job) values (least(v_last, v_settled))
      on conflict (only_row) do update set last_job = excluded.last_job;
  return v_last;
end $$;

-- Checks up to p_max jobs, and erases those that finished before p_before.
create function fn.run_erasure_checks(p_before timestamptz, p_max int, out checked int, out erased int)
language plpgsql set sluice.plan = 'lookups no_bitmaps' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_jobs uuid[] := array(select c.job_id from sluice.erasure_checks c where c.since < p_before
                          order by c.since limit p_max for update skip locked);
  v_due uuid[] := array(select u.id from unnest(v_jobs) u (id) where fn.finished_at(u.id) < p_before);
begin
  checked := cardinality(v_jobs);
  erased := cardinality(v_due);
  -- fn.erase_jobs returns the jobs that it has left.
  if erased > 0 then erased := erased - cardinality(fn.erase_jobs(v_due, p_before)); end if;
  -- Erased and deleted jobs need no further check. The others wait until their end, or the present, is old enough.
  delete from sluice.erasure_checks c
   where c.job_id = any (v_jobs) and (select j.erased_at is null from sluice.jobs j where j.id = c.job_id) is not true;
  update sluice.erasure_checks c set since = greatest(p_before, coalesce(fn.finished_at(c.job_id), v_now))
   where c.job_id = any (v_jobs);
end $$;

-- When retention deletes a job, its receipt can stay. This erases up to p_max such receipts of jobs that ended before
-- p_before, and returns how many. Index used: receipts_erasable.
create function fn.erase_old_receipts(p_before timestamptz, p_max int) returns int language plpgsql
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  v_jobs uuid[];
  v_tenants text[];
begin
  select array_agg(x.job_id), array_agg(distinct x.tenant) into v_jobs, v_tenants from (
    select r.job_id, r.tenant from sluice.receipts r
     where r.ended_at < p_before and r.erased_at is null
       and (select true from sluice.jobs j where j.id = r.job_id) is null
     order by r.ended_at limit p_max for update skip locked) x;
  if v_jobs is null then return 0; end if;
  perform fn.erase_receipts(v_jobs, fn.at_us(fn.clock_us()));
  delete from sluice.answers a where a.job_id = any (v_jobs);
  perform fn.lock_erasures(v_tenants);
  perform fn.erase_items(v_jobs);
  return cardinality(v_jobs);
end $$;

-- When a job ended, or when a person dismissed it while it was held; null: neither.
create function fn.finished_at(p_job uuid) returns timestamptz language plpgsql stable as $$
begin
  return coalesce((select d.ended_at from sluice.done_jobs d where d.job_id = p_job),
                  (select p.dismissed_at from sluice.parked_jobs p where p.job_id = p_job));
end $$;
