-- Declares the records that the SQL functions pass to each other. This file is a reference without logic: look a type
-- up when a function uses it. Many comments name the file that explains the type.
--
-- The parts follow in this order:
-- - fn.beat to fn.claimed serve the claim (sql/claim/claim.sql).
-- - fn.outcome to fn.ended_charge serve the settle.
-- - fn.waiting_job to fn.finding serve changes of state and reports.
-- - The last block generates constructors, such as fn.new_gate.
--
-- Suppose that the tenant `acme` submits jobs to the queue `default`, for the account `shop-7` at the upstream `shop`.
-- These jobs wait in one lane. All lanes of `default` at `shop` are a group. A limit of `shop` allows 100 calls a
-- minute, and its window has counted 97. So it has *room* for 3, and a claim leases three jobs.

-- While jobs wait for a rate limit, workers claim every `length_us`. Each claim books jobs for a later start, up to
-- `lead_us` after the next claim is due (beat.sql).
create type fn.beat as (length_us int, lead_us int);

-- A position in a lane, whose jobs are sorted by `rank`, and then by their order of submission (`seq`).
create type fn.position as (rank int, seq bigint);

-- Where in its lane the next job comes from. Usually that is the front, but a probe may need another job. If two rules
-- differ, the later kind wins (fn.both_choices).
create type fn.choice_kind as enum (
  'in_order',             -- the front
  'ask_each_lane',        -- only a few failing jobs must wait, so each lane checks whether it has another job
  'anywhere',             -- a job away from the front, as after a failed probe (probes.sql)
  'passing'               -- the job at `passing_job`, which may overtake refused jobs (outage.sql, stop.sql)
);

-- What the next call carries. Here too, the later value wins.
create type fn.payload as enum (
  'jobs',                 -- a job, or several in a bulk call
  'one_job',              -- the call tests an outage or refused credentials, so it risks only one
  'probe_path'            -- no job: it is a GET of `outage.probe_path`
);

-- Which job goes next. The kind says where the search begins, and the last four fields filter what it finds.
create type fn.choice as (
  kind fn.choice_kind, passing_job fn.position, payload fn.payload,
  avoids uuid[],          -- the next call should be for another job than these …
  needs_other_job boolean,  -- … and if there is no other job, no call starts
  defers uuid[],          -- these jobs are to blame for a cooldown, so they go last, and one at a time
  after_seq bigint        -- only later jobs may start
);

-- A *gate* says whether a lane, or a whole group, may start a call now, whatever it costs (gates.sql). A leased call
-- must leave within its permit, because the rate limit has already counted it.
create type fn.gate as (
  calls bigint,           -- the calls that may still start
  permit_ms float8,       -- how long after its start time a call may leave; null: no rate limit applies
  ends_us bigint,         -- when the first fixed window ends, and all permits with it
  horizon_us bigint,      -- a job can be booked for a start before this time; null: no job can be booked
  opens_at timestamptz,   -- null: open
  closed_by text,         -- why it is closed
  closed_name text,       -- the limit, queue or upstream that has closed it
  tracks_in_flight boolean,  -- something counts the calls in flight, so the leases must be countable
  choice fn.choice,
  busy boolean,           -- another claim has locked the rows that decide
  starts_at timestamptz,  -- only for evenly spaced calls: when the first call starts …
  spacing_s float8,       -- … the time between two calls …
  write_gap_ms float8     -- … and the least such time if a call is late; null: none
);

-- The pace that follows from the configured limits, in calls per second (stated-pace.sql).
create type fn.stated_pace as (
  quota float8,           -- what the tightest limit allows
  fastest float8,         -- with the usual margin
  slowest float8          -- with the whole margin
);

-- Flows that need the same window take turns (virtual-time.sql). In its turn, a flow gets a visit.
create type fn.flow as (
  group_id int, tenant text, weight float8,
  lane_tenant text,       -- the column `tenant` of its lanes, which also encodes the next two fields (tickets.sql)
  is_live boolean,        -- its lanes have no jobs, but tickets
  routed_from text,       -- the upstream in the URL of its live calls, if that is another one
  member int,             -- the index of its group in `members` of fn.contest
  contested text[],       -- the windows in which it takes turns
  is_active boolean,      -- it may get another visit
  is_owed boolean,        -- its last turn was lost to a missed permit, so its next visit comes first and is free
  was_served boolean,
  gate fn.gate            -- why it cannot go on
);

