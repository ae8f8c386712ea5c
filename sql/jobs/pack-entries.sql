-- Says whether a job can join a pack: it must match an *entry* in the list `packs` of its upstream, and the array in
-- its body must have exactly one *element*, as in {"records": [{"id": 7}]}. sql/claim/7-take/packs.sql forms the packs.

-- An upstream's entries. null: it has none, or the queue is FIFO.
create function fn.pack_entries(p_upstream jsonb, p_is_fifo boolean) returns jsonb language sql immutable as $$
  select case when not p_is_fifo then p_upstream -> 'packs' end
$$;

-- As `matchPath`: only * is a wildcard, within one segment.
create function fn.matches_path(p_pattern text, p_path text) returns boolean language sql immutable as $$
  select split_part(p_path, '?', 1)
       ~ ('^' || replace(regexp_replace(p_pattern, '[.+^$(){}|\\\[\]]', '\\\&', 'g'), '*', '[^/]*') || '$')
$$;

-- The first entry that matches a job's method and path, or null. As in src/engine/decisions/packs/pack-element.ts.
create function fn.pack_entry_of(j sluice.jobs, p_entries jsonb) returns jsonb language plpgsql immutable as $$
begin
  if j.body_is_text or fn.is_callback(j.key_source, j.idempotency_key) then return null; end if;
  return (
    select e.entry from jsonb_array_elements(p_entries) with ordinality e (entry, nth)
     where e.entry ->> 'method' = j.method and fn.matches_path(e.entry ->> 'path', j.path)
     order by e.nth limit 1);
end $$;

-- The only element in the array at the path p_items, with its id at p_key. For the example above, p_items is {records}
-- and p_key is {id}. null: the body cannot join a pack.
create function fn.pack_element_of(p_body text, p_items text[], p_key text[], p_is_masked boolean default false)
returns fn.pack_element language plpgsql immutable as $$
declare
  body jsonb;
  items jsonb;
  v_key jsonb;
  has_one boolean;
begin
  body := p_body::jsonb;
  items := fn.json_at(body, p_items);
  v_key := fn.json_at(items -> 0, p_key);
  has_one := jsonb_typeof(items) = 'array' and items -> 0 is not null and items -> 1 is null;
  if has_one and (p_key is null or jsonb_typeof(v_key) in ('string', 'number')) then
    return row(
      v_key #>> '{}',  -- key
      case when p_items = '{}' then '' else (body #- p_items)::text end,  -- outside: the body without the array
      octet_length((p_body::json #> array_append(p_items, '0'))::text) + 1)::fn.pack_element;  -- bytes, with a comma
  end if;
  return null;
exception when data_exception or program_limit_exceeded or feature_not_supported then
  -- jsonb refuses some valid JSON, such as an escaped NUL. So this tries once more with such escapes masked.
  if p_is_masked then return null; end if;
  return fn.pack_element_of(fn.mask_refused_escapes(p_body), p_items, p_key, true);
end $$;

create function fn.key_path_of(p_entry jsonb) returns text[] language sql immutable as $$
  select case when p_entry ? 'key' then fn.path_of_pointer(p_entry ->> 'key') end
$$;

-- A pack stores this hash, which shows before a repeat whether its entry has changed.
create function fn.hash_of_entry(p_entry jsonb) returns uuid language sql stable as $$
  select left(encode(sha256(convert_to(p_entry::text, 'UTF8')), 'hex'), 32)::uuid
$$;

-- The most jobs in the next call of a lane.
create function fn.next_pack_size(g sluice.lane_groups, p_lane bigint) returns int language plpgsql stable as $$
declare
  v_entries jsonb := fn.pack_entries_of(g);
begin
  if v_entries is null then return 1; end if;
  return coalesce((
    select (fn.pack_entry_of(j, v_entries) ->> 'max_items')::int from sluice.jobs j
     where j.id = (select r.job_id from fn.first_jobs(p_lane, 1) r)
  ), 1);
end $$;

-- The entries of `packs` that apply to one queue at one upstream (g). null: there are none.
create function fn.pack_entries_of(g sluice.lane_groups) returns jsonb language plpgsql stable as $$
begin
  return (select fn.pack_entries(u.definition, g.fifo) from sluice.upstreams u where u.name = g.upstream);
end $$;
