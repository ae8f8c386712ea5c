-- Suppose that an outage leaves 5,000 POSTs with one timeout each. Each may have taken effect, so the advice must ask
-- whether a repeat is safe (src/engine/io/jobs/repeats.ts). The answer depends only on a job's age and on the `facts`
-- below. Jobs with equal facts are of one *kind*, so the advice examines only the earliest job of the 5,000.

-- No row: the failure has surely had no effect. `since` is the time of the first call that may have had one.
create function fn.kind_of_doubt(f fn.failure, j fn.job_traits)
returns table (kind text, since timestamptz, is_in_doubt boolean) language sql stable as $$
  select facts::text, coalesce(calls.first_at, f.first_sent_at),
         f.outcome_unknown or doubt.is_inherited or calls.leave_doubt is true
    from (
     select min(a.started_at) as first_at, bool_or(fn.leaves_doubt(a)) as leave_doubt,
            array_agg(distinct row(a.outcome, a.status, a.rule, a.code, pack.is_repeatable)::text) as outcomes,
            bool_and(pack.is_repeatable) as were_repeatable
       from fn.unrefused_calls(j.id) a
      cross join lateral (
        select (select p.is_repeatable from sluice.packs p where p.id = a.pack_id) as is_repeatable offset 0) pack
      -- If a job is held because its outcome is unknown, its calls prove nothing, so they are not read.
      where f.may_have_unrefused_call and (f.outcome_unknown and f.reason = 'outcome_unknown') is not true) calls
   cross join lateral (  -- a correction inherits the doubt of the job that it replaces
     select j.inherited_doubt_at is not null or f.reason = 'replaced_outcome_unknown' as is_inherited offset 0) doubt
   cross join lateral (
     select j.method, j.supersede, j.max_attempts, j.has_operation, f.outcome_unknown, doubt.is_inherited,
            calls.outcomes, j.fresh_keys > 0 and calls.first_at < j.retried_at as may_have_used_older_key,
            case when j.has_account then fn.has_same_target(j.id, calls.first_at) end as has_same_target,
            case when calls.were_repeatable then fn.has_repeatable_entry(j.id) end as has_repeatable_entry) facts
   where f.outcome_unknown or doubt.is_inherited or calls.outcomes is not null
  offset 0
$$;

create type fn.doubt as (since timestamptz, job_id uuid);
create function fn.earlier_of(a fn.doubt, b fn.doubt) returns fn.doubt language sql immutable as 'select least(a, b)';
create aggregate fn.earliest(fn.doubt) (sfunc = fn.earlier_of, stype = fn.doubt); -- cspell:ignore sfunc stype
