-- Corrects the windows when calls end (fn.settle). The claim has charged each call before it was sent, and now the
-- facts are known:
-- - A reported cost replaces the estimate. If 1,000 tokens were charged and the response reports 300, then 700 return.
-- - An unsent call is refunded. So is a call that the API has throttled, under a limit with `counts_throttles` false.
-- - A sliding window counts a call for an extra margin, because it could arrive late. The unused part of the margin is
--   given back.
--
-- Each lease ends once, so each charge changes once at most. A settle that is repeated, or that follows a takeover,
-- finds no lease.

-- Updates the windows of these leases, in the order of their names. p_has_margins: from fn.has_margins.
-- p_throttled: the jobs from fn.refunded_throttles.
create function fn.correct_charges(p_ended fn.ended[], p_has_margins boolean, p_throttled uuid[],
  p_now timestamptz) returns void language plpgsql as $$
declare
  charged record;
  stored sluice.rate_windows;
  corrected sluice.rate_windows;
begin
  for charged in
    select x.name, x.partition_key, count(x.actual) > 0 as has_costs,
           array_agg(row(x.us, x.cost, x.actual, x.is_refund, x.lease)::fn.ended_charge) as charges
      from (select c.*, e as lease, y.is_refund,
                   case when c.of_partition then l.partition_key else '' end as partition_key,
                   case when y.is_refund then 0 else (e.costs ->> fn.parent_limit(c.name))::bigint end as actual
              from unnest(p_ended) e cross join lateral fn.read_charges(e.charges, e.cost) c join sluice.lanes l on l.id = e.lane_id
             cross join lateral (
               select (e.unused or e.job_id = any (coalesce(p_throttled, '{}')) and fn.refunds_throttles(c.name))
                      is true as is_refund) y
             where p_has_margins or y.is_refund or e.costs is not null) x
     group by 1, 2
    having count(x.actual) > 0
        or (select fn.returns_margins(w.state, p_now) from fn.find_window(x.name, x.partition_key) w)
     order by 1, 2
  loop
    stored := fn.lock_window(charged.name, charged.partition_key);
    continue when stored.limit_name is null;  -- the window has been deleted
    corrected := case when charged.has_costs then fn.correct_costs(stored, charged.charges) else stored end;
    if fn.returns_margins(stored, p_now) then corrected := fn.release_margins(corrected, charged.charges); end if;
    if corrected is distinct from stored then perform fn.store_window(corrected); end if;
  end loop;
end $$;

-- Refunds the calls that the API has not counted, and replaces estimates with the costs that the responses report.
create function fn.correct_costs(w sluice.rate_windows, p_charges fn.ended_charge[]) returns sluice.rate_windows language plpgsql as $$
declare
  -- A call that was leased after v_soon lies in the future, so the clock has been set back since. The window that it
  -- was charged to may have ended, so such a call can only raise the cost, and gets no refund.
  v_soon timestamptz := fn.at_us(fn.clock_us()) + interval '2 seconds';
  change record;
  r sluice.rate_limits;
begin
  for change in
    select c.charged_us, c.is_refund, sum(c.actual - c.estimate)::bigint as difference
      from unnest(p_charges) c
     where c.actual > c.estimate or c.actual is not null and (c.lease).admitted_at <= v_soon group by 1, 2 order by 1, 2
  loop
    if r.name is null then  -- reads the limit once, and only if a cost changes
      select s.* into r from sluice.rate_limits x cross join fn.sized(x, w.partition_key) s where x.name = w.limit_name;
    end if;
    w := case when change.is_refund then fn.window_give_back(w, r, change.charged_us, - change.difference)
              else fn.window_correct(w, r, change.charged_us, change.difference) end;
  end loop;
  return w;
end $$;

-- Whether a window of these leases returns margins. Jobs claimed together have equal charges, so this reads little.
create function fn.has_margins(p_ended fn.ended[], p_now timestamptz) returns boolean language plpgsql stable as $$
begin
  return exists (
    select from (select distinct c.name, case when c.of_partition then e.lane_id end as lane_id
                   from (select distinct x.lane_id, x.charges from unnest(p_ended) x) e
                  cross join lateral fn.read_charges(e.charges, 0) c offset 0) named
     cross join lateral (select coalesce((select l.partition_key from sluice.lanes l where l.id = named.lane_id), '')
                         offset 0) lane (partition_key)
     cross join lateral fn.find_window(named.name, lane.partition_key) w
     where fn.returns_margins(w.state, p_now));
end $$;

-- A sliding window stores costs in time slots, and has charged each call to the latest slot in which it could leave.
-- Now the real times are known. This moves each charge to the earliest slot that they allow, so its room returns
-- sooner. docs/internals/design.md has the proof.
create function fn.release_margins(w sluice.rate_windows, p_charges fn.ended_charge[]) returns sluice.rate_windows language plpgsql stable as $$
declare
  moved record;
begin
  for moved in
    select c.charged_us / w.width_us as from_slot,
           -- A response proves that the call has arrived. A 5xx does not: a proxy may still pass the call on later.
           fn.sliding_proven_us(w, fn.us_of(e.sent_at), case when e.status < 500 then fn.us_of(greatest(e.sent_at, e.ended_at)) end)
             / w.width_us as to_slot,
           sum(coalesce(c.actual, c.estimate))::bigint as cost
      from unnest(p_charges) c cross join lateral (select (c.lease).*) e
     -- Skips a call whose time of sending was not measured (it equals `admitted_at`), and a call from before the slots
     -- were rebuilt (`anchor_at`), whose charge is no longer in its first slot.
     where e.sent_at > e.admitted_at and e.admitted_at >= coalesce(w.anchor_at, '-infinity')
     group by 1, 2
  loop
    w := fn.sliding_move(w, moved.from_slot, moved.to_slot, moved.cost);
  end loop;
  return w;
end $$;
