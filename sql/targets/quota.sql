-- How many calls may start under the quota that an API reports in its headers, such as `RateLimit-Remaining`.
-- src/engine/decisions/targets/quota/quota.ts stores the last report in the row of the target: `quota_left` calls were
-- left at `quota_at`, and the quota resets at `quota_until`.
--
-- Calls that were admitted since `quota_from` may be missing from the report. While they run, they count against it:
-- with 10 left and 3 running, 7 may start.
--
-- The entry is fn.calls_within_quota. After it come the rules for a reset and for a new upstream, and then the
-- functions that say how long a job must wait.

-- How many more calls may start at this target. null: any number. p_groups and p_lanes are the ids under which
-- `running_jobs` has its calls (calls-left.sql).
create function fn.calls_within_quota(target sluice.targets, p_groups int[], p_lanes bigint[]) returns bigint
language plpgsql stable as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  unreported sluice.running_jobs[];
  calls bigint;
  tokens record;
  tokens_left numeric;
  calls_by_tokens bigint;
begin
  if not fn.has_quota(target) then return null; end if;
  unreported := array(select j from sluice.running_jobs j
                       where j.counted and j.group_id = any (p_groups) and j.lane_id = any (p_lanes)
                         and j.admitted_at >= least(target.quota_from, target.quota_until));
  calls := target.quota_left - cardinality(unreported);
  if target.quota_until <= v_now then
    calls := greatest(calls, fn.calls_after_reset(target, unreported, target.quota_until, v_now));
  end if;
  -- Only if the API also reports (LLM) tokens: each such quota limits the calls in the same way (quota-tokens.sql).
  for tokens in select * from fn.token_quotas(target) loop
    select tokens.amount - coalesce(sum(fn.tokens_of_call(j, tokens.limit_name)), 0) into tokens_left
      from unnest(unreported) j;
    -- The most jobs that fit, even if each costs as much as the largest of them. With 2,000 tokens left, and next jobs
    -- of 500, 900 and 100 tokens, 2 × 900 fits, but 3 × 900 does not.
    select count(*) into calls_by_tokens
      from fn.next_tokens(target, tokens.limit_name, tokens.until) coming
     where coming.jobs * coming.largest <= tokens_left;
    if tokens.until <= v_now then
      calls_by_tokens := greatest(calls_by_tokens, fn.calls_after_reset(target, unreported, tokens.until, v_now));
    end if;
    calls := least(calls, calls_by_tokens);
  end loop;
  return calls;
end $$;

create function fn.has_quota(target sluice.targets) returns boolean language plpgsql stable as $$
begin
  return target.quota_until is not null
     and exists (select from sluice.upstreams u
                  where u.name = target.name and u.definition ->> 'rate_headers' <> 'off');
end $$;

-- How many more calls may start after a reset, before any of them has a response. A reset does not say how much quota
-- returns. So one call goes alone and asks: its response is the next report. If a full quota is expected, `quota_size`
-- is more than 1, and that many calls may go together.
create function fn.calls_after_reset(
  target sluice.targets, p_unreported sluice.running_jobs[], p_reset timestamptz, p_now timestamptz
) returns bigint language plpgsql stable as $$
declare
  k_min_period_s constant int := 1;
  k_max_period_s constant int := 10;  -- keeps one hung call from wasting a long window
  asking bigint;
  waited_s float8;  -- by the first call that asks
  period_s float8;
  may_ask bigint;
begin
  select count(*), coalesce(extract(epoch from p_now - min(j.admitted_at)), 0) into asking, waited_s
    from unnest(p_unreported) j
   where j.admitted_at >= p_reset;
  if target.quota_at is null then  -- a new upstream
    return (fn.calls_before_first_report(target, waited_s) - asking)::bigint;
  end if;
  -- The asking call may be slow. The API has said that it refills within the time from its report to its reset. So
  -- after each such period without a response, one more call may ask.
  period_s := least(k_max_period_s, greatest(k_min_period_s, extract(epoch from p_reset - target.quota_at)));
  may_ask := 1 + floor(waited_s / period_s);
  return greatest(may_ask - asking, target.quota_size - cardinality(p_unreported));
end $$;

-- A new upstream has reported nothing yet. It gets a reset in the past, so that its first call goes alone and asks. The
-- row has the kind `host`, so that it applies to all accounts of the upstream too. With `rate_headers` "auto", the API
-- may have no quota at all, so any number of calls may follow if the first is slow (see the next function).
create function fn.expect_quota(p_upstreams text[]) returns void language plpgsql as $$
declare
  k_any_number constant int := 2147483647;
begin
  insert into sluice.targets (kind, name, quota_size, quota_until, changed_at)
  select 'host', u.name, case when u.definition ->> 'rate_headers' = 'auto' then k_any_number else 1 end,
         to_timestamp(0), fn.at_us(fn.clock_us())
    from sluice.upstreams u
   where u.name = any (p_upstreams) and u.definition ->> 'rate_headers' <> 'off'
      on conflict do nothing;
end $$;

-- How many calls a new upstream may have in flight while the first still waits for its response: 1, and twice as many
-- after each second. After half a second, `quota_size` calls may go if that is more.
create function fn.calls_before_first_report(target sluice.targets, p_waited_s float8) returns float8
language plpgsql immutable as $$
declare
  k_alone_s constant float8 := 0.5;
  k_max_doublings constant int := 30;
  doubled_each_second float8 := 2 ^ floor(least(p_waited_s, k_max_doublings));
begin
  if p_waited_s < k_alone_s then return doubled_each_second; end if;
  return greatest(doubled_each_second, target.quota_size);
end $$;

-- The reset that the next job waits for, even if no call is running. null: it waits for none.
create function fn.quota_opens_at(target sluice.targets) returns timestamptz language plpgsql stable as $$
declare
  last_reset timestamptz;  -- of the amounts that are too small for that job
begin
  if not fn.has_quota(target) then return null; end if;
  select max(tokens.until) into last_reset
    from fn.token_quotas(target) tokens
   where tokens.amount < (select coming.largest from fn.next_tokens(target, tokens.limit_name, tokens.until) coming
                           where coming.jobs = 1);
  if target.quota_left = 0 then last_reset := greatest(last_reset, target.quota_until); end if;
  if last_reset > fn.at_us(fn.clock_us()) then return last_reset; end if;
  return null;
end $$;

-- When a worker tries again after the target has allowed no call.
create function fn.recheck_target_at(target sluice.targets, p_now timestamptz) returns timestamptz
language plpgsql stable as $$
declare
  k_max_wait constant interval := '1 second';  -- a smaller job may come to the front before the reset
  reset_at timestamptz := fn.quota_opens_at(target);
begin
  if reset_at is null then return fn.recheck_at(p_now); end if;
  return least(reset_at, p_now + k_max_wait);
end $$;

-- The target as reports show it. If the next job waits for the reset, the row looks as after a 429: paused until the
-- reset. That holds even if smaller jobs could run.
create function fn.with_quota_wait(target sluice.targets) returns sluice.targets language plpgsql stable as $$
declare
  reset_at timestamptz := fn.quota_opens_at(target);
begin
  if reset_at is null or target.until > fn.at_us(fn.clock_us()) then return target; end if;
  target.until := reset_at;
  target.at := target.quota_at;
  target.reason := 'quota_used';
  target.status := fn.quota_status(target);
  target.header := fn.quota_header(target);
  target.job_id := null;
  return target;
end $$;
