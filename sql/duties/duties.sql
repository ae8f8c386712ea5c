-- Says in one statement when each background task of a process is next due (src/engine/io/duties/duty-loop.ts). An idle
-- process sends little else, so the subqueries read only the first entry of an index, or a small table. They read the
-- tables and rely on no notification, so they also find work whose notification was lost.

-- Returns `Agenda` (src/engine/io/duties/duty-loop.ts). p_version: this version's row of the cache `snapshots`.
-- p_commits: also writes to the WAL, as `commitNothing` does, so that an idle process notices commits that hang.
create function fn.check_duties(p_version text, p_commits boolean) returns json language plpgsql
set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  v_now timestamptz := clock_timestamp();
  -- When to check again whether a batch with a callback needs a person.
  v_watch_at timestamptz := (select c.check_at from sluice.action_callbacks c order by c.check_at limit 1);
begin
  if p_commits then perform from sluice.definition_version for key share skip locked; end if;
  perform fn.note_synchronous();
  return json_strip_nulls(json_build_object(
    'claim', fn.due_in_ms(fn.claim_due_at(), v_now),
    'leases', fn.due_in_ms((select min(w.lease_expires_at) from sluice.workers w), v_now),
    'tokens', fn.due_in_ms((select min(t.first_at) from fn.wanted_tokens(v_now) t), v_now),
    'cancels', fn.due_in_ms((select min(c.until) from sluice.batch_cancels c), v_now),
    'ends', fn.due_in_ms(fn.ends_due_at(), v_now),
    'watched', fn.due_in_ms(v_watch_at, v_now),
    'snapshot', case when fn.is_snapshot_due(p_version, v_now) then 0 end,
    'clock', case when fn.was_clock_set_back(p_commits) then 0 end,
    -- Not a time: this number changes when any process stores or ends a job.
    'mark', fn.last_number('sluice.job_seq') + fn.last_number('sluice.new_results_id_seq')));
end $$;

-- 0: overdue. null: never, or so late that the process asks again before.
create function fn.due_in_ms(p_at timestamptz, p_now timestamptz) returns int language sql immutable as $$
  select case when p_at <= p_now then 0
              when p_at - interval '10 seconds' < p_now then ceil(date_part('epoch', p_at - p_now) * 1000)::int end
$$;

-- When a job, an ordering key or a queue next needs a claim.
create function fn.claim_due_at() returns timestamptz language plpgsql as $$
begin
  -- `origin` shows that the database may have been restored or has failed over (sql/actions/restored.sql). A claim must
  -- check that at once. If a claim has already confirmed a restore, `written_by` is null, and nothing is due.
  if fn.has_new_origin() then
    return (select '-infinity'::timestamptz from sluice.origin o where o.written_by is not null);
  end if;
  return least(
    fn.next_job_time('-infinity'),
    fn.next_check_at(null),
    (select g.opens_at from sluice.lane_groups g order by g.opens_at limit 1));
end $$;

-- When the end of a batch is to be checked or reported (batch-ends.sql).
create function fn.ends_due_at() returns timestamptz language plpgsql as $$
begin
  if (select c.id from sluice.batch_changes c order by c.id limit 1) is not null
     or (select e.batch_id from sluice.batch_ends e where e.state = 'due' order by e.checked_at limit 1) is not null
  then
    return '-infinity';
  end if;
  return (select e.checked_at from sluice.batch_ends e where e.state = 'ended' order by e.checked_at limit 1);
end $$;

-- Whether the overview's cache, or the last backlog in the charts, is 10 seconds old. Both are checked, because a
-- request for the overview renews only the cache.
create function fn.is_snapshot_due(p_version text, p_now timestamptz) returns boolean language plpgsql as $$
declare
  v_since timestamptz := p_now - interval '10 seconds';
begin
  return not exists (select from sluice.snapshots s where s.version = p_version and s.taken_at > v_since)
      or not exists (select from sluice.history_writers w where w.writer = 'backlog' and w.at > v_since);
end $$;
