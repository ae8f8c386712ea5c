-- Finds and locks the next ready jobs of a lane for fn.take, by `rank` (priority) and `seq` (age), with two exceptions:
-- - A probe may come from the middle of the lane. p_gate says so (probes.sql).
-- - A question goes first in its rank, before the API forgets the call that it asks about.
-- To skip dead index entries, the lane's *mark* lists the ranges (*spans*) that can contain jobs (sql/lanes/spans.sql).

-- Finds one job more than the lane may give, to show whether it has more, and what the next job costs.
create function fn.search_jobs(l sluice.lanes, p_gate fn.gate, p_room fn.room, a fn.allowance, p_now timestamptz)
returns fn.search language plpgsql as $$
declare
  -- In a lane of gateway calls (tickets), it reads past this many of other workers, which take them in milliseconds.
  k_other_tickets constant int := 64;
  search fn.search;
  v_entries_before bigint := fn.entries_read();
  v_after fn.position;
  v_first fn.position;
  reads_from_front boolean;
  prefers_questions boolean;
  v_wanted int := p_room.jobs + 1 + coalesce(cardinality(p_gate.probe_excludes || p_gate.defers), 0)
    + (a.tickets is not null)::int * k_other_tickets;
begin
  if p_gate.passing_seq is not null then  -- an outage lets the new job at this position pass
    v_after := fn.new_position(rank => p_gate.passing_rank, seq => p_gate.passing_seq - 1);
  elsif p_gate.is_probe then
    v_after := fn.position_before_probe(l.id, p_gate);
  end if;
  reads_from_front := v_after.seq is null and p_gate.after_seq is null;
  -- Only a real call can end an outage, or show that refused credentials work again.
  prefers_questions := reads_from_front and p_gate.risks_one_job is not true;
  v_first := fn.new_position(rank => coalesce(v_after.rank, -2147483648), seq => coalesce(v_after.seq + 1, 0));
  select coalesce(array_agg(c.job), '{}'), bool_or((c.job).sealed_pack is not null) into search.jobs, search.has_seal
    from (
      select fn.new_candidate(
               at => r.at, rank => r.rank, seq => r.seq, job_id => r.job_id, cost => r.cost,
               bytes => coalesce(octet_length(j.body), 0), costs => j.costs, expires_at => r.expires_at,
               sealed_pack => j.sealed_pack, asks_first => j.asks_first) as job
        from unnest(fn.spans_by_mark(l.id, l.mark)) s
       cross join lateral (
         select * from (
           select x.rank, prefers_questions and x.question_rank is null as goes_later, x.seq, x.ctid as at, x.job_id,
                  x.cost, x.expires_at
             from sluice.ready_jobs x
            where fn.is_between(x, l.id, greatest(s.first, v_first), s.last)
              and (x.expires_at is null or x.expires_at > p_now) and x.seq > coalesce(p_gate.after_seq, -1)
            order by x.rank, x.seq limit v_wanted
              for update skip locked) first
         union
         select * from (
           select x.rank, false, x.seq, x.ctid, x.job_id, x.cost, x.expires_at from sluice.ready_jobs x
            where prefers_questions and x.lane_id = l.id and x.question_rank is not null
              and (x.question_rank, x.seq) >= ((s.first).rank, (s.first).seq)
              and (x.question_rank, x.seq) <= ((s.last).rank, (s.last).seq)
              and (x.expires_at is null or x.expires_at > p_now)
            order by x.question_rank, x.seq limit v_wanted
              for update skip locked) questions
          order by rank, goes_later, seq limit v_wanted) r
       cross join lateral (select x.body, x.costs, x.sealed_pack, x.asks_first
                             from sluice.jobs x where x.id = r.job_id offset 0) j
       limit v_wanted) c;
  -- The search has passed many dead index entries. A new mark lets the next one skip them.
  if fn.entries_read() - v_entries_before > fn.max_entries(cardinality(search.jobs)) then
    perform fn.renew_mark(l, v_wanted);
  end if;
  search.has_all := reads_from_front and cardinality(search.jobs) <= p_room.jobs;
  if p_gate.probe_excludes is not null then search := fn.without_excluded(search, p_gate); end if;
  if p_gate.defers is not null then search := fn.without_deferred(search, p_gate, p_now); end if;
  if search.has_seal and p_gate.probes_path is not true then
    search := fn.up_to_seal(search, a.packing, p_room.windows, p_now);
  end if;
  return search;
end $$;
