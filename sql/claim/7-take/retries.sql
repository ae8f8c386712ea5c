-- Lets other jobs pass retries that keep failing, when a claim reads a lane. Each failed retry puts the lane's retries
-- in debt, so they yield until other jobs have had four times as many calls and as much time
-- (sql/lanes/retry-debt.sql).
--
-- Suppose that the ready jobs are, by age: A, which has failed nine calls, B, which has failed one, and C, which was
-- never called. During the debt, the order is C, B, A, whatever their priorities. Afterwards, it is B, A, C. B goes
-- before A because a good job seldom fails twice, and old bad jobs would use up the whole share of the retries.

-- Puts the first p_wanted jobs of a lane into that order. p_search: the first jobs by priority and age, among which the
-- caller has found a retry that can yield. p_slots: the most retries to return if they hang (retry-slots.sql).
create function fn.with_retries_in_turn(
  p_search fn.search, p_lane sluice.lanes, p_wanted int, p_slots int, p_now timestamptz, p_questions_first boolean
) returns fn.search language plpgsql as $$
declare
  debt sluice.retry_debts := fn.retry_debt_of(p_lane.id, p_lane.group_id);
  is_in_debt boolean := fn.is_in_debt(debt, p_now);
  others fn.candidate[] := array(select j from unnest(p_search.jobs) j where not j.yields);
  retries fn.candidate[];
begin
  if debt is null then return p_search; end if;
  if fn.has_hanging_retries(debt, p_now) then
    retries := fn.lock_retries(p_lane.id, least(p_wanted, greatest(0, p_slots)), p_now);
    p_search.hanging := cardinality(retries);
    p_search.has_all := p_search.has_all and p_search.hanging < p_slots;
  else
    retries := fn.lock_retries(p_lane.id, p_wanted, p_now);
  end if;
  -- More jobs that do not yield may lie behind the retries, so search again without the retries.
  if (is_in_debt or p_search.hanging >= p_slots) and cardinality(p_search.jobs) = p_wanted then
    others := (fn.lock_ready_jobs(
      p_lane, fn.lane_front(), null, p_wanted, p_now, p_questions_first, p_skips_retries => true)).jobs;
  end if;
  -- No other job wants to make its call. A job with `asks_first` only polls, or asks whether a lost call took effect.
  if is_in_debt and not exists (select from unnest(others) j where not j.asks_first) then
    perform fn.forgive_retry_debt(p_lane.id, p_now);
  end if;
  -- During the debt, retries go last. Otherwise, within a priority (`rank`), jobs with `asks_first` go first, then
  -- retries, and then the other jobs.
  select coalesce(array_agg(next.job), '{}'), bool_or((next.job).sealed_pack is not null)
    into p_search.jobs, p_search.has_seal
    from (select listed.jobs[nth] as job
            from (select others || retries as jobs) listed
           cross join generate_subscripts(listed.jobs, 1) nth
           order by is_in_debt and listed.jobs[nth].yields, listed.jobs[nth].rank,
                    not listed.jobs[nth].asks_first, not listed.jobs[nth].yields, nth
           limit p_wanted) next;
  return p_search;
end $$;

-- Up to p_wanted retries that can yield. Within a priority, those with the fewest calls come first.
create function fn.lock_retries(p_lane bigint, p_wanted int, p_now timestamptz) returns fn.candidate[]
language plpgsql set sluice.plan = 'lookups generic no_bitmaps no_sorts' as $$
begin
  return array(
    select fn.new_candidate(
             at => ready.at, rank => ready.rank, seq => ready.seq, job_id => ready.job_id, cost => ready.cost,
             bytes => coalesce(octet_length(stored.body), 0), costs => stored.costs, expires_at => ready.expires_at,
             sealed_pack => stored.sealed_pack, asks_first => stored.asks_first, yields => true,
             batch_id => stored.batch_id)
      from (select r.ctid as at, r.* from sluice.ready_jobs r
             where r.lane_id = p_lane and fn.can_yield(r, p_now) and (r.expires_at is null or r.expires_at > p_now)
             order by r.rank, r.calls, r.seq limit p_wanted
               for update skip locked) ready
     cross join lateral (select j.body, j.costs, j.sealed_pack, j.asks_first, j.batch_id
                           from sluice.jobs j where j.id = ready.job_id offset 0) stored);
end $$;

-- Ends the debt, because no other job is waiting to use the calls. If the row is locked, another transaction is adding
-- to the debt, so it stays.
create function fn.forgive_retry_debt(p_lane bigint, p_now timestamptz) returns void language plpgsql as $$
begin
  update sluice.retry_debts d set calls = 0, until = least(d.until, p_now)
   where d.lane_id = (select x.lane_id from sluice.retry_debts x where x.lane_id = p_lane for update skip locked);
end $$;
