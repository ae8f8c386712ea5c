-- Combines jobs into a pack for a bulk endpoint. Suppose that 250 jobs each create one contact, and an entry of the
-- upstream's `packs` describes an endpoint with `max_items` 100. A claim (fn.take) admits the leader like any other.
-- This file adds the next 99 jobs of its lane. They must have the same method, path and headers, and fit the windows.
-- So the 250 jobs need three calls. The leader is charged for the whole call, and only it counts as in flight.
--
-- fn.form_pack is the entry, and fn.fill_pack searches for the other jobs. fn.join_poll, at the end, is only for APIs
-- that finish a pack later. src/engine/decisions/packs builds the call, and reads its results.
--
-- Packs are formed at the claim, so a new entry also applies to a backlog. A waiting job belongs to a pack only if that
-- pack was split, or must be repeated unchanged (sealed-packs.sql).

-- The pack that p_job leads, with the price of the whole call: its sealed pack, or else a new one. PostgreSQL inlines
-- this.
create function fn.pack_led_by(
  p_job fn.candidate, p_search fn.search, p_price fn.price, p_gate fn.gate, a fn.allowance, room fn.room,
  p_taken bigint[], p_now_us bigint
) returns fn.pack language sql as $$
  select fn.ending_long_claim(
    coalesce(p_search.sealed, fn.form_pack(p_job, p_price, p_gate, a, room, p_taken, room.booking, p_now_us)), a)
$$;

-- Makes a pack of a job that fn.take has admitted. If the job must go alone, the result has no id, but only the job's
-- price and bytes. p_gate.choice says what the call may be: `payload` is `jobs`, except in a call that tests the API.
-- p_room, less the costs of the calls that are already picked (p_taken), is the quota that is left at the call's start
-- (p_booking).
create function fn.form_pack(
  p_job fn.candidate, p_price fn.price, p_gate fn.gate, p_allowance fn.allowance, p_room fn.room, p_taken bigint[],
  p_booking fn.booking, p_now_us bigint
) returns fn.pack language plpgsql as $$
declare
  pack fn.pack := fn.new_pack(price => p_price, bytes => p_job.bytes, ends_visit => false);
  leader sluice.jobs;
  v_entry jsonb;
  v_element fn.pack_element;
begin
  select * into leader from sluice.jobs j where j.id = p_job.job_id;
  -- There is no pack without an entry, or if the next call is only a GET that tests the API (`probe_path`).
  v_entry := fn.pack_entry_of(leader, p_allowance.pack_entries);
  if v_entry is null or (p_gate.choice).payload = 'probe_path' then return pack; end if;
  -- The job was already sent in a pack, and its next request polls for the result.
  if leader.operation ->> 'pack' is not null then return fn.join_poll(pack, leader, v_entry); end if;
  if leader.asks_first then return pack; end if;  -- its next request asks the API what became of this job alone
  v_element := fn.pack_element_of(leader.body, fn.path_of_pointer(v_entry ->> 'items'), fn.key_path_of(v_entry));
  if v_element.bytes is null  -- the body has no element that can join a pack
     or (select fn.must_go_alone(r) from sluice.ready_jobs r where r.ctid = p_job.at) then
    return pack;
  end if;
  pack.id := gen_random_uuid();
  pack.entry := v_entry;
  pack.is_sealed := false;
  pack.job_ids := array[leader.id];
  pack.other_jobs := '{}';
  -- The leader stays alone if the call tests an outage or refused credentials: `payload` is then not `jobs`.
  if p_allowance.fills_packs and (p_gate.choice).payload = 'jobs' then
    pack := fn.fill_pack(
      pack, leader, v_element, p_gate, p_allowance, p_room.windows,
      fn.room_for_pack(p_room, p_taken, p_booking.start_us), fn.at_us(coalesce(p_booking.start_us, p_now_us)));
  end if;
  if pack.other_jobs <> '{}' then
    pack.price := fn.price_of((pack.price).costs, p_room.windows);
    pack.costs := fn.costs_by_limit((pack.price).costs, p_room.windows);
  end if;
  insert into sluice.packs (id, job_ids, entry_hash, is_repeatable, costs)
  values (pack.id, pack.job_ids, fn.hash_of_entry(v_entry), leader.supersede or v_entry -> 'repeatable' = 'true',
          pack.costs);
  -- fn.take has read some jobs ahead, which may be in the pack now. So it must stop after this pack (`ends_visit`).
  pack.ends_visit := pack.other_jobs <> '{}';
  return pack;
end $$;

