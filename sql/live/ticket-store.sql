-- Lets live calls share the rate limits with jobs. Suppose that a client sends a request to the gateway while the limit
-- is used up. The process keeps the request in memory, and queues a ticket for it, which only that process may claim
-- (sql/basics/tickets.sql). Once it has claimed the ticket, it sends the request. A waiting ticket is a row of
-- `ready_jobs`, and expires unless the process renews it.
--
-- fn.post_tickets writes tickets, fn.read_prospects says why they still wait, and fn.delete_tickets cleans up. The
-- caller, src/engine/io/live/ticket-store.ts, has the types `NewTicket` and `LaneProspects`.

-- Adds (`NewTicket[]`), renews and withdraws tickets. Returns the tickets in p_renewed that have left the queue.
create function fn.post_tickets(p_added jsonb, p_renewed uuid[], p_withdrawn uuid[], p_valid_ms int) returns uuid[]
language plpgsql
set sluice.plan = 'lookups generic' as $$
declare
  v_expires timestamptz := fn.at_us(fn.clock_us()) + p_valid_ms * interval '1 millisecond';
  v_lanes bigint[] := '{}';
  lost uuid[] := '{}';
  ticket record;
begin
  if p_added <> '[]' then perform fn.require_sequences(); end if;
  -- A ticket that a crash loses is posted again.
  perform set_config('synchronous_commit', 'off', true);
  perform fn.make_lane_groups(array_agg(x.queue), array_agg(x.upstream))
    from jsonb_to_recordset(p_added) x (queue text, upstream text)
   where not exists (select from sluice.lane_groups g where g.queue = x.queue and g.upstream = x.upstream)
  having count(*) > 0;
  -- Withdraws and renews first, and then adds.
  if p_withdrawn <> '{}' then v_lanes := array(select x.lane_id from unnest(fn.take_ready(p_withdrawn)) x); end if;
  if p_renewed <> '{}' then
    with renewed as (
      update sluice.ready_jobs r set expires_at = v_expires from sluice.jobs j
       where j.id = any (p_renewed) and r.lane_id = any (array[j.lane_id]) and r.rank = j.rank and r.seq = j.seq
      returning r.job_id)
    select array(select unnest(p_renewed) except select x.job_id from renewed x) into lost;
  end if;
  -- Sorted, to prevent a deadlock between two processes that create the same lanes. The ids keep the order of arrival.
  for ticket in
    select g.id as group_id, x.fields from jsonb_array_elements(p_added) x (fields)
      join sluice.lane_groups g on g.queue = x.fields ->> 'queue' and g.upstream = x.fields ->> 'upstream'
     order by g.id, x.fields ->> 'tenant', x.fields ->> 'routedFrom', x.fields ->> 'partitionKey', x.fields ->> 'id'
  loop
    v_lanes := v_lanes || fn.add_ticket(ticket.group_id, ticket.fields, v_expires);
  end loop;
  perform fn.wake_lanes(v_lanes);
  return lost;
end $$;

-- Stores a ticket, and returns its lane. A call can post its ticket again, which then keeps its position and its
-- attempts.
create function fn.add_ticket(p_group int, p_fields jsonb, p_expires timestamptz) returns bigint language plpgsql as $$
declare
  v_tenant text := fn.live_tenant(p_fields ->> 'tenant', p_fields ->> 'routedFrom');
  v_partition text := coalesce(p_fields ->> 'partitionKey', '');
  v_lane bigint := (fn.lock_or_make_lanes(v_tenant, array[p_group], array[v_partition]))[1];
  job sluice.jobs;
begin
  insert into sluice.jobs (
    id, tenant, batch_id, lane_id, rank, seq, queue, upstream, partition_key, idempotency_key, key_source, method, path,
    cost, costs)
  values (
    (p_fields ->> 'id')::uuid, v_tenant, fn.ticket_batch(), v_lane, fn.ticket_rank(), nextval('sluice.job_seq'),
    p_fields ->> 'queue', p_fields ->> 'upstream', v_partition, p_fields ->> 'id', 'given', 'GET', '',
    (p_fields ->> 'cost')::int, nullif(p_fields -> 'costs', 'null'))
      on conflict (id) do update set lane_id = excluded.lane_id returning * into job;
  -- The ticket may be ready already. The lock waits for a transaction that is taking the ticket out.
  perform from sluice.ready_jobs r where r.lane_id = v_lane and r.rank = job.rank and r.seq = job.seq for key share;
  if found then return v_lane; end if;
  -- A transaction may have just leased the ticket to its process, which has not yet seen that result.
  if exists (select from sluice.running_jobs r where r.job_id = job.id) then return v_lane; end if;
  perform fn.make_ready(array[fn.new_waiting_job(
      job_id => job.id, lane_id => v_lane, rank => job.rank, seq => job.seq, cost => job.cost,
      expires_at => p_expires, eligible_at => fn.at_us(fn.clock_us()), epoch => (p_fields ->> 'epoch')::int,
      calls => max(a.number), throttles => (count(*) filter (where a.charged = 'throttle'))::int)])
    from sluice.attempts a where a.job_id = job.id;
  return v_lane;
