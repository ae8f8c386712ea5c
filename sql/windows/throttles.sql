-- Finds the calls that a rate limit with `"counts_throttles": false` does not count. Suppose that an API allows 1,000
-- calls a day, and does not count a throttled call. Sluice has charged that call before sending it. So when the call
-- ends, sql/settle/window-charges.sql refunds it, and the limit's audit skips it.
--
-- A throttle still counts if a gateway in front of the API may have sent it, because the API may have got the call. A
-- pack counts unless all its jobs were throttled.

-- Whether the API itself has throttled a request. A job's call has an outcome and a code. A question has a verdict
-- instead. It does not record who has responded, so each of its 5xx counts as a gateway's.
create function fn.is_api_throttle(p_outcome text, p_code text, p_verdict text, p_status int) returns boolean
language sql immutable as $$
  select (p_outcome = 'throttled' and coalesce(p_code, '') not in ('of_gateway', 'unconfirmed')
          or p_verdict = 'throttled' and p_status < 500) is true
$$;

create function fn.refunds_throttles(p_limit text) returns boolean language plpgsql stable as $$
begin
  return exists (select from sluice.rate_limits r where r.name = p_limit collate "C" and not r.counts_throttles);
end $$;

-- The leases that get a refund from at least one limit. The jobs of a pack end together.
create function fn.refunded_throttles(p_ended fn.ended[]) returns setof fn.ended language sql stable as $$
  select e.* from unnest(p_ended) e
   where e.is_throttled and exists (select from fn.read_charges(e.charges, 0) c where fn.refunds_throttles(c.name))
     and not exists (select from unnest(p_ended) o where o.pack_id = e.pack_id and not o.is_throttled)
$$;

-- Whether the API has throttled all jobs in the stored call of a pack that was admitted at this time.
create function fn.is_throttled_pack(p_pack uuid, p_admitted_at timestamptz) returns boolean
language plpgsql stable as $$
begin
  return not exists (
    select from sluice.packs p join sluice.attempts a on a.job_id = any (p.job_ids)
     where p.id = p_pack and a.started_at = p_admitted_at and not fn.is_api_throttle(a.outcome, a.code, null, null));
end $$;