-- A lane that only its FIFO order or its pace delays, and for which a window keeps room (spaced-lanes.sql). The lane or
-- flow with the lowest virtual time goes first.
create type fn.waiter as (
  flow fn.flow, lane_id bigint, virtual_time float8,
  next_at timestamptz,    -- when its next call can start …
  spacing_s float8,       -- … and the time between two calls
  pace text,              -- names the pace that it waits for; null: none
  cost bigint             -- of its next job
);

-- A rate limit and the state of one of its windows. Its row is locked, or it does not exist yet (is_new).
create type fn.locked_window as (
  rule sluice.rate_limits, state sluice.rate_windows, is_new boolean, is_changed boolean,
  now_us bigint,          -- the time of `state`
  permit_ms float8,       -- the longest permit that a call of this visit can get
  is_awaited boolean,     -- a job whose turn is earlier waits for its next room; null: none does
  calls_allowed bigint,   -- how many more calls may be in flight; null: any number
  saved bigint,           -- room that is set aside for jobs whose turn is earlier (saved-room.sql)
  budget bigint,          -- the most room that a visit takes, unless its first job costs more; null: no bound
  rivals fn.flow[],       -- for a partition key: the flows that compete for it
  has_woken boolean,      -- one of them was woken
  waiters fn.waiter[],    -- null: none
  kept bigint             -- room for the waiters, during the visit of one lane
);

-- Another lane that competes for the window of a partition key (siblings.sql).
create type fn.sibling as (
  lane sluice.lanes, lane_group sluice.lane_groups, id bigint, group_id int,
  partition_limits text[],  -- those that it obeys
  closed_by text, opens_at timestamptz, group_closed_by text, group_opens_at timestamptz,
  waits_for text,         -- the name of what has closed the lane or its group
  weight float8
);

-- What keeps a job from starting (saved-room.sql).
create type fn.wait as (
  gate fn.gate,
  starts_at timestamptz,  -- when all its windows have room
  retry_at timestamptz,   -- when the buckets of this worker have room; null: they have
  needs_call_to_end boolean     -- it waits for a call in flight to end
);

-- A group that competes for slots and room in a fn.contest. Its weight is null if it could not be locked.
create type fn.contender as (
  lane_group sluice.lane_groups, weight float8, gate fn.gate, partition_rules sluice.rate_limits[],
  tracks_in_flight boolean,
  has_lane_gates boolean, -- windows, targets, stops, tokens or an order may close single lanes
  has_closed_lanes boolean,  -- lanes with jobs were closed before the contest, or by it
  is_alone boolean,       -- it has one flow, and no other group is due or competes with it
  blocks_wakers boolean,  -- the claim has locked the group, so closing it loses no wake-up (wake.sql)
  has_tokens boolean,     -- the upstream or one of its accounts has OAuth credentials (token.sql)
  has_sizes boolean,      -- accounts may size its windows (account-limits.sql)
  has_hosts boolean,      -- accounts of the upstream have addresses of their own
  has_targets boolean,    -- its lanes may belong to different targets (targets.sql)
  beat fn.beat,           -- null: it books only what its pace needs
  pace_mode text,         -- `auto` or `even`; null: no pace is in force at the upstream
  pack_entries jsonb,     -- the upstream's `packs`; null: its jobs share no calls
  is_paced boolean,       -- all its lanes share the pace of the whole upstream
  stated_pace fn.stated_pace  -- of the whole upstream, if `is_paced`
);

-- The groups that compete for the same windows or pace, while a claim divides slots among them (contest.sql).
create type fn.contest as (
  members fn.contender[], windows fn.locked_window[], flows fn.flow[],
  times jsonb,            -- the virtual times of the flows, by the names in their `contested`
  left_out int[],         -- groups that are closed, or locked by another transaction
  busy boolean, now_us bigint
);

