-- Tickets: how live calls take their turn. A ticket is a job without a request, which stays in the process of its
-- caller (src/engine/io/live/tickets.ts). The tickets of all processes wait in one lane, beside the lane of the
-- tenant's jobs.
--
-- A claim names the tickets of its process, and takes no others. It leaves the room for the others (other-tickets.sql).
-- A ticket is ready, running or in no table of states: it is never parked and never done. A ready ticket expires within
-- seconds unless its process renews it. To repeat a call, the process posts the ticket again, and the ticket keeps its
-- `seq`.

-- The `tenant` of tickets and of their lanes. No real tenant has a slash, so no list of jobs shows a ticket.
-- A routed call waits in a group of the upstream that counts it, but has the credentials of p_routed_from, so it needs
-- another lane.
create function fn.live_tenant(p_tenant text, p_routed_from text) returns text language sql immutable as $$
  select p_tenant || coalesce('/' || p_routed_from, '') || '/live'
$$;

-- The upstream in the URL of a routed call. null: any other lane or job.
create function fn.routed_from(p_lane_tenant text) returns text language sql immutable as $$
  select case when p_lane_tenant like '%/%/live' then split_part(p_lane_tenant, '/', 2) end
$$;

-- The upstream whose accounts and tokens a lane or a job of p_upstream uses.
create function fn.called_upstream(p_upstream text, p_lane_tenant text) returns text language sql immutable as $$
  select coalesce(fn.routed_from(p_lane_tenant), p_upstream)
$$;

create function fn.is_live(p_lane_tenant text) returns boolean language sql immutable as $$
  select p_lane_tenant like '%/live'
$$;

-- The real tenant of a lane or a job.
create function fn.tenant_of(p_lane_tenant text) returns text language sql immutable as $$
  select split_part(p_lane_tenant, '/', 1)
$$;

-- No priority gives this rank, so it marks a ticket in the tables of states.
create function fn.ticket_rank() returns int language sql immutable as $$
  select 1000000
$$;

-- No batch has this id.
create function fn.ticket_batch() returns uuid language sql immutable as $$
  select '00000000-0000-0000-0000-000000000000'::uuid
$$;
