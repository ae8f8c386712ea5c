-- Deletes old batches and jobs after SLUICE_RETENTION_DAYS, and idempotency keys after SLUICE_KEY_RETENTION_DAYS. With
-- 30 and 90 days, a batch and its jobs are deleted 30 days after the last job has ended. Each key stays until day 90,
-- with a receipt. With 30 and 7 days, the keys go first. If a client submits a key of the batch again, both periods
-- start anew (`renewed_at`, sql/actions/renew-batches.sql).
--
-- src/features/retention/retention.ts lists candidates with fn.old_batches, and takes three steps in each round:
-- 1. fn.retire_batches deletes the rows of ended batches, and fn.delete_items deletes their items and jobs.
-- 2. fn.expire_keys deletes old keys whose jobs still exist.
-- 3. fn.expire_receipts deletes old keys whose jobs are gone.
--
-- To keep transactions short, most calls handle one *piece*: the items from p_from to p_to (exclusive) of each of the
-- batches p_batches. Locked rows are skipped, and deleted in a later round. Lock order: done_jobs, idempotency_keys,
-- batches. A step that deletes a batch or its keys checks `renewed_at` under the batch's lock.

-- One page of the batches that were created before p_before and whose upload has ended, the oldest first. A page has
-- about p_max items in all. p_after and p_after_id: the `created_at` and the id of the previous page's last batch.
-- p_with_keys: only batches that may still have idempotency keys.
create function fn.old_batches(p_after timestamptz, p_after_id uuid, p_before timestamptz, p_max int, p_with_keys boolean)
returns table (id uuid, total int, "createdAt" text) language plpgsql
set sluice.plan = 'lookups no_sorts' as $$
begin
  return query execute format($query$
    select x.id, x.total, x.created_at::text from (
      select b.id, b.total, b.created_at, sum(b.total) over (order by b.created_at, b.id) - b.total as items_before
        from sluice.batches b
       where (b.created_at, b.id) > ($1, $2) and b.created_at < $3 and (b.renewed_at >= $3) is not true %s
         and (select true from sluice.batch_streams s where s.batch_id = b.id) is null
       order by b.created_at, b.id limit $4) x
     where x.items_before < $4$query$, case when p_with_keys then 'and not b.keys_gone' end)
    using p_after, p_after_id, p_before, p_max;
end $$;

-- Writes the receipts of ended jobs whose rows are about to be deleted, if their keys are still kept.
create function fn.archive_receipts(p_jobs uuid[], out written int) language plpgsql
set sluice.plan = 'lookups' as $$
begin
  insert into sluice.receipts (job_id, tenant, idempotency_key, state, reason, evidence, attempts, status, excerpt, truncated,
                               sha256, first_sent_at, ended_at, erased_at, replaced_by)
  select j.id, j.tenant, j.idempotency_key, d.state, d.reason, d.evidence, d.calls, d.status, a.excerpt,
         coalesce(a.truncated, false), a.sha256, d.first_sent_at, d.ended_at, j.erased_at,
         case when d.reason is distinct from 'superseded' then d.replaced_by end
    from unnest(p_jobs) u (id)
    join sluice.done_jobs d on d.job_id = u.id
    join sluice.jobs j on j.id = u.id
    join sluice.idempotency_keys k on k.tenant = j.tenant and k.key = j.idempotency_key and k.job_id = j.id
    left join lateral fn.deciding_response(d.job_id, d.status, d.calls, d.evidence) a on not a.lacks_answer
      on conflict (job_id) do nothing;
  get diagnostics written = row_count;
end $$;

-- Returns the batches whose jobs in this piece have all ended before p_before, or are already deleted.
create function fn.ended_batches(p_batches uuid[], p_from int, p_to int, p_before timestamptz) returns uuid[]
language plpgsql stable
set sluice.plan = 'lookups' as $$
begin
  return (select coalesce(array_agg(b.id), '{}') from unnest(p_batches) b (id)
           where (select true from sluice.batch_items i
                   where i.batch_id = b.id and i.index >= p_from and i.index < p_to and i.verdict in ('accepted', 'duplicate')
                     and (select true from sluice.done_jobs d
                           where d.job_id = i.job_id and coalesce(d.ended_again_at, d.ended_at) < p_before) is null
                     and (select true from sluice.jobs j where j.id = i.job_id)
                   limit 1) is null);
end $$;

-- Deletes the rows of the batches that have ended, and returns their ids. The caller has checked the earlier pieces
-- with fn.ended_batches, and passes the last one. Until fn.delete_items has deleted their items, `retired_batches`
-- lists the batches, so that the work goes on after a crash.
create function fn.retire_batches(p_batches uuid[], p_from int, p_to int, p_before timestamptz) returns uuid[] language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_ended uuid[] := fn.ended_batches(p_batches, p_from, p_to, p_before);
  v_gone uuid[];
