-- What a job costs under each of its rate limits: for example, 1 under a limit on calls and 800 under one on tokens.
--
-- The file has three parts. fn.costs_of, the entry for claims and reports, returns one cost for each of p_windows, the
-- counters of the job's limits. fn.price_of turns these costs into one number for fair turns. The rest, from
-- fn.body_bytes on, estimates a cost from the job's body.

-- For each limit, the first of these applies:
-- 1. The job's entry in `costs`. An estimate that was made at submission is there too
-- (src/engine/decisions/items/estimate-cost.ts).
-- 2. An estimate from its body, if the limit got its `cost_from` only after the job was submitted.
-- 3. The job's `cost`.
create function fn.costs_of(j fn.candidate, p_windows fn.locked_window[]) returns bigint[] language plpgsql as $$
declare
  r sluice.rate_limits;
  costs bigint[] := '{}';
  v_cost bigint;
begin
  -- The job's next call is only a GET that asks about an earlier call, so it costs 1.
  if j.asks_first then return array_fill(1, array[cardinality(p_windows)]); end if;
  for i in 1 .. cardinality(p_windows) loop
    r := p_windows[i].rule;
    v_cost := (j.costs ->> fn.parent_limit(r.name))::bigint;
    if v_cost is null and r.cost_from is not null then
      v_cost := (select fn.estimate_cost(r.cost_from, fn.body_bytes(x), fn.window_largest_cost(r))
                   from sluice.jobs x where x.id = j.job_id);
    end if;
    costs := costs || least(coalesce(v_cost, j.cost), fn.highest_charge(r));
  end loop;
  return costs;
end $$;

-- Only with `live_reserve`; otherwise null. Jobs may then use only a part of a limit, such as 80 of 100, and calls
-- through Sluice's gateway get the rest. That part has its own counter, whose `parent_limit` is the whole limit. A job
-- that costs 90 would never fit the part, so it is charged only 80 there.
create function fn.highest_charge(r sluice.rate_limits) returns bigint language sql immutable as $$
  select case when fn.is_job_limit(r.name) then fn.window_largest_cost(r) end
$$;

-- The costs of the first ready job of a lane. null: it has none.
create function fn.next_costs(p_lane bigint, p_windows fn.locked_window[]) returns bigint[] language plpgsql as $$
declare
  v_now timestamptz := fn.at_us(fn.clock_us());
  j fn.candidate;
begin
  select x.job_id, x.cost into j.job_id, j.cost from fn.first_jobs(p_lane, 1, v_now) x;
  select y.costs, y.asks_first into j.costs, j.asks_first from sluice.jobs y where y.id = j.job_id;
  return case when found then fn.costs_of(j, p_windows) end;
end $$;

-- `is_too_large`: the job exceeds a limit even if that is unused. `virtual_cost`: how much the job counts when accounts
-- take fair turns. That is its largest share of a limit that all accounts share, in units of the smallest such limit,
-- and at least 1. Under limits of 10 calls and 1,000 tokens, a call of 300 tokens takes 30 %, and counts as 3 calls.
create function fn.price_of(p_costs bigint[], p_windows fn.locked_window[]) returns fn.price language plpgsql as $$
declare
  price fn.price := row(p_costs, 1, false);  -- costs, virtual_cost, is_too_large
  unit bigint := fn.lane_time_unit(p_windows);
  r sluice.rate_limits;
begin
  for i in 1 .. cardinality(p_windows) loop
    r := p_windows[i].rule;
    price.is_too_large := price.is_too_large or price.costs[i] > fn.window_largest_cost(r);
    if not r.by_partition then price.virtual_cost := greatest(price.virtual_cost, price.costs[i]::float8 * unit / fn.fair_capacity(r)); end if;
  end loop;
  return price;
end $$;

-- The capacity of the smallest limit that all accounts share.
create function fn.lane_time_unit(p_windows fn.locked_window[]) returns bigint language plpgsql immutable as $$
declare
  unit bigint;
begin
  for i in 1 .. cardinality(p_windows) loop
    if not (p_windows[i].rule).by_partition then unit := least(unit, fn.fair_capacity(p_windows[i].rule)); end if;
  end loop;
  return coalesce(unit, fn.nominal_capacity());
end $$;

-- The bytes of `body`, `body_text` or `body_base64`. The last two are stored as JSON strings.
create function fn.body_bytes(j sluice.jobs) returns bytea language plpgsql stable as $$
declare
  v_text text := coalesce(j.body, '');
