-- Decides which kind of request a worker sends for a job that it has leased. This is the step of the lease (`Step` in
-- src/engine/model/jobs/job.ts). It is stored with the lease, because the upstream's definition may change meanwhile.
--
--   call     the job's own request, such as POST /orders; the usual case
--   pack     one bulk call for this job and others
--   lookup   a GET that searches for the order, as after a timeout of the POST
--   poll     a GET that asks whether work has ended that the API has accepted, as with a 202
--   probe    a GET of the upstream's `outage.probe_path`, which tests whether a failing API works again
--   live     a request whose caller waits at Sluice's gateway

-- PostgreSQL inlines this function, so the first call of a job reads no table. A corrected job that `replaces` another
-- may first search for the record of that job. It has made no call then, but has `p_sent`.
create function fn.step_of(p_job uuid, p_rank int, p_probes_path boolean, p_pack uuid, p_calls int, p_sent timestamptz)
returns text language sql stable as $$
  select coalesce(
    case when p_rank = fn.ticket_rank() then 'live'
         when p_probes_path then 'probe'
         when p_calls > 0 or p_sent is not null then fn.question_of(p_job, p_pack is not null) end,
    case when p_pack is null then 'call' else 'pack' end)
$$;

-- What a job must ask instead of making its call: `poll`, `lookup` or null. `asks_first` says that a lookup is due.
create function fn.question_of(p_job uuid, p_is_packed boolean) returns text language plpgsql stable as $$
begin
  return (
    select case
      when j.operation is not null then 'poll'
      when p_is_packed then null  -- a lookup is for one job alone
      when j.asks_first then 'lookup'
    end from sluice.jobs j where j.id = p_job);
end $$;
