-- Takes ready jobs of one lane, in their order: as many as the gate, the slots and the memory of the worker allow.
--
-- The next jobs of a lane are the first entries of its index. While another session keeps a transaction open, vacuum cannot
-- remove the entries of jobs that were taken, and each search reads all of them. So after a search that read thousands of
-- dead entries, the lane gets a mark, and for up to two seconds claims begin there. Only jobs that return to a place before
-- the mark wait longer.
--
-- A ticket of another worker keeps its turn: it uses up room as if it were taken, but stays in its lane (tickets.sql).

-- p_windows: all windows of the lane; p_marks: their fn.charge_marks. A lane takes its share of the jobs, or more while it is
-- behind the next lane.
create function fn.take(l sluice.lanes, p_gate fn.gate, p_windows fn.held_window[], a fn.allowance, p_marks text[], p_now timestamptz)
returns fn.lane_result language plpgsql as $$
declare
  -- So many tickets of other workers are read in addition. Their workers take them within milliseconds.
  k_max_left constant int := 64;
  t fn.lane_result := fn.nothing_taken();
  picks fn.picked_job[] := '{}';  -- PostgreSQL appends to a variable in place, but copies the whole array in a field of `t`
  windows int := cardinality(p_windows);
  share int := ceil(a.jobs::float8 / a.lanes);
  max_jobs int := least(a.jobs, p_gate.calls, share + coalesce(a.lead, 0));
  calls_left bigint := p_gate.calls;  -- that the gate and `max_in_flight` allow, less the tickets that were left
  entries_before bigint := fn.entries_read();
  entries bigint;
  marked boolean := coalesce(l.from_until > p_now, false);
  at_rank int := case when marked then l.from_rank else -2147483648 end;
  at_seq bigint := case when marked then l.from_seq else -1 end;
  found_jobs fn.candidate[];
  j fn.candidate;
  start fn.candidate;
  h fn.held_window;
  rooms bigint[] := '{}';
  budgets bigint[] := '{}';
  taken bigint[] := array_fill(0, array[windows]);
  estimates boolean := false;
  settle_from jsonb;
  priced fn.candidate;  -- most jobs cost the same as the one before
  price fn.price;
  turn float8 := 0;
  bytes bigint := 0;
  fits boolean;