-- Claimed calls must leave soon, and filling a pack is slow. So if the claim has taken over 25 ms, this ends it: the
-- pack reports that it has used all bytes that the claim may return.
create function fn.ending_long_claim(pack fn.pack, p_allowance fn.allowance) returns fn.pack language plpgsql as $$
begin
  if pack.has_searched and fn.is_long_claim() then
    pack.ends_visit := true;
    pack.bytes := greatest(pack.bytes, p_allowance.bytes);
  end if;
  return pack;
end $$;

create function fn.is_long_claim() returns boolean language sql as $$
  select clock_timestamp() - statement_timestamp() > interval '25 milliseconds'
$$;

-- Whether the API may know the job's own idempotency key from an earlier call. A pack would not send that key.
create function fn.must_go_alone(r sluice.ready_jobs) returns boolean language sql stable as $$
  select r.first_sent_at is not null and fn.has_own_effect(r.job_id, r.first_sent_at)
$$;

-- Adds the next ready jobs that can share the call of this leader, and locks them. Of the price, it sets only the
-- costs. If the API has refused a pack as a whole, its jobs have a smaller `pack_cap`. They are packed only with jobs
-- that have the same cap, so that they make no other job's pack smaller.
-- p_room: the most that the call may cost in each window.
create function fn.fill_pack(
  p_pack fn.pack, leader sluice.jobs, p_element fn.pack_element, p_gate fn.gate, p_allowance fn.allowance,
  p_windows fn.locked_window[], p_room bigint[], p_start timestamptz
) returns fn.pack language plpgsql as $$
declare
  -- After so many jobs that are too long or too expensive, the pack counts as full.
  k_max_misfits constant int := 10;
  -- The bodies that it reads may exceed `max_bytes` by this much.
  k_spare_bytes constant int := 8 * 1024 * 1024;
  max_jobs int := least((p_pack.entry ->> 'max_items')::int, leader.pack_cap);
  max_bytes int := p_pack.entry ->> 'max_bytes';
  v_items text[] := fn.path_of_pointer(p_pack.entry ->> 'items');
  v_key text[] := fn.key_path_of(p_pack.entry);
  -- A call that tests a failing API can have its leader from the far end of the lane. Then search from the front.
  v_after fn.position := case when (p_gate.choice).kind = 'anywhere' then fn.lane_front()
                              else fn.new_position(rank => leader.rank, seq => leader.seq) end;
  v_last fn.position := fn.last_position_to_read(leader.lane_id, v_after, greatest(1000, 4 * max_jobs));
  v_ends timestamptz := clock_timestamp() + fn.time_to_fill_pack(p_windows);
  sums boolean[] := fn.summing_windows(p_windows);
  keys text[] := array[p_element.key];
  costs bigint[] := (p_pack.price).costs;
  sent_bytes bigint := p_pack.bytes;
  read_bytes bigint := 0;
  misfits int := 0;
  other record;
  element fn.pack_element;
  joined bigint[];
begin
  if max_jobs = 1 or v_last.seq is null then return p_pack; end if;
  p_pack.has_searched := true;
  for other in
    select fn.new_candidate(at => r.ctid, job_id => r.job_id, cost => r.cost, costs => j.costs) as job, j.body
      from sluice.ready_jobs r cross join lateral (select * from sluice.jobs x where x.id = r.job_id offset 0) j
     where r.lane_id = leader.lane_id and (r.rank, r.seq) > (v_after.rank, v_after.seq) and r.job_id <> leader.id
       and (r.rank, r.seq) <= (v_last.rank, v_last.seq) and r.seq > coalesce((p_gate.choice).after_seq, -1)
       and (r.expires_at is null or r.expires_at > p_start) and r.job_id <> all (coalesce((p_gate.choice).defers, '{}'))
       and (j.method, j.path, j.timeout_ms, j.supersede, j.payload_version, j.pack_cap, j.headers::jsonb)
           is not distinct from (leader.method, leader.path, leader.timeout_ms, leader.supersede,
                                 leader.payload_version, leader.pack_cap, leader.headers::jsonb)
       -- Leave out jobs of an unchangeable pack, bodies that are not JSON, callbacks, and jobs that must go alone.
       and j.sealed_pack is null and not j.body_is_text and not fn.is_callback(j.key_source, j.idempotency_key)
       and not j.asks_first and not fn.must_go_alone(r) and not fn.awaits_cancel(j.id)
     order by r.rank, r.seq
       for update of r skip locked
  loop
    exit when read_bytes > max_bytes + k_spare_bytes or read_bytes > 0 and clock_timestamp() > v_ends;
    exit when p_pack.bytes + octet_length(other.body) > p_allowance.pack_bytes;
    read_bytes := read_bytes + coalesce(octet_length(other.body), 0);
    element := fn.pack_element_of(other.body, v_items, v_key);
    -- The bodies must be equal outside their arrays, and a key may occur only once in a pack.
    continue when element.outside is distinct from p_element.outside or element.key = any (keys);
    joined := fn.joined_costs(costs, fn.costs_of(other.job, p_windows), sums, p_room);
    if joined is null or sent_bytes + element.bytes > max_bytes then
      misfits := misfits + 1;
      exit when misfits >= k_max_misfits;
      continue;
    end if;
    costs := joined;
    sent_bytes := sent_bytes + element.bytes;
    keys := keys || element.key;
    p_pack.bytes := p_pack.bytes + octet_length(other.body);
    p_pack.job_ids := p_pack.job_ids || (other.job).job_id;
    p_pack.other_jobs := p_pack.other_jobs || (other.job).at;
    exit when cardinality(keys) >= max_jobs;
  end loop;
  p_pack.price.costs := costs;
  return p_pack;
