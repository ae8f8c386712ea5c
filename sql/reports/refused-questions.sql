-- Reports jobs that cannot learn the result of their call, because the API refuses their GETs. For example, POST
-- /orders has timed out, and the job searches for the order. But the token may only write, so each search gets a 401.
-- This file covers lookups and polls alike (sql/jobs/questions.sql).
--
-- Sluice keeps trying, and does not stop the other calls of the account. But only a person can end the refusal, so two
-- reports ask for one. Their entries are near the end: fn.batch_refusal for the status of a batch, and fn.refused_work
-- for the overview. Before them come two groups of helpers: the first finds refused questions, and the second, from
-- fn.front_of_lane on, finds the jobs that must wait behind them because their order is fixed.

-- The unfinished ones of these jobs whose question is *refused*: its latest try got a 401 or matched a `stop` rule, the
-- credentials have not changed since, and no new token is on its way.
create function fn.refused_questions(p_jobs uuid[], p_now timestamptz)
returns table (job_id uuid, lane_id bigint, status int, error text, started_at timestamptz)
language plpgsql stable as $$
declare
  v_lane bigint;
  v_since timestamptz;
begin
  for job_id, lane_id, status, error, started_at in
    select t.job_id, t.lane_id, t.status, t.error, t.started_at from fn.refused_tries(p_jobs) t order by t.lane_id
  loop
    if lane_id is distinct from v_lane then
      v_lane := lane_id;
      v_since := fn.credentials_since(lane_id, p_now);
    end if;
    if started_at >= v_since then return next; end if;
  end loop;
end $$;

-- When the credentials of a lane may last have changed: with the upstream, the account or an OAuth token. An earlier
-- refusal says nothing about the next try. 'infinity': a new token is on its way.
create function fn.credentials_since(p_lane bigint, p_now timestamptz) returns timestamptz language plpgsql stable as $$
begin
  return (
    select greatest(
             '-infinity', fn.unless_after(u.updated_at, p_now), fn.unless_after(a.updated_at, p_now),
             -- `t` is the row of the OAuth token, if there is one. With `fetch_at`, a new token is to be fetched.
             case when t.upstream is null then null
                  when t.fetch_at is not null then 'infinity'
                  -- The API has refused a new token too, so further tokens are unlikely to help, and do not count.
                  when t.replaces_unproven and t.quiet_until > t.fetched_at then null
                  when fn.is_dropped(t) then 'infinity'
                  else fn.unless_after(t.fetched_at, p_now) end)
      from fn.lanes_by_id(array[p_lane]) l
      join sluice.lane_groups g on g.id = any (array[l.group_id])
      join sluice.upstreams u on u.name = any (array[g.upstream])
      left join lateral fn.account(g.upstream, nullif(l.partition_key, '')) a on true
     cross join lateral fn.token_of(g.upstream, l.partition_key, l.tenant) t);
end $$;

-- Whether any upstream is set up to ask questions. If none is, the reports have nothing to read.
create function fn.any_has_questions() returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.upstreams u where fn.has_questions(u));
end $$;

-- The candidates for the first job of a FIFO lane: its first scheduled job, its first ready question, its first ready
-- job, and its running jobs.
create function fn.front_of_lane(p_lane bigint) returns table (job_id uuid, seq bigint) language sql stable as $$
  (select p.job_id, p.seq from sluice.parked_jobs p where p.lane_id = p_lane and p.state = 'scheduled'
    order by p.seq limit 1)
  union all
  (select r.job_id, r.seq from sluice.ready_jobs r where r.lane_id = p_lane and r.question_rank is not null
    order by r.question_rank, r.seq limit 1)
  union all
  select r.job_id, r.seq from fn.first_jobs(p_lane, 1) r
  union all
  select r.job_id, r.seq from sluice.running_jobs r
   where r.counted and r.group_id = (select l.group_id from sluice.lanes l where l.id = p_lane) and r.lane_id = p_lane
$$;

-- These jobs, and those that they may have to wait for: the first job with the same ordering key, and the first jobs of
-- their FIFO lanes.
create function fn.with_fronts(p_jobs uuid[]) returns uuid[] language plpgsql stable
set sluice.plan = 'lookups generic' as $$
declare
  v_jobs uuid[] := p_jobs || array(
    select (select fn.next_head(k) from sluice.ordering_keys k where k.id = x.order_id)
      from (select distinct o.order_id from unnest(p_jobs) u (id) cross join lateral fn.ordered_job(u.id) o) x);
begin
  return v_jobs || array(
    select f.job_id
      from fn.lanes_by_id(array(select distinct j.lane_id from sluice.jobs j where j.id = any (v_jobs))) l
     cross join lateral fn.front_of_lane(l.id) f
     where (select g.fifo from sluice.lane_groups g where g.id = l.group_id));
end $$;

-- Whether none of these unfinished jobs can go on: each has a refused question, must wait behind a job that has one, or
-- waits for a person. Only for only-failing.sql: the jobs in p_failing count as if their question were refused.
create function fn.are_refused_or_stuck(p_jobs uuid[], p_now timestamptz, p_failing uuid[] default '{}')
returns boolean language plpgsql stable set sluice.plan = 'lookups generic' as $$
declare
  v_blockers uuid[] := p_failing || array(select r.job_id from fn.refused_questions(fn.with_fronts(p_jobs), p_now) r);
  v_others uuid[] := array(select unnest(p_jobs) except select unnest(v_blockers));
