-- Finds and locks the next ready jobs of a lane. They are the first entries of its index, except for a probe
-- (probes.sql).
--
-- While another session keeps a transaction open, vacuum cannot remove the entries of jobs that were taken, and each
-- search reads all of them. So after a search that read thousands of dead entries, the lane gets a mark, and for up to
-- two seconds searches begin there. Only jobs that return to a position before the mark wait longer.

-- Finds one job more than the lane may give, to show whether it has more, and what the next job costs.
create function fn.search_jobs(l sluice.lanes, p_gate fn.gate, p_room fn.room, a fn.allowance, p_now timestamptz)
returns fn.search language plpgsql as $$
declare
  -- So many tickets of other workers are read in addition. Their workers take them within milliseconds.
  k_other_tickets constant int := 64;
  k_front constant fn.position := fn.new_position(rank => -2147483648, seq => -1);
  search fn.search := fn.new_search(entries_before => fn.entries_read());
  v_after fn.position;
  v_max int := p_room.jobs;
  v_passed int := coalesce(cardinality(p_gate.probe_excludes || p_gate.defers), 0)
    + (a.tickets is not null)::int * k_other_tickets;
begin
  if p_gate.passing_seq is not null then
    v_after := fn.new_position(rank => p_gate.passing_rank, seq => p_gate.passing_seq - 1);
  elsif p_gate.is_probe then
    v_after := fn.position_before_probe(l.id, p_gate);
  end if;
  if v_after.seq is null and l.from_until > p_now then
    v_after := fn.new_position(rank => l.from_rank, seq => l.from_seq);
  end if;
  search.has_all := v_after.seq is null and p_gate.after_seq is null;
  if v_after.seq is null then v_after := k_front; end if;
  search.after := v_after;
  select coalesce(array_agg(c.job), '{}'), bool_or(c.is_sealed) into search.jobs, search.has_seal from (
    select fn.new_candidate(
             at => r.ctid, rank => r.rank, seq => r.seq, job_id => r.job_id, cost => r.cost,
             bytes => coalesce(octet_length(j.body), 0), costs => j.costs, expires_at => r.expires_at,
             sealed_pack => j.sealed_pack, asks_first => j.asks_first) as job,
           j.sealed_pack is not null as is_sealed
      from sluice.ready_jobs r
     cross join lateral (select x.body, x.costs, x.sealed_pack, x.asks_first
                           from sluice.jobs x where x.id = r.job_id offset 0) j
     where r.lane_id = l.id and (r.rank, r.seq) > (v_after.rank, v_after.seq)
       and (r.expires_at is null or r.expires_at > p_now)
       and r.seq > coalesce(p_gate.after_seq, -1)
     order by r.rank, r.seq
     limit v_max + 1 + v_passed
       for update of r skip locked) c;
  search.has_all := search.has_all and cardinality(search.jobs) <= v_max;
  if p_gate.probe_excludes is not null then search := fn.without_excluded(search, p_gate); end if;
  if p_gate.defers is not null then search := fn.without_deferred(search, p_gate, p_now); end if;
  if search.has_seal and p_gate.probes_path is not true then
    search := fn.up_to_seal(search, a.packing, p_room.windows, p_now);
  end if;
  return search;
end $$;

-- How many entries of the index of ready jobs this transaction has read, including dead ones.
create function fn.entries_read() returns bigint language sql volatile as $$
  select pg_stat_get_xact_tuples_returned('sluice.ready_jobs_pkey'::regclass)
$$;

-- Whether the search was long, or found no job behind the mark.
create function fn.mark_is_due(l sluice.lanes, s fn.search, p_now_us bigint) returns boolean
language sql volatile as $$
  select l.from_until > fn.at_us(p_now_us) and s.jobs = '{}'
      or fn.entries_read() - s.entries_before > 5000 + 10 * cardinality(s.jobs)
$$;

-- Sets the mark behind these jobs, or removes it if no job is left behind it. A dead entry costs about 0.1
-- microseconds. The time until the next full search is 20 times as long as a full search.
create function fn.move_mark(l sluice.lanes, s fn.search, p_picks fn.picked_job[], p_now_us bigint) returns void
language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(p_now_us);
  v_last fn.picked_job := p_picks[cardinality(p_picks)];
  v_lasts interval := least((fn.entries_read() - s.entries_before) * interval '2 microseconds', interval '2 seconds');
begin
  if l.from_until > v_now and s.jobs = '{}' then
    update sluice.lanes x set from_until = null where x.id = l.id;
    return;
  end if;
  update sluice.lanes x
     set from_rank = coalesce(v_last.rank, (s.after).rank),
         from_seq = coalesce(v_last.seq, (s.after).seq),
         from_until = case when l.from_until > v_now then l.from_until else v_now + v_lasts end
   where x.id = l.id;
end $$;
