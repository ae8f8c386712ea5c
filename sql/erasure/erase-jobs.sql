-- Erases jobs: their requests, their responses, and every copy of either. One transaction does all this for a job, so
-- a job with `erased_at` needs no more work. test/unit/features/erasure/columns.test.ts lists what goes and what stays.
-- src/features/erasure and by-age.sql call it. later-writes.sql keeps out what arrives during or after an erasure.

-- Cancels the waiting ones of these jobs, and erases all that have then ended. Returns those that it has left.
-- p_before: only the jobs that ended or were dismissed before this time. null: all.
create function fn.erase_jobs(p_jobs uuid[], p_before timestamptz) returns uuid[] language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_now timestamptz;
  v_due uuid[] := p_jobs;
  v_waiting uuid[];
  v_erased uuid[];
  v_tenants text[];
begin
  perform fn.lock_for_erasure(p_jobs);
  v_now := fn.at_us(fn.clock_us());
  if p_before is not null then
    v_due := array(select u.id from unnest(p_jobs) u (id) where fn.finished_at(u.id) < p_before);
  end if;
  v_waiting := array(select unnest(v_due) except select d.job_id from sluice.done_jobs d where d.job_id = any (v_due));
  if v_waiting <> '{}' then perform fn.cancel_jobs(v_waiting, v_now); end if;
  with ended as (
    update sluice.done_jobs d
       set message = null, suspect = null, cause = null,
           -- An erased job cannot be retried, so its failure no longer needs a person.
           dismissed_at = coalesce(d.dismissed_at, case when d.state <> 'succeeded' then v_now end)
     where d.job_id = any (v_due) returning d.job_id),
  erased as (
    update sluice.jobs j
       set path = '', headers = null, body = null, label = null, metadata = null, operation = null, erased_at = v_now
     where j.id = any (array(select e.job_id from ended e)) and j.erased_at is null returning j.id, j.tenant)
  select array_agg(e.id), array_agg(distinct e.tenant) into v_erased, v_tenants from erased e;
  if v_erased is not null then
    perform fn.erase_responses(v_erased);
    perform fn.erase_receipts(v_erased, v_now);
    perform fn.lock_erasures(v_tenants);
    perform fn.erase_items(v_erased);
    perform fn.erase_from_callbacks(v_erased);
  end if;
  return array(select j.id from sluice.jobs j where j.id = any (p_jobs) and j.erased_at is null);
end $$;

-- Takes the first locks of an erasure, in their order. If a response such as a 401 or a 429 has made Sluice suspend its
-- calls, `stops` or `targets` quotes that response (fn.is_quoted). Workers rewrite those rows when they store outcomes,
-- so in this rare case they must wait (fn.lock_settles).
create function fn.lock_for_erasure(p_jobs uuid[]) returns void language plpgsql as $$
declare
  v_all uuid[] := fn.with_pack_mates(p_jobs);  -- the jobs of a bulk call share one response
begin
  -- The overview's cache may quote a response of these jobs: an error, a success that looks like an error (`suspect`),
  -- or the reason for suspended calls. If so, the cache is deleted.
  if exists (select from sluice.attempts a where a.job_id = any (v_all) and a.outcome <> 'success')
     or exists (select from sluice.done_jobs d where d.job_id = any (v_all) and d.suspect is not null)
     or fn.is_quoted(v_all) then
    perform fn.lock_snapshot();
    delete from sluice.snapshots;
    if fn.is_quoted(v_all) then perform fn.lock_settles(); end if;
  end if;
  perform fn.share_definitions();
  perform fn.lock_orders(fn.orders_of(p_jobs));
  -- A retry, retention, and judging a stored response by changed rules lock the same rows.
  perform from sluice.done_jobs d where d.job_id = any (v_all) order by d.job_id for update;
  perform from sluice.parked_jobs p where p.job_id = any (v_all) and p.state = 'held' order by p.job_id for update;
end $$;

-- A receipt can outlast the job.
create function fn.erase_receipts(p_jobs uuid[], p_now timestamptz) returns void language plpgsql as $$
begin
  update sluice.receipts r set excerpt = null, sha256 = null, note = null, erased_at = p_now
   where r.job_id = any (p_jobs);
end $$;

-- Erases the labels of all submitted items that name these jobs, and the uploaded files of their batches. Indexes used:
-- batch_items_duplicates, batch_items_erasable.
create function fn.erase_items(p_jobs uuid[]) returns void language plpgsql strict as $$
begin
  with item as materialized (
    select i.batch_id, i.index, i.label from sluice.stored_items i
     where i.job_id = any (p_jobs) and i.verdict = 'duplicate'
    union all
    select i.batch_id, i.index, i.label from sluice.stored_items i
     where i.job_id = any (p_jobs) and (i.verdict = 'conflict' or i.verdict = 'accepted' and i.label is not null)),
  labels as (
    update sluice.stored_items s set label = null from item i
     where s.batch_id = any (array[i.batch_id]) and s.index = any (array[i.index]) and i.label is not null)
  delete from sluice.batch_files f
   where f.batch_id = any (array(
     select i.batch_id from item i union select j.batch_id from sluice.jobs j where j.id = any (p_jobs)));
end $$;
