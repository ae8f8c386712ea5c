-- An upstream or an account moves if its base_url or its idempotency header changes (`target_changed_at`). The new
-- server knows nothing of earlier calls, so it cannot detect a repeat or say whether a call took effect. A mistaken
-- move is often undone, so each row keeps its `former_addresses`: after A → B → A, Sluice can ask about a call to A.

-- Whether the calls of a lane were affected by a move since p_since. A move of the upstream counts only if the account
-- has no base_url of its own.
create function fn.has_moved(p_upstream text, p_lane bigint, p_since timestamptz) returns boolean
language plpgsql stable as $$
begin
  return exists (
    select from sluice.upstreams u
      left join lateral (
        select x.* from fn.lanes_by_id(array[p_lane]) l, fn.account(p_upstream, nullif(l.partition_key, '')) x
      ) a on true
     where u.name = p_upstream and fn.moved_at(u, a) > p_since);
end $$;

-- The last move that concerns the calls of this account, or of the upstream itself (a is null).
create function fn.moved_at(u sluice.upstreams, a sluice.accounts) returns timestamptz language sql immutable as $$
  select greatest(a.target_changed_at, case when a.base_url is null then u.target_changed_at end)
$$;

-- Whether a job's base_url differs from that at p_since; true if unknown. It reads no lane, which may be deleted.
create function fn.has_other_address(j sluice.jobs, p_since timestamptz) returns boolean language plpgsql stable as $$
begin
  return exists (
    select from sluice.upstreams u
      left join lateral fn.account(j.upstream, nullif(j.partition_key, '')) a on true
     where u.name = j.upstream collate "C"
       and (fn.has_left(a.former_addresses, a.target_changed_at, p_since)
            -- The account uses the upstream's address, at least since its own last move.
            or a.base_url is null
               and fn.has_left(u.former_addresses, u.target_changed_at, greatest(p_since, a.target_changed_at))));
end $$;

-- Whether a row, last moved at p_moved, has left its address of p_since and has not returned. An account can get its
-- upstream's p_moved without a new period, so p_former counts only if its last period ends at p_moved.
create function fn.has_left(p_former jsonb, p_moved timestamptz, p_since timestamptz) returns boolean
language sql stable as $$
  select p_moved > p_since is true and not exists (
    select from jsonb_to_recordset(p_former) f (since timestamptz, until timestamptz, is_current boolean)
     -- The period that contains p_since had today's address. A null `since` means from the start.
     where f.is_current and (f.since > p_since) is not true and f.until > p_since
       and (p_former -> -1 ->> 'until')::timestamptz = p_moved)
$$;

-- Appends the period that a move from p_from to p_to ends. It stores a digest, because an address may contain a secret.
create function fn.with_former_address(p_former jsonb, p_since timestamptz, p_until timestamptz, p_from text, p_to text)
returns jsonb language plpgsql stable as $$
declare
  k_max_periods constant int := 20;
  v_from text := fn.address_digest(p_from);
  v_to text := fn.address_digest(p_to);
  periods jsonb := coalesce(p_former, '[]') || jsonb_build_object('since', p_since, 'until', p_until, 'digest', v_from);
begin
  return (
    select jsonb_agg(p.period || jsonb_build_object('is_current', p.period ->> 'digest' = v_to) order by p.nth)
      from jsonb_array_elements(periods) with ordinality p (period, nth)
     where p.nth > jsonb_array_length(periods) - k_max_periods);
end $$;

create function fn.address_digest(p_address text) returns text language sql stable as $$
  select encode(sha256(convert_to(p_address, 'UTF8')), 'hex')
$$;

-- The digest of a row's address at p_at. null: the row has not moved since, or that period is not recorded.
create function fn.former_address_at(p_former jsonb, p_at timestamptz) returns text language plpgsql stable strict as $$
begin
  return (select f.digest
            from jsonb_to_recordset(p_former) f (since timestamptz, until timestamptz, digest text)
           where (f.since > p_at) is not true and f.until > p_at
           limit 1);
end $$;
