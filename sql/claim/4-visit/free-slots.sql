-- Says how many of a worker's free slots a group may fill. A slot runs one call. The claim (fn.run_contest) obeys two
-- bounds:
-- - A queue's `reserved_slots` stay free for that queue.
-- - If there are several upstreams, each may use only 7/8 of all slots, so that calls that hang at one API do not block
--   the others. If 20 of 32 slots wait for one API and 12 are free, that API gets only 8 more.

-- The most calls that a group may start now, whatever its share is.
create function fn.slots_open_to(c fn.claim_state, g sluice.lane_groups) returns int language plpgsql stable as $$
declare
  reserved int := 0;
  used_by_upstream int := 0;
begin
  -- No query is needed if neither rule can reduce the free slots.
  if not c.has_reserved and (c.upstream_slots = c.size or c.free = 0) then return c.free; end if;
  if c.has_reserved then
    reserved := coalesce((select r.slots from fn.reserved_slots(c) r where r.queue = g.queue), 0);
  end if;
  select coalesce(sum(u.slots), 0) into used_by_upstream from fn.used_slots(c) u where u.upstream = g.upstream;
  return least(c.free, reserved + greatest(0, least(fn.shared_slots(c), c.upstream_slots - used_by_upstream)));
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

-- The most of a worker's p_size slots that one upstream may use: 28 of 32, or all if no second upstream is defined.
create function fn.slots_of_one_upstream(p_size int) returns int language plpgsql stable as $$
begin
  return case when p_size > 1 and (select u.name from sluice.upstreams u order by u.name offset 1 limit 1) is not null
              then p_size - greatest(1, p_size / 8) else p_size end;
end $$;
