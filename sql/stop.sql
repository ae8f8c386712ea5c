-- Stopped lanes. After a 401, or another response that means `stop` by a rule of the upstream, probably no call of the lane
-- can succeed. The lane closes, and one other job tries. If it gets such a response too, the lane stays closed until a
-- person resumes it. Otherwise, the lane opens, and only the first job fails.
--
-- Credentials can be in the headers of items. So a stop holds the jobs up to the end of the refused batch, and a later job
-- with other headers may try once. If it gets a different response, the later jobs run while the earlier ones wait.

create function fn.stop_lane(e fn.ended, o fn.outcome) returns void language plpgsql as $$
declare
  s sluice.stops;
  j sluice.jobs;
begin
  if fn.account_changed_since(e.lane_id, e.admitted_at) then return; end if;
  select * into s from sluice.stops x where x.lane_id = e.lane_id for update;
  if not found then
    insert into sluice.stops (lane_id, state, job_id, status, message, at)
    values (e.lane_id, 'asking', e.job_id, o.status, o.message, fn.at_us(fn.clock_us()))
    on conflict do nothing;
    return;
  end if;
  select * into j from sluice.jobs x where x.id = e.job_id;
  if s.state = 'asking' and s.job_id <> e.job_id or j.seq > s.last_seq then
    update sluice.stops x
       set state = 'stopped', later_jobs_pass = false, job_id = case when s.state = 'asking' then s.job_id else e.job_id end,
           last_seq = (select max((fn.ends_of_batch(b.batch_id)).last_seq) from sluice.jobs b where b.id in (s.job_id, e.job_id))
     where x.lane_id = e.lane_id;
  end if;
end $$;

-- Whether a PUT has changed the account of this lane, or the credentials of its upstream.
create function fn.account_changed_since(p_lane bigint, p_since timestamptz) returns boolean language plpgsql stable as $$
declare
  v_upstream text;
  v_partition text;
begin
  select g.upstream, l.partition_key into v_upstream, v_partition
    from sluice.lanes l join sluice.lane_groups g on g.id = l.group_id where l.id = p_lane;
  return exists (select from sluice.accounts a
                  where a.upstream = v_upstream and a.partition_key in ('', v_partition) and a.updated_at > p_since);
end $$;

-- Whether this job is later than the stop, and has other headers than the refused job.
create function fn.passes_stop(s sluice.stops, p_job uuid) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.jobs j join sluice.lanes l on l.id = s.lane_id join sluice.lane_groups g on g.id = l.group_id
                  where j.id = p_job and j.seq > s.last_seq and not g.fifo
                    and j.headers is distinct from (select x.headers from sluice.jobs x where x.id = s.job_id));
end $$;

-- The seq after which jobs of a stopped lane may run. null: no such job is ready.
create function fn.seq_past_stop(s sluice.stops) returns bigint language plpgsql stable as $$
begin
  return (select case when s.later_jobs_pass then s.last_seq else r.seq - 1 end from sluice.ready_jobs r
           where r.lane_id = s.lane_id and r.seq > s.last_seq and fn.passes_stop(s, r.job_id) order by r.rank, r.seq limit 1);
end $$;

-- Another job of a stopped lane got a different response, so only the first job fails.
create function fn.end_stop(e fn.ended) returns void language plpgsql as $$
declare
  s sluice.stops;
  failed uuid[];
begin
  update sluice.stops x set later_jobs_pass = true, last_seq = j.seq - 1 from sluice.jobs j
   where x.lane_id = e.lane_id and not x.later_jobs_pass and j.id = e.job_id and j.seq > x.last_seq;
  delete from sluice.stops x where x.lane_id = e.lane_id and x.state = 'asking' and x.job_id <> e.job_id and x.at <= e.admitted_at
  returning * into s;
  if not found then return; end if;
  -- A PUT resumes lanes only after its commit. If the other job had the new credentials, it says nothing about the first.
  if not fn.account_changed_since(e.lane_id, s.at) then
    failed := fn.end_jobs(fn.take_ready(array[s.job_id]), 'failed', 'rejected_by_upstream', fn.at_us(fn.clock_us()));
    update sluice.done_jobs d set status = s.status, message = s.message, evidence = 'response' where d.job_id = any (failed);
  end if;
  perform fn.wake_lanes(array[e.lane_id]);
end $$;

-- The state that the API reports. If no other job can try, the lane waits for a person, and so counts as stopped.
create function fn.reported_stop_state(s sluice.stops) returns text language plpgsql stable as $$
begin
  if s.state = 'asking'
     and array(select r.job_id from sluice.ready_jobs r where r.lane_id = s.lane_id order by r.rank, r.seq limit 2) = array[s.job_id]
     and not exists (select 1 from sluice.running_jobs r where r.lane_id = s.lane_id) then
    return 'stopped';
  end if;
  return s.state;
end $$;

-- ---------------------------------------------------------------------------------------------- a 401

-- Drops the tokens that got a 401. Returns the outcomes, with those jobs made ready whose 401 does not stop their lane.
-- The next token is on trial until a call with it is accepted. A 401 is the second one if its token is on trial, or if it was
-- fetched after the job's last 401. So neither an API that refuses all tokens nor one that refuses one job causes a loop.
create function fn.settle_tokens(p_outcomes fn.outcome[], p_ended fn.ended[]) returns fn.outcome[] language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  c record;
  e fn.ended;
  t sluice.tokens;
  is_current boolean;
begin
  for c in
    select k.upstream, k.partition_key, bool_or(x.version = k.version and x.is_accepted) as is_accepted, k.version,
           array_agg(x.ended) filter (where x.is_refused) as refused
      from (select y as ended, o.upstream, o.token_version as version, o.next = 'stopped' and o.status = 401 as is_refused,
                   o.answered and o.status <> 401 and o.status < 500 as is_accepted
              from unnest(p_ended) y cross join unnest(p_outcomes[y.nth:y.nth]) o where o.token_version is not null) x
      join sluice.lanes l on l.id = any (array[(x.ended).lane_id]) cross join fn.token_of(x.upstream, l.partition_key) k
     where x.is_refused or x.is_accepted and k.trial_until is not null
     group by k.upstream, k.partition_key, k.version order by 1, 2
  loop
    select * into t from sluice.tokens x where x.upstream = c.upstream and x.partition_key = c.partition_key for no key update;
    if c.is_accepted and t.version = c.version and t.access_token is not null then t.trial_until := null; end if;
    foreach e in array coalesce(c.refused, '{}') loop
      is_current := t.version = p_outcomes[e.nth].token_version and t.access_token is not null;
      continue when is_current and t.trial_until > v_now or fn.was_renewed_for(e, t);
      if is_current then select null, 'infinity' into t.access_token, t.trial_until; end if;
      p_outcomes[e.nth].next := 'ready';
      p_outcomes[e.nth].answered := false;
    end loop;
    update sluice.tokens x set access_token = t.access_token, trial_until = t.trial_until
     where x.upstream = t.upstream and x.partition_key = t.partition_key;
  end loop;
  return p_outcomes;
end $$;

-- Whether the job's call before this one got a 401 with the same credentials, and a token was fetched since.
create function fn.was_renewed_for(e fn.ended, t sluice.tokens) returns boolean language plpgsql stable as $$
begin
  return coalesce((select a.status = 401 and a.ended_at < t.fetched_at
                          and a.started_at > (select c.updated_at from sluice.accounts c
                                               where c.upstream = t.upstream and c.partition_key = t.partition_key)
                     from sluice.attempts a where a.job_id = e.job_id and a.started_at < e.admitted_at order by a.number desc limit 1), false);
end $$;
