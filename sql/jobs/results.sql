-- The feed from which clients read which jobs have ended or are held (src/features/results). A cursor is an entry's
-- position and its random *tag* (the column `mark`), so a cursor from before a restore fits no newer entry.
--
-- Transactions commit in any order, so a reader of a plain sequence could pass a number that is not committed yet.
-- Therefore a transaction that ends jobs only notes them in `new_results`. Readers and retention then call
-- fn.number_results, which gives positions to the committed notes under one lock, and waits for no such transaction.

-- Notes these jobs, and returns the id of the first note. states.sql stores that id with the jobs. A job can end again
-- after a retry, and its entries from earlier notes are then recognised as outdated.
create function fn.note_results(p_jobs uuid[], p_at timestamptz) returns bigint language plpgsql strict as $$
declare
  -- PostgreSQL would try to compress a longer row.
  k_per_note constant int := 100;
  v_first bigint;
begin
  perform fn.mend_sequences();
  for i in 1 .. cardinality(p_jobs) by k_per_note loop
    insert into sluice.new_results (at, job_ids) values (p_at, p_jobs[i : i + k_per_note - 1])
    returning coalesce(v_first, id) into v_first;
  end loop;
  return v_first;
end $$;

-- Moves the oldest notes, with about p_max jobs, to the feeds of their tenants. Returns whether more may be left.
-- The commit must be synchronous, because readers keep these positions.
create function fn.number_results(p_max int) returns boolean language plpgsql
set sluice.plan = 'lookups no_bitmaps' as $$
declare
  v_notes bigint[];
  v_jobs int;
begin
  perform from sluice.new_results n order by n.id limit 1;
  if not found then return false; end if;
  perform fn.lock_results();
  select array_agg(x.id), coalesce(sum(x.jobs), 0) into v_notes, v_jobs
    from (select n.id, cardinality(n.job_ids) as jobs, sum(cardinality(n.job_ids)) over (order by n.id) as total
            from sluice.new_results n order by n.id limit p_max) x
   where x.total - x.jobs < p_max;  -- the notes before this one have fewer than p_max jobs
  with note as (
    delete from sluice.new_results n where n.id = any (v_notes) returning n.*),
  entry as materialized (
    select j.tenant, j.id, j.upstream, j.queue, n.at, n.id as note_id,
           row_number() over (partition by j.tenant order by n.id, j.seq) as nth
      from note n cross join unnest(n.job_ids) u (id)
     cross join lateral (select * from sluice.jobs x where x.id = u.id offset 0) j
     where not fn.is_callback(j.key_source, j.idempotency_key)),
  feed as (
    insert into sluice.result_feeds as f (tenant, last_position) select e.tenant, count(*) from entry e group by e.tenant
        on conflict (tenant) do update set last_position = f.last_position + excluded.last_position)
  -- This statement still sees the old `last_position`.
  insert into sluice.results (tenant, position, mark, job_id, at, upstream, queue, note_id)
  select e.tenant, e.nth + coalesce((select f.last_position from sluice.result_feeds f where f.tenant = e.tenant), 0),
         floor(random() * 1e15) as tag, e.id, e.at, e.upstream, e.queue, e.note_id
    from entry e;
  return v_jobs >= p_max;
end $$;

-- Reads up to p_max entries after the position p_after (null: from the oldest), in one snapshot, as a `FeedPiece`
-- (src/features/results/queries.ts). Each filter has its own index, on the names joined by '/', so that no more than
-- p_max rows are read.
create function fn.read_results(p_tenant text, p_after bigint, p_upstream text, p_queue text, p_max int) returns json
language plpgsql stable set sluice.plan = 'indexes no_bitmaps no_sorts' as $$
declare
  feed sluice.result_feeds := coalesce((select f from sluice.result_feeds f where f.tenant = p_tenant), fn.empty_feed(p_tenant));
  v_after bigint := coalesce(p_after, feed.deleted_position);
  entries sluice.results[];
begin
  if p_upstream is not null and p_queue is not null then
    entries := array(select r from sluice.results r
                      where r.tenant || '/' || r.upstream || '/' || r.queue = p_tenant || '/' || p_upstream || '/' || p_queue
                        and r.position > v_after order by r.position limit p_max);
  elsif p_upstream is not null then
    entries := array(select r from sluice.results r where r.tenant || '/' || r.upstream = p_tenant || '/' || p_upstream
                        and r.position > v_after order by r.position limit p_max);
  elsif p_queue is not null then
    entries := array(select r from sluice.results r where r.tenant || '/' || r.queue = p_tenant || '/' || p_queue
                        and r.position > v_after order by r.position limit p_max);
  else
    entries := array(select r from sluice.results r where r.tenant = p_tenant and r.position > v_after order by r.position limit p_max);
  end if;
  return json_build_object('entries', entries, 'deletedPosition', feed.deleted_position, 'startMark', fn.tag_at(feed, v_after),
                           'end', json_build_object('position', feed.last_position, 'mark', fn.tag_at(feed, feed.last_position)));
