/**
 * How the version before 0014_lanes_by_turn_and_stops rolls and charges a sliding window, copied from its stored functions.
 * Replicas of both versions work on the same rows during an upgrade. Delete this once nobody upgrades from that version.
 */
export const earlierVersion = `
create function pg_temp.earlier_roll(w sluice.rate_windows, r sluice.rate_limits, now_us bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  m int;
  new_tail bigint;
  i int;
begin
  if w.width_us <> r.per_seconds::bigint * 10000
     or w.horizon_us <> r.per_seconds::bigint * 1000000 + (40 + r.slack_ms)::bigint * 1000 then
    raise exception 'it would write the ring anew and forget permits that are longer than its own';
  end if;
  new_tail := greatest(w.tail, (now_us - w.horizon_us) / w.width_us);
  if w.used > 0 then
    m := array_length(w.ring, 1);
    for k in 0 .. (least(new_tail - 1, w.head) - w.tail)::int loop
      i := ((w.tail + k) % m)::int + 1;
      if w.ring[i] <> 0 then
        w.used := w.used - w.ring[i];
        w.ring[i] := 0;
      end if;
    end loop;
  end if;
  w.tail := new_tail;
  w.head := greatest(w.head, now_us / w.width_us);
  return w;
end $$;

create function pg_temp.earlier_charge(w sluice.rate_windows, cost bigint)
returns sluice.rate_windows language plpgsql immutable as $$
declare
  i int;
begin
  i := (w.head % array_length(w.ring, 1))::int + 1;
  w.ring[i] := w.ring[i] + cost;
  w.used := w.used + cost;
  return w;
end $$;`;
