-- The callbacks of batches that may have ended: they were never checked, their known unfinished job has ended, or they were
-- cancelled.
create function fn.find_callbacks(p_most int)
returns table ("batchId" uuid, tenant text, "correlationId" text, upstream text, path text, cancelled boolean)
language plpgsql stable
set enable_hashjoin = off set enable_mergejoin = off set jit = off as $$
begin
  return query
    select c.batch_id, b.tenant, b.correlation_id, c.upstream, c.path, b.cancelled_at is not null
      from sluice.batch_callbacks c join sluice.batches b on b.id = c.batch_id
     where c.waits_for is null or b.cancelled_at is not null
        or (select true from sluice.jobs j where j.id = c.waits_for) is null
        or (select true from sluice.done_jobs d where d.job_id = c.waits_for)
     -- Tenants take turns.
     order by row_number() over (partition by b.tenant order by c.batch_id) limit p_most;
end $$;
