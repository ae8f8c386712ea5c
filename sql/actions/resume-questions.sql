-- Lets jobs ask the API again at once, after a person has corrected the credentials or has resumed the calls. Suppose
-- that a job searches for an order whose POST has timed out, and the search gets a 401. The next try of that question
-- may be many minutes away (sql/reports/refused-questions.sql).
--
-- fn.resume_questions makes that try due now. It also appends a note to the stored error, so that reports show the
-- refusal again only if the new try is refused too. Locked rows are skipped, because their jobs are about to move.

-- p_drops_tokens: also discard these lanes' OAuth access tokens, because the person has changed something outside
-- Sluice, such as the scopes of a grant.
create function fn.resume_questions(p_lanes bigint[], p_drops_tokens boolean) returns void language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  v_jobs uuid[];
  v_lanes bigint[];
begin
  if p_lanes = '{}' then return; end if;
  -- The scheduled, ready and running jobs whose next request may be a question.
  v_jobs := array(
    select p.job_id from sluice.parked_jobs p
     where p.lane_id = any (p_lanes) and p.state = 'scheduled' and (p.calls > 0 or p.outcome_unknown)
    union all
    select r.job_id from sluice.ready_jobs r where r.lane_id = any (p_lanes) and r.question_rank is not null
    union all
    select r.job_id from sluice.running_jobs r where r.lane_id = any (p_lanes));
  -- For each job whose last question was refused, make the next try due, and add the note to the error.
  with refused as materialized (select * from fn.refused_tries(v_jobs)),
  due as (
    update sluice.parked_jobs p set due_at = v_now, budget_id = null
      from refused r
     cross join lateral (select x.job_id, x.due_at from sluice.parked_jobs x
                          where x.job_id = r.job_id for no key update skip locked) locked
     where p.job_id = any (array[locked.job_id]) and locked.due_at > v_now),
  noted as (
    update sluice.reconciliations q set error = concat(q.error, fn.note_of_resume())
      from (select own.* from (select distinct r.asked_by, r.epoch from refused r) r
             cross join lateral (select x.job_id, x.epoch from sluice.reconciliations x
                                  where x.job_id = r.asked_by and x.epoch = r.epoch
                                    for no key update skip locked) own) locked
     where q.job_id = any (array[locked.job_id]) and q.epoch = locked.epoch)
  select array_agg(distinct r.lane_id) into v_lanes from refused r;
  if v_lanes is null or not p_drops_tokens then return; end if;
  perform fn.resume_tokens(y.upstream, y.partitions, true)
     from (select g.upstream, array_agg(distinct l.partition_key::text) as partitions
             from fn.lanes_by_id(v_lanes) l join sluice.lane_groups g on g.id = l.group_id group by 1 order by 1) y;
end $$;

-- The lanes of an upstream that may have questions. p_partition null: of all partitions.
create function fn.asking_lanes(p_upstream text, p_partition text) returns bigint[] language plpgsql stable
set sluice.plan = 'lookups no_bitmaps' as $$
begin
  if not exists (select from sluice.upstreams u where u.name = p_upstream collate "C" and fn.has_questions(u)) then
    return '{}';
  end if;
  if p_partition is not null then return fn.lanes_of_account(p_upstream, p_partition); end if;
  return array(select l.id from fn.lanes_by_id(array(select distinct c.lane_id from fn.called_jobs() c)) l
                where (select g.upstream from sluice.lane_groups g where g.id = l.group_id) = p_upstream);
end $$;
