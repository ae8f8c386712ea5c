-- A limit with `live_reserve` has a job limit: a second, smaller row of rate_limits, named NAME~jobs, which only jobs obey.
-- No definition can have such a name. src/engine/io/definitions/write-definitions.ts writes both rows together.
-- A job limit has its own windows. Its costs, its virtual times and the sizes of accounts come from its parent.
-- So a new reserve can take one period to become free: jobs may already have used the parent's room.

-- As in src/system/job-limit.ts.
create function fn.is_job_limit(p_limit text) returns boolean language sql immutable as $$
  select p_limit like '%~jobs'
$$;

-- Any other limit is its own parent.
create function fn.parent_limit(p_limit text) returns text language sql immutable as $$
  select split_part(p_limit, '~', 1)
$$;

-- Whether a lane obeys this limit of its group.
create function fn.obeys(p_is_live boolean, p_limit text) returns boolean language sql immutable as $$
  select (fn.is_job_limit(p_limit) and p_is_live) is not true
$$;

create function fn.obeyed_limits(p_is_live boolean, p_limits text[]) returns text[] language plpgsql immutable as $$
begin
  if p_is_live is not true then return p_limits; end if;
  return array(select n from unnest(p_limits) n where fn.obeys(p_is_live, n));
end $$;

-- What limit r gets of a size that is stated for its parent. In float8, 10 * (1 - 0.8) would be rounded down to 1.
create function fn.share_of(r sluice.rate_limits, p_size int) returns int language sql immutable as $$
  select case when p_size > 0 and fn.is_job_limit(r.name) then greatest(1, floor(p_size * (1 - r.live_reserve::numeric)))::int else p_size end
$$;
