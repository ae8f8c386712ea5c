-- Detects that a batch has ended, so that its callback can be sent (src/features/submit/store/callback-rows.ts). To
-- count 100,000 jobs each time one of them ends would be too slow. So the batch's row in `batch_ends` names one
-- unfinished job, such as that of the last item, and has the state `waiting`. When that job ends, the row becomes
-- `due`. A background task then picks another unfinished job, or finds none and sets `ended`. When the callback is
-- stored, the row is deleted or becomes `reported`.
--
-- A transaction that ends jobs only appends their ids to `batch_changes`, so it waits for no lock. One check runs at a
-- time. It consumes those changes before it picks jobs, so a later check notices a job that ends meanwhile.
--
-- The functions follow that order: fn.watch_batch creates the row, fn.note_change appends, fn.check_batch_ends is the
-- check, and fn.take_batch_ends and fn.note_batch_end run before and after the callback is stored.

-- Runs in the transaction that stores the batch. No other transaction sees its new jobs yet, so it can wait for one at once.
create function fn.watch_batch(p_batch uuid, p_upstream text, p_path text, p_events text[]) returns void language plpgsql as $$
declare
  v_job uuid := (select j.id from sluice.jobs j where j.batch_id = p_batch order by j.item_index desc limit 1);
begin
  -- If that job has already ended, a check must pick another.
  if exists (select from sluice.done_jobs d where d.job_id = v_job) then v_job := null; end if;
  insert into sluice.batch_ends (batch_id, upstream, path, events, state, waits_for)
  values (p_batch, p_upstream, p_path, p_events, case when v_job is null then 'due' else 'waiting' end, v_job);
  -- Only if the user also wants a callback when the batch needs a person.
  if 'needs_action' = any (p_events) then
    insert into sluice.action_callbacks (batch_id, upstream, path) values (p_batch, p_upstream, p_path);
  end if;
end $$;

-- Appends a change, such as `jobs_ended` with the ids of the jobs, for the next check.
--
-- Usually no batch has a callback, so the write is skipped. There is one race: before this transaction commits, someone
-- submits a batch with a callback, which waits for one of these jobs as a duplicate. A check would see the job as
-- unfinished, and never hear of its end. So the write is skipped only under a shared lock, which keeps checks from
-- running until the commit.
create function fn.note_change(p_kind text, p_ids uuid[]) returns void language plpgsql strict as $$
begin
  if not fn.watches_batches() then
    if fn.try_share_end_checks() then
      -- A whole check may have run before the lock was taken.
      if not fn.watches_batches() then return; end if;
    end if;
  end if;
  perform fn.mend_sequences();
  insert into sluice.batch_changes (kind, ids) values (p_kind, p_ids);
end $$;

-- Whether any batch has a row in `batch_ends`. It reads from the new end of the index, which has the fewest deleted
-- rows.
create function fn.watches_batches() returns boolean language plpgsql set sluice.plan = 'indexes no_sorts' as $$
begin
  return (select e.batch_id from sluice.batch_ends e order by e.batch_id desc limit 1) is not null;
end $$;

-- One check, of up to p_max batches and about p_max_items items. Returns whether work is left.
create function fn.check_batch_ends(p_max int, p_max_items int) returns boolean language plpgsql
set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  v_due sluice.batch_ends;
  v_items int := 0;
  v_changes int;
begin
  if not fn.try_lock_end_checks() then return false; end if;
  v_changes := fn.apply_batch_changes(p_max);
  for v_due in select * from sluice.batch_ends e where e.state = 'due' order by e.checked_at limit p_max loop
    v_items := v_items + fn.check_batch_end(v_due, p_max_items);
    exit when v_items >= p_max_items;
  end loop;
  return v_changes = p_max or exists (select from sluice.batch_ends e where e.state = 'due');
end $$;

-- Takes the oldest changes, and makes their batches due. Returns the number of changes.
create function fn.apply_batch_changes(p_max int) returns int language plpgsql as $$
declare
  v_changes int;
  v_ended uuid[];
  v_retried uuid[];
  v_batches uuid[];
begin
  with taken as (
    delete from sluice.batch_changes c
     where c.id = any (array(select x.id from sluice.batch_changes x order by x.id limit p_max)) returning c.*)
  select count(distinct t.id), array_agg(u.id) filter (where t.kind in ('jobs_ended', 'jobs_held')),
         array_agg(u.id) filter (where t.kind = 'jobs_retried'), array_agg(u.id) filter (where t.kind = 'batch_closed')
    into v_changes, v_ended, v_retried, v_batches from taken t cross join unnest(t.ids) u (id);
  if v_changes = 0 then return 0; end if;
  update sluice.batch_ends e set state = 'due', waits_for = null where e.waits_for = any (v_ended);
  -- A check searches from the last item downwards, and `below` is how far it has come. It must begin again if jobs were
  -- retried, or if a streamed batch was closed. A batch whose end is already reported begins again only for a retry.
  -- The new `version` tells fn.note_batch_end about it.
  v_batches := array(select e.batch_id from sluice.batch_ends e where e.batch_id = any (v_batches) and e.state <> 'reported')
            || array(select fn.batches_of_jobs(v_retried));
  update sluice.batch_ends e set state = 'due', waits_for = null, below = null, version = e.version + 1
   where e.batch_id = any (v_batches);
  -- Resumes the `needs_action` callbacks, which fn.note_batch_end has suspended with 'infinity'.
  update sluice.action_callbacks c set check_at = 'epoch' where c.batch_id = any (v_batches) and not isfinite(c.check_at);
  return v_changes;