-- The slots that a claim offers to a group (offers.sql).
create type fn.offer as (id int, slots int, weight float8, may_prefetch boolean);

-- The positions from one to another, including both (spans.sql).
create type fn.span as (first fn.position, last fn.position);

-- Where in a lane's index the ready jobs can be, so that a search skips dead entries (spans.sql).
create type fn.mark as (
  spans fn.span[],
  rest_from int,          -- from this rank on, jobs can be anywhere; null: the spans contain all that it saw
  unseen xid8[],          -- transactions that were in progress
  unseen_from xid8,       -- this transaction and all later ones had not ended either
  server_start timestamptz
);

-- A ready job that a claim may take.
create type fn.candidate as (
  at tid, rank int, seq bigint, job_id uuid, cost int, bytes int, costs jsonb, expires_at timestamptz, sealed_pack uuid,
  batch_id uuid,
  asks_first boolean,     -- its next request is a poll, or a lookup that asks whether a lost call took effect
  yields boolean          -- it is a retry that lets other jobs pass while its lane is in debt (retries.sql)
);

-- What a job costs in its windows (cost.sql).
create type fn.price as (
  costs bigint[],         -- one element per window
  virtual_cost float8,    -- what the job adds to the virtual time of its lane
  is_too_large boolean    -- a window never has room for it
);

-- What one job adds to a pack: the only element of the array in its body.
create type fn.pack_element as (
  key text,               -- null: the entry has no `key`
  outside text,           -- the body without the array
  bytes int               -- that it adds to a pack, with its comma
);

-- The jobs of one bulk call (packs.sql). The first job is the leader of the others. A sealed pack must be repeated
-- unchanged. Without an id, it is an ordinary call.
create type fn.pack as (
  id uuid, entry jsonb, is_sealed boolean, job_ids uuid[], other_jobs tid[], price fn.price,
  costs jsonb,            -- by rate limit; null: it has only one job
  bytes bigint,           -- of the claim's memory
  members jsonb,          -- of a poll: as in ClaimedPack
  has_searched boolean,   -- it has read other jobs of the lane
  ends_visit boolean
);

-- The next jobs of a lane (search.sql).
create type fn.search as (
  jobs fn.candidate[],
  has_all boolean,        -- the lane has no other job, and the visit may take all of these
  has_retry boolean,      -- it has read a job that `yields`
  hanging int,            -- how many of `jobs` are retries that may hang (retry-slots.sql); null: none
  has_cancelled boolean,  -- it has ended jobs of a cancelled batch
  has_seal boolean,       -- it has read a job of a sealed pack
  sealed fn.pack,         -- if set, `jobs` has one job, which stands for this whole pack (sealed-packs.sql)
  retry_at timestamptz    -- it has left jobs that may be able to start then
);

-- A ready job that a claim takes. settle_from: by rate limit, a JSON pointer to the real cost in the response, if any.
create type fn.picked_job as (
  at tid, permit_ms float8, charges text, settle_from jsonb, starts_at timestamptz, write_gap_ms float8,
  probes_path boolean,
  pack fn.pack,           -- only for a bulk call: the pack whose first job this is
  pack_id uuid, pack_size int, rides boolean  -- as in running_jobs; fn.with_packed_jobs sets them
);

-- One pass of a claim over the lanes of a flow (visit.sql).
create type fn.visit as (
  member fn.contender, flow fn.flow, gate fn.gate,
  windows fn.locked_window[],  -- as they were before the visit
  wanted_permit_ms float8,   -- the permit that the worker needs
  longer_permits jsonb, runs jsonb,  -- as in fn.claim_state
  now_us bigint,
  has_several_lanes boolean,
  front_time float8,      -- the virtual time of its first lane
  closable bigint[]       -- lanes whose jobs no other transaction is changing (wake.sql)
);

-- The gate and the windows of one lane in a visit (serve-lane.sql).
create type fn.judged_lane as (
  gate fn.gate,           -- of the flow and of the lane
  windows fn.locked_window[],  -- of its partition key
  now_us bigint,          -- the time of these windows
  retry_at timestamptz    -- when a sibling that it has woken can be served
);

