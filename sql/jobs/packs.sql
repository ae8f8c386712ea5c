-- What the end of a call means for its pack (sql/claim/7-take/packs.sql). The worker has decided it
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

-- The size of a refused job passes to the next job of its ordering key, until one succeeds. Otherwise, each new value
-- of a bad record would spoil a full pack. It waits for no lock, because a lost cap only costs calls.
create function fn.pass_on_pack_caps(p_from uuid[], p_to uuid[]) returns void language plpgsql as $$
declare
  heir record;
begin
  for heir in
    select u.id, earlier.pack_cap
      from unnest(p_from, p_to) u (earlier_id, id)
     cross join lateral (select x.id, x.pack_cap from sluice.jobs x
                          where x.id = u.earlier_id and x.pack_cap is not null offset 0) earlier
     where (select d.state from sluice.done_jobs d where d.job_id = earlier.id) is distinct from 'succeeded'
  loop
    update sluice.jobs j set pack_cap = least(j.pack_cap, heir.pack_cap)
     where j.id = (select x.id from sluice.jobs x where x.id = heir.id for no key update skip locked);
  end loop;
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
