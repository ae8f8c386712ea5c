-- Divides the free slots of a worker among the groups of lanes. A queue can have reserved slots. Queues share the other
-- slots by their weights. One upstream leaves an eighth of the slots to the others, so that calls that never end do not
-- take all of them. slow-lanes.sql divides the slots of an upstream.

-- Offers the free slots to these groups until no slot or no job is left. A share that a group leaves goes to the
-- others.
create function fn.offer_slots(p_claim fn.claim_state, p_due int[]) returns fn.claim_state language plpgsql as $$
declare
  contending int[] := p_due;
  is_first boolean := true;
  offer fn.offer;
  v_group int;
  free_before int;
  groups_before int;
  starts int;
  may_take_tickets boolean;
begin
  loop
    free_before := p_claim.free;
    groups_before := cardinality(contending);
    foreach offer in array fn.slot_offers(p_claim, contending) loop
      continue when offer.id = any (p_claim.finished);
      exit when p_claim.bytes <= 0 or p_claim.lanes_left <= 0;
      if not (is_first and offer.may_prefetch) then p_claim.prefetch := p_claim.prefetch - offer.id::text; end if;
      starts := least(offer.starts, p_claim.free);
      may_take_tickets := is_first and p_claim.live_slots > 0;
      continue when starts = 0 and fn.count_of(p_claim.prefetch, offer.id) = 0 and not may_take_tickets;
      starts := fn.count_of(p_claim.used, offer.id);
      p_claim := fn.run_contest(p_claim, offer.id, least(offer.starts, p_claim.free), cardinality(p_due) > 1);
      starts := fn.count_of(p_claim.used, offer.id) - starts;
      if starts > 0 and cardinality(p_due) > 1 then
        p_claim.memory := jsonb_set(p_claim.memory, '{slots}', fn.advance_time(
          p_claim.memory -> 'slots', offer.id::text, p_due::text[], starts / offer.weight / fn.nominal_capacity()));
      end if;
    end loop;
    -- A rival can finish again in each contest, so only fewer contending groups are progress.
    foreach v_group in array p_claim.finished loop
      contending := array_remove(contending, v_group);
    end loop;
    exit when contending = '{}' or p_claim.free = 0;
    exit when p_claim.free = free_before and cardinality(contending) = groups_before;
    is_first := false;
  end loop;
  p_claim.needs_slots := p_claim.needs_slots or contending <> '{}';
  p_claim.has_more := p_claim.has_more or p_claim.lanes_left <= 0;
  return p_claim;
end $$;

-- How many calls each of these groups may start. First each gets the whole slots of its share. A slot that remains goes
-- to the group that has had the fewest calls for its weight, so that shares such as 4.5 and 1.5 hold over time. A group
-- above its share gets no prefetched jobs, because they would keep its slots from becoming free.
create function fn.slot_offers(c fn.claim_state, p_groups int[]) returns fn.offer[] language plpgsql as $$
begin
  if cardinality(p_groups) = 1 then return array[row(p_groups[1], c.free, 1, true)::fn.offer]; end if;
  return array(
    with open as (  -- groups of one queue share what it has
      select g.id, o.nth, fn.count_of(c.used, g.id) as used,
             coalesce((q.definition->>'reserved_slots')::float8, 0) / count(*) over (partition by g.queue) as own,
             fn.weight_of(q.definition) / count(*) over (partition by g.queue) as weight
        from unnest(p_groups) with ordinality o (id, nth) join sluice.lane_groups g on g.id = any (array[o.id])
        left join sluice.queues q on q.name = any (array[g.queue])),
    fair as (
      select o.*, round((o.own + o.part * o.pool)::numeric, 6) as share
        from (select x.*, x.weight / sum(x.weight) over () as part,
                     (select fn.shared_slots(c)) + sum(greatest(0, x.used - x.own)) over () as pool
                from open x) o)
    select row(f.id,
               greatest(0, case when bool_or(f.used < floor(f.share)) over () then floor(f.share)
                                else ceil(f.share) end - f.used)::int,
               f.weight, f.used <= f.share or f.used < f.share + 1 and f.share >= 8)::fn.offer
      from fair f order by fn.virtual_time(c.memory -> 'slots', f.id::text), f.nth);
end $$;

-- The most calls that a group may start now, whatever its share is.
create function fn.slots_open_to(c fn.claim_state, g sluice.lane_groups) returns int language plpgsql stable as $$
declare
  own int := 0;
  of_upstream int := 0;
begin
  if not c.has_reserved and (c.upstream_slots = c.size or c.free = 0) then return c.free; end if;
  if c.has_reserved then
    own := coalesce((select r.slots from fn.reserved_slots(c) r where r.queue = g.queue), 0);
  end if;
  select coalesce(sum(u.slots), 0) into of_upstream from fn.used_slots(c) u where u.upstream = g.upstream;
  return least(c.free, own + greatest(0, least(fn.shared_slots(c), c.upstream_slots - of_upstream)));
end $$;

-- The free slots that no queue has reserved.
create function fn.shared_slots(c fn.claim_state) returns int language plpgsql stable as $$
begin
  if not c.has_reserved then return c.free; end if;
  return greatest(0, c.free - (select coalesce(sum(r.slots), 0) from fn.reserved_slots(c) r));
end $$;

-- The reserved slots that queues do not use now.
create function fn.reserved_slots(c fn.claim_state) returns table (queue text, slots int) language sql stable as $$
  select q.name::text, greatest(0, (q.definition->>'reserved_slots')::int - (
           select coalesce(sum(u.slots), 0) from fn.used_slots(c) u where u.queue = q.name))::int
    from sluice.queues q where (q.definition->>'reserved_slots')::int > 0
$$;

create function fn.used_slots(c fn.claim_state) returns table (queue text, upstream text, slots int)
language sql stable as $$
  select g.queue::text, g.upstream::text, u.value::int
    from jsonb_each_text(c.used) u join sluice.lane_groups g on g.id = any (array[u.key::int])
$$;

create function fn.slots_of_one_upstream(p_size int) returns int language plpgsql stable as $$
begin
  return case when p_size > 1 and (select u.name from sluice.upstreams u order by u.name offset 1 limit 1) is not null
              then p_size - greatest(1, p_size / 8) else p_size end;
end $$;

-- The number of a group in `used` or `prefetch`.
create function fn.count_of(p_counts jsonb, p_group int) returns int language sql stable as $$
  select coalesce((p_counts ->> p_group::text)::int, 0)
$$;
