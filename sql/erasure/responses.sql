-- Erases all stored copies of the API's responses to some jobs, for the other files of this folder. A response is in
-- `attempts`, a long body in `answers`, and the response to a search or a poll in `reconciliations`. If a response such
-- as a 401 or a 429 has made Sluice suspend its calls, `stops` or `targets` quotes it too.
--
-- Suppose that jobs A and B went out in one pack, and A is erased. If B has stored the whole response, that copy may
-- have A's data, so it is erased too. If B has stored only its own element of the response's list of results (the
-- attempt then has a `pack_list`), B keeps that element and loses only the headers.

create function fn.erase_responses(p_jobs uuid[]) returns void language plpgsql strict as $$
declare
  v_packs uuid[];
begin
  -- Waits for a worker that stores a late response, so that the next statements see all that it has written.
  perform fn.lock_attempts(p_jobs);
  v_packs := fn.shared_packs(p_jobs);
  if v_packs <> '{}' then perform fn.erase_shared_responses(v_packs, p_jobs); end if;
  perform fn.erase_attempts(array_agg(a.job_id), array_agg(a.number))
     from sluice.attempts a where a.job_id = any (p_jobs);
  update sluice.reconciliations q set error = null, excerpt = null, truncated = true, sha256 = null, headers = null
   where q.job_id = any (p_jobs);
  delete from sluice.answers a where a.job_id = any (p_jobs);
  perform fn.erase_evidence(fn.with_pack_mates(p_jobs));
end $$;

create function fn.lock_attempts(p_jobs uuid[]) returns void language plpgsql as $$
begin
  perform from sluice.attempts a where a.job_id = any (p_jobs) order by a.job_id, a.number for no key update;
end $$;

create function fn.shared_packs(p_jobs uuid[]) returns uuid[] language plpgsql stable as $$
begin
  return array(select distinct a.pack_id from sluice.attempts a where a.job_id = any (p_jobs) and a.pack_size > 1);
end $$;

create function fn.with_pack_mates(p_jobs uuid[]) returns uuid[] language plpgsql stable as $$
declare
  v_packs uuid[] := fn.shared_packs(p_jobs);
begin
  return array(select unnest(p_jobs) union select unnest(p.job_ids) from sluice.packs p where p.id = any (v_packs));
end $$;

-- p_numbers has the number of an attempt for each element of p_jobs.
create function fn.erase_attempts(p_jobs uuid[], p_numbers int[]) returns void language plpgsql strict as $$
begin
  with erased as (
    update sluice.attempts a
       set message = null, excerpt = null, sha256 = null, error = null, content_type = '', headers = null,
           truncated = coalesce(a.status, a.late_status) is not null, is_erased = true
      from unnest(p_jobs, p_numbers) u (job_id, number)
     where a.job_id = any (array[u.job_id]) and a.number = u.number returning a.job_id, a.number),
  bodies as (
    delete from sluice.answers b using erased e where b.job_id = any (array[e.job_id]) and b.number = e.number)
  update sluice.done_jobs d set message = null, suspect = null from erased e
   where d.job_id = any (array[e.job_id]) and d.calls = e.number and (d.message is not null or d.suspect is not null);
end $$;

-- Erases the responses to these packs from their jobs other than p_erased. Each job has a copy of the headers, and a
-- job without an element has a copy of the body.
create function fn.erase_shared_responses(p_packs uuid[], p_erased uuid[]) returns void language plpgsql as $$
declare
  v_others uuid[] := array(
    select unnest(p.job_ids) from sluice.packs p where p.id = any (p_packs) except select unnest(p_erased));
  v_deleted uuid[] := array(select unnest(v_others) except select j.id from sluice.jobs j where j.id = any (v_others));
begin
  -- Retention may have deleted some of these jobs. Then only a short record of the result (`receipts`) and long bodies
  -- are left. A receipt has a copy of the whole response if its digest equals that of an erased job's whole response.
  if v_deleted <> '{}' then
    update sluice.receipts r set excerpt = null, truncated = true, sha256 = null
     where r.job_id = any (v_deleted) and r.sha256 = any (array(
       select a.sha256 from sluice.attempts a
        where a.job_id = any (p_erased) and a.pack_id = any (p_packs) and a.pack_list is null));
    -- Keeps only the body of a lookup or poll, and the body that the receipt still shows.
    delete from sluice.answers b
     where b.job_id = any (v_deleted) and b.number <> fn.number_of_question()
       and (select r.attempts = b.number and r.sha256 is not null and coalesce(r.evidence, 'response') = 'response'
              from sluice.receipts r where r.job_id = b.job_id) is not true;
  end if;
  perform fn.erase_attempts(array_agg(a.job_id), array_agg(a.number)) from sluice.attempts a
    where a.job_id = any (v_others) and a.pack_id = any (p_packs) and a.pack_list is null
      and coalesce(a.status, a.late_status) is not null;
  update sluice.attempts a set headers = null
   where a.job_id = any (v_others) and a.pack_id = any (p_packs) and a.headers is not null;
end $$;

-- Whether `stops` or `targets` quotes a response of these jobs. Both tables are small, because a healthy account has a
-- row in neither.
create function fn.is_quoted(p_jobs uuid[]) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.stops s where s.message is not null and s.job_id = any (p_jobs))
      or exists (select from sluice.targets t where t.header is not null and t.job_id = any (p_jobs));
end $$;

-- Erases only the quotes: the calls stay suspended. A new `version` makes workers read the row again.
create function fn.erase_evidence(p_jobs uuid[]) returns void language plpgsql strict as $$
begin
  update sluice.stops s set message = null where s.message is not null and s.job_id = any (p_jobs);
  update sluice.targets t
     set header = null, memory = fn.memory_without_quota_header(t), version = txid_current()
   where t.header is not null and t.job_id = any (p_jobs);
end $$;
