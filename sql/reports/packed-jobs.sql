-- Finds the facts that explain a job which was sent with others in one pack (sql/claim/7-take/packs.sql). The `explain`
-- of a job and the lists of failures and answers show them.
--
-- Suppose that 50 jobs went out in one POST. If the response lists a result for each record, each job has its own
-- element, and `attempts.pack_list` names the list. If the POST has timed out instead, it may have taken effect. The
-- pack is then sealed, so it can be repeated only with the same idempotency key and the same bytes. If Sluice does not
-- repeat it, its jobs are held until a person decides.

-- `PackFacts` (src/features/jobs/explain-pack.ts). null: the last call of the job was no pack.
create function fn.pack_facts(p_job uuid) returns json language plpgsql stable
set sluice.plan = 'lookups' as $$
declare
  job sluice.jobs := (select j from sluice.jobs j where j.id = p_job);
  last_call sluice.attempts := (select a from sluice.attempts a where a.job_id = p_job order by a.number desc limit 1);
  pack sluice.packs := (select p from sluice.packs p where p.id = coalesce(job.sealed_pack, last_call.pack_id));
  v_upstream jsonb := (select u.definition from sluice.upstreams u where u.name = job.upstream collate "C");
  v_entry jsonb := fn.pack_entry_of(job, v_upstream -> 'packs');
begin
  if pack.id is null then return null; end if;
  return json_build_object(
    'id', pack.id, 'size', cardinality(pack.job_ids), 'cap', job.pack_cap, 'isSealed', job.sealed_pack is not null,
    'hasElement', last_call.pack_list is not null, 'isUnlisted', (last_call.code = 'unlisted') is true,
    'status', last_call.status, 'splitOn', coalesce(v_entry -> 'split_on', '[]'),
    'hasEarlierDoubt', exists (
      select from sluice.attempts a where a.job_id = p_job and a.number < last_call.number and fn.may_have_acted(a)));
end $$;

-- Whether the sealed pack of a job could be sent again as it was. Its entry in the upstream's `packs` must be
-- unchanged, and each of its jobs must still be sealed and held.
-- It is also false if a person's last retry has led to no call. Something else then prevents the repeat, such as a rate
-- limit that the pack no longer fits.
create function fn.is_pack_held_whole(p_job uuid) returns boolean language plpgsql stable
set sluice.plan = 'lookups' as $$
declare
  job sluice.jobs := (select j from sluice.jobs j where j.id = p_job);
  pack sluice.packs := (select p from sluice.packs p where p.id = job.sealed_pack);
  v_entries jsonb := fn.upstream_of_job(p_job) -> 'packs';
  last_call_at timestamptz := (select max(a.started_at) from sluice.attempts a where a.job_id = p_job);
begin
  if job.retried_at > last_call_at then return false; end if;
  return (fn.hash_of_entry(fn.pack_entry_of(job, v_entries)) = pack.entry_hash) is true and not exists (
    select from unnest(pack.job_ids) m (id)
     where (select j.sealed_pack from sluice.jobs j where j.id = m.id) is distinct from pack.id
        or (select p.state = 'held' and p.dismissed_at is null from sluice.parked_jobs p
             where p.job_id = m.id) is not true);
end $$;

-- Why a job is held after its last attempt, if the reason is the seal of its pack. Otherwise null.
create function fn.seal_message(a sluice.attempts) returns text language plpgsql stable as $$
begin
  -- If the response listed results, the job is held because of its element, or because it has none (`unlisted`).
  if a.pack_id is null or a.pack_list is not null or a.code = 'unlisted' then return null; end if;
  return (
    select concat_ws('; its last call: ', 'its pack may have been applied, and is not repeated',
                     coalesce(a.message, a.error, 'the API answered ' || a.status))
      from sluice.parked_jobs p
     where p.job_id = a.job_id and p.state = 'held' and p.reason = 'outcome_unknown'
       and (select j.sealed_pack from sluice.jobs j where j.id = a.job_id) is not null);
end $$;

-- Where an upstream's definition (p_upstream) has the rules that judge a job's element of the list p_list, as a JSON
-- path. p_list is null if the job got a whole response. Returns null if the definition has no such list, or several.
create function fn.path_of_rules(p_job uuid, p_list text, p_upstream jsonb) returns text[] language plpgsql stable as $$
declare
  v_entry jsonb;
  v_nth bigint;
begin
  if p_list is null then return '{rules}'; end if;
  v_entry := (select fn.pack_entry_of(j, p_upstream -> 'packs') from sluice.jobs j where j.id = p_job);
  v_nth := (select min(e.nth) from jsonb_array_elements(p_upstream -> 'packs') with ordinality e (entry, nth)
             where e.entry = v_entry);
  return (
    -- For example {packs,0,results,1,rules}. JSON counts from 0, and `ordinality` from 1.
    select array['packs', (v_nth - 1)::text, 'results', (min(l.nth) - 1)::text, 'rules']
      from jsonb_array_elements(v_entry -> 'results') with ordinality l (list, nth)
     where l.list ->> 'list' = p_list having count(*) = 1);
end $$;
