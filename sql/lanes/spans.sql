-- Reads the first ready jobs of a lane without scanning dead index entries. The index orders them by `rank` (priority)
-- and `seq` (age).
--
-- While another session keeps a snapshot open, as a backup does, vacuum cannot remove the entries of claimed jobs. If
-- jobs 1 to 9,000 of 10,000 are gone, each claim would read 9,000 dead entries. So a claim stores a *mark* on the lane,
-- which has the ranges (*spans*) that still contain jobs: here, 9,001 to 10,000. Later reads search only the spans.
--
-- Job 17 may return for a retry, and a submission may commit late. So the mark also lists the transactions that it
-- could not see, and readers widen the spans to the jobs that those transactions wrote. The functions that read are
-- stable, so that the spans and the jobs come from one snapshot.
--
-- Readers call fn.first_jobs or fn.last_job, which get the spans from fn.spans_by_mark. The functions from
-- fn.entries_read on decide when a lane needs a mark, and build it.

-- If this many jobs were written after the mark, a reader ignores it, because widening its spans would take long. That
-- happens in a lane that must wait and keeps getting jobs, since only a claim stores a new mark.
create function fn.max_unseen() returns int language sql immutable as $$
  select 2000
$$;

-- The first jobs of a lane, in their order. p_now: leaves out the jobs that have expired by then. p_max_unseen: null
-- uses the mark however many jobs were written after it.
create function fn.first_jobs(
  p_lane bigint, p_max bigint, p_now timestamptz default null, p_max_unseen int default fn.max_unseen()
) returns setof sluice.ready_jobs language plpgsql stable rows 10 set sluice.plan = 'indexes generic no_bitmaps' as $$
begin
  return query
    select r.*
      from unnest((select fn.spans_by_mark(l.id, l.mark, p_max_unseen) from sluice.lanes l where l.id = p_lane)) s
     cross join lateral (select * from sluice.ready_jobs x
                          where fn.is_between(x, p_lane, s.first, s.last) and (x.expires_at <= p_now) is not true
                          order by x.rank, x.seq limit p_max) r
     limit p_max;
end $$;

create function fn.last_job(p_lane bigint)
returns setof sluice.ready_jobs language plpgsql stable rows 1 set sluice.plan = 'indexes generic no_bitmaps' as $$
begin
  return query
    select r.*
      from unnest((select fn.spans_by_mark(l.id, l.mark, fn.max_unseen()) from sluice.lanes l where l.id = p_lane)) s
     cross join lateral (select * from sluice.ready_jobs x where fn.is_between(x, p_lane, s.first, s.last)
                          order by x.rank desc, x.seq desc limit 1) r
     order by r.rank desc limit 1;
end $$;

create function fn.is_between(r sluice.ready_jobs, p_lane bigint, p_first fn.position, p_last fn.position)
returns boolean language sql immutable as $$
  select r.lane_id = p_lane
     and (r.rank, r.seq) >= (p_first.rank, p_first.seq) and (r.rank, r.seq) <= (p_last.rank, p_last.seq)
$$;

create function fn.span_from(p_rank int default -2147483648) returns fn.span language sql immutable as $$
  select row(row(p_rank, 0), row(2147483647, 0))::fn.span  -- (rank, seq) from p_rank to the end of the lane
$$;

-- The spans to read, in order; no two share a rank. Without a valid mark, one span covers the lane. Transaction numbers
-- mean nothing to another server, so a mark is valid only until a restart.
create function fn.spans_by_mark(p_lane bigint, p_mark jsonb, p_max_unseen int default null) returns fn.span[]
language sql stable as $$
  select case when (p_mark ->> 'server_start')::timestamptz = pg_postmaster_start_time()
              then fn.with_unseen_jobs(p_lane, p_mark, p_max_unseen)
              else array[fn.span_from()] end
$$;

-- The spans of a mark, widened to contain the jobs that were written since.
create function fn.with_unseen_jobs(p_lane bigint, p_mark jsonb, p_max_unseen int) returns fn.span[]
language plpgsql stable set sluice.plan = 'lookups generic no_bitmaps no_sorts' as $$
declare
  m fn.mark := jsonb_populate_record(null::fn.mark, p_mark);
  -- The newest transaction that can have written a job. A higher `written_by` comes from the dump of another server, so
  -- that job is older than the mark.
  v_newest xid8 := greatest(pg_snapshot_xmax(pg_current_snapshot()), pg_current_xact_id_if_assigned());
  v_spans fn.span[];
  v_unseen bigint;
