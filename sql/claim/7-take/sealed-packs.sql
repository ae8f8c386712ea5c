-- Repeats a bulk call with exactly the same jobs. Suppose that jobs A, B and C were sent in one pack under one
-- idempotency key, and the response was lost. The API may have applied that call. Only the same request under the same
-- key is safe to repeat: in a new pack with job D, A could take effect twice. So the pack is sealed. Its jobs wait for
-- their retry as usual, but have its id in `jobs.sealed_pack`.
--
-- When a claim (fn.search_jobs) reaches A, this file collects B and C, and the three are leased as the same call. But
-- meanwhile, B may have been cancelled, have expired or have been reported as done, or an admin may have changed the
-- pack's definition. The call can then not be rebuilt, and this file breaks the seal. A and C go on as ordinary jobs if
-- that is safe, and are otherwise held for a person to decide. If credentials have changed the body, the worker clears
-- the pack's `entry_hash` to the same effect (src/engine/io/attempt/pack-fields.ts).

-- The entry. p_search has the next jobs that a claim could lease, and this keeps a sealed job apart from the others. Of
-- X, Y, A and Z, only X and Y stay. If A comes first, the result is one candidate that stands for A, B and C, or none
-- if the pack cannot go. p_entries has the upstream's bulk endpoints, and p_windows the rate limits' counters.
create function fn.up_to_seal(p_search fn.search, p_entries jsonb, p_windows fn.locked_window[], p_now timestamptz)
returns fn.search language plpgsql as $$
declare
  job fn.candidate := p_search.jobs[1];
  nth int := (select min(j.ordinality) from unnest(p_search.jobs) with ordinality j where j.sealed_pack is not null);
begin
  if nth is null then return p_search; end if;
  p_search.has_all := false;  -- more jobs wait than the result has
  p_search.jobs := p_search.jobs[:nth - 1];
  if nth > 1 then return p_search; end if;
  p_search.sealed := fn.gather_pack(job, p_entries, p_windows, p_now);
  if (p_search.sealed).id is null then return p_search; end if;
  -- The candidate now points to the row of the pack's first job, and has the costs, bytes and earliest expiry of the
  -- whole pack. It keeps the position (rank and seq) of the job that was found.
  job.at := (p_search.sealed).other_jobs[1];
  job.costs := (p_search.sealed).costs;
  job.bytes := (p_search.sealed).bytes;
  job.expires_at := (
    select min(r.expires_at) from sluice.ready_jobs r where r.ctid = any ((p_search.sealed).other_jobs));
  p_search.sealed.other_jobs := (p_search.sealed).other_jobs[2:];
  p_search.jobs := array[job];
  return p_search;
end $$;

-- Locks all jobs in the sealed pack of this job, makes them ready to be leased, and returns the pack. Its `other_jobs`
-- has the rows of all its jobs, even the first, which the caller takes out.
-- null: the pack cannot go. Its jobs then wait for 500 ms, or have lost their seal.
create function fn.gather_pack(
  p_job fn.candidate, p_entries jsonb, p_windows fn.locked_window[], p_now timestamptz
) returns fn.pack language plpgsql as $$
declare
  stored sluice.packs := (select p from sluice.packs p where p.id = p_job.sealed_pack);
  -- Today's definition of the bulk endpoint: an entry of the upstream's `packs`.
  v_entry jsonb := (select fn.pack_entry_of(j, p_entries) from sluice.jobs j where j.id = p_job.job_id);
  members uuid[] := array(
    select j.id from sluice.jobs j
     where j.id = any (stored.job_ids || p_job.job_id) and j.sealed_pack = p_job.sealed_pack);
  locked uuid[] := array(select m.id from unnest(members) m (id) where fn.try_lock_waiting(m.id));
  -- The jobs that can go: they are not expired or cancelled, and wait only for their turn or the time of their retry.
  -- This is a separate statement, so that it sees the state of each job after its lock.
  waiting uuid[] := array(
    select j.id from sluice.jobs j
     where j.id = any (locked) and (j.expires_at <= p_now) is not true and not fn.awaits_cancel(j.id)
       and coalesce((select p.state = 'scheduled' from sluice.parked_jobs p where p.job_id = j.id), true));
  pack fn.pack;
