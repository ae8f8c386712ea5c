-- Keeps personal data from coming back after a job was erased (erase-jobs.sql). Suppose that a worker loses its lease
-- during a call, the job is erased, and the worker then stores the late response. fn.erase_late_outcomes erases that
-- response in the same settle. The other functions guard a label, an uploaded file and a callback that arrive late
-- (src/engine/io/jobs/after-erasure.ts).
--
-- Each writer takes a lock that the erasure takes too, and looks for erased jobs only then. So either the writer sees
-- the erasure, or the erasure sees what was written. A usual settle, and a submission of new jobs, call nothing here.

-- The last step of a settle that has stored a response for jobs that are not leased to it, and which may therefore
-- be erased. That happens after a lost lease, or if one job of a bulk call was ended by a client during the call.
create function fn.erase_late_outcomes(p_jobs uuid[]) returns void language plpgsql as $$
begin
  perform fn.lock_attempts(p_jobs);
  perform fn.erase_responses(fn.erased_among(p_jobs));
end $$;

-- If a response such as a 401 or a 429 makes Sluice suspend its calls, a row of `stops` or `targets` quotes it. A
-- worker may read that row before an erasure, and write it back afterwards. This removes such a quote again.
create function fn.erase_outdated_evidence(p_changes jsonb) returns void language plpgsql as $$
begin
  perform fn.erase_evidence(array_agg(c.job_id))
     from jsonb_to_recordset((p_changes -> 'stops') || (p_changes -> 'targets')) c (job_id uuid)
    where fn.erased_among(fn.with_pack_mates(array[c.job_id])) is not null;
end $$;

-- A submitted item can repeat the idempotency key of an erased job, and bring a label with it. As the last step of a
-- submission that has repeated the keys of p_jobs, this erases those labels.
create function fn.erase_late_items(p_tenant text, p_jobs uuid[]) returns void language plpgsql
set sluice.plan = 'lookups' as $$
begin
  perform fn.share_erasures(p_tenant);
  perform fn.erase_items(fn.erased_among(p_jobs));
end $$;

-- Whether the uploaded file of a batch may be stored: none of its items names an erased job. If so, that stays true
-- until the commit.
create function fn.lock_for_file(p_tenant text, p_batch uuid) returns boolean language plpgsql
set sluice.plan = 'lookups' as $$
begin
  perform fn.share_erasures(p_tenant);
  return fn.erased_among(array(
    select i.job_id from sluice.batch_items i where i.batch_id = p_batch and i.index >= 0)) is null;
end $$;

-- Whether `stops` still has all these messages, which a callback will quote. No erasure removes one until the commit.
create function fn.lock_stop_messages(p_tenant text, p_messages text[]) returns boolean language plpgsql as $$
begin
  perform fn.share_erasures(p_tenant);
  return not exists (select unnest(p_messages) except select s.message from sluice.stops s);
end $$;
