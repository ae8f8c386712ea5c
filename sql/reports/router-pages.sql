-- During a deployment, a router answers `404 page not found` for ten seconds, and each call of that time fails its job.
-- An API can send the same page for an unknown record. The order of the calls tells the two apart (+ success, x page):
--   + + + + x x x x x x x x + + +     a router
--   + + x + + + + x + + x + + + +     the API itself
-- This file only reads the signs. src/engine/decisions/reports/stated-limit.ts has the rule and the words.

-- An error as text or HTML, with a status that an API gives for a bad record. A page with 403, 413 or 429 often comes
-- from a firewall or a proxy, so it says nothing about the API.
create function fn.is_error_page(a sluice.attempts) returns boolean language sql immutable as $$
  select (a.status in (400, 404, 409, 410, 422) and a.content_type like 'text/%') is true
$$;

-- Whether the 404 page of p_call is part of a streak of such pages, after a success. null: it is not. Otherwise, the
-- member `has_own_pages` of the result says whether the upstream has also sent error pages outside such a streak.
-- It reads the calls of the jobs around p_call, whose ids ascend with time, and the latest errors before them.
create function fn.outage_of_pages(p_call sluice.attempts, p_upstream text) returns jsonb language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  k_calls_nearby constant int := 200;
  k_calls_after constant int := 1000;
  k_errors_per_status constant int := 200;
  k_row constant int := 5;    -- fewer pages in a row may well be bad records
  k_edge constant int := 20;  -- concurrent calls overtake each other, so a row has frayed ends
begin
  -- Pages that each name their record form many small groups, and a poll asks for each. They end here, cheaply.
  if (select count(*) from (select d.cause from sluice.done_jobs d where d.job_id >= p_call.job_id
                             order by d.job_id limit k_calls_nearby) x
       where x.cause = (select d.cause from sluice.done_jobs d where d.job_id = p_call.job_id)) < k_row then
    return null;
  end if;
  return (
    with call as (
      select a.job_id, a.number, a.started_at, a.outcome, fn.is_error_page(a) as is_page,
             count(*) filter (where a.status = 404 and fn.is_error_page(a))
               over (order by a.started_at, a.job_id rows k_row - 1 preceding) = k_row as ends_row
        from ((select * from sluice.attempts x where x.job_id < p_call.job_id
                order by x.job_id desc limit k_calls_nearby)
              union all
              (select * from sluice.attempts x where x.job_id >= p_call.job_id order by x.job_id limit k_calls_after)) a
       where (select j.upstream from sluice.jobs j where j.id = a.job_id) = p_upstream collate "C"),
    placed as (
      select c.*, bool_or(c.ends_row) over (in_time rows between k_edge preceding and k_edge following) as is_near_row,
             bool_or(c.ends_row) over (in_time rows between current row and k_edge following) as is_in_row
        from call c window in_time as (order by c.started_at, c.job_id))
    select jsonb_build_object('has_own_pages', bool_or(c.is_page and not c.is_near_row) or exists (
             select from unnest('{400, 404, 409, 410, 422}'::smallint[]) s (status) cross join lateral (
               select * from sluice.attempts x
                where x.status >= 300 and x.status = s.status and x.job_id < p_call.job_id
                order by x.job_id desc limit k_errors_per_status) a
              where fn.is_error_page(a) and (a.status, a.message) is distinct from (p_call.status, p_call.message)
                and (select j.upstream from sluice.jobs j where j.id = a.job_id) = p_upstream collate "C"))
      from placed c
    having bool_or(c.is_in_row and (c.job_id, c.number) = (p_call.job_id, p_call.number))
       and bool_or(c.outcome = 'success' and c.started_at <= p_call.started_at));
end $$;