end $$;

-- How long a claim may fill a pack: an eighth of the shortest period of its rate limits. null: no rate limit applies. A
-- claimed call must leave within half a period (fn.window_permit_ms). A pack that took longer to claim would return
-- unsent, and each later claim would form it again.
create function fn.time_to_fill_pack(p_windows fn.locked_window[]) returns interval language sql immutable as $$
  select min((h.rule).per_seconds) * interval '125 milliseconds' from unnest(p_windows) h
   where (h.rule)."limit" is not null
$$;

-- The position of the last of the next p_max ready jobs behind p_after. null: there is none.
create function fn.last_position_to_read(p_lane bigint, p_after fn.position, p_max int) returns fn.position
language plpgsql stable as $$
begin
  return (
    select fn.new_position(rank => x.rank, seq => x.seq)
      from (select r.rank, r.seq from sluice.ready_jobs r
             where r.lane_id = p_lane and (r.rank, r.seq) > (p_after.rank, p_after.seq)
             order by r.rank, r.seq limit p_max) x
     order by x.rank desc, x.seq desc limit 1);
end $$;

-- The picked jobs, with the other jobs of each pack behind their leader. `rides`: the job makes no call of its own.
create function fn.with_packed_jobs(p_picks fn.picked_job[]) returns fn.picked_job[] language plpgsql immutable as $$
declare
  picks fn.picked_job[] := '{}';
  pick fn.picked_job;
begin
  foreach pick in array p_picks loop
    pick.pack_id := (pick.pack).id;
    pick.pack_size := cardinality((pick.pack).job_ids);
    picks := picks || pick || array(
      select fn.new_picked_job(
               at => r.at, starts_at => pick.starts_at, pack_id => pick.pack_id, pack_size => pick.pack_size,
               rides => true)
        from unnest((pick.pack).other_jobs) r (at));
  end loop;
  return picks;
end $$;

-- The API has accepted a pack, and finishes it later. One poll then asks for all its jobs, so they join this one.
-- A job that another transaction has locked joins a later poll.
create function fn.join_poll(p_pack fn.pack, leader sluice.jobs, p_entry jsonb) returns fn.pack language plpgsql as $$
declare
  stored sluice.packs := (select p from sluice.packs p where p.id = (leader.operation ->> 'pack')::uuid);
  locked uuid[] := array(
    select m.id from unnest(stored.job_ids) m (id) where m.id <> leader.id and fn.try_lock_waiting(m.id));
  -- A separate statement, so that it sees the state of each locked job. It must be scheduled or ready (not parked).
  waiting uuid[] := array(
    select j.id from sluice.jobs j
     where j.id = any (locked) and j.operation ->> 'pack' = stored.id::text
       and coalesce((select p.state = 'scheduled' from sluice.parked_jobs p where p.job_id = j.id), true));
begin
  perform fn.make_ready(fn.take_parked(waiting));
  -- List all jobs of the pack in their order. A job that does not join this poll is listed with its body.
  select coalesce(array_agg(r.ctid) filter (where r.job_id is not null), '{}'), sum(octet_length(j.body)),
         jsonb_agg(jsonb_build_object(
           'jobId', m.id, 'body', case when r.job_id is null and m.id <> leader.id then j.body end) order by m.nth)
    into p_pack.other_jobs, p_pack.bytes, p_pack.members
    from unnest(stored.job_ids) with ordinality m (id, nth)
    left join lateral (select * from sluice.jobs x where x.id = m.id offset 0) j on true
    left join lateral (select x.ctid, x.job_id from sluice.ready_jobs x
                        where x.lane_id = j.lane_id and x.rank = j.rank and x.seq = j.seq and m.id = any (waiting)
                       offset 0) r on true;
  p_pack.id := stored.id;
  p_pack.job_ids := stored.job_ids;
  p_pack.entry := p_entry;
  p_pack.is_sealed := false;
  p_pack.ends_visit := cardinality(stored.job_ids) > 1;
  return p_pack;
end $$;
