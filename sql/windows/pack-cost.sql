-- Computes what a pack costs under each rate limit.
-- Suppose that it carries 50 jobs that each cost 1. A limit on calls is charged 1, the cost of the most expensive job.
-- A limit on items (`per_item`) or on estimated costs (`cost_from`) is charged the sum, 50.
--
-- The claim uses these functions while it adds jobs to a pack (sql/claim/7-take/packs.sql). Each array has one element
-- for each window.

create function fn.sums_items(r sluice.rate_limits) returns boolean language sql immutable as $$
  select r.per_item is true or r.cost_from is not null
$$;

create function fn.summing_windows(p_windows fn.locked_window[]) returns boolean[] language sql immutable as $$
  select array(select fn.sums_items(h.rule) from unnest(p_windows) h)
$$;

-- The costs of a pack with one more job. p_sums: fn.summing_windows. null: the job raises a cost beyond p_room.
create function fn.joined_costs(p_pack bigint[], p_job bigint[], p_sums boolean[], p_room bigint[]) returns bigint[]
language plpgsql immutable as $$
declare
  v_cost bigint;
begin
  for nth in 1 .. cardinality(p_pack) loop
    v_cost := case when p_sums[nth] then p_pack[nth] + p_job[nth] else greatest(p_pack[nth], p_job[nth]) end;
    if v_cost > greatest(p_room[nth], p_pack[nth]) then return null; end if;
    p_pack[nth] := v_cost;
  end loop;
  return p_pack;
end $$;

-- The most that a pack may cost in each window. p_start_us: its future start (book.sql); null: it starts now.
-- p_taken: the cost of the calls that were picked before it. With a future start, the windows already include that.
create function fn.room_for_pack(p_room fn.room, p_taken bigint[], p_start_us bigint) returns bigint[]
language plpgsql immutable as $$
begin
  for nth in 1 .. cardinality(p_taken) loop
    p_room.free[nth] := least(
      fn.window_largest_cost(p_room.windows[nth].rule),
      case when p_start_us is null then p_room.free[nth] - p_taken[nth]
           else fn.room_until(p_room.windows[nth], p_start_us) end);
  end loop;
  return p_room.free;
end $$;

-- As {limit: cost}, without the internal limits that `live_reserve` adds. null: no limit applies.
create function fn.costs_by_limit(p_costs bigint[], p_windows fn.locked_window[]) returns jsonb
language sql stable as $$
  select jsonb_object_agg((h.rule).name, p_costs[h.ordinality])
    from unnest(p_windows) with ordinality h where not fn.is_job_limit((h.rule).name)
$$;
