-- Divides a worker's free slots among the queues that have jobs, so that a busy queue cannot starve the others. A slot
-- runs one call. This is step 2 of fn.claim, which leases jobs to a worker.
--
-- Suppose that 32 slots are free, the queue `mail` has the weight 3, and `reports` has the weight 1. The first round
-- offers 24 slots to `mail` and 8 to `reports`, and fn.run_contest leases jobs for each offer. If `reports` has only
-- five jobs, a second round offers the other three slots to `mail`. A queue's `reserved_slots` are set aside first.
--
-- Offers go to groups. A worker whose calls are fast also prefetches extra jobs, which wait in its memory for a slot.

-- Runs rounds of offers to the groups p_due, until no slot or no job is left. Returns the claim with its new leases. A
-- ticket needs no slot, so the first round takes tickets in any case.
create function fn.offer_slots(p_claim fn.claim_state, p_due int[]) returns fn.claim_state language plpgsql as $$
declare
  contending int[] := p_due;
  is_first_round boolean := true;
  offer fn.offer;
  v_group int;
  free_before int;
  groups_before int;
  used_before int;
  prefetch_before int;
  offered int;
  calls int;
  may_take_tickets boolean;
begin
  loop
    free_before := p_claim.free;
    groups_before := cardinality(contending);
    foreach offer in array fn.slot_offers(p_claim, contending) loop
      continue when offer.id = any (p_claim.finished);
      exit when p_claim.bytes <= 0 or p_claim.lanes_left <= 0;
      -- A group prefetches in the first round at most. Without its key in `prefetch`, it gets no such jobs.
      if not (is_first_round and offer.may_prefetch) then p_claim.prefetch := p_claim.prefetch - offer.id::text; end if;
      offered := least(offer.slots, p_claim.free);
      may_take_tickets := is_first_round and p_claim.live_slots > 0;  -- tickets need no slot
      prefetch_before := fn.count_of(p_claim.prefetch, offer.id);
      continue when offered = 0 and prefetch_before = 0 and not may_take_tickets;
      used_before := fn.count_of(p_claim.used, offer.id);
      p_claim := fn.run_contest(p_claim, offer.id, offered, cardinality(p_due) > 1);
      calls := fn.count_of(p_claim.used, offer.id) - used_before
               + prefetch_before - fn.count_of(p_claim.prefetch, offer.id);
      -- Add these calls, divided by the weight, to the group's virtual time. The lowest is offered first.
      if calls > 0 and cardinality(p_due) > 1 then
        p_claim.memory := jsonb_set(p_claim.memory, '{slots}', fn.advance_time(
          p_claim.memory -> 'slots', offer.id::text, p_due::text[], calls / offer.weight / fn.nominal_capacity()));
      end if;
    end loop;
    -- Drop the groups that have no more jobs. fn.run_contest also serves groups under the same rate limit, so
    -- `finished` can list a group twice. Progress is therefore measured by `contending`.
    foreach v_group in array p_claim.finished loop
      contending := array_remove(contending, v_group);
    end loop;
    exit when contending = '{}' or p_claim.free = 0;
    exit when p_claim.free = free_before and cardinality(contending) = groups_before;
    is_first_round := false;
  end loop;
  p_claim.needs_slots := p_claim.needs_slots or contending <> '{}';
  p_claim.has_more := p_claim.has_more or p_claim.lanes_left <= 0;
  return p_claim;
end $$;

-- The offers of one round: how many more calls each of these groups may start. Its share is its reserved slots, plus
-- its part of the other slots by weight. If there are several upstreams, each gets at most 7/8 of all slots (the
-- `cap`).
-- Shares can be fractions: weights of 3 and 1 divide 6 slots into 4.5 and 1.5. The first round then offers 4 and 1. The
-- next gives the sixth slot to the group that has had the fewest calls for its weight (`time`), so this averages out.
create function fn.slot_offers(c fn.claim_state, p_groups int[]) returns fn.offer[] language plpgsql as $$
begin
  if cardinality(p_groups) = 1 then
    return array[fn.new_offer(id => p_groups[1], slots => c.free, weight => 1, may_prefetch => true)];
  end if;
  return array(
    with open as (  -- groups of one queue share its reserved slots and its weight
      select g.id, g.upstream, o.nth, fn.count_of(c.used, g.id) as used,
             fn.virtual_time(c.memory -> 'slots', g.id::text) as time,
             coalesce((q.definition->>'reserved_slots')::float8, 0) / count(*) over (partition by g.queue) as reserved,
             fn.weight_of(q.definition) / count(*) over (partition by g.queue) as weight
        from unnest(p_groups) with ordinality o (id, nth) join sluice.lane_groups g on g.id = any (array[o.id])
        left join sluice.queues q on q.name = any (array[g.queue])),
    -- by_weight: the group's part of the unreserved slots that are free, or that these groups use.
    -- cap: its part of the slots that its upstream may use.
    parts as (
      select o.*,
             o.weight / sum(o.weight) over ()
               * ((select fn.shared_slots(c)) + sum(greatest(0, o.used - o.reserved)) over ()) as by_weight,
             case when c.upstream_slots < c.size then o.weight / sum(o.weight) over same_api * greatest(
               0, c.upstream_slots - coalesce(u.slots, 0) + sum(o.used - o.reserved) over same_api) end as cap
        from open o
        left join (select x.upstream, sum(x.slots) as slots from fn.used_slots(c) x
                    where c.upstream_slots < c.size group by x.upstream) u on u.upstream = o.upstream
      window same_api as (partition by o.upstream)),
    fair as (  -- the slots above a cap go to the groups of other upstreams
      select p.*, round((p.reserved + least(p.cap, p.by_weight + coalesce(
               sum(p.by_weight - p.cap) filter (where p.by_weight > p.cap) over ()
                 * p.weight / sum(p.weight) filter (where p.by_weight < p.cap) over (), 0)))::numeric, 6) as share
        from parts p)
    select fn.new_offer(
             id => f.id, weight => f.weight,
             slots => greatest(0, case when bool_or(f.used < floor(f.share)) over () then floor(f.share)
                                       else ceil(f.share) end - f.used)::int,
             -- A group above its share must not prefetch, or it would never free a slot. With a share of 4.5, it may
             -- still prefetch at 5 slots while it is behind the others. From a share of 8 on, it always may round up.
             may_prefetch => f.used <= f.share
                             or f.used < f.share + 1 and (f.share >= 8 or f.time < avg(f.time) over ()))
      from fair f order by f.time, f.nth);
end $$;