begin
  -- Collect the two ends of each old span, and the position of each new job. For each rank, the lowest and the highest
  -- of these form the new span. Only in a lane with over 32 ranks: all ranks from `rest_from` on share one span to the
  -- end of the lane, which the last line adds.
  select coalesce(array_agg(g.span) filter (where (g.rank >= m.rest_from) is not true), '{}'),
         sum(g.positions) - 2 * cardinality(m.spans)  -- the two ends of each old span are no new jobs
    into v_spans, v_unseen
    from (
      select p.rank, row(row(p.rank, min(p.seq)), row(p.rank, max(p.seq)))::fn.span as span, count(*) as positions
        from (select (s.first).* from unnest(m.spans) s
              union all
              select (s.last).* from unnest(m.spans) s
              union all
              (select r.rank, r.seq
                 -- The transactions that the mark could not see, as ranges. If 90 and 95 were in progress, and
                 -- `unseen_from` is 100, these are 90 to 90, 95 to 95, and 100 to the newest.
                 from unnest(m.unseen || m.unseen_from, m.unseen || v_newest) writers (first, last)
                cross join lateral (select x.rank, x.seq from sluice.ready_jobs x
                                     where x.lane_id = p_lane and x.written_by between writers.first and writers.last
                                     order by x.written_by offset 0) r
                limit p_max_unseen)) p
       group by p.rank order by p.rank) g;
  if v_unseen >= p_max_unseen then return array[fn.span_from()]; end if;
  return case when m.rest_from is null then v_spans else v_spans || fn.span_from(m.rest_from) end;
end $$;

-- How many index entries of `ready_jobs` this transaction has read. Entries that are flagged as dead do not count.
create function fn.entries_read() returns bigint language sql volatile as $$
  select pg_stat_get_xact_tuples_returned('sluice.ready_jobs_pkey'::regclass)
       + pg_stat_get_xact_tuples_returned('sluice.ready_jobs_written'::regclass)
$$;

-- A search that finds p_jobs jobs is *long* if it reads more than this many entries. The bound is high, because storing
-- a new mark leaves a dead row in `lanes`.
create function fn.max_entries(p_jobs int) returns int language sql immutable as $$
  select 200 + 4 * p_jobs
$$;

-- The claim calls this after a long search for p_max jobs. That search has flagged the dead entries that no snapshot
-- needs. So if a second search is short, the lane needs no mark.
create function fn.renew_mark(l sluice.lanes, p_max int) returns void language plpgsql as $$
declare
  v_before bigint := fn.entries_read();
  v_jobs int := (select count(*) from fn.first_jobs(l.id, p_max, p_max_unseen => null));
begin
  if fn.entries_read() - v_before > fn.max_entries(v_jobs) / 2 then
    update sluice.lanes x set mark = to_jsonb(fn.current_mark(l)) where x.id = l.id;
  elsif l.mark is not null then
    update sluice.lanes x set mark = null where x.id = l.id;
  end if;
end $$;

-- Builds a mark with one span for each rank, so that no search crosses the dead entries between two ranks.
create function fn.current_mark(l sluice.lanes) returns fn.mark language plpgsql stable as $$
declare
  -- Each search reads all spans, and a lane can have thousands of ranks.
  k_max_spans constant int := 32;
  v_rest_from int;
  v_seen pg_snapshot := pg_current_snapshot();
  v_spans fn.span[] := '{}';
  rest fn.span;
  v_first fn.position;
  v_last fn.position;
begin
  <<ranks>>
  foreach rest in array fn.spans_by_mark(l.id, l.mark) loop
    loop
      select r.rank, r.seq into v_first from sluice.ready_jobs r
       where fn.is_between(r, l.id, rest.first, rest.last) order by r.rank, r.seq limit 1;
      exit when not found;
      if cardinality(v_spans) = k_max_spans then
        v_rest_from := v_first.rank;
        exit ranks;
      end if;
      -- Move the rest of the span past this rank, by the highest possible seq. Then find the rank's last job.
      rest.first := fn.new_position(rank => v_first.rank, seq => 9223372036854775807);
      v_last := least(rest.first, rest.last);
      select r.rank, r.seq into v_last from sluice.ready_jobs r
       where fn.is_between(r, l.id, v_first, v_last) order by r.rank desc, r.seq desc limit 1;
      v_spans := v_spans || row(v_first, v_last)::fn.span;
    end loop;
  end loop;
  -- This transaction counts as unseen too, because it can still make jobs ready.
  return fn.new_mark(
    spans => v_spans, rest_from => v_rest_from, unseen => array(select pg_snapshot_xip(v_seen)) || pg_current_xact_id(),
    unseen_from => pg_snapshot_xmax(v_seen), server_start => pg_postmaster_start_time());
end $$;
