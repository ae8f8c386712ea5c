-- Computes the gap of a pace from the rate limits that an admin has stated. For example, a limit of 20 calls a second
-- needs gaps of 50 ms. But an API that allows no burst refuses a call that is a millisecond early. So the gaps begin at
-- 51.5 ms, which is 3 % wider. Refusals widen this *margin* up to 15 %, or 57.5 ms
-- (src/engine/decisions/targets/pace/pace-jitter.ts). pace.sql applies these values.

-- Three rates in calls per second, from the tightest limit whose period is a minute or less: `quota` (the limit
-- itself), `fastest` (with the first margin) and `slowest` (with the widest margin that the limit's `slack_ms` allows).
-- All are null without such a limit.
create function fn.stated_pace(p_group sluice.lane_groups, p_scope text) returns fn.stated_pace
language plpgsql stable as $$
declare
  k_usual_margin constant float8 := 0.03;
  v_limits text[] := p_group.shared_limits;
  slack_s float8;
  stated fn.stated_pace;
begin
  if p_scope is distinct from '' then v_limits := v_limits || p_group.partition_limits; end if;
  select sized."limit"::float8 / sized.per_seconds, sized.slack_ms / 1000::float8 into stated.quota, slack_s
    from sluice.rate_limits defined cross join fn.sized(defined, p_scope) sized
   where defined.name = any (v_limits) and not fn.is_job_limit(sized.name)  -- no internal copy of a limit
     and sized."limit" > 0 and sized.per_seconds <= 60 and sized.calendar is null
     -- All queues of the upstream share the pace, so a limit that leaves one out does not count.
     and not exists (select from sluice.lane_groups other
                      where other.upstream = p_group.upstream
                        and sized.name <> all (other.shared_limits || other.partition_limits))
   order by 1, 2 limit 1;
  stated.fastest := stated.quota / case when fn.keeps_gaps(stated.quota) then 1 + k_usual_margin else 1 end;
  stated.slowest := stated.quota / (1 + least(fn.widest_margin(), greatest(k_usual_margin, slack_s * stated.quota)));
  return stated;
end $$;

-- The largest margin: 15 % of the gap.
create function fn.widest_margin() returns float8 language sql immutable as $$
  select 0.15::float8
$$;

-- Whether a worker's timers are exact enough to keep the gaps of this pace. Faster calls leave at their booked times.
create function fn.keeps_gaps(p_per_second float8) returns boolean language sql immutable as $$
  select p_per_second <= 50
$$;

-- Each call has a booked start. If one leaves late, the next must not follow too closely. Returns the least time
-- between two calls of one worker, in milliseconds. It is shorter than the booked gap, so that later calls catch up,
-- but never shorter than the limit needs. At 20 a second, with starts 51.5 ms apart, it is 50 ms.
create function fn.write_gap_ms(p_per_second float8, stated fn.stated_pace) returns float8
language plpgsql immutable as $$
declare
  k_timer_delay_ms constant float8 := 1.5;  -- a call must catch up by more than its timer is late
  booked_ms float8 := 1000 / p_per_second;
  needed_ms float8 := greatest(1000 / stated.quota, booked_ms / (1 + fn.widest_margin()));
begin
  if not fn.keeps_gaps(p_per_second) then return null; end if;
  return greatest(needed_ms, least((needed_ms + booked_ms) / 2, booked_ms - k_timer_delay_ms));
end $$;
