-- Finds and locks the jobs that a claim may take next from one lane. If the lane may give 10 jobs, this reads the first
-- 11 by `rank` (priority) and `seq` (age), with SKIP LOCKED. fn.take then picks as many as the rate limits admit.
--
-- A choice (fn.choice in sql/basics/types.sql) can change that order. For example, the single call that tests an API
-- after a 429 should be for another job than the refused one. The choice then leaves that job out, or begins the search
-- elsewhere in the lane. Retries that keep failing also let other jobs pass (retries.sql).

-- Finds one job more than the lane may give, to show whether it has more, and what the next job costs.
create function fn.search_jobs(
  p_lane sluice.lanes, p_choice fn.choice, p_room fn.room, p_allowance fn.allowance, p_now timestamptz
) returns fn.search language plpgsql as $$
declare
  -- Only its own worker may claim a ticket. So the search reads this many more jobs in a lane of tickets, to get past
  -- other workers' tickets.
  k_other_tickets constant int := 64;
  entries_before bigint := fn.entries_read();
  wanted int := p_room.jobs + 1 + coalesce(cardinality(p_choice.avoids || p_choice.defers), 0);
  begins_at fn.position := case p_choice.kind
    when 'passing' then p_choice.passing_job
    when 'anywhere' then fn.probe_position(p_lane.id, p_choice.avoids)  -- probes.sql has the preferences
    else fn.lane_front() end;
  reads_from_front boolean := begins_at = fn.lane_front() and p_choice.after_seq is null;
  -- Questions go first, unless the next call must test whether a failing API works again: a question cannot show that.
  questions_first boolean := reads_from_front and p_choice.payload = 'jobs';
  search fn.search;
begin
  if p_allowance.tickets is not null then wanted := wanted + k_other_tickets; end if;
  search := fn.lock_ready_jobs(
    p_lane, begins_at, p_choice.after_seq, wanted, p_now, questions_first, p_skips_retries => false);
  -- If the search has read many dead index entries, store where the lane's jobs are, so that the next search skips
  -- those entries (sql/lanes/spans.sql).
  if fn.entries_read() - entries_before > fn.max_entries(cardinality(search.jobs)) then
    perform fn.renew_mark(p_lane, wanted);
  end if;
  search.has_all := reads_from_front and cardinality(search.jobs) <= p_room.jobs;
  if search.has_retry and reads_from_front then
    search := fn.with_retries_in_turn(search, p_lane, wanted, p_allowance.retries, p_now, questions_first);
  end if;
  search := fn.up_to_cancelled(search, p_now);
  -- Removes the jobs that the choice leaves out (`avoids`) or puts last (`defers`). One of them may stay if the lane
  -- has no other job.
  if p_choice.avoids is not null then search := fn.without_avoided(search, p_choice); end if;
  if p_choice.defers is not null then search := fn.without_deferred(search, p_choice, p_now); end if;
  -- A sealed pack must be repeated with exactly the same jobs. If the search has met such a job, sealed-packs.sql
  -- gathers the others, or decides what happens if it cannot.
  if search.has_seal and p_choice.payload <> 'probe_path' then
    search := fn.up_to_seal(search, p_allowance.pack_entries, p_room.windows, p_now);
  end if;
  return search;
end $$;

-- Returns up to p_wanted jobs that have not expired, and skips those that another transaction has locked.
-- With p_questions_first, a question goes first among the jobs of its rank, before the API forgets the earlier call.
-- With p_skips_retries, it leaves out the failing retries that let other jobs pass (`yields`).
create function fn.lock_ready_jobs(
  p_lane sluice.lanes, p_from fn.position, p_after_seq bigint, p_wanted int, p_now timestamptz,
  p_questions_first boolean, p_skips_retries boolean, out search fn.search
) language plpgsql as $$
begin
  select coalesce(array_agg(candidates.job), '{}'), bool_or((candidates.job).sealed_pack is not null),
         bool_or((candidates.job).yields)
    into search.jobs, search.has_seal, search.has_retry
    from (
      select fn.new_candidate(
               at => ready.at, rank => ready.rank, seq => ready.seq, job_id => ready.job_id, cost => ready.cost,
               bytes => coalesce(octet_length(stored.body), 0), costs => stored.costs, expires_at => ready.expires_at,
               sealed_pack => stored.sealed_pack, asks_first => stored.asks_first, yields => ready.yields,
               batch_id => stored.batch_id) as job
        -- The ranges of the lane's index that can contain jobs, in their order (sql/lanes/spans.sql).
        from unnest(fn.spans_by_mark(p_lane.id, p_lane.mark)) span
       cross join lateral (
         select * from (
           select r.rank, p_questions_first and r.question_rank is null as goes_later, r.seq, r.ctid as at,
                  r.job_id, r.cost, r.expires_at, fn.can_yield(r, p_now) as yields
             from sluice.ready_jobs r
            where fn.is_between(r, p_lane.id, greatest(span.first, p_from), span.last)
              and (r.expires_at is null or r.expires_at > p_now) and r.seq > coalesce(p_after_seq, -1)
              and not (p_skips_retries and fn.can_yield(r, p_now))
            order by r.rank, r.seq limit p_wanted
              for update skip locked) in_order
         union
         -- Questions have an index of their own, which finds them far back in the lane too.
         select * from (
           select r.rank, false as goes_later, r.seq, r.ctid as at, r.job_id, r.cost, r.expires_at, false as yields
             from sluice.ready_jobs r
            where p_questions_first and r.lane_id = p_lane.id and r.question_rank is not null
              and (r.question_rank, r.seq) >= ((span.first).rank, (span.first).seq)
              and (r.question_rank, r.seq) <= ((span.last).rank, (span.last).seq)
              and (r.expires_at is null or r.expires_at > p_now)
            order by r.question_rank, r.seq limit p_wanted
              for update skip locked) questions
          order by rank, goes_later, seq limit p_wanted) ready
       cross join lateral (select j.body, j.costs, j.sealed_pack, j.asks_first, j.batch_id
                             from sluice.jobs j where j.id = ready.job_id offset 0) stored
       limit p_wanted) candidates;
end $$;

-- The cancel of a large batch needs many seconds to reach all its jobs, and none may start meanwhile. So a claim ends
-- the ones that it meets. The jobs behind them wait for a later claim, because a FIFO lane's gate has not judged them.
create function fn.up_to_cancelled(p_search fn.search, p_now timestamptz) returns fn.search language plpgsql as $$
declare
  cancelled uuid[];
  first_nth int;
begin
  select array_agg(j.job_id), min(j.ordinality) into cancelled, first_nth
    from unnest(p_search.jobs) with ordinality j
   where case when (select b.cancelled_at from sluice.batches b where b.id = j.batch_id) is not null
              then fn.awaits_cancel(j.job_id) end;
  if cancelled is null then return p_search; end if;
  perform fn.end_jobs(fn.take_ready(cancelled), 'cancelled', 'cancelled', p_now);
  p_search.jobs := p_search.jobs[:first_nth - 1];
  p_search.has_all := false;
  p_search.has_cancelled := true;
  return p_search;
end $$;
