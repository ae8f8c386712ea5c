-- Repairs the URL at which a job polls for an operation (operations.sql).
--
-- Suppose that an API answers 202 with {"taskUid": 7}, and the upstream's rule has the `follow.get` "/task/{/taskUid}".
-- The job polls /task/7 and gets 404, so a person corrects the rule to "/tasks/{/taskUid}". The call must not be sent
-- again. Instead, fn.is_outdated notices the changed rule, fn.acceptance returns the stored 202, and fn.renew_addresses
-- stores /tasks/7, which src/engine/io/jobs/operation-addresses.ts has derived from that response. A job that had no
-- URL at all gets one from fn.adopt_operations.

-- Whether the job's base_url is the one that got its accepted call. A slash at the end is no change.
create function fn.is_at_base(j sluice.jobs) returns boolean language plpgsql stable as $$
declare
  v_base text := coalesce(
    (select a.base_url from fn.account(j.upstream, nullif(j.partition_key, '')) a),
    (select u.definition ->> 'base_url' from sluice.upstreams u where u.name = j.upstream collate "C"));
  v_query text := coalesce(substring(v_base from '\?.*'), '');
  v_bare text := rtrim(split_part(v_base, '?', 1), '/');
begin
  return exists (
    select from unnest(array[v_base, v_bare || v_query, v_bare || '/' || v_query]) form
     -- `base` is the first 16 characters of the SHA-256 of the URL, in base64url.
     where j.operation ->> 'base'
           = translate(left(encode(sha256(convert_to(form, 'UTF8')), 'base64'), 16), '+/', '-_'));
end $$;

-- Whether a person's retry resumes the polls instead of sending the call again. p_reason: why the job ended or is held.
-- A job that waits for a person because its base_url has changed (`upstream_changed`) polls only if that change was
-- undone. Any other job with an operation polls; if its base_url has changed, the worker then holds it for a person.
create function fn.retry_polls(j sluice.jobs, p_reason text) returns boolean language sql stable as $$
  select case when j.operation is null then false
              when p_reason = 'upstream_changed' then fn.is_at_base(j)
              else true end
$$;

-- Whether the upstream no longer has the rule and the `follow.get` from which this operation got its URL.
create function fn.is_outdated(p_operation jsonb, p_upstream text, p_method text) returns boolean
language plpgsql stable as $$
begin
  return not exists (
    select from sluice.upstreams u cross join lateral jsonb_array_elements(u.definition -> 'rules') r
     where u.name = p_upstream collate "C" and r #> '{follow,get}' = p_operation -> 'get'
       and (not r ? 'method' or r -> 'method' ? p_method)
       -- The rule's conditions on the response.
       and r - '{method,then,follow,retry_after,retry_after_ms}'::text[] = p_operation -> 'when');
end $$;

-- The stored response, such as the 202, with which the API accepted the job's last call, as an `Acceptance`. No row:
-- the response is erased, or that call was not accepted.
create function fn.acceptance(p_job uuid)
returns table ("jobId" uuid, upstream text, method text, path text, account json, pack uuid, rule int, status int,
               headers jsonb, excerpt text, packed bytea)
language plpgsql stable set sluice.plan = 'lookups' as $$
#variable_conflict use_column
begin
  return query
    select j.id, j.upstream::text collate "default", j.method, j.path,
           (select json_strip_nulls(json_build_object('baseUrl', x.base_url, 'writtenBy', x.written_by))
              from fn.account(j.upstream, nullif(j.partition_key, '')) x),
           a.pack_id, a.rule::int, coalesce(a.status, a.late_status)::int,
           jsonb_build_object('content-type', coalesce(a.content_type, 'application/json'))
             || coalesce(a.headers, '{}')::jsonb,
           a.excerpt, (select b.body from sluice.answers b where b.job_id = j.id and b.number = a.number)
      from sluice.jobs j
     cross join lateral (select * from sluice.attempts x where x.job_id = j.id order by x.number desc limit 1) a
     where j.id = p_job and a.code = 'accepted' and a.is_erased is null;
end $$;

-- Stores a new `get` and `path` in the operations of these jobs, if the worker still has their leases (p_epochs).
create function fn.renew_addresses(p_jobs uuid[], p_epochs int[], p_renewed jsonb) returns void language plpgsql
set sluice.plan = 'lookups' as $$
declare
  leased uuid[] := array(
    select r.job_id from unnest(p_jobs, p_epochs) u (job_id, epoch)
      join sluice.running_jobs r on r.job_id = any (array[u.job_id]) and r.epoch = u.epoch
       for share of r skip locked);
begin
  update sluice.jobs j set operation = j.operation || p_renewed where j.id = any (leased);
end $$;

-- The jobs whose last call was accepted at their present base_url, but which have no operation to poll. Failed jobs are
-- left out, because their retry sends the call again.
create function fn.without_address(p_jobs uuid[]) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return array(
    select j.id from sluice.jobs j
     cross join lateral (select * from sluice.attempts x where x.job_id = j.id order by x.number desc limit 1) a
     where j.id = any (p_jobs) and j.operation is null
       and case when a.code = 'accepted'  -- `case` skips the other tests for most jobs
                then not fn.has_other_address(j, a.started_at)
                     and (select d.state from sluice.done_jobs d where d.job_id = j.id) is distinct from 'failed' end);
end $$;

-- Gives waiting or ended jobs the operations that their last calls have begun. p_operations: `NewOperation` by job.
-- The accepted call does not count against the job's attempts for now; the result of the operation decides that.
create function fn.adopt_operations(p_operations jsonb) returns void language plpgsql
set sluice.plan = 'lookups' as $$
begin
  with job as materialized (
    select o.key::uuid as id, o.value as operation, a.number, a.pack_id,
           (select min(x.started_at) from sluice.attempts x
             where x.job_id = a.job_id and x.number < a.number and x.charged = 'attempt') as failing_since
      from jsonb_each(p_operations) o
     cross join lateral (select * from sluice.attempts x where x.job_id = o.key::uuid
                          order by x.number desc limit 1) a),
  attempt as (
    update sluice.attempts a set outcome = 'success', charged = 'none', error = null, message = null
      from job x where a.job_id = any (array[x.id]) and a.number = x.number)
  update sluice.jobs j
     set asks_first = true, sealed_pack = null, last_lookup_since = null,  -- the next lease is a poll
         operation = x.operation || jsonb_build_object(
           'acceptedAt', fn.at_us(fn.clock_us()), 'failingSince', x.failing_since,
           -- Whether an earlier call may have taken effect. Earlier tries of the same bulk call (`pack_id`) do not
           -- count, because the accepted call has repeated them.
           'hadDoubt', exists (select from fn.undecided_calls(x.id) u
                                where u.number < x.number and (u.pack_id = x.pack_id) is not true))
    from job x where j.id = any (array[x.id]);
end $$;