-- The slots that the lanes of one upstream may still get (slow-lanes.sql). A null number stands for any number.
create type fn.slot_shares as (
  are_in_force boolean, upstream text,
  lane_loads jsonb,       -- as in the claim
  slow_lanes jsonb,       -- SlowLanes (src/engine/io/claim/claim-jobs.ts); null: no lane is slow
  full_targets text[],    -- as in the claim; their lanes get no slots
  for_retries int,        -- as `retry_slots` in the claim
  for_one_lane int,       -- including the jobs that it has
  for_slow int,           -- for all slow lanes together
  for_unknown int         -- for all slow lanes and all lanes of unknown speed together
);

-- The earliest start of a job that cannot start now (bookings.sql).
create type fn.booking as (
  start_us bigint, permit_ms float8,
  is_possible boolean,    -- this claim may book that start
  is_for_next_visit boolean,  -- if this visit has no slot for the job, another visit could book it
  retry_at timestamptz    -- the job expires, or a fixed window ends, before its start
);

-- What a lane may take (lane-share.sql). The arrays have one element per window.
create type fn.room as (
  windows fn.locked_window[],
  free bigint[],          -- for jobs that start now
  budgets bigint[],       -- the most that the lane takes, unless its first job costs more; null: no bound
  jobs int,
  share int,              -- the lane's equal part of the visit's jobs: 4 if three lanes share 12
  calls bigint,           -- how many calls the gate and `max_in_flight` allow
  left_tickets int,       -- tickets of other workers, for which all this has been reduced
  is_booking boolean,     -- no further job starts now
  booking fn.booking,     -- of the last job
  estimates boolean,      -- a window estimates the cost from the body
  settle_from jsonb       -- as in fn.picked_job
);

-- The inputs from which fn.room_of_lane computes a fn.room, such as 12 jobs for three lanes.
create type fn.allowance as (
  jobs int, bytes bigint,
  bookings int,           -- how many of the jobs have a slot, and so may start later
  retries int,            -- how many of the jobs may be retries that hang
  lanes int,              -- how many lanes share these jobs
  lead float8,            -- how much more the next lane has had, in virtual time; null: there is no next lane
  pack_entries jsonb, fills_packs boolean, pack_bytes bigint,
  tickets uuid[]          -- in a lane of tickets: those that this claim may take; null: it is a lane of jobs
);

-- What a visit takes from one lane. Costs have one element per window: first the shared ones, then the lane's.
create type fn.lane_result as (
  picks fn.picked_job[], costs bigint[],
  windows fn.locked_window[],  -- with these costs charged
  can_book boolean,       -- another visit could book the next job
  next_costs bigint[],    -- of the first job that is left; null: none was seen
  virtual_cost float8,    -- what the jobs add to the virtual time of the lane
  bytes bigint, is_drained boolean, is_closed boolean, tracks_in_flight boolean, busy boolean, retry_at timestamptz,
  hanging int,            -- at most so many of the picks are retries that may hang; null: none
  has_cancelled boolean,  -- as in fn.search
  is_spaced boolean,      -- its order or its pace has closed it
  run_stamp text,         -- the picks are a run of a FIFO lane (fifo-run.sql); null: they are not
  left_tickets int        -- tickets of other workers whose turn it is, and for which `windows` have saved room
);

-- What a visit takes from a flow.
create type fn.flow_result as (
  picks fn.picked_job[], windows fn.locked_window[], costs bigint[], bytes bigint, tracks_in_flight boolean,
  has_more boolean,       -- another visit may get more jobs
  busy boolean,           -- it has skipped something that another transaction has locked
  lanes_read int,
  run_stamp text,         -- as in fn.lane_result
  gate fn.gate, retry_at timestamptz,
  has_closed_lanes boolean,  -- it has closed a lane that has jobs
  emptied bigint[],       -- lanes without a ready job after this visit
  lane_loads jsonb,       -- as in the claim, after this visit
  retry_slots int,        -- as in the claim, after this visit
  needs_slots boolean,    -- a lane has had its share of the slots
  left_tickets int,       -- tickets of other workers for which `windows` have saved room
  -- The other fields matter only during the visit.
  blocked int,            -- lanes whose first job does not fit
  stays_open boolean,     -- a lane must not be closed, although it gives no more jobs
  next_time float8,       -- the lowest virtual time of the lanes that were served and have more jobs
  shares_probes boolean,  -- the last lane has used probes or a quota of other lanes too
  is_over boolean         -- no further lane is served
);