begin
  if exists (select from sluice.running_jobs r where r.job_id = any (v_others)) then return false; end if;
  return fn.are_stuck(v_others, p_now, v_blockers);
end $$;

-- The jobs of a batch that have not ended, and are not held for a person's decision. If a large batch has many waiting
-- jobs that are alike, a few examples stand for them.
create function fn.unfinished_examples(p_batch uuid) returns uuid[] language plpgsql stable as $$
declare
  batch sluice.batches := (select b from sluice.batches b where b.id = p_batch);
begin
  return array(select r.job_id from sluice.running_jobs r where fn.is_in_batch(r.job_id, p_batch))
      || case when batch.duplicate = 0 and fn.is_dense(p_batch)
              then (fn.waiting_examples(p_batch, p_with_blockers => true)).examples
              else fn.search_waiting_jobs(p_batch, batch.total) end;
end $$;

-- At most 2,000 of these jobs, such as every fifth of 10,000. This bounds the cost of reading a batch's status.
create function fn.evenly_spaced(p_jobs uuid[]) returns uuid[] language sql immutable as $$
  select array(select u.id from unnest(p_jobs) with ordinality u (id, nth)
                where u.nth % ceil(cardinality(p_jobs) / 2000.0)::int = 0)
$$;

-- Finds a refused question for the status of a batch, as `BatchRefusal` (src/features/batches/count-batch-jobs.ts).
-- null: none was found. p_called: some unfinished jobs of the batch that have made a call.
--
-- `keepsAll` says that no job of the batch can go on. It is tested on a small sample first, and then on up to 2,000
-- jobs. So a large batch may ask for a person although a few jobs still go on, but only after a real refusal.
create function fn.batch_refusal(p_batch uuid, p_called uuid[], p_now timestamptz) returns jsonb
language plpgsql stable set sluice.plan = 'lookups generic' as $$
declare
  v_jobs uuid[];
  keeps_all boolean;
begin
  if not fn.any_has_questions() then return null; end if;
  v_jobs := p_called || fn.unfinished_sample(p_batch);
  keeps_all := fn.are_refused_or_stuck(v_jobs, p_now);
  if keeps_all then
    v_jobs := fn.evenly_spaced(fn.unfinished_examples(p_batch));
    keeps_all := fn.are_refused_or_stuck(v_jobs, p_now);
  end if;
  return coalesce(fn.first_refusal(p_called, p_now), fn.first_refusal(fn.with_fronts(v_jobs), p_now))
      || jsonb_build_object('keepsAll', keeps_all);
end $$;

-- The lanes of the jobs whose next request is a question (`asks_first`), among a batch's jobs and those that they may
-- have to wait for.
create function fn.asking_lanes_of_batch(p_batch uuid) returns bigint[] language plpgsql stable as $$
begin
  if not fn.any_has_questions() then return '{}'; end if;
  return array(
    select distinct j.lane_id from unnest(fn.with_fronts(fn.unfinished_examples(p_batch))) u (id)
     cross join lateral (select x.lane_id, x.asks_first from sluice.jobs x where x.id = u.id offset 0) j
     where j.asks_first);
end $$;

create function fn.first_refusal(p_jobs uuid[], p_now timestamptz) returns jsonb language sql stable as $$
  select jsonb_build_object('jobId', r.job_id, 'status', r.status, 'error', r.error)
    from fn.refused_questions(p_jobs, p_now) r order by r.job_id limit 1
$$;

-- For the overview: `RefusedQuestions` (src/features/overview/read-snapshot.ts), with the newest as the example.
-- It reads 5,000 jobs. These may all be of one upstream, so if there are more, it adds a sample from each upstream.
create function fn.refused_work(p_now timestamptz) returns jsonb language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  k_max_jobs constant int := 5000;
  k_max_groups constant int := 200;
  v_jobs uuid[];
begin
  if not fn.any_has_questions() then return '[]'; end if;
  v_jobs := array(select c.job_id from fn.called_jobs() c limit k_max_jobs);
  if cardinality(v_jobs) = k_max_jobs then
    v_jobs := v_jobs || array(select p.job_id from fn.sample_scheduled() p);
  end if;
  return to_jsonb(array(
    select jsonb_build_object(
             'is', 'refused_questions', 'kind', 'upstream', 'name', g.upstream, 'tenant', l.tenant, 'status', r.status,
             'of_account', a.credentials is not null, 'jobs', count(*), 'since', min(r.started_at),
             'job_id', (array_agg(r.job_id order by r.started_at desc))[1],
             'error', (array_agg(r.error order by r.started_at desc))[1],
             'partitions', count(distinct l.partition_key),
             'partition_keys', (array_agg(distinct l.partition_key::text))[:1000])
      from fn.refused_questions(v_jobs, p_now) r
     cross join lateral (select * from sluice.lanes x where x.id = r.lane_id offset 0) l
     cross join lateral (select x.upstream from sluice.lane_groups x where x.id = l.group_id offset 0) g
      left join lateral fn.account(g.upstream, nullif(l.partition_key, '')) a on true
     group by g.upstream, l.tenant, r.status, a.credentials is not null
     order by min(r.started_at) limit k_max_groups));
end $$;