end $$;

-- For clients that wait at these positions: the newest position of each upstream and queue with later entries, in one
-- snapshot, as `FeedNews` (src/features/results/queries.ts). The positions are near the end, so few entries are read.
create function fn.read_result_news(p_tenant text, p_positions bigint[]) returns json
language plpgsql stable set sluice.plan = 'indexes no_bitmaps' as $$
declare
  feed sluice.result_feeds := coalesce((select f from sluice.result_feeds f where f.tenant = p_tenant), fn.empty_feed(p_tenant));
  v_after bigint := (select min(p) from unnest(p_positions) p);
begin
  return json_build_object(
    'marks', (select json_object_agg(p, fn.tag_at(feed, p)) from unnest(p_positions) p),
    'groups', array(select json_build_object('upstream', r.upstream, 'queue', r.queue, 'position', max(r.position))
                      from sluice.results r where r.tenant = p_tenant and r.position > v_after group by r.upstream, r.queue),
    'end', json_build_object('position', feed.last_position, 'mark', fn.tag_at(feed, feed.last_position)));
end $$;

-- Numbers about p_max results, and then reads each feed that has changed after one of these cursors. Returns `News`
-- (src/features/results/queries.ts), or null if no result waited for its position and no such feed has changed.
create function fn.gather_result_news(p_max int, p_tenants text[], p_positions bigint[], p_tags bigint[]) returns json
language plpgsql set sluice.plan = 'lookups generic no_bitmaps' as $$
declare
  has_notes boolean := (select n.id from sluice.new_results n order by n.id limit 1) is not null;
  has_more boolean := false;
  changed text[];
begin
  if has_notes then has_more := fn.number_results(p_max); end if;
  changed := fn.changed_feeds(p_tenants, p_positions, p_tags);
  if not has_notes and changed = '{}' then return null; end if;
  return json_build_object('hasMore', has_more, 'feeds', array(
    select json_build_array(p.tenant, fn.read_result_news(p.tenant, array_agg(distinct p.position)))
      from unnest(p_tenants, p_positions) p (tenant, position) where p.tenant = any (changed) group by p.tenant));
end $$;

-- The tenants for which one of these cursors is not the end of the feed.
create function fn.changed_feeds(p_tenants text[], p_positions bigint[], p_tags bigint[]) returns text[]
language plpgsql stable set sluice.plan = 'lookups generic no_bitmaps' as $$
begin
  return array(
    select distinct p.tenant from unnest(p_tenants, p_positions, p_tags) p (tenant, position, tag)
     cross join lateral (select coalesce((select f from sluice.result_feeds f where f.tenant = p.tenant collate "C"),
                                         fn.empty_feed(p.tenant)) as feed offset 0) x
     where (x.feed).last_position <> p.position or fn.tag_at(x.feed, p.position) is distinct from p.tag);
end $$;

create function fn.empty_feed(p_tenant text) returns sluice.result_feeds language sql immutable as $$
  select row(p_tenant, 0, 0, 0)::sluice.result_feeds  -- last_position, deleted_position, deleted_mark
$$;

-- null: the feed has no such position.
create function fn.tag_at(p_feed sluice.result_feeds, p_position bigint) returns bigint language plpgsql stable as $$
begin
  if p_position = p_feed.deleted_position then return p_feed.deleted_mark; end if;
  return (select r.mark from sluice.results r where r.tenant = p_feed.tenant and r.position = p_position);
end $$;

-- Deletes up to p_max entries from the old ends of the feeds, and returns how many. Times ascend only roughly, and retention is
-- about to delete the jobs from before p_before. So a feed is cut after the last such entry.
create function fn.delete_results(p_before timestamptz, p_max int) returns int language plpgsql
set sluice.plan = 'lookups' as $$
declare
  -- If this many entries at the old end are young, the feed is left alone.
  k_checked constant int := 100;
  v_gone int := 0;
  feed sluice.result_feeds;
  cut sluice.results;
begin
  perform set_config('synchronous_commit', 'off', true);
  for feed in
    select * from sluice.result_feeds f
     where (select true from sluice.results r where r.tenant = f.tenant and r.at < p_before
               and r.position between f.deleted_position + 1 and f.deleted_position + k_checked limit 1)
  loop
    perform fn.lock_results();
    select * into cut from sluice.results r
     where r.tenant = feed.tenant and r.at < p_before
       and r.position between feed.deleted_position + 1 and feed.deleted_position + p_max - v_gone
     order by r.position desc limit 1;
    continue when not found;  -- as when another replica has just cut the feed
    delete from sluice.results r where r.tenant = feed.tenant and r.position between feed.deleted_position + 1 and cut.position;
    update sluice.result_feeds f set deleted_position = cut.position, deleted_mark = cut.mark where f.tenant = feed.tenant;
    v_gone := v_gone + cut.position - feed.deleted_position;
    exit when v_gone >= p_max;
  end loop;
  return v_gone;
end $$;
