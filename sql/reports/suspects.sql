-- Reports *suspects*: jobs that succeeded with a response that looks like an error, such as a 200 with `"ok": false`
-- (src/engine/decisions/outcome/suspects/suspect.ts). The lists of failures and the overview propose a rule for the
-- upstream's definition. The suspects of one tenant and upstream form a group if the same rule would decide them.

-- The p_max largest groups of a batch, or of the newest suspects if p_batch is null. p_tenant null: all tenants.
-- It reads at most p_sample suspects of a batch.
-- - `job_id`: the group's first job, which serves as the example.
-- - `rules_at`: where the proposed rule belongs in the definition, such as `/rules`. A pack has separate rules for each
--   list in its response, such as `/packs/0/results/1/rules`, so each list has its own groups. null: no rule can help.
-- - `decided`: if the definition already has a matching rule there, its `then`, such as `hold`. Otherwise null.
create function fn.suspect_groups(p_tenant text, p_batch uuid, p_since timestamptz, p_max int, p_sample int default null)
returns table (upstream text, status int, pointer text, message text, rule jsonb, jobs int, first_at timestamptz, last_at timestamptz,
               job_id uuid, decided text, tenant text, rules_at text) language plpgsql stable as $$
#variable_conflict use_column
declare
  k_max_read constant int := 10000;
begin
  return query
    with grouped as (
      -- If the response was an HTML page, `rule` matches any page, and `pageRule` only this one.
      select d.upstream, coalesce(d.suspect -> 'pageRule', d.suspect -> 'rule') as rule, d.tenant, a.pack_list,
             -- No rule can help if Sluice found the result by a later search (`reconciled`) and not in the call's
             -- response, or if rules cannot read the response (`isUnread`). These jobs get separate groups.
             d.evidence = 'reconciled' or d.suspect ? 'isUnread' as is_beyond_rules,
             (select p.entry_hash from sluice.packs p where p.id = a.pack_id),  -- one group for each entry of `packs`
             count(*)::int as jobs, min(d.ended_at) as first_at, max(d.ended_at) as last_at,
             (min(array[d.job_id]))[1] as job_id, jsonb_agg(distinct d.method) as methods
        from (select s.* from fn.last_suspects(k_max_read) x, fn.suspect_job_of(x) s where p_batch is null
              union all
              select * from fn.batch_suspects(p_batch, p_sample) where p_batch is not null) d
        left join lateral (select x.pack_id, x.pack_list from sluice.attempts x
                            where x.job_id = d.job_id and x.number = d.calls and x.pack_list is not null
                           offset 0) a on true
       where d.ended_at >= p_since and (p_tenant is null or d.tenant = p_tenant)
       group by 1, 2, 3, 4, 5, 6 order by jobs desc, last_at desc limit p_max)
    select g.upstream::text collate "default", d.status::int, d.suspect ->> 'pointer', d.suspect ->> 'message', g.rule, g.jobs, g.first_at, g.last_at, g.job_id,
           -- decided: the first rule with the same test of the body, whose other conditions are absent or match.
           (select r ->> 'then' from jsonb_array_elements(u.definition #> rules.path) r
             where r -> 'body' is not distinct from g.rule -> 'body'
               and (not r ? 'method' or ('[]'::jsonb || (r -> 'method')) @> g.methods)
               and (not r ? 'header' or r -> 'header' = g.rule -> 'header')
               and (not r ? 'contains' or strpos(g.rule ->> 'contains', r ->> 'contains') > 0)
               and coalesce(r -> 'status' @> any (array['"2xx"', to_jsonb(d.status)]), true) limit 1),
           g.tenant::text collate "default", '/' || array_to_string(rules.path, '/')
      from grouped g cross join lateral (select * from sluice.done_jobs x where x.job_id = g.job_id offset 0) d
      left join sluice.upstreams u on u.name = g.upstream collate "C"
      left join lateral fn.path_of_rules(g.job_id, g.pack_list, u.definition) rules (path)
        on g.is_beyond_rules is not true
     order by g.jobs desc, g.last_at desc;
end $$;

create function fn.last_suspects(p_max int) returns setof sluice.done_jobs language sql stable as $$
  select * from sluice.done_jobs d where d.suspect is not null order by d.job_id desc limit p_max
$$;

create function fn.suspect_job_of(d sluice.done_jobs) returns setof fn.suspect_job language sql stable as $$
  select d.job_id, d.suspect, d.evidence, d.calls, d.ended_at, j.batch_id, j.tenant, j.upstream, j.method, j.created_at
    from sluice.jobs j where j.id = d.job_id offset 0
$$;

-- The suspects of a batch, including the earlier jobs of which its items are duplicates.
create function fn.batch_suspects(p_batch uuid, p_max int default null) returns setof fn.suspect_job
language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  ends record := fn.ends_of_batch(p_batch);
begin
  return query
    select s.* from sluice.done_jobs d cross join lateral fn.suspect_job_of(d) s
     where d.suspect is not null and d.job_id between ends.first_id and ends.last_id and s.batch_id = p_batch
    union all
    select s.* from fn.duplicated_jobs(p_batch) behind
     cross join lateral (select x from sluice.done_jobs x
                          where x.job_id = behind.job_id and x.suspect is not null offset 0) d (done)
     cross join lateral fn.suspect_job_of(d.done) s
     where s.batch_id is distinct from p_batch
     limit p_max;
end $$;

-- Which of these batches have a suspect. A duplicate item points to an earlier job, which may be a suspect too. Reading
-- all duplicate items would be slow, so that case is checked only for the newest 1,000 suspects.
create function fn.batches_with_suspects(p_batches uuid[]) returns setof uuid language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  k_max_read constant int := 1000;
begin
  if not exists (select from fn.last_suspects(1)) then return; end if;
  return query
    select b.id from unnest(p_batches) b (id) cross join lateral fn.ends_of_batch(b.id) ends
     where (select true from sluice.done_jobs d
             where d.suspect is not null and d.job_id between ends.first_id and ends.last_id
               and (select j.batch_id from sluice.jobs j where j.id = d.job_id) = b.id limit 1)
    union
    select i.batch_id from fn.last_suspects(k_max_read) d
     cross join lateral (select x.batch_id from sluice.stored_items x where x.job_id = d.job_id and x.verdict = 'duplicate' offset 0) i
     where i.batch_id = any (p_batches);
end $$;
