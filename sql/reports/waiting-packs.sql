-- Samples waiting jobs, so that an estimate of time can count calls and not jobs. If an upstream has a bulk endpoint
-- that takes 100 records, 10,000 jobs may need only 100 packs. But only jobs with the same method, path, headers and so
-- on can share a call, and packs do not exist until a worker leases the jobs (sql/claim/7-take/packs.sql).
--
-- So fn.sample_for_packs returns the kind and the size of some jobs of a lane.
-- src/features/batches/estimates/eta-packs.ts predicts the number of calls from them.

-- About p_max waiting jobs of a lane, as `SampledJob[]` (eta-packs.ts). p_group has the lane's queue and upstream.
-- null: they have no bulk endpoint. For the other parameters, see fn.sample_lane.
--
-- The upstream's setting `packs` lists its bulk endpoints. Suppose that one has "items": "/records" and "key": "/id",
-- and a job's body is {"mode": "upsert", "records": [{"id": 7}]}. A bulk call joins the `records` of its jobs. So this
-- job's `element` has the size of {"id": 7} (`bytes`), the record's id 7 (`key`), and the rest of the body (`outside`).
create function fn.sample_for_packs(
  p_group sluice.lane_groups, p_lane bigint, p_last fn.position, p_jobs bigint, p_max_read int, p_max int
) returns json language plpgsql stable set sluice.plan = 'lookups' as $$
declare
  -- A longer body is not parsed, and counts as one record.
  k_max_parsed constant int := 8192;
  v_endpoints jsonb := fn.pack_entries_of(p_group);
begin
  if v_endpoints is null then return null; end if;
  return (
    select json_agg(json_build_object(
             'weight', s.weight, 'cost', j.cost, 'costs', j.costs, 'key', (x.element).key,
             -- Jobs of the same kind can share a call; null: the job goes alone.
             'kind', case when (x.element).bytes is not null then hashtextextended(row(
               j.method, j.path, j.headers::jsonb, j.timeout_ms, j.supersede, j.payload_version, j.pack_cap,
               j.sealed_pack, (x.element).outside)::text, 0)::text end,
             'bytes', (x.element).bytes, 'bodyBytes', octet_length(j.body),
             'maxItems', least((e.endpoint ->> 'max_items')::int, j.pack_cap), 'maxBytes', e.endpoint -> 'max_bytes'))
      from fn.sample_lane(p_lane, p_last, p_jobs, p_max_read, p_max) s
     cross join lateral (select * from sluice.jobs y where y.id = s.job_id offset 0) j
     -- The bulk endpoint for the job's method and path, or null.
     cross join lateral (select fn.pack_entry_of(j, v_endpoints) as endpoint offset 0) e
     cross join lateral (
       select case when e.endpoint is null then null
                   -- The fields are key, outside and bytes.
                   when octet_length(j.body) > k_max_parsed then row(null, '', octet_length(j.body))::fn.pack_element
                   else fn.pack_element_of(
                     j.body, fn.path_of_pointer(e.endpoint ->> 'items'), fn.key_path_of(e.endpoint))
              end as element offset 0) x);
end $$;

-- Samples about p_max of a lane's p_jobs ready jobs. A lane is sorted by `rank` (priority), and then by `seq` (order of
-- submission). Only jobs up to the (rank, seq) in p_last count; null: all do. `weight` is the number of jobs that a
-- sample stands for. Hashes choose the samples, because a fixed step could find only one of two alternating kinds. If
-- no job is ready, the samples are jobs that wait in parked_jobs, as for a retry.
create function fn.sample_lane(p_lane bigint, p_last fn.position, p_jobs bigint, p_max_read int, p_max int)
returns table (job_id uuid, weight float8) language plpgsql stable as $$
declare
  v_last fn.position := p_last;
  -- Only the first p_max_read jobs are read one by one, and this many samples come from them. If they are half of the
  -- jobs, they give half of the samples. They always give at least a quarter.
  v_first_samples int := greatest(p_max / 4, least(p_max, p_max * p_max_read / greatest(1, p_jobs)));
begin
  if v_last.seq is null then
    select r.rank, r.seq into v_last from sluice.ready_jobs r
     where r.lane_id = p_lane order by r.rank desc, r.seq desc limit 1;
  end if;
  return query
    -- `later` samples the jobs after those first ones, by jumping to scattered values of `seq` within the last rank.
    with first as materialized (
      select r.job_id, r.seq from sluice.ready_jobs r
       where r.lane_id = p_lane and (r.rank, r.seq) <= (v_last.rank, v_last.seq)
       order by r.rank, r.seq limit p_max_read),
    seen as (select count(*) as jobs, max(f.seq) as seq from first f),
    later as (
      select distinct r.job_id from seen cross join generate_series(1, p_max - v_first_samples) n
       cross join lateral (
         select x.job_id from sluice.ready_jobs x
          where x.lane_id = p_lane and x.rank = v_last.rank and x.seq <= v_last.seq
            and x.seq > seen.seq + abs(hashint4(n)::bigint) % greatest(1, v_last.seq - seen.seq)
          order by x.seq limit 1) r
       where p_jobs > seen.jobs)
    (select f.job_id, greatest(1, seen.jobs::float8 / v_first_samples) from first f cross join seen
      order by hashint8(f.seq) limit v_first_samples)
    union all
    select l.job_id, (p_jobs - seen.jobs)::float8 / count(*) over () from later l cross join seen;
  if found then return; end if;
  return query select p.job_id, 1::float8 from sluice.parked_jobs p where p.lane_id = p_lane order by p.seq limit p_max;
end $$;