end $$;

-- What keeps these tickets from starting, as one `LaneProspects` for each lane.
create function fn.read_prospects(p_tickets uuid[], p_now timestamptz) returns table (obstacles jsonb, tickets json)
language plpgsql stable
set sluice.plan = 'lookups generic' as $$
begin
  return query
    select fn.obstacles(fn.lane_refs(array[j.lane_id]), fn.tenant_of(min(j.tenant)) collate "default", p_now),
           json_agg(json_build_object('id', j.id, 'windows', array(select to_json(w) from fn.full_windows(j, p_now) w)))
      from sluice.jobs j
     where j.id = any (p_tickets) and not exists (select from sluice.running_jobs r where r.job_id = j.id)
     group by j.lane_id;
end $$;

-- The rate limits whose windows lack room for this ticket, and until when. `until` is infinity if it can never fit.
-- `isSure` is false if a call in flight may report a lower cost, which makes room earlier.
create function fn.full_windows(j sluice.jobs, p_now timestamptz)
returns table (name text, until timestamptz, "isSure" boolean) language sql stable as $$
  select r.name::text, x.until,
         r.settle_from is null
           or not exists (
             select from sluice.running_jobs c
              where c.group_id = any ((select fn.groups_under(array[r.name::text collate "default"]))::int[]))
    from sluice.lane_groups g
    join sluice.rate_limits r on r.name = any (g.shared_limits || g.partition_limits)
     and fn.obeys(fn.is_live(j.tenant), r.name)
   cross join lateral (
     -- The limit with the size that applies to the ticket's account, and the ticket's cost under it.
     select fn.sized(r, j.partition_key) as rule, coalesce((j.costs ->> r.name)::bigint, j.cost) as cost offset 0) own
    left join fn.find_window(r.name, case when r.by_partition then j.partition_key else '' end) n (at, w) on true
   cross join lateral (
     select case when own.cost > fn.window_largest_cost(own.rule) then 'infinity'
                 -- `at` null: the window has no row, so it is empty.
                 when n.at is null then fn.at_us(fn.window_starts_us(own.rule, fn.us_of(p_now)))
                 when (own.rule)."limit" > 0
                 then fn.opens_at(fn.window_roll(w, own.rule, fn.us_of(p_now)), own.rule, fn.us_of(p_now), own.cost)
            end as until offset 0) x
   where g.queue = j.queue and g.upstream = j.upstream and x.until > p_now
$$;

-- Deletes up to p_max of the oldest tickets from before p_before, with their attempts. Returns how many.
create function fn.delete_tickets(p_before timestamptz, p_max int) returns int language plpgsql
set sluice.plan = 'lookups' as $$
declare
  -- Longer than any call waits. Until then, its process may post the ticket again.
  k_longest_wait constant interval := '10 minutes';
  v_before timestamptz := least(p_before, clock_timestamp() - k_longest_wait);
  v_tickets uuid[] := array(
    select j.id
      from (select * from sluice.jobs x
             where x.batch_id = fn.ticket_batch() and x.item_index = -1  -- as for all tickets; the index needs it
             order by x.id limit p_max) j
     where j.created_at < v_before
       and not exists (select from sluice.running_jobs r where r.job_id = j.id)
       and not exists (select from sluice.ready_jobs r
                       where r.lane_id = j.lane_id and r.rank = j.rank and r.seq = j.seq));
begin
  perform set_config('synchronous_commit', 'off', true);
  delete from sluice.attempts a where a.job_id = any (v_tickets);
  delete from sluice.jobs j where j.id = any (v_tickets);
  return cardinality(v_tickets);
end $$;