begin
  -- A crash may undo a deletion. The next round repeats it.
  perform set_config('synchronous_commit', 'off', true);
  select array_agg(x.id) into v_gone from (
    select b.id from sluice.batches b where b.id = any (v_ended) and (b.renewed_at >= p_before) is not true
     order by b.id for update skip locked) x;
  insert into sluice.retired_batches (batch_id, renewed_at)
  select b.id, b.renewed_at from sluice.batches b where b.id = any (v_gone);
  delete from sluice.batches b where b.id = any (v_gone);
  return coalesce(v_gone, '{}');
end $$;

-- Deletes the items of a piece with their jobs, attempts and keys. Returns the number of jobs. Jobs that a person has
-- retried stay. If a job ended or was renewed after p_keys_before, its key stays too, with a receipt.
create function fn.delete_items(p_batches uuid[], p_from int, p_to int, p_before timestamptz, p_keys_before timestamptz)
returns int language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_jobs uuid[];
  v_with_keys uuid[];
  v_renewed uuid[];
  v_packs uuid[];
  v_gone int;
begin
  perform set_config('synchronous_commit', 'off', true);
  -- 1. Lock the old jobs. The job of a duplicate item belongs to another batch, and is deleted here only if that batch
  -- is gone. v_with_keys: the jobs whose keys stay. v_renewed: the jobs whose batch was recently submitted again.
  select array_agg(x.job_id), array_agg(x.job_id) filter (where greatest(x.ended_at, x.renewed_at) >= p_keys_before),
         array_agg(x.job_id) filter (where x.renewed_at >= p_keys_before)
    into v_jobs, v_with_keys, v_renewed from (
    select d.job_id, d.ended_at,
           (select r.renewed_at from sluice.retired_batches r where r.batch_id = j.batch_id) as renewed_at
      from sluice.batch_items i join sluice.jobs j on j.id = i.job_id join sluice.done_jobs d on d.job_id = i.job_id
     where i.batch_id = any (p_batches) and i.index >= p_from and i.index < p_to and i.verdict in ('accepted', 'duplicate')
       and (j.batch_id = i.batch_id or (select true from sluice.batches b where b.id = j.batch_id) is null)
       and coalesce(d.ended_again_at, d.ended_at) < p_before
     order by d.job_id for update of d skip locked) x;
  -- 2. Save the receipts of the keys that stay.
  perform fn.archive_receipts(v_with_keys);
  update sluice.receipts r
     set renewed_at = (select b.renewed_at from sluice.jobs j join sluice.retired_batches b on b.batch_id = j.batch_id
                        where j.id = r.job_id)
   where r.job_id = any (v_renewed);
  delete from sluice.receipts r where r.job_id = any (v_jobs) and greatest(r.ended_at, r.renewed_at) < p_keys_before;
  -- 3. Delete the jobs and all rows that belong to them, including bulk calls (`packs`) that no other job needs.
  perform fn.forget_ordered_jobs(v_jobs);
  with gone as (delete from sluice.attempts a where a.job_id = any (v_jobs) returning a.pack_id)
  select array_agg(distinct g.pack_id) into v_packs from gone g where g.pack_id is not null;
  perform fn.forget_packs(v_packs);
  -- `answers` has long response bodies, compressed. Only the body that a receipt shows stays: that of the last attempt,
  -- or of the GET that found out the result (`reconciled`). It is cut to the 65,600 bytes that are enough for the
  -- receipt's excerpt (`packedExcerptBytes` in src/engine/io/jobs/compressed-body.ts).
  delete from sluice.answers a
   where a.job_id = any (v_jobs) and a.number is distinct from (
     select case when r.evidence = 'reconciled' then fn.number_of_question() else r.attempts end
       from sluice.receipts r where r.job_id = a.job_id and r.excerpt is null and r.sha256 is not null);
  update sluice.answers a set body = substring(a.body for 65600)
   where a.job_id = any (v_jobs) and length(a.body) > 65600;
  delete from sluice.reconciliations r where r.job_id = any (v_jobs);
  delete from sluice.repeated_jobs r where r.job_id = any (v_jobs);
  delete from sluice.done_jobs d where d.job_id = any (v_jobs);
  get diagnostics v_gone = row_count;
  with gone as (
    delete from sluice.jobs j where j.id = any (v_jobs) returning j.tenant, j.idempotency_key as key, j.id),
  former as (
    delete from sluice.former_keys f using gone g where f.tenant = g.tenant and f.key = g.key and f.job_id = g.id)
  delete from sluice.idempotency_keys k using gone g
   where k.tenant = g.tenant and k.key = g.key and k.job_id = g.id
     and (select true from sluice.receipts r where r.job_id = g.id) is null;
  -- 4. Delete the items, and forget each batch that has none left.
  delete from sluice.stored_items i
   where i.batch_id = any (p_batches) and i.index >= p_from and i.index < p_to
     and (i.verdict <> 'accepted' or (select true from sluice.jobs j where j.id = i.job_id) is null);
  delete from sluice.retired_batches r
   where r.batch_id = any (p_batches)
     and (select true from sluice.batch_items i where i.batch_id = r.batch_id and i.index >= 0 limit 1) is null;
  return v_gone;
