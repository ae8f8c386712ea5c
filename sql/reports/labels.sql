-- The label under which a batch's list of failures shows a job (src/features/failures/queries.ts). An item that repeats
-- an earlier job has its own label: "row 7" of a table can be "row 9" in the next run.

-- p_batch null: the label of the job. Index used: batch_items_duplicates.
create function fn.label_in(p_batch uuid, p_job uuid) returns text language sql stable as $$
  select case when p_batch is null or j.batch_id = p_batch then j.label
              else (select i.label
                      from (select x.batch_id, x.index, x.label from sluice.stored_items x
                             where x.job_id = p_job and x.verdict = 'duplicate' offset 0) i
                     where i.batch_id = p_batch order by i.index limit 1) end
    from sluice.jobs j where j.id = p_job
$$;
