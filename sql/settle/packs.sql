-- What the end of a call means for its pack (sql/claim/packs.sql). The worker has decided it
-- (src/engine/decisions/packs).

-- Stores seals and the caps of a split, and deletes new packs whose call was never made.
create function fn.settle_packs(p_ended fn.ended[]) returns void language plpgsql as $$
begin
  update sluice.jobs j
     set sealed_pack = case when e.seals then e.pack_id when e.seals is null then j.sealed_pack end,
         pack_cap = coalesce(e.pack_cap, j.pack_cap)
    from unnest(p_ended) e
   where j.id = any (array[e.job_id]) and (e.seals is not null or e.pack_cap is not null);
  perform fn.forget_packs(array_agg(distinct e.pack_id))
     from unnest(p_ended) e where e.unused and e.pack_id is not null;
end $$;

-- Deletes each of these packs unless an attempt names it.
create function fn.forget_packs(p_packs uuid[]) returns void language plpgsql strict as $$
begin
  delete from sluice.packs p
   where p.id = any (p_packs)
     and (select true from sluice.attempts a where a.job_id = any (p.job_ids) and a.pack_id = p.id limit 1) is null;
end $$;

-- The other jobs in the packs of a job's calls from this number on, each with the number of its first such call.
create function fn.fellows_since(p_job uuid, p_first_call int) returns table (job_id uuid, first_call int)
language sql stable as $$
  select theirs.job_id, min(theirs.number)
    from sluice.attempts own
    join sluice.packs p on p.id = any (array[own.pack_id])
    join sluice.attempts theirs on theirs.job_id = any (p.job_ids) and theirs.pack_id = p.id
   where own.job_id = p_job and own.number >= p_first_call and own.pack_size > 1
     and theirs.job_id <> p_job and theirs.started_at = own.started_at
   group by 1
$$;