begin
  -- The pack's definition is unchanged, and all its jobs still have the seal.
  if fn.hash_of_entry(v_entry) = stored.entry_hash and cardinality(members) = cardinality(stored.job_ids) then
    if cardinality(waiting) = cardinality(members) then
      perform fn.make_ready(fn.take_parked(waiting));
      pack := fn.priced_pack(stored, v_entry, p_windows);
      if not (pack.price).is_too_large then return pack; end if;
    elsif fn.are_returning(array(select unnest(members) except select unnest(waiting)), locked, p_now) then
      -- The missing jobs may be back soon, so keep the seal and try again.
      perform fn.park(fn.take_ready(waiting), 'scheduled', null, p_now + interval '500 milliseconds');
      return null;
    end if;
  end if;
  perform fn.break_seal(waiting, coalesce((v_entry -> 'repeatable')::boolean, stored.is_repeatable));
  return null;
end $$;

-- A stored pack whose jobs are all ready, with what it costs under each of these rate limits.
create function fn.priced_pack(p_stored sluice.packs, p_entry jsonb, p_windows fn.locked_window[]) returns fn.pack
language plpgsql stable as $$
declare
  pack fn.pack := fn.new_pack(
    id => p_stored.id, entry => p_entry, is_sealed => true, job_ids => p_stored.job_ids, other_jobs => '{}', bytes => 0,
    has_searched => cardinality(p_stored.job_ids) > 1, ends_visit => true);
  sums boolean[] := fn.summing_windows(p_windows);
  no_bounds bigint[] := array_fill(1::bigint << 62, array[cardinality(p_windows)]);
  costs bigint[] := array_fill(0, array[cardinality(p_windows)]);
  job fn.candidate;
begin
  foreach job in array array(
    select fn.new_candidate(
             at => r.ctid, job_id => j.id, cost => r.cost, bytes => octet_length(j.body), costs => j.costs)
      from unnest(p_stored.job_ids) with ordinality m (id, nth)
     cross join lateral (select * from sluice.jobs x where x.id = m.id offset 0) j
      join sluice.ready_jobs r on r.lane_id = any (array[j.lane_id]) and r.rank = j.rank and r.seq = j.seq
     order by m.nth)
  loop
    pack.other_jobs := pack.other_jobs || job.at;
    pack.bytes := pack.bytes + job.bytes;
    costs := fn.joined_costs(costs, fn.costs_of(job, p_windows), sums, no_bounds);
  end loop;
  pack.costs := fn.costs_by_limit(costs, p_windows);
  pack.price := fn.price_of(fn.costs_of(fn.new_candidate(costs => pack.costs), p_windows), p_windows);
  return pack;
end $$;

-- Whether all these jobs, which are missing from their pack, may soon be back. p_locked: the jobs of the pack that this
-- claim could lock. The three conditions, in order:
-- - The job has not ended and could not be locked, so another transaction is moving it.
-- - A person is retrying many jobs of the tenant, and that retry may yet reach this one.
-- - The job has just been retried, and waits for the check of its ordering key.
create function fn.are_returning(p_jobs uuid[], p_locked uuid[], p_now timestamptz) returns boolean
language plpgsql stable as $$
begin
  return (
    select bool_and((
             j.id <> all (p_locked) and (select true from sluice.done_jobs d where d.job_id = j.id) is null
             or exists (select from sluice.bulk_retries b where b.tenant = j.tenant and b.until > p_now)
             or j.retried_at > p_now - interval '1 minute'
                and (select p.state = 'ready' from sluice.parked_jobs p where p.job_id = j.id)) is true)
      from sluice.jobs j where j.id = any (p_jobs));
end $$;

-- Frees these locked jobs from a pack that cannot be repeated. A job may be sent anew if a second effect does no harm,
-- or if a person has retried it since its last call. A job with a lookup sends that first (`asks_first`). Any other job
-- might take effect twice, so it is held for a person.
create function fn.break_seal(p_jobs uuid[], p_is_repeatable boolean) returns void language plpgsql as $$
declare
  freed uuid[];
  held fn.waiting_job[];
begin
  with job as materialized (
    select j.id, (p_is_repeatable or j.supersede) is true as is_repeatable, j.key_age_from > last.at as was_retried,
           fn.has_lookup(j, last.at) as has_lookup
      from sluice.jobs j
     cross join lateral (select max(a.started_at) as at from sluice.attempts a
                          where a.job_id = j.id and fn.may_be_handled(a)) last
     where j.id = any (p_jobs)),
  unsealed as (
    update sluice.jobs j
       set sealed_pack = null, asks_first = j.asks_first or x.has_lookup is true and not x.is_repeatable
      from job x where j.id = any (array[x.id]) and (x.is_repeatable or x.was_retried or x.has_lookup)
    returning j.id)
  select coalesce(array_agg(u.id), '{}') into freed from unsealed u;
  held := fn.take_waiting(array(select unnest(p_jobs) except select unnest(freed)));
  perform fn.park(held, 'held', 'outcome_unknown', null);
end $$;
