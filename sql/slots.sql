-- Divides the free slots of a worker among the groups of lanes. A queue can have reserved slots. Queues share the other
-- slots by their weights. One upstream leaves an eighth of the slots to the others, so that calls that never end do not
-- take all of them.

-- How many calls each of these open groups may start now. Below 0: the group has more slots than its share, so it must
-- leave slots that become free to the others. p_size: all slots of the worker.
create function fn.slot_shares(p fn.claim_request, p_size int, p_open int[]) returns int[] language plpgsql as $$
declare
  most int;  -- for one upstream
  reserved boolean;
begin
  select case when p_size > 1 and (select u.name from sluice.upstreams u order by u.name offset 1 limit 1) is not null
              then p_size - greatest(1, p_size / 8) else p_size end,
         exists (select 1 from sluice.queues q where (q.definition->>'reserved_slots')::int > 0)
    into most, reserved;
  if cardinality(p_open) = 1 and not reserved then
    if most = p_size then return array[p.slots]; end if;  -- there is no other upstream
    if p.slots = p_size then return array[most]; end if;  -- no slot is in use
  end if;
  return array(
    with used as materialized (  -- the slots that groups have now
      select g.id, g.queue, g.upstream, u.slots from unnest(p.groups, p.used) u (id, slots) join sluice.lane_groups g on g.id = any (array[u.id])),
    own as materialized (  -- the slots that queues have reserved
      select q.name, (q.definition->>'reserved_slots')::int as slots, coalesce((select sum(u.slots) from used u where u.queue = q.name), 0) as used
        from sluice.queues q where (q.definition->>'reserved_slots')::int > 0),
    open as (  -- groups of one queue share what it has
      select o.nth, g.upstream, coalesce((select u.slots from used u where u.id = g.id), 0) as used,
             coalesce(own.slots, 0)::float8 / count(*) over (partition by g.queue) as own,
             coalesce((q.definition->>'weight')::float8, 1) / count(*) over (partition by g.queue) as weight
        from unnest(p_open) with ordinality o (id, nth) join sluice.lane_groups g on g.id = any (array[o.id])
        join sluice.queues q on q.name = any (array[g.queue]) left join own on own.name = g.queue
       where fn.most_by_tokens(g.process_limits, p.tokens) is distinct from 0),
    fair as (  -- of the slots that are not reserved
      select o.*, ceil(o.weight / sum(o.weight) over () * (f.free + sum(greatest(0, o.used - o.own)) over ()) - greatest(0, o.used - o.own) - 1e-6) as share, f.free
        from open o cross join (select greatest(0, p.slots - coalesce(sum(greatest(0, own.slots - own.used)), 0)) as free from own) f)
    select coalesce(greatest(
             case when f.own > f.used then 0 end,
             least(f.share, f.free - coalesce(sum(greatest(0, f.share)) over (order by f.nth rows between unbounded preceding and 1 preceding), 0),
                   most - (select coalesce(sum(u.slots), 0) from used u where u.upstream = f.upstream)
                        - coalesce(sum(greatest(0, f.share)) over (partition by f.upstream order by f.nth rows between unbounded preceding and 1 preceding), 0))
             ) + greatest(0, ceil(f.own - f.used)), -1)
      from unnest(p_open) with ordinality o (id, nth) left join fair f on f.nth = o.nth order by o.nth);
end $$;
