-- Finds and locks the next ready jobs of a lane. They are the first entries of its index, except for a probe
-- (probes.sql). spans.sql says which parts of the index can hold jobs.

-- Finds one job more than the lane may give, to show whether it has more, and what the next job costs.
create function fn.search_jobs(l sluice.lanes, p_gate fn.gate, p_room fn.room, a fn.allowance, p_now timestamptz)
returns fn.search language plpgsql as $$
declare
  -- So many tickets of other workers are read in addition. Their workers take them within milliseconds.
  k_other_tickets constant int := 64;
  search fn.search;
  v_entries_before bigint := fn.entries_read();
  v_after fn.position;
  v_max int := p_room.jobs;
  v_first fn.position;
  v_wanted int := v_max + 1 + coalesce(cardinality(p_gate.probe_excludes || p_gate.defers), 0)
    + (a.tickets is not null)::int * k_other_tickets;
begin
  if p_gate.passing_seq is not null then
    v_after := fn.new_position(rank => p_gate.passing_rank, seq => p_gate.passing_seq - 1);
  elsif p_gate.is_probe then
    v_after := fn.position_before_probe(l.id, p_gate);
  end if;
  search.has_all := v_after.seq is null and p_gate.after_seq is null;
  v_first := fn.new_position(rank => coalesce(v_after.rank, -2147483648), seq => coalesce(v_after.seq + 1, 0));
  select coalesce(array_agg(c.job), '{}'), bool_or((c.job).sealed_pack is not null) into search.jobs, search.has_seal
    from (
      select fn.new_candidate(
               at => r.ctid, rank => r.rank, seq => r.seq, job_id => r.job_id, cost => r.cost,
               bytes => coalesce(octet_length(j.body), 0), costs => j.costs, expires_at => r.expires_at,
               sealed_pack => j.sealed_pack, asks_first => j.asks_first) as job
        from unnest(fn.spans_by_mark(l.id, l.mark)) s
       cross join lateral (
         select x.ctid, x.rank, x.seq, x.job_id, x.cost, x.expires_at from sluice.ready_jobs x
          where fn.is_between(x, l.id, greatest(s.first, v_first), s.last)
            and (x.expires_at is null or x.expires_at > p_now) and x.seq > coalesce(p_gate.after_seq, -1)
          order by x.rank, x.seq limit v_wanted
            for update skip locked) r
       cross join lateral (select x.body, x.costs, x.sealed_pack, x.asks_first
                             from sluice.jobs x where x.id = r.job_id offset 0) j
       limit v_wanted) c;
  if fn.entries_read() - v_entries_before > fn.max_entries(cardinality(search.jobs)) then
    perform fn.renew_mark(l, v_wanted);
  end if;
  search.has_all := search.has_all and cardinality(search.jobs) <= v_max;
  if p_gate.probe_excludes is not null then search := fn.without_excluded(search, p_gate); end if;
  if p_gate.defers is not null then search := fn.without_deferred(search, p_gate, p_now); end if;
  if search.has_seal and p_gate.probes_path is not true then
    search := fn.up_to_seal(search, a.packing, p_room.windows, p_now);
  end if;
  return search;
end $$;
