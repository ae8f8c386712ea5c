-- Finds the upstreams at which most live calls fail, so that the overview (snapshot.sql) can raise an alert. A live
-- call goes through Sluice's gateway while its caller waits. For example, 30 of the 40 live calls to `shop` in the last
-- five minutes have got a 401. fn.live_refusals then returns `shop`, 30 and "401".
--
-- There are two sources. The table `history` counts what each caller got. A call that waits for quota also has a ticket
-- in `jobs`. Only tickets show callers that gave up, and responses that the upstream's rules treat as a refusal of the
-- whole account (`stop`).

-- result: the API's status or Sluice's code; null: the calls did not start. reason: the detail of Sluice's error.
create function fn.live_refusals(p_now timestamptz)
returns table (upstream text, calls bigint, result text, first_at timestamptz, reason text) language sql stable as $$
  select distinct on (r.upstream) r.* from (values (p_now - interval '5 minutes')) s (since)
   cross join lateral (select * from fn.refused_results(s.since) union all select *, null from fn.refused_tickets(s.since)) r
   -- One row for each upstream. It prefers a status or an error code, then calls that did not start. Last comes
   -- `unauthorized`, which means that Sluice itself has not accepted the caller.
   order by r.upstream, r.result is not distinct from 'unauthorized', r.result is null, r.calls desc
$$;

-- At least half of the calls, and at least ten, so that a few errors raise no alert.
create function fn.is_mostly_refused(p_refused numeric, p_calls numeric) returns boolean language sql immutable as $$
  select p_refused >= greatest(10, p_calls / 2)
$$;

-- From the history's minutes, with the most frequent refusal. A refusal is an error code of Sluice (it begins with a
-- letter), a 401, 402, 429 or 5xx. Other statuses, such as 404 and 422, are about a single request.
-- Any stranger can cause `unauthorized`. These calls get a row of their own, so that they neither raise nor hide an alert.
create function fn.refused_results(p_since timestamptz)
returns table (upstream text, calls bigint, result text, first_at timestamptz, reason text) language sql stable as $$
  select r.upstream::text collate "default", (sum(r.calls) filter (where r.is_refused))::bigint,
         (array_agg(r.result order by r.is_refused desc, r.calls desc, r.result))[1], min(r.first_at) filter (where r.is_refused),
         (array_agg(r.reason order by r.is_refused desc, r.calls desc, r.result))[1]
    from (select h.upstream, e.key as result, e.key ~ '^([a-z]|401|402|429|5)' as is_refused, sum((e.value ->> 'calls')::bigint) as calls,
                 min(h.at) as first_at, (array_agg(e.value ->> 'reason' order by h.at desc))[1] as reason,
                 sum(sum((e.value ->> 'calls')::bigint)) over (partition by h.upstream) as all_calls
            from sluice.history h cross join jsonb_each(h.live) e
           where h.seconds = 60 and h.at > p_since and h.upstream <> '' group by 1, 2) r
   group by r.upstream, r.result = 'unauthorized'
  having fn.is_mostly_refused(sum(r.calls) filter (where r.is_refused),
                              case when r.result = 'unauthorized' then max(r.all_calls) else sum(r.calls) end)
$$;

-- Among the newest 1,000 tickets, if they have ended. result: the status of the last response that means `stop`.
create function fn.refused_tickets(p_since timestamptz) returns table (upstream text, calls bigint, result text, first_at timestamptz)
language sql stable set sluice.plan = 'lookups' as $$
  select fn.called_upstream(j.upstream, j.tenant), count(*) filter (where v.is_refused),
         (array_agg(a.status::text order by j.id desc) filter (where v.is_refused and a.outcome = 'rejected'))[1],
         min(j.created_at) filter (where v.is_refused)
    -- All tickets have `item_index` -1. With it, the index jobs_batch gives them by id.
    from (select * from sluice.jobs x where x.batch_id = fn.ticket_batch() and x.item_index = -1 order by x.id desc limit 1000) j
    left join lateral (select * from sluice.attempts x where x.job_id = j.id order by x.number desc limit 1) a on true
   -- Refused: a throttle, a stop (a rejection that spends no attempt), or no call at all.
   cross join lateral (select coalesce(a.outcome = 'throttled' or a.outcome = 'rejected' and a.charged = 'none', true)) v (is_refused)
   where j.created_at > p_since and not exists (select from sluice.running_jobs r where r.job_id = j.id)
     and not exists (select from sluice.ready_jobs r where r.lane_id = j.lane_id and r.rank = j.rank and r.seq = j.seq)
   group by 1 having fn.is_mostly_refused(count(*) filter (where v.is_refused), count(*))
$$;