end $$;

-- The batches that created these jobs, and the batches that wait for them as duplicates.
create function fn.batches_of_jobs(p_jobs uuid[]) returns setof uuid language sql stable as $$
  select j.batch_id from sluice.jobs j where j.id = any (p_jobs)
  union
  select i.batch_id from sluice.stored_items i
   where i.job_id = any (p_jobs) and i.verdict = 'duplicate'
     and (select b.cancelled_at from sluice.batches b where b.id = i.batch_id) is null
$$;

-- Searches one batch for a job to wait for, and returns how many items it has read. If `below` is 5,000 and p_max_items
-- is 1,000, it reads the items from 4,999 down to 4,000. If they have all ended, the row stays `due`, with `below`
-- 4,000.
--
-- Two exceptions: an open stream can get more items, so it waits to be closed. A cancelled batch waits only for the
-- jobs that it created, and not for those that are held for a person's decision.
create function fn.check_batch_end(p_end sluice.batch_ends, p_max_items int) returns int language plpgsql as $$
declare
  batch record;
  v_from int;
  v_job uuid;
  v_index int;
begin
  select coalesce(p_end.below, b.total) as below, b.cancelled_at is not null as is_cancelled,
         (select true from sluice.batch_streams s where s.batch_id = b.id) as is_open
    into batch from sluice.batches b where b.id = p_end.batch_id;
  if not found then return 0; end if;
  if batch.is_open and not batch.is_cancelled then
    update sluice.batch_ends e set state = 'waiting', checked_at = clock_timestamp() where e.batch_id = p_end.batch_id;
    return 0;
  end if;
  v_from := greatest(batch.below - p_max_items, 0);
  select u.job_id, u.index into v_job, v_index from fn.find_unfinished(p_end.batch_id, batch.below, p_max_items, batch.is_cancelled) u;
  update sluice.batch_ends e
     set state = case when v_job is not null then 'waiting' when v_from > 0 then 'due' else 'ended' end,
         waits_for = v_job, below = coalesce(v_index + 1, v_from), checked_at = clock_timestamp()
   where e.batch_id = p_end.batch_id;
  return batch.below - coalesce(v_index, v_from);
end $$;

-- Takes up to p_max batches whose end is to be reported, with about p_max_items items. The fields match `BatchEnd`.
-- Other workers get them only after k_reserved, in case this one has died.
create function fn.take_batch_ends(p_max int, p_max_items int)
returns table ("batchId" uuid, tenant text, "correlationId" text, upstream text, path text, events text[], ends int, "lastEnd" text,
               version int)
language plpgsql set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  k_reserved constant interval := '5 seconds';
  v_now timestamptz := clock_timestamp();
begin
  return query
    with candidate as (
      -- Tenants take turns. The candidates are the oldest and the newest rows, so that one tenant's new batch can pass
      -- the backlog of another, without a sort of that backlog.
      (select e.batch_id, e.checked_at from sluice.batch_ends e
        where e.state = 'ended' and e.checked_at <= v_now order by e.checked_at limit p_max)
      union
      (select e.batch_id, e.checked_at from sluice.batch_ends e
        where e.state = 'ended' and e.checked_at <= v_now order by e.checked_at desc limit p_max)),
    next as (
      select b.id, b.total, row_number() over (partition by b.tenant order by c.checked_at) as nth
        from candidate c cross join lateral (select * from sluice.batches x where x.id = c.batch_id offset 0) b order by nth limit p_max),
    taken as (
      select e.batch_id from (select n.id, sum(n.total) over (order by n.nth, n.id) - n.total as items_before from next n) n
       cross join lateral (select * from sluice.batch_ends x where x.batch_id = n.id offset 0 for no key update skip locked) e
       where n.items_before < p_max_items and e.state = 'ended' and e.checked_at <= v_now),
    reserved as (
      update sluice.batch_ends e set checked_at = v_now + k_reserved
       where e.batch_id = any (array(select t.batch_id from taken t)) returning e.*)
    select e.batch_id, b.tenant, b.correlation_id, e.upstream, e.path, e.events, e.ends, e.last_end, e.version
      from reserved e cross join lateral (select * from sluice.batches x where x.id = e.batch_id offset 0) b order by e.batch_id;
end $$;

-- Records that the callback for a batch's end is stored. Usually, that deletes the row. Call it in the order of the
-- batch ids.
--
-- Only with the event `ended_again`, the row stays, because a retry can make the batch end once more. p_ends, the
-- number of earlier ends, and p_version are as fn.take_batch_ends returned them. If `ends` has changed since, another
-- worker was first. If `version` has, jobs were retried, and the batch is still watched. The text p_end identifies this
-- end, so that it counts once.
create function fn.note_batch_end(p_batch uuid, p_ends int, p_version int, p_end text) returns void language plpgsql
set sluice.plan = 'indexes' as $$
declare
  v_state text;
begin
  perform fn.share_end_checks();
  delete from sluice.batch_ends e where e.batch_id = p_batch and 'ended_again' <> all (e.events);
  if found then
    delete from sluice.action_callbacks c where c.batch_id = p_batch;
    return;
  end if;
  update sluice.batch_ends e
     set ends = e.ends + (e.last_end is distinct from p_end)::int, last_end = p_end,
         state = case when e.version = p_version then 'reported' else e.state end
   where e.batch_id = p_batch and e.ends = p_ends returning e.state into v_state;
  update sluice.action_callbacks c set check_at = 'infinity' where c.batch_id = p_batch and v_state = 'reported';
end $$;