begin
  foreach h in array p_windows loop
    rooms := rooms || fn.free_room(h);
    budgets := budgets || case when (h.rule).by_partition or a.lead is null then h.budget
                               else least(h.budget, fn.turn_capacity(h.rule) / (4 * a.lanes)) end;
    max_jobs := greatest(0, least(max_jobs, h.places, fn.free_room(h)));
    calls_left := least(calls_left, h.places);
    estimates := estimates or (h.rule).cost_from is not null;
    if (h.rule).settle_from is not null then
      settle_from := coalesce(settle_from, '{}') || jsonb_build_object((h.rule).name, (h.rule).settle_from);
    end if;
  end loop;
  -- The try of a stopped lane excludes more jobs than such a place allows for.
  if p_gate.probe_any_position and cardinality(p_gate.probe_excludes) = 1 then
    start := fn.probe_place(l.id, p_gate.probe_excludes[1]);
    if start.seq is not null then
      marked := true;
      at_rank := start.rank;
      at_seq := start.seq;
    end if;
  end if;
  found_jobs := array(
    select row(x.ctid, x.rank, x.seq, x.job_id, x.cost, coalesce(octet_length(b.body), 0), b.costs)::fn.candidate
      from sluice.ready_jobs x cross join lateral (select y.body, y.costs from sluice.jobs y where y.id = x.job_id offset 0) b
     where x.lane_id = l.id and (x.rank, x.seq) > (at_rank, at_seq) and (x.expires_at is null or x.expires_at > p_now)
       and x.seq > coalesce(p_gate.after_seq, -1)
     order by x.rank, x.seq
     limit max_jobs + 1 + coalesce(cardinality(p_gate.probe_excludes), 0) + case when a.tickets is null then 0 else k_max_left end
       for update of x skip locked);
  t.is_drained := not marked and p_gate.after_seq is null and cardinality(found_jobs) <= max_jobs;
  if p_gate.probe_excludes is not null and (p_gate.probe_needs_other_job or cardinality(found_jobs) > 1) then
    t.is_drained := t.is_drained and not p_gate.probe_excludes && array(select x.job_id from unnest(found_jobs) x);
    found_jobs := array(select x from unnest(found_jobs) x where x.job_id <> all (p_gate.probe_excludes));
  end if;

  foreach j in array found_jobs loop
    if estimates or j.cost is distinct from priced.cost or j.costs is distinct from priced.costs then
      priced := j;
      price := fn.price_of(j, p_windows, p_marks);
    end if;
    if price.is_too_large then
      perform fn.end_jobs(fn.take_ready(array[j.job_id]), 'failed', 'cost_exceeds_limit', p_now);
      continue;
    end if;
    if a.tickets is not null and j.job_id <> all (a.tickets) then
      t.is_drained := false;
      fits := cardinality(picks) < calls_left;
      -- Its worker has buckets of its own.
      for i in 1 .. windows loop
        fits := fits and ((p_windows[i].rule).scope = 'process' or taken[i] + price.costs[i] <= rooms[i]);
      end loop;
      if not fits then
        t.next_costs := price.costs;
        exit;
      end if;
      t.left_costs := coalesce(t.left_costs, array_fill(0, array[windows]));
      for i in 1 .. windows loop
        continue when (p_windows[i].rule).scope = 'process';
        rooms[i] := rooms[i] - price.costs[i];
        t.left_costs[i] := t.left_costs[i] + price.costs[i];
      end loop;
      t.left_tickets := t.left_tickets + 1;
      calls_left := calls_left - 1;
      max_jobs := least(max_jobs, calls_left);
      continue;
    end if;
    -- The first job may have any size, or it would never run.
    fits := cardinality(picks) < max_jobs and (bytes = 0 or bytes + j.bytes <= a.bytes) and (cardinality(picks) < share or turn < a.lead);
    for i in 1 .. windows loop
      fits := fits and taken[i] + price.costs[i] <= rooms[i]
              and (picks = '{}' or budgets[i] is null or taken[i] + price.costs[i] <= budgets[i]
                   or turn < a.lead and taken[i] + price.costs[i] <= coalesce(p_windows[i].budget, rooms[i]));
    end loop;
    if fits is not true then
      -- The memory of the claim is used up. Otherwise this job would be the first of the next turn.
      if bytes > 0 and bytes + j.bytes > a.bytes then bytes := a.bytes; end if;
      t.next_costs := price.costs;
      t.is_drained := false;
      exit;
    end if;
    for i in 1 .. windows loop
      taken[i] := taken[i] + price.costs[i];
    end loop;
    picks := picks || row(j.at, p_gate.permit_ms, price.charges, settle_from, fn.paced_start(p_gate, cardinality(picks)))::fn.picked_job;
    turn := turn + price.turn;
    bytes := bytes + j.bytes;
    at_rank := j.rank;
    at_seq := j.seq;
  end loop;
  t.picks := picks;
  t.costs := taken;
  t.turn := turn;
  t.bytes := bytes;
  t.tracks_in_flight := p_gate.tracks_in_flight;
  entries := fn.entries_read() - entries_before;
  if l.from_until > p_now and found_jobs = '{}' then
    -- No job is left behind the mark, so the next search starts at the front.
    update sluice.lanes x set from_until = null where x.id = l.id;
  elsif entries > 5000 + 10 * cardinality(found_jobs) then
    perform fn.mark_after(l, at_rank, at_seq, entries, p_now);
  end if;
  return t;
end $$;

-- A random place in the lane, with at least one job other than p_not behind it. null: there is no other job.
create function fn.random_place(p_lane bigint, p_not uuid) returns fn.candidate language plpgsql as $$
declare
  first_job sluice.ready_jobs;
  last_job sluice.ready_jobs;
  place fn.candidate;
begin
  select * into first_job from sluice.ready_jobs x where x.lane_id = p_lane and x.job_id is distinct from p_not
   order by x.rank, x.seq limit 1;
  select * into last_job from sluice.ready_jobs x where x.lane_id = p_lane and x.job_id is distinct from p_not
   order by x.rank desc, x.seq desc limit 1;
  place.rank := first_job.rank + floor(random() * (last_job.rank - first_job.rank + 1));
  place.seq := least(last_job.seq, first_job.seq + floor(random() * (last_job.seq - first_job.seq + 1))) - 1;
  return place;
end $$;

-- How many entries of the index of ready jobs this transaction has read, including dead ones.
create function fn.entries_read() returns bigint language sql volatile as $$
  select pg_stat_get_xact_tuples_returned('sluice.ready_jobs_pkey'::regclass)
$$;

-- Sets or moves the mark of a lane after a long search. A dead entry costs about 0.1 microseconds. The time until the
-- next full search is 20 times as long as a full search.
create function fn.mark_after(l sluice.lanes, p_rank int, p_seq bigint, p_entries bigint, p_now timestamptz)
returns void language plpgsql as $$
begin
  update sluice.lanes x
     set from_rank = p_rank, from_seq = p_seq,
         from_until = case when l.from_until > p_now then l.from_until
                           else p_now + least(p_entries * interval '2 microseconds', interval '2 seconds') end
   where x.id = l.id;
end $$;