begin
  if j.body_is_base64 then
    v_text := btrim(v_text, '"=');
    return decode(v_text || repeat('=', (4 - octet_length(v_text) % 4) % 4), 'base64');
  end if;
  if j.body_is_text then
    -- PostgreSQL's text cannot contain NUL, so another control character of the same length replaces it.
    v_text := fn.mask_refused_escapes(replace(j.body, '\u0000', '\u0002'))::json #>> '{}';
  end if;
  return convert_to(v_text, 'UTF8');
exception when data_exception then
  -- A damaged row must not fail the claim of other jobs.
  return '';
end $$;

-- Estimates a cost by a limit's `cost_from` (p_from). With `{"bytes_per_unit": 4, "add": ["/max_tokens"]}`, a body of
-- 2,000 bytes with `"max_tokens": 300` costs 500 + 300. With `per_file`, each base64 file costs that much instead of
-- its length. The result is at least 1. Length and files are guesses, so they are capped at p_capacity. Only the
-- numbers from `add` can make a job too large for its limit.
create function fn.estimate_cost(p_from jsonb, p_body bytea, p_capacity bigint default null) returns bigint
language plpgsql stable as $$
declare
  v_text text := case when p_from ?| '{per_file,add}' then fn.searchable_text(p_body) end;
  pieces text[] := case when p_from ? 'per_file' then fn.split_at_files(v_text) end;
  file_bytes int := coalesce(octet_length(v_text) - octet_length(array_to_string(pieces, '')), 0);
  by_length float8 := coalesce(ceil((octet_length(p_body) - file_bytes) / (p_from ->> 'bytes_per_unit')::float8), 0);
  by_files float8 := coalesce((cardinality(pieces) - 1) * (p_from ->> 'per_file')::float8, 0);
  added float8 := case when p_from ? 'add' then fn.sum_of_members(v_text, p_from -> 'add') else 0 end;
begin
  return least(greatest(least(by_length + by_files + added, p_capacity), added, 1), 2147483647);
end $$;

-- The bytes as a text. If they are not UTF-8, or have NUL, only their other ASCII characters keep their meaning.
create function fn.searchable_text(p_bytes bytea) returns text language plpgsql stable as $$
declare
  k_backslash constant text := chr(1);
  k_control constant text := chr(2);
  v_text text;
begin
  return convert_from(p_bytes, 'UTF8');
exception when data_exception then
  -- This encoding doubles each backslash, and writes NUL and the bytes beyond ASCII as \ooo.
  v_text := replace(encode(p_bytes, 'escape'), k_backslash, k_control);
  v_text := replace(replace(v_text, '\\', k_backslash), '\000', k_control);
  return replace(replace(v_text, '\', '?'), k_backslash, '\');
end $$;

-- Splits a body at its base64 files: data URLs, `data` members, and other long base64 strings.
-- src/engine/decisions/items/estimate-cost.ts explains the pattern. A member such as "text" is read by the model, so a
-- long string there is no file. A look-behind for such names would take seconds. So the inner regexp_replace turns
-- their closing quote into `?`, and the pattern then misses them.
create function fn.split_at_files(p_body text) returns text[] language sql immutable as $$
  select regexp_split_to_array(
    regexp_replace(
      p_body collate "C",
      '("(?:(?:encrypted_)?content|text|prompt|input|instructions|system|output|signature))"(\s*:)', '\1?\2', 'g'),
    '(?:[:,[]\s*"data:[^",]{0,100};base64,|"(?:file_)?data"\s*:\s*"(?:[\w+/-]|\\[/u]){60}'
    || '|(?:[,[]|"\s*:)\s*"[a-z\d_+/\\-]{0,40}[A-Z](?:[\w+/-]|\\[/u]){254})[\w+/=\\-]*"')
$$;

-- The sum of the numbers at these JSON pointers, rounded up. 0: PostgreSQL cannot read the body as JSON.
create function fn.sum_of_members(p_body text, p_pointers jsonb) returns float8 language plpgsql immutable as $$
declare
  -- Numbers are rounded to doubles, as in TypeScript. The cast refuses a number that is out of their range.
  k_smallest constant numeric := 2.5e-324;
  k_largest constant numeric := 2147483647;
  body jsonb;
begin
  body := fn.mask_refused_escapes(p_body)::jsonb;
  return (select coalesce(sum(ceil(least(m.value::numeric, k_largest)::float8)), 0)
            from jsonb_array_elements_text(p_pointers) p (pointer)
           cross join lateral fn.json_at(body, fn.path_of_pointer(p.pointer)) m (value)
           where jsonb_typeof(m.value) = 'number' and m.value >= to_jsonb(k_smallest));
exception when data_exception or program_limit_exceeded then
  return 0;
end $$;