-- A job that a claim has leased, without its request.
create type fn.leased as (
  job_id uuid, group_id int, epoch int, calls int, attempts_used int, throttles int, first_sent_at timestamptz,
  outcome_unknown boolean, reconcile_failures int, permit_ms float8, slot_wait_ms int, settle_from jsonb,
  prefetched boolean, counted boolean, admitted_at timestamptz, starts_at timestamptz, failing_since timestamptz,
  step text, pack jsonb, rides boolean, write_gap_ms float8, is_follower boolean
);

-- A claim in progress.
create type fn.claim_state as (
  worker_id uuid,
  claim_id uuid,          -- identifies the prefetched jobs until the worker starts them
  permit_ms float8,       -- how long the worker needs from the claim to the start of a call
  longer_permits jsonb,   -- LongerPermits (src/engine/io/claim/claim-jobs.ts); null: no permit was missed
  runs jsonb,             -- by lane: the most jobs in one run (fifo-run.sql); null: the worker takes no run
  beat fn.beat,
  size int,               -- all slots of the worker
  upstream_slots int,     -- the most slots of one upstream
  has_reserved boolean,   -- some queue has reserved slots
  free int,               -- the worker's free slots
  retry_slots int,        -- how many more retries that hang it may take (retry-slots.sql)
  live_slots int,         -- tickets that it may still take; 0 if no ticket of this worker waits
  tickets uuid[],         -- of this worker (tickets.sql)
  used jsonb,             -- slots, by group
  prefetch jsonb,         -- how many jobs the worker takes beyond its free slots, by group
  prefetching jsonb,      -- by group: 1 if its calls are fast enough for that
  lane_loads jsonb, slow jsonb, -- `lanes` and `slow` of Shares (src/engine/io/claim/claim-jobs.ts)
  full_targets text[],    -- targets that have filled their memory for responses (slow-lanes.sql); null: none
  bytes bigint,           -- memory for request bodies; the first job may be larger
  pack_bytes bigint,      -- a larger pack would miss its permit; null: none is known to
  fills_packs boolean,   -- false: each pack has only one job, unless it is sealed
  memory jsonb,           -- what the worker keeps between its claims: its buckets, its slots' times, its recent checks
  first_due sluice.lane_groups,  -- as the claim has read it, without a lock
  lanes_left int,         -- how many more lanes this claim may read
  leases fn.leased[],
  has_prefetched boolean, -- some of them wait for a slot
  upstreams text[],       -- the upstreams whose definitions the leased jobs need
  partitioned int[],      -- their groups in which each partition is a target
  finished int[],         -- groups that have nothing more for this claim
  has_more boolean,       -- another claim would get more jobs at once
  needs_slots boolean,    -- jobs are left that have no slot
  busy boolean,           -- it has skipped something that another transaction has locked
  retry_at timestamptz    -- when an ordering key, or a group that stays open, may have a job
);

-- A claimed job, with the names of ClaimedJob (src/engine/model/jobs/job.ts). The last row has only `about`, which
-- describes the claim itself.
create type fn.claimed as (
  "jobId" uuid, "idempotencyKey" text, "partitionKey" text, "laneId" float8, path text, body text,
  shared json,            -- the other fields, which most jobs of a batch have in common; null: as in the row before
  about json
);

