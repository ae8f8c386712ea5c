-- Getters and setters for the JSON column `targets.memory`. No other SQL names its members.
--
-- The controller decides when to pause or slow a target, and keeps its details in this column
-- (src/engine/decisions/targets/state.ts describes them).
-- For example, it stores {"blamed": [{"jobId": …}]} for a job that keeps getting 429s while others succeed. A claim
-- reads that through fn.blamed_jobs, and sends other jobs first.
--
-- The functions are independent. They come in four parts: outages, throttles, reported quotas, and the pace. Times with
-- `ms` are milliseconds since 1970.

-- Outages. Whether so few jobs have failed that one broken endpoint could explain it, and the API may not be down.
create function fn.have_few_jobs_failed(target sluice.targets) returns boolean language sql immutable as $$
  select target.memory ? 'isSmall'
$$;

-- Whether this lane has one of the last failures that no success has followed.
create function fn.has_lane_failed(target sluice.targets, p_lane bigint) returns boolean language sql immutable as $$
  select target.memory @> jsonb_build_object('failures', jsonb_build_array(jsonb_build_object('laneId', p_lane)))
$$;

-- During an outage, probes test the API. Until this time, the probe is a GET of `outage.probe_path`. null: the probe is
-- a job's call.
create function fn.path_probes_until_ms(target sluice.targets) returns float8 language sql immutable as $$
  select (target.memory ->> 'jobProbeMs')::float8
$$;

-- A job that is submitted during an outage can be invited to be the next probe (outage.sql). How many went early.
create function fn.invitation_count(target sluice.targets) returns int language sql immutable as $$
  select coalesce((target.memory #>> '{invited,count}')::int, 0)
$$;

-- When the last invited job could start. null: none was invited.
create function fn.last_invitation_ms(target sluice.targets) returns float8 language sql immutable as $$
  select (target.memory #>> '{invited,atMs}')::float8
$$;

create function fn.last_invitation_lane(target sluice.targets) returns bigint language sql immutable as $$
  select (target.memory #>> '{invited,laneId}')::bigint
$$;

create function fn.memory_with_invitation(target sluice.targets, p_lane bigint, p_at timestamptz, p_is_early boolean)
returns jsonb language sql stable as $$
  select target.memory || jsonb_build_object('invited', jsonb_build_object(
    'count', fn.invitation_count(target) + p_is_early::int, 'atMs', fn.ms_of(p_at), 'laneId', p_lane))
$$;

-- The first failure or throttle that no success has followed. null: there is none.
create function fn.refused_since(target sluice.targets) returns timestamptz language sql immutable as $$
  select to_timestamp((target.memory #>> '{unproven,0}')::float8 / 1000)
$$;

-- Throttles. Whether fn.blamed_jobs has any rows.
create function fn.has_blamed_jobs(target sluice.targets) returns boolean language sql immutable as $$
  select target.memory ? 'blamed'
$$;

-- The first throttle that no success has followed. null: there is none.
create function fn.throttled_since(target sluice.targets) returns timestamptz language sql immutable as $$
  select to_timestamp((target.memory ->> 'throttledMs')::float8 / 1000)
$$;

-- The jobs whose calls got a Retry-After that made all others wait.
create function fn.blamed_jobs(target sluice.targets) returns setof uuid language sql immutable as $$
  select (blamed ->> 'jobId')::uuid from jsonb_array_elements(target.memory -> 'blamed') blamed
$$;

-- How long the last throttled call took. null: the target is not recovering from a throttle.
create function fn.throttle_took_ms(target sluice.targets) returns float8 language sql immutable as $$
  select (target.memory #>> '{wave,tookMs}')::float8
$$;

-- Whether the last throttled call was a pack that can be split in two.
create function fn.was_pack_throttled(target sluice.targets) returns boolean language sql immutable as $$
  select target.memory #> '{wave,isOfPack}' is not null
$$;

-- Reported quotas: a response's headers can say how many calls are left. This is the HTTP status of that response.
create function fn.quota_status(target sluice.targets) returns int language sql immutable as $$
  select (target.memory #>> '{quota,status}')::int
$$;

create function fn.quota_header(target sluice.targets) returns text language sql immutable as $$
  select target.memory #>> '{quota,header}'
$$;

-- For how many more calls the reported quota lasts. null: unknown.
create function fn.quota_window_calls(target sluice.targets) returns numeric language sql immutable as $$
  select (target.memory #>> '{quota,window,calls}')::numeric
$$;

-- How many calls a reset gives back: as many as the last one did, or else a full quota. null: unknown.
create function fn.quota_refill(target sluice.targets) returns bigint language sql immutable as $$
  select coalesce(target.memory #>> '{quota,refill}', target.memory #>> '{quota,size}')::bigint
$$;

-- Erases the text that was copied from the response, and keeps the numbers.
create function fn.memory_without_quota_header(target sluice.targets) returns jsonb language sql immutable as $$
  select jsonb_set(target.memory, '{quota,header}', '""', false)
$$;

-- Whether the pace has reached a rate that the API refuses.
create function fn.knows_pace_ceiling(target sluice.targets) returns boolean language sql immutable as $$
  select target.memory #>> '{pace,ceiling}' is not null
$$;

-- The throttles in a row without Retry-After, up to five (src/engine/decisions/targets/pace/pace.ts).
create function fn.bare_throttles_under_pace(target sluice.targets) returns int language sql immutable as $$
  select (target.memory #>> '{pace,bare_throttles}')::int
$$;

create function fn.memory_without_pace(target sluice.targets) returns jsonb language sql immutable as $$
  select target.memory - 'pace'
$$;

create function fn.memory_without_pace_and_outage(target sluice.targets) returns jsonb language sql immutable as $$
  select fn.memory_without_pace(target) - 'failures' - 'invited' - 'doubtSinceMs' - 'isSmall'
$$;

-- For a clock that was set back: each time of the pace that lies after p_now becomes p_now. The names of these times
-- end in `_s`, for seconds.
create function fn.memory_with_pace_set_back(target sluice.targets, p_now timestamptz) returns jsonb
language sql stable as $$
  select case when count(*) = 0 then target.memory
              else jsonb_set(target.memory, '{pace}', (target.memory -> 'pace') || jsonb_object_agg(field.key, now_s))
         end
    from to_jsonb(fn.ms_of(p_now) / 1000) now_s, jsonb_each(target.memory -> 'pace') field
   where right(field.key, 2) = '_s' and field.value > now_s
$$;

-- A pace is steady if a success would change only its counters. SQL then counts the successes without TypeScript
-- (sql/settle/steady-pace.sql).
create function fn.remembers_only_steady_pace(target sluice.targets) returns boolean language sql immutable as $$
  select target.memory -> 'pace' ? 'steady' and fn.memory_without_pace(target) = '{}'
$$;

-- Adds p_calls successes to the counters of a steady pace. p_took_s: how long the last of these calls took.
create function fn.memory_after_successes(target sluice.targets, p_calls bigint, p_took_s float8, p_now timestamptz)
returns jsonb language sql stable as $$
  select jsonb_build_object('pace', target.memory -> 'pace' || jsonb_build_object(
    'accepted', (target.memory #> '{pace,accepted}')::bigint + p_calls,
    'in_row', (target.memory #> '{pace,in_row}')::bigint + p_calls,
    'accepted_s', fn.ms_of(p_now) / 1000, 'took_s', p_took_s))
$$;
