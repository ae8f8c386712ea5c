-- Small helpers for jobs that were sent together in one call to a bulk endpoint. The other jobs in such a pack are a
-- job's *mates*. The code that stores outcomes, retries jobs and deletes old jobs uses these helpers.
--
-- Suppose that 50 jobs go out in one POST, which times out. The API may have applied it, and would recognise only the
-- same body under the same idempotency key. So the pack is sealed: its jobs get its id in `sealed_pack`, and may only
-- be sent again together (sql/claim/7-take/sealed-packs.sql). If the API instead refuses the POST because of one bad
-- record, the jobs can be tried in smaller packs, whose size `pack_cap` limits.

-- The other jobs in the packs of a job's calls from this number on, each with the number of its first such call.
create function fn.mates_since(p_job uuid, p_first_call int) returns table (job_id uuid, first_call int)
language sql stable as $$
  select theirs.job_id, min(theirs.number)
    from sluice.attempts own
    join sluice.packs p on p.id = any (array[own.pack_id])
    join sluice.attempts theirs on theirs.job_id = any (p.job_ids) and theirs.pack_id = p.id
   where own.job_id = p_job and own.number >= p_first_call and own.pack_size > 1
     and theirs.job_id <> p_job and theirs.started_at = own.started_at  -- the same call, not a repeat of the pack
   group by 1
$$;

-- These jobs, and the other jobs of their sealed packs.
create function fn.with_sealed_mates(p_jobs uuid[]) returns uuid[] language plpgsql stable strict as $$
begin
  if p_jobs = '{}' then return p_jobs; end if;
  return p_jobs || array(
    select mate.id
      from sluice.packs p
      join sluice.jobs mate on mate.id = any (p.job_ids) and mate.sealed_pack = p.id
     where p.id = any (array(select j.sealed_pack from sluice.jobs j where j.id = any (p_jobs)))
       and mate.id <> all (p_jobs));
end $$;

-- Suppose that a job was cancelled or has expired after its pack may have taken effect, and a person retries it. If
-- that pack is not safe to repeat, the job must not go out in a new one. So this returns a random id for its
-- `sealed_pack`. Sluice finds no such pack, and holds the job for a person's decision. null: no seal is needed.
create function fn.seal_without_pack(p_job uuid, p_last_call int) returns uuid language sql as $$
  select gen_random_uuid()
    from sluice.attempts a
    join sluice.packs p on p.id = any (array[a.pack_id])
   where a.job_id = p_job and a.number = p_last_call
     and not p.is_repeatable and a.outcome <> 'rejected' and fn.may_be_handled(a)
$$;

-- Copies the `pack_cap` of each job in p_from that has not succeeded to the job in p_to, the next one with the same
-- ordering key. Otherwise, each new version of a bad record would get a full pack refused. It waits for no lock,
-- because a lost cap only costs calls.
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

-- Whether this attempt has no response that may be shown as the job's own. Usually a job stores only its part of the
-- response to a pack, and `pack_list` is set. Otherwise it has the whole response, with the results of other jobs. That
-- is withheld if the call succeeded, or its results omit this job (`unlisted`). A refusal of the whole call is shown.
create function fn.lacks_answer(a sluice.attempts) returns boolean language sql immutable as $$
  select (a.pack_id is not null and a.pack_list is null and (a.outcome = 'success' or a.code = 'unlisted')) is true
$$;