-- How a call ended, and where its job goes, as the worker has decided. Times start before the claim was sent.
create type fn.outcome as (
  job_id uuid, epoch int, upstream text,
  next text,              -- done, ready, scheduled or held
  state text, reason text, evidence text, delay_ms float8,
  key_left_ms float8,     -- until the API may forget the job's idempotency key; null: it has none to forget
  time_left_ms float8,    -- until `retry.for_s` is up; null: repeats.sql does not postpone the retry
  longest_ms float8,      -- the longest wait for a retry under a limit that soon has room; null: attempts are left
  outcome text,           -- null: no attempt is recorded
  charged text, status int, sent_after_ms float8, ended_after_ms float8, retry_after_ms float8, capped boolean,
  excerpt text, truncated boolean, sha256 text, error text,
  code text,              -- AttemptCode (src/engine/decisions/outcome/settlement.ts)
  message text,           -- the upstream's own message; null: the call succeeded
  rule int,               -- the rule of the upstream that decided
  counts_as_sent boolean, -- its Effect (src/engine/decisions/outcome/doubts/effect.ts) is not `none`
  unknown boolean,        -- the effect of the call is unknown
  unused boolean,         -- the call surely never left, so its permit goes back
  missed boolean,         -- that is because its permit ran out
  verdict text,           -- the result of a lookup
  is_uncounted boolean,   -- that lookup brings the job no nearer to a hold
  begins_period boolean,  -- this throttle exceeds `max_throttles`, so the job is failing
  has_answer boolean,     -- the response is to be stored
  operation jsonb,        -- NewOperation (src/engine/model/jobs/job.ts), which the call has begun
  concludes text,         -- of a poll that has ended its operation: the new outcome of the accepted call
  asks_first boolean,     -- as in jobs; null: as before
  costs jsonb,            -- what the call has cost, by rate limit, if the response says it
  content_type text,      -- of the response; null: application/json
  missing text,           -- `incomplete`: a part of the response is not stored; `none`: nothing is; null: everything is
  body int,               -- the index of its body in the array of long bodies; null: the excerpt has the whole body
  headers text,           -- of the response, as JSON
  suspect jsonb,          -- of a success that looks like an error
  seals boolean,          -- whether the job is sealed in its pack from now on; null: as before
  pack_cap int,           -- its pack is split, and its next one has at most so many jobs
  pack_list text          -- as in attempts
);

-- What a settle must lock for one change (target-changes.sql).
create type fn.needed_lock as (
  kind text, name text,
  scope text,             -- null: no partition
  is_whole boolean        -- claims of the whole upstream must obey the change
);

-- A lease that a settle has ended.
create type fn.ended as (
  job_id uuid, epoch int, lane_id bigint, group_id int, next text, admitted_at timestamptz, tracked boolean, cost int,
  charges text,           -- what it has charged to which windows (book.sql); null: nothing
  costs jsonb,            -- what the call has cost, by rate limit, if the response says it
  unused boolean,         -- the call surely never left
  missed boolean,         -- that is because its permit ran out
  booked_for timestamptz,
  sent_at timestamptz, ended_at timestamptz,  -- not before the real times, unless `sent_at` is `admitted_at`
  status int,
  is_throttled boolean,   -- by the API itself (fn.is_api_throttle)
  is_cancelled boolean,   -- during its call
  latest_at timestamptz,  -- repeats.sql may postpone the retry until then, to save quota; null: it may not
  patient_at timestamptz, -- … but under a short limit or in an outage, only until then; null: not at all
  is_excused boolean,     -- the call has spent no attempt
  is_first_call boolean,  -- the job had not failed before this call
  failed_retry_took interval,  -- null: the call is no retry, or has not failed (retry-debt.sql)
  failed_for interval,    -- of a job that has succeeded after a failure
  asks_first boolean, rides boolean,
  pack_id uuid, seals boolean, pack_cap int
);

-- What an ended lease has charged to one window (window-charges.sql).
create type fn.ended_charge as (
  charged_us bigint, estimate bigint,
  actual bigint,          -- null: unknown, so the estimate stays
  is_refund boolean,      -- the API has not counted the call
  lease fn.ended
);

-- A job that waits, on its way into a table of states (states.sql). These two types are not the row types of the
-- tables, because a later version may add columns while this one runs.
create type fn.waiting_job as (
  job_id uuid, lane_id bigint, rank int, seq bigint, cost int, expires_at timestamptz, epoch int, calls int,
  attempts_used int, throttles int, first_sent_at timestamptz, outcome_unknown boolean, reconcile_failures int,
  failing_since timestamptz, yields_until timestamptz,
  asks_first boolean,        -- what the caller will write into jobs; null: as it is there
  eligible_at timestamptz,   -- from when it may start; null: a person decides
  is_blocked boolean,        -- it waits for an earlier job of its ordering key; its eligible_at is set, but ignored
  reason text, cause bigint  -- why it is parked
);

