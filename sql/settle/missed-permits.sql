-- Notices jobs that are claimed again and again, but never sent. A claimed call must leave within its permit, such as
-- 600 ms, or it could exceed the rate limit. A worker that is too slow returns the job unsent: it misses the permit.
--
-- fn.settle counts the misses in a row (a series) of each lane, across all replicas.
-- A call that leaves ends the series. Three or more misses over at least 30 s are a standstill, which is logged, and
-- which sql/reports/standstills.sql reports. A settle comes here only if it has a miss, or one of its lanes has a
-- series.

-- Returns the lanes whose standstill begins now, for the log; null: none. It takes the last locks of a settle.
create function fn.count_missed_permits(p_ended fn.ended[], p_now timestamptz) returns jsonb language plpgsql as $$
declare
  lane record;
  series sluice.missed_permits;
  was_lasting boolean;
  begun jsonb;
begin
  for lane in
    select e.lane_id, e.group_id, bool_or(e.unused is not true) as has_called,
           count(*) filter (where e.missed and e.rides is null) as misses, min(e.admitted_at) as admitted_at
      from unnest(p_ended) e where e.missed or e.unused is not true group by 1, 2 order by 1
  loop
    delete from sluice.missed_permits m where m.lane_id = lane.lane_id
       and (lane.has_called or not fn.series_goes_on(m, lane.admitted_at));
    continue when lane.has_called;
    was_lasting := (select fn.is_lasting(m) from sluice.missed_permits m where m.lane_id = lane.lane_id for update);
    insert into sluice.missed_permits as m (lane_id, group_id, misses, first_at, last_at, try_s)
    values (lane.lane_id, lane.group_id, lane.misses, p_now, p_now, date_part('epoch', p_now - lane.admitted_at))
        on conflict (lane_id) do update
       set misses = m.misses + excluded.misses, last_at = greatest(m.last_at, p_now),
           try_s = greatest(m.try_s, excluded.try_s)
    returning * into series;
    if fn.is_lasting(series) and was_lasting is not true then
      select coalesce(begun, '[]')
             || jsonb_build_object('upstream', r.upstream, 'queue', r.queue, 'missed_permits', series.misses)
        into begun from sluice.lane_groups r where r.id = lane.group_id;
    end if;
  end loop;
  return begun;
end $$;

create function fn.is_lasting(m sluice.missed_permits) returns boolean language sql immutable as $$
  select m.misses >= 3 and m.last_at - m.first_at >= interval '30 seconds'
$$;

-- Whether the series is unbroken at p_at. A miss gives its quota back, so the next try follows at once, and takes about
-- `try_s` seconds. If no miss has come for two tries and 6 s, the lane has waited for something else, and the series is
-- over. The exception: other lanes of the upstream are still missing, so this lane may only await its turn.
create function fn.series_goes_on(m sluice.missed_permits, p_at timestamptz) returns boolean
language plpgsql stable as $$
declare
  v_tried_at timestamptz := p_at - (2 * m.try_s + 1) * interval '1 second';  -- an earlier miss would be known by now
  v_break_at timestamptz := v_tried_at - interval '5 seconds';
begin
  return (m.last_at > v_break_at
          or exists (select from sluice.lane_groups own join sluice.lane_groups g on g.upstream = own.upstream
                       join sluice.missed_permits x on x.group_id = g.id
                      where own.id = m.group_id and x.last_at > v_break_at))
     -- A lease that is too old to be a miss means that its call has left, and is still running.
     and not exists (select from sluice.running_jobs r
                      where r.lane_id = m.lane_id and coalesce(r.booked_for, r.admitted_at) < v_tried_at);
end $$;