end $$;

-- Deletes the keys and receipts of jobs in a piece that ended before p_before. The jobs stay, and lists still find them by
-- key (`former_keys`). Returns the number of deleted keys, and the batches that have keys left.
create function fn.expire_keys(p_batches uuid[], p_from int, p_to int, p_before timestamptz, out forgotten int, out remaining uuid[])
language plpgsql
set sluice.plan = 'lookups' as $$
declare
  v_batches uuid[];
  v_jobs uuid[];
begin
  perform set_config('synchronous_commit', 'off', true);
  -- A submission cannot set `renewed_at` of a locked batch, so only a batch that loses a key now is locked.
  v_batches := array(
    select b.id from sluice.batches b
     where b.id = any (p_batches) and (b.renewed_at >= p_before) is not true
       and (select true from sluice.batch_items i join sluice.jobs j on j.id = i.job_id
              join sluice.idempotency_keys k on k.tenant = j.tenant and k.key = j.idempotency_key and k.job_id = j.id
             where i.batch_id = b.id and i.index >= p_from and i.index < p_to and i.verdict = 'accepted'
               and (select d.ended_at < p_before from sluice.done_jobs d where d.job_id = j.id)
             limit 1)
       for share skip locked);
  select array_agg(x.job_id) into v_jobs from (
    select d.job_id from sluice.batch_items i join sluice.done_jobs d on d.job_id = i.job_id
     where i.batch_id = any (v_batches) and i.index >= p_from and i.index < p_to and i.verdict = 'accepted'
       and d.ended_at < p_before
     order by d.job_id for update of d skip locked) x;
  with gone as (
    delete from sluice.idempotency_keys k using sluice.jobs j
     where j.id = any (v_jobs) and k.tenant = j.tenant and k.key = j.idempotency_key and k.job_id = j.id
    returning k.tenant, k.key, k.job_id),
  former as (
    -- A job that was retried after its key had expired has taken the key again, and is in the table already.
    insert into sluice.former_keys (tenant, key, job_id) select g.tenant, g.key, g.job_id from gone g
        on conflict (tenant, key, job_id) do nothing)
  select count(*) into forgotten from gone;
  delete from sluice.receipts r where r.job_id = any (v_jobs);
  select coalesce(array_agg(b.id), '{}') into remaining from unnest(p_batches) b (id)
   where (select true from sluice.batch_items i join sluice.jobs j on j.id = i.job_id
            join sluice.idempotency_keys k on k.tenant = j.tenant and k.key = j.idempotency_key and k.job_id = j.id
           where i.batch_id = b.id and i.index >= p_from and i.index < p_to and i.verdict = 'accepted'
           limit 1);
end $$;

-- Flags batches without keys, so that the next round skips them.
create function fn.mark_keys_gone(p_batches uuid[]) returns void language sql
set sluice.plan = 'lookups' as $$
  update sluice.batches b set keys_gone = true
   where b.id in (select o.id from sluice.batches o where o.id = any (p_batches) order by o.id for update skip locked)
$$;

-- Deletes at most p_max receipts, with their keys, of deleted jobs that ended before p_before.
create function fn.expire_receipts(p_before timestamptz, p_max int, out deleted int) language plpgsql
set sluice.plan = 'lookups' as $$
begin
  perform set_config('synchronous_commit', 'off', true);
  with old as materialized (
    select r.job_id from sluice.receipts r
     where r.ended_at < p_before and (r.renewed_at >= p_before) is not true
       and (select true from sluice.jobs j where j.id = r.job_id) is null
     order by r.ended_at limit p_max for update skip locked),
  gone as (
    delete from sluice.receipts r using old o where r.job_id = o.job_id returning r.tenant, r.idempotency_key as key, r.job_id),
  answers as (
    delete from sluice.answers a using gone g where a.job_id = g.job_id),
  keys as (
    delete from sluice.idempotency_keys k using gone g where k.tenant = g.tenant and k.key = g.key and k.job_id = g.job_id)
  select count(*) into deleted from gone;
end $$;
