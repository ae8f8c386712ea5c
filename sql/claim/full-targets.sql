-- A worker takes no job of a target that has filled its memory for responses (src/engine/worker/answer-memory.ts).
-- The lanes stay open for other workers. Targets have the names of `targetOf` (src/engine/worker/seen-responses.ts).

-- The full targets to which lanes of this group can belong. null: none.
create function fn.full_targets_of(p_full text[], m fn.member) returns text[] language plpgsql immutable as $$
begin
  return (select array_agg(f.name)
            from unnest(p_full) f (name)
           where f.name = (m.lane_group).upstream
              or m.has_targets and starts_with(f.name, (m.lane_group).upstream || '/'));
end $$;

create function fn.target_name(g sluice.lane_groups, p_partition text) returns text language plpgsql stable as $$
begin
  return (select g.upstream || case when r.scope = '' then '' else '/' || p_partition end
            from fn.route_of(g.upstream, g.partition_limits, p_partition) r);
end $$;
