-- Step 2 of fn.claim: divides a worker's free slots, so that a busy queue cannot starve the others. Each queue gets its
-- reserved slots, and a share of the rest by its weight: weights of 3 and 1 divide 32 slots into 24 and 8.
-- fn.run_contest then fills each offer. A *prefetched* job is leased without a slot, and waits in the worker.

-- Makes offers to these groups until no slot or no job is left. An unused share goes to the others.
create function fn.offer_slots(p_claim fn.claim_state, p_due int[]) returns fn.claim_state language plpgsql as $$
declare
  contending int[] := p_due;
  is_first_round boolean := true;
  offer fn.offer;
  v_group int;
  free_before int;
  groups_before int;
  used_before int;
  offered int;
  filled int;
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
      continue when offered = 0 and fn.count_of(p_claim.prefetch, offer.id) = 0 and not may_take_tickets;
      used_before := fn.count_of(p_claim.used, offer.id);
      p_claim := fn.run_contest(p_claim, offer.id, offered, cardinality(p_due) > 1);
      filled := fn.count_of(p_claim.used, offer.id) - used_before;
      -- Count these slots in the group's virtual time, which orders later offers.
      if filled > 0 and cardinality(p_due) > 1 then
        p_claim.memory := jsonb_set(p_claim.memory, '{slots}', fn.advance_time(
          p_claim.memory -> 'slots', offer.id::text, p_due::text[], filled / offer.weight / fn.nominal_capacity()));
      end if;
    end loop;
    -- A contest also serves other groups, so `finished` can list a group twice. Progress is measured by `contending`.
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

-- How many calls each of these groups may start. First each gets the whole slots of its share. A slot that remains goes
-- to the group that has had the fewest calls for its weight, so that shares such as 4.5 and 1.5 average out.
create function fn.slot_offers(c fn.claim_state, p_groups int[]) returns fn.offer[] language plpgsql as $$
begin
  if cardinality(p_groups) = 1 then
    return array[fn.new_offer(id => p_groups[1], slots => c.free, weight => 1, may_prefetch => true)];
  end if;
  return array(
    with open as (  -- groups of one queue share its reserved slots and its weight
      select g.id, o.nth, fn.count_of(c.used, g.id) as used,
             coalesce((q.definition->>'reserved_slots')::float8, 0) / count(*) over (partition by g.queue) as reserved,
             fn.weight_of(q.definition) / count(*) over (partition by g.queue) as weight
        from unnest(p_groups) with ordinality o (id, nth) join sluice.lane_groups g on g.id = any (array[o.id])
        left join sluice.queues q on q.name = any (array[g.queue])),
    fair as (  -- pool: the unreserved slots that are free, or that these groups use
      select o.*, round((o.reserved + o.part * o.pool)::numeric, 6) as share
        from (select x.*, x.weight / sum(x.weight) over () as part,
                     (select fn.shared_slots(c)) + sum(greatest(0, x.used - x.reserved)) over () as pool
                from open x) o)
    select fn.new_offer(
             id => f.id, weight => f.weight,
             slots => greatest(0, case when bool_or(f.used < floor(f.share)) over () then floor(f.share)
                                       else ceil(f.share) end - f.used)::int,
             -- Prefetched jobs would keep a group above its share. From 8 slots on, a rounded-up share is close enough.
             may_prefetch => f.used <= f.share or f.used < f.share + 1 and f.share >= 8)
      from fair f order by fn.virtual_time(c.memory -> 'slots', f.id::text), f.nth);
end $$;
