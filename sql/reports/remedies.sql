-- Finds the facts for two hints to an operator whose calls get 429 (src/engine/decisions/reports/remedies.ts has the
-- sentences):
--
-- - The upstream's limit lets many calls start together, and the API refuses such bursts. `"pace": "even"` would space
--   them out (fn.could_be_even).
-- - The API has throttled five calls in a row without Retry-After. One endpoint, such as POST /search, may have a quota
--   of its own, and then needs an upstream of its own (fn.throttled_in_row_detail).
--
-- A row of `targets` records the throttles of an upstream, an account or a limit.
-- cspell:ignore cntrl

-- Whether `"pace": "even"` would spread the calls that `"auto"` lets start together.
create function fn.could_be_even(p_upstream text, p_scope text) returns boolean language plpgsql stable as $$
begin
  -- An upstream has a row of `lane_groups` for each queue, and any of them gives the rate of its limits.
  return exists (
    select from sluice.upstreams u
     cross join lateral (select g from sluice.lane_groups g where g.upstream = u.name limit 1) one
     where u.name = p_upstream collate "C" and fn.pace_mode(u) = 'auto'
       and (fn.stated_pace(one.g, p_scope)).quota is not null);
end $$;

-- Whether the caller should log the hint about `"pace": "even"`. Of all processes, one does so in an hour for each
-- upstream. A row of `history_writers` remembers the last time.
create function fn.take_even_hint(p_upstream text, p_scope text) returns boolean language plpgsql as $$
begin
  if not fn.could_be_even(p_upstream, p_scope) then return false; end if;
  perform set_config('synchronous_commit', 'off', true);
  insert into sluice.history_writers as w (writer, number, at)
  values ('even:' || p_upstream, 0, fn.at_us(fn.clock_us()))
      on conflict (writer) do update set at = excluded.at where w.at <= excluded.at - interval '1 hour';
  return found;
end $$;

-- Returns the field `throttled_in_row` for the report of a wait, after five throttles in a row without Retry-After.
-- Otherwise, or if an operator has set the cooldown, it returns {}. Only an operator (p_tenant null) sees the endpoint.
create function fn.throttled_in_row_detail(target sluice.targets, p_tenant text, p_now timestamptz) returns jsonb
language plpgsql stable as $$
declare
  k_many constant int := 5;  -- as in src/engine/decisions/targets/pace/pace.ts
  under_pace int := case when target.pace_until > p_now then fn.bare_throttles_under_pace(target) end;
begin
  if target.reason <> 'throttled' or target.header is not null or greatest(target.in_row, under_pace) < k_many
     or target.operator_until is not distinct from target.until then
    return '{}';
  end if;
  return jsonb_build_object('throttled_in_row', jsonb_build_object(
    'endpoint', case when p_tenant is null then fn.throttled_endpoint(target.job_id) end,
    'do_others_pass', target.in_row < k_many, 'is_partition', btrim(target.partition_key) <> '',
    'shares_cooldown', target.kind = 'limit' or exists (
      select from sluice.rate_limits r join sluice.lane_groups g on r.name = any (g.shared_limits || g.partition_limits)
       where r.shares_cooldown and g.upstream = target.name collate "C")));
end $$;

-- The method and path of a job whose last call was throttled. Parameters are left out, because they may have secrets.
-- null: the path is not stored, as for a call through the gateway or an erased job, or the job has since sent a GET to
-- ask for the call's result.
create function fn.throttled_endpoint(p_job uuid) returns text language sql stable as $$
  select j.method || ' ' || fn.start_of(substring(j.path from '^[^?#;[:space:][:cntrl:]]*'), 200)
    from sluice.jobs j
   where j.id = p_job and j.path <> ''
     and (select a.outcome = 'throttled' and fn.question_message(a) is null
            from sluice.attempts a where a.job_id = j.id order by a.number desc limit 1)
$$;
