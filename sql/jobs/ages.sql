-- The ages that decide whether a job may be sent again (Ledger in src/engine/model/jobs/job.ts).

create function fn.age_ms(p_since timestamptz, p_now timestamptz) returns float8 language sql immutable as $$
  select date_part('epoch', p_now - p_since) * 1000
$$;

-- When the age of a job's key begins: at the first call that the API may have handled, or when a person decided later
-- to send it again. null: there was no such call.
create function fn.key_age_start(p_job uuid, p_first_sent timestamptz, p_decided timestamptz) returns timestamptz
language plpgsql stable as $$
declare
  v_start timestamptz := p_first_sent;
  first_call sluice.attempts;
begin
  if p_first_sent is null then return null; end if;
  -- p_first_sent can be the time of a call that was turned away.
  select * into first_call
    from sluice.attempts a
   where a.job_id = p_job and a.ended_at >= p_first_sent and fn.effect_of(a) <> 'none'
   order by a.number
   limit 1;
  if found and not fn.may_be_handled(first_call) then
    select coalesce(a.sent_at, a.started_at) into v_start
      from sluice.attempts a
     where a.job_id = p_job and a.number > first_call.number and fn.may_be_handled(a)
     order by a.number
     limit 1;
  end if;
  return case when v_start is not null then greatest(v_start, p_decided) end;
end $$;