-- A job that ends, with the names of done_jobs.
create type fn.done_job as (
  job_id uuid, epoch int, calls int, attempts_used int, throttles int, first_sent_at timestamptz,
  outcome_unknown boolean, status int, state text, evidence text, reason text, message text, cause bigint,
  answer_missing text, suspect jsonb
);

-- An unsuccessful job that is not dismissed.
create type fn.failure as (
  job_id uuid, state text, reason text, status smallint, cause bigint, at timestamptz, outcome_unknown boolean,
  first_sent_at timestamptz, may_have_unrefused_call boolean);

-- The columns of `jobs` by which failures are grouped (sql/reports/failures.sql).
create type fn.job_traits as (
  id uuid, tenant text, batch_id uuid, queue text, has_ordering_key boolean, has_account boolean, method text,
  supersede boolean, max_attempts int, has_operation boolean, fresh_keys int, retried_at timestamptz,
  inherited_doubt_at timestamptz);

-- A success whose response looks like an error, with some columns of its job (suspects.sql).
create type fn.suspect_job as (
  job_id uuid, suspect jsonb, evidence text, calls int, ended_at timestamptz,
  batch_id uuid, tenant text, upstream text, method text, created_at timestamptz);

-- A lane for which a report asks why it waits (obstacles.sql). It need not exist, and a null field is not judged.
create type fn.lane_ref as (
  id bigint, queue text, upstream text, partition_key text, tenant text,
  scope text, host text,  -- as in fn.route_of
  limits text[],
  job_id uuid             -- one of its waiting jobs; a reason that does not apply to this job is left out
);

-- One obstacle of one partition, or of the whole (partition_key null).
create type fn.finding as (
  "is" text, kind text, name text, partition_key text, since timestamptz, until timestamptz, job_id uuid,
  details jsonb,          -- the fields of its member of `Obstacle`
  variant text,           -- findings of different variants are never merged into one obstacle
  rank float8,            -- of merged findings, the one with the lowest rank gives the details
  lane_id bigint
);

-- For each of these types, a function makes a value from named fields, such as fn.new_gate(calls => 0). Other fields
-- are null. PostgreSQL inlines these functions. cspell:ignore regtype typname attname atttypid attnum attrelid typrelid
-- A field that holds the row of a table has no default, and must be given. With such a default, some servers, such as
-- PostgreSQL 15.20, would refuse a migration that adds a column to that table.
do $$
declare
  k_hold_rows constant regtype[] := array[
    'sluice.rate_limits', 'sluice.rate_windows', 'fn.contender', 'fn.contender[]', 'fn.locked_window[]'];
  v_type regtype;
begin
  foreach v_type in array array[
    'fn.booking', 'fn.candidate', 'fn.contest', 'fn.done_job', 'fn.ended', 'fn.flow', 'fn.flow_result', 'fn.gate',
    'fn.locked_window', 'fn.lane_result', 'fn.leased', 'fn.mark', 'fn.pack', 'fn.picked_job', 'fn.position', 'fn.room',
    'fn.slot_shares', 'fn.visit', 'fn.judged_lane', 'fn.waiting_job', 'fn.offer', 'fn.wait', 'fn.claimed',
    'fn.choice', 'fn.lane_ref']::regtype[]
  loop
    execute (
      select format(
               'create function fn.%I(%s) returns %s language sql immutable as %L', 'new_' || t.typname,
               string_agg(format('%I %s %s', a.attname, a.atttypid::regtype, d.clause), ', '
                          order by d.clause nulls first, a.attnum),
               v_type,
               format('select row(%s)::%s', string_agg(quote_ident(a.attname), ', ' order by a.attnum), v_type))
        from pg_type t join pg_attribute a on a.attrelid = t.typrelid
       cross join lateral (select case when a.atttypid <> all (k_hold_rows) then 'default null' end) d (clause)
       where t.oid = v_type group by t.typname);
  end loop;
end $$;
