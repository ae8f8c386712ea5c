-- Stores and reads the history of calls and of the backlog, for charts (src/features/history). There are two ranges:
-- the last hour in periods of a minute, and the last day in periods of 30 minutes. So a call to `shop` at 9:41 counts
-- in four rows: the periods from 9:41 and from 9:30, each for `shop` and for the whole service (named ''). A period
-- without the service's row has no data.
--
-- Lock order: the writer's row, then rows of the history by key. No other transaction locks them.
-- Commits wait for no disk and no standby, because a figure is not worth a session that hangs.

-- Adds the calls that a process has counted (`CallCount` in src/engine/io/journal/call-counts.ts). The process repeats a write
-- under the same number until it gets a response, and the calls count once.
-- p_now_ms: the present time on the clock of `at_ms`, so that only the database's clock decides the period.
create function fn.add_to_history(p_writer text, p_number bigint, p_now_ms float8, p_counts jsonb)
returns void language plpgsql set sluice.plan = 'indexes' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  if not fn.begin_history_write(p_writer, p_number) then return; end if;
  insert into sluice.history as h (
    seconds, at, upstream, successes, failures, throttles, durations, live, packs, packed_jobs)
  select r.seconds, fn.period_start(v_now - (p_now_ms - c.at_ms) * interval '1 millisecond', r.seconds), u.name,
         sum(c.successes), sum(c.failures), sum(c.throttles), fn.sum_durations(array_agg(c.durations)),
         fn.sum_live_calls(array_agg(c.live), fn.us_of(v_now) / 1000 - p_now_ms),
         coalesce(sum(c.packs), 0), coalesce(sum(c.packed_jobs), 0)
    from jsonb_to_recordset(p_counts)
         c (at_ms float8, upstream text, successes bigint, failures bigint, throttles bigint, durations jsonb, live jsonb,
            packs bigint, packed_jobs bigint)
   cross join fn.history_ranges() r cross join lateral (values (c.upstream), ('')) u (name)
   group by 1, 2, 3 order by 1, 2, 3
      on conflict (seconds, at, upstream) do update
     set successes = h.successes + excluded.successes, failures = h.failures + excluded.failures,
         throttles = h.throttles + excluded.throttles, durations = fn.sum_durations(array[h.durations, excluded.durations]),
         live = fn.sum_live_calls(array[h.live, excluded.live]),
         packs = h.packs + excluded.packs, packed_jobs = h.packed_jobs + excluded.packed_jobs;
end $$;

-- Records the number of waiting jobs, and deletes old rows. Of all callers in 10 seconds, one does it.
-- The number comes from the snapshot that this version of the service has stored (snapshot.sql). It goes into the
-- period in which the snapshot was taken, so an old snapshot leaves a gap.
create function fn.keep_history(p_version text) returns void language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
begin
  -- The number is that of the present 10 seconds, so only their first caller passes.
  if not fn.begin_history_write('backlog', fn.us_of(v_now) / 10000000) then return; end if;
  insert into sluice.history as h (seconds, at, upstream, backlog)
  select r.seconds, fn.period_start(s.taken_at, r.seconds), b.upstream, b.jobs
    from sluice.snapshots s cross join fn.history_ranges() r
   cross join lateral (select coalesce(w.upstream, '') as upstream, coalesce(sum(w.jobs), 0) as jobs
                         from jsonb_to_recordset(s.body->'waiting') w (upstream text, jobs bigint) group by rollup (w.upstream)) b
   where s.version = p_version order by 1, 2, 3
      on conflict (seconds, at, upstream) do update set backlog = excluded.backlog
   where h.backlog is null or h.backlog < excluded.backlog;
  perform fn.prune_history(v_now);
end $$;

-- Deletes up to 20,000 old rows of each range. That keeps up: even 10,000 busy upstreams add only about 1,700 rows in
-- the 10 seconds between two calls.
create function fn.prune_history(p_now timestamptz) returns void language sql as $$
  delete from sluice.history h where h.ctid = any (array(
    select old.id from fn.history_ranges() r
     cross join lateral (select x.ctid as id from sluice.history x
                          where x.seconds = r.seconds and x.at < p_now - r.periods * r.seconds * interval '1 second'
                          order by x.at limit 20000 for update skip locked) old));
  delete from sluice.history_writers w where w.writer in (
    select x.writer from sluice.history_writers x where x.at < p_now - interval '1 day' for update skip locked);
