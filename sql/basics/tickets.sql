-- Besides submitting jobs, a program can call an API through Sluice's gateway and wait for the response. Such a live
-- call must obey the same rate limits as jobs. So it queues as a ticket, which has a row of `jobs` but no request. The
-- request stays in the process that received it, so only that process can lease the ticket.
--
-- Tickets are marked by special values in the columns of a job, and this file makes and reads these values. For
-- example, a ticket of the tenant `acme` has the tenant `acme/live`, and so waits apart from the jobs of `acme`.
-- sql/live/ticket-store.sql stores the tickets.
--
-- A ticket is only ever ready or running. A ready ticket expires within seconds unless its process renews it. To repeat
-- a call, the process posts the ticket again, and the ticket keeps its position in the queue (`seq`).

-- The `tenant` of tickets and of their lanes. No real tenant has a slash, so no list of jobs shows a ticket.
-- A *routed* call names the upstream p_routed_from in its URL and uses its credentials, but counts against the limits
-- of another upstream. So it needs a separate lane there, such as `acme/github/live`.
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

-- A job's rank is its negated priority. No priority gives this rank, so it identifies a ticket.
create function fn.ticket_rank() returns int language sql immutable as $$
  select 1000000
$$;

-- Whether a lease uses a slot of its worker. A ticket uses none. A bulk call uses one: its other jobs have `rides` set.
-- So does the run of a FIFO lane: its other jobs have a `run_stamp` or a `note`.
create function fn.uses_slot(r sluice.running_jobs) returns boolean language sql immutable as $$
  select r.rank <> fn.ticket_rank() and r.rides is null and r.run_stamp is null and r.note is null
$$;

-- No batch has this id.
create function fn.ticket_batch() returns uuid language sql immutable as $$
  select '00000000-0000-0000-0000-000000000000'::uuid
$$;
