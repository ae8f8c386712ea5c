-- Returns when and how the API first refused a job. Sluice needs this to tell one bad job from a failing API: if many
-- different jobs fail, the API is probably down, but if the same job fails again, the job is probably bad.
--
-- Suppose that the API answers 500 to every update of product 7, and a program submits a new price each minute. With
-- `supersede`, each new job takes the place of the waiting one (supersede.sql). These jobs must not look like many
-- healthy jobs that begin to fail. So the jobs with one ordering key count as one job here, called a *record*, and each
-- inherits the refusals of the job that it has superseded. A job without an ordering key is a record of its own.

-- The refusals of a record: fn.first_refusals of this job, merged with the refusals of the jobs that it has superseded.
-- A job that a person has retried inherits none. `number` is the call that was refused. An outage gives back the
-- attempts from that call on, but only the job's own, so an inherited refusal gets `number` 1.
create function fn.record_refusals(p_job uuid, p_calls int) returns jsonb language plpgsql stable as $$
declare
  own jsonb := case when p_calls > 0 then fn.first_refusals(p_job, p_calls) end;
  inherited jsonb := (select o.refusals from fn.ordered_job(p_job) o);
begin
  if inherited is null or exists (select from sluice.jobs j where j.id = p_job and j.retried_at is not null) then
    return own;
  end if;
  return coalesce(own, '{}') || (
    select jsonb_object_agg(e.key, e.value || jsonb_build_object(
             'number', 1, 'lastEndedMs', coalesce(own -> e.key -> 'lastEndedMs', e.value -> 'lastEndedMs')))
      from jsonb_each(inherited) e);
end $$;

-- Returns a job's first refused call of each kind, since it was submitted or since a person retried it, as in
-- {"throttle": {"number": 1, "status": 429, …}, "failure": {"number": 2, "status": 500, …}}.
-- The third kind is `stop`, a refusal of the whole account, such as a 401. It counts only as the job's last call
-- (number p_calls), because any later response has ended that stop. A call that only tested whether a stopped account
-- works again (`stop_probe`) does not count.
create function fn.first_refusals(p_job uuid, p_calls int) returns jsonb language plpgsql stable as $$
begin
  return (
    select jsonb_object_agg(x.kind, jsonb_build_object(
             -- `unavailable`: the API is down or its quota is spent, so the call counts as not sent.
             'number', x.number, 'status', case when x.code is distinct from 'unavailable' then x.status end,
             'wasSent', x.sent_at is not null and x.code is distinct from 'unavailable',
             'admittedMs', fn.ms_of(x.started_at), 'endedMs', fn.ms_of(x.ended_at),
             'lastEndedMs', fn.ms_of(x.last_ended_at)))
      from (select distinct on (k.kind) k.kind, a.*, max(a.ended_at) over (partition by k.kind) as last_ended_at from sluice.attempts a
             cross join lateral (select case when a.outcome = 'throttled' then 'throttle'
                                             when a.outcome = 'rejected' and a.charged = 'none' and a.number = p_calls
                                                  and a.code is distinct from 'stop_probe' then 'stop'
                                             when a.outcome not in ('success', 'rejected') and a.charged <> 'throttle' then 'failure' end) k (kind)
             where a.job_id = p_job and k.kind is not null
               -- A bulk call that the API has refused, as with a 400, is left out: it shows that the API works.
               and (k.kind = 'failure' and a.pack_id is not null and not fn.is_server_failure(a.status)
                    and a.code is distinct from 'unavailable') is not true
               and a.started_at >= coalesce((select j.retried_at from sluice.jobs j where j.id = p_job), '-infinity')
             order by k.kind, a.number) x);
end $$;

-- Replaces each of these jobs by the head of its ordering key. A job stays if it has no key, or its key has no head.
create function fn.heads_of(p_jobs uuid[]) returns uuid[] language plpgsql stable as $$
begin
  if p_jobs is null or p_jobs = '{}' then return p_jobs; end if;
  return array(
    select coalesce((select k.head
                       from fn.ordered_job(u.id) o
                       join sluice.ordering_keys k on k.id = any (array[o.order_id])), u.id)
      from unnest(p_jobs) u (id));
end $$;

-- Whether another job of this record waits behind the job.
create function fn.has_job_behind(o sluice.ordered_jobs) returns boolean language plpgsql stable as $$
begin
  return (select true
            from sluice.ordered_jobs x
           where x.order_id = o.order_id and x.is_open and x.position > o.position
           order by x.position
           limit 1) is not null;
end $$;