$$;

-- The periods of a range, oldest first; the last one is the present one. Two reads by key for each.
create function fn.read_history(p_range text, p_upstream text)
returns table ("from" timestamptz, "to" timestamptz, successes float8, failures float8, throttles float8, backlog float8,
               durations jsonb, live jsonb, packs bigint, packed_jobs bigint)
language sql stable as $$
  select p.at, p.at + r.seconds * interval '1 second',
         -- An upstream without a row was idle (0), unless the whole service has none either (null).
         case when whole.at is not null then coalesce(own.successes, 0) end::float8,
         case when whole.at is not null then coalesce(own.failures, 0) end::float8,
         case when whole.at is not null then coalesce(own.throttles, 0) end::float8,
         case when whole.backlog is not null then coalesce(own.backlog, 0) end::float8,
         own.durations, own.live, own.packs, own.packed_jobs
    from fn.history_ranges() r
   cross join lateral (select fn.period_start(fn.at_us(fn.clock_us()), r.seconds) as at offset 0) present
   cross join lateral (select present.at - back * r.seconds * interval '1 second' as at from generate_series(0, r.periods - 1) back) p
    left join lateral (select * from sluice.history h where h.seconds = r.seconds and h.at = p.at and h.upstream = '' offset 0) whole on true
    left join lateral (select * from sluice.history h where h.seconds = r.seconds and h.at = p.at and h.upstream = p_upstream offset 0) own on true
   where r.name = p_range order by p.at
$$;

-- The ranges of `GET /admin/history`. An upstream has about 110 rows at most, and none while it is idle.
create function fn.history_ranges() returns table (name text, seconds int, periods int) language sql immutable as $$
  values ('hour', 60, 60), ('day', 1800, 48)
$$;

create function fn.period_start(p_at timestamptz, p_seconds int) returns timestamptz language sql stable as $$
  select to_timestamp(floor(extract(epoch from p_at) / p_seconds) * p_seconds)
$$;

-- Begins a write. Returns false if this writer has already used this number or a higher one.
create function fn.begin_history_write(p_writer text, p_number bigint) returns boolean language plpgsql as $$
begin
  perform set_config('synchronous_commit', 'off', true);
  insert into sluice.history_writers as w (writer, number, at) values (p_writer, p_number, fn.at_us(fn.clock_us()))
      on conflict (writer) do update set number = excluded.number, at = excluded.at where w.number < excluded.number;
  return found;
end $$;

-- Adds up histograms, such as {"128": 7}: seven calls of about 128 ms. null: no call.
create function fn.sum_durations(p_parts jsonb[]) returns jsonb language sql immutable as $$
  select jsonb_object_agg(x.ms, x.calls)
    from (select d.key as ms, sum(d.value::bigint) as calls from unnest(p_parts) part, jsonb_each_text(part) d group by 1) x
$$;

-- The median and the 95th percentile of a histogram. null: no call.
create function fn.latency(p_durations jsonb) returns jsonb language sql immutable as $$
  select jsonb_build_object('median_ms', min(x.ms) filter (where x.share >= 0.5), 'p95_ms', min(x.ms) filter (where x.share >= 0.95))
    from (select d.key::bigint as ms, sum(d.value::bigint) over (order by d.key::bigint) / sum(d.value::bigint) over () as share
            from jsonb_each_text(p_durations) d) x
  having count(*) > 0
$$;

-- Adds up the results of calls through the gateway, such as {"wait_exceeded": {"calls": 7, "last_ms": …, "reason":
-- "…"}}. The newest reason stays. null: no call.
-- p_shift_ms: added to `last_ms`, to make it a time since 1970.
create function fn.sum_live_calls(p_parts jsonb[], p_shift_ms float8 default 0) returns jsonb language sql stable as $$
  select jsonb_object_agg(x.result, to_jsonb(x) - 'result')
    from (select e.key as result, sum(c.calls) as calls, round(max(c.last_ms) + p_shift_ms) as last_ms,
                 (array_agg(c.reason order by c.last_ms desc))[1] as reason
            from unnest(p_parts) part, jsonb_each(part) e, jsonb_to_record(e.value) c (calls bigint, last_ms float8, reason text)
           group by 1) x
$$;
