-- The SQL functions of an intake (src/features/submit/store). Suppose that a batch has items for the queue `default`
-- and the upstream `shop`. Such a pair has a row in `lane_groups`.
--
-- - fn.find_lane_groups returns what is needed to validate the items, such as the rate limits and whether `shop`
--   requires an account.
-- - fn.make_lane_groups creates the group's row, if this is its first batch.
-- - fn.open_lanes runs after the jobs are inserted, and lets the workers find them.

-- A JSON array with the rules of each pair of queue and upstream (src/engine/io/definitions/lane-groups.ts). With
-- p_locks, no queue or upstream that it finds can be deleted before the transaction ends.
create function fn.find_lane_groups(p_queues text[], p_upstreams text[], p_locks boolean) returns json
language plpgsql as $$
declare
  v_queue jsonb;
  v_upstream jsonb;
  rules json[];
begin
  for i in 1 .. cardinality(p_queues) loop
    if p_locks then
      select (select x.definition from sluice.queues x where x.name = p_queues[i] for key share),
             (select x.definition from sluice.upstreams x where x.name = p_upstreams[i] for key share)
        into v_queue, v_upstream;
    else
      select x.definition into v_queue from sluice.queues x where x.name = p_queues[i];
      select x.definition into v_upstream from sluice.upstreams x where x.name = p_upstreams[i];
    end if;
    rules[i] := fn.lane_group_rules(p_queues[i], p_upstreams[i], v_queue, v_upstream);
  end loop;
  return coalesce(to_json(rules), '[]');
end $$;

-- The last two parameters are the definitions of the queue and the upstream; null: there is none.
create function fn.lane_group_rules(p_queue text, p_upstream text, p_queue_json jsonb, p_upstream_json jsonb)
returns json language plpgsql as $$
declare
  v_group record;
  requires_account boolean := p_upstream_json ->> 'accounts' = 'required' is true;
  counts_routed boolean := false;
  depends_on_accounts boolean;
  v_content_type text;
  v_limits json;
begin
  -- The group may not exist, as for an item with an unknown queue. The accounts are read all the same, because they
  -- also affect the answer to an item whose idempotency key is already stored.
  select x.id, x.process_limits, x.partition_limits, x.shared_limits || x.partition_limits as limits,
         stored.has_accounts, stored.has_fields
    into v_group
    -- The upstream's own credentials have the empty key, so two rows tell both facts.
    from (select count(*) filter (where a.partition_key > '') > 0 as has_accounts,
                 count(*) filter (where a.partition_key = '' and a.credentials_type = 'body') > 0 as has_fields
            from (select y.partition_key, y.credentials_type from sluice.accounts y
                   where y.upstream = p_upstream order by y.partition_key limit 2) a) stored
    left join sluice.lane_groups x on x.queue = p_queue and x.upstream = p_upstream;
  depends_on_accounts := requires_account or (v_group.id is not null and v_group.has_accounts);
  -- A limit by partition also counts the calls that other upstreams route here, and its size can differ by account.
  if v_group.partition_limits <> '{}' then
    counts_routed := fn.route_sources(p_upstream) <> '{}';
    depends_on_accounts := depends_on_accounts or counts_routed
      or (select true from sluice.accounts a where a.limits is not null order by a.partition_key limit 1) is not null;
  end if;
  if p_upstream_json -> 'headers' <> '{}' then
    select h.value into v_content_type from jsonb_each_text(p_upstream_json -> 'headers') h
     where lower(h.key) = 'content-type';
  end if;
  if v_group.limits <> '{}' then
    select json_agg(json_build_object('name', l.name, 'limit', l."limit", 'algorithm', l.algorithm,
                                      'per', l.per_seconds, 'burst', l.burst, 'slack_ms', l.slack_ms,
                                      'cost_from', l.cost_from, 'per_item', l.per_item) order by l.name)
      into v_limits from sluice.rate_limits l where l.name = any (v_group.limits) and not fn.is_job_limit(l.name);
  end if;
  return json_build_object(
    'id', v_group.id, 'queueExists', p_queue_json is not null, 'upstreamExists', p_upstream_json is not null,
    'idempotencyHeader', p_upstream_json ->> 'idempotency_header', 'contentType', v_content_type,
    'fifo', p_queue_json ->> 'ordering' = 'fifo' is true, 'processLimits', coalesce(v_group.process_limits, '{}'),
    'requiresAccount', requires_account, 'isGateway', p_upstream_json ->> 'gateway' = 'true' is true,
    'routes', coalesce(p_upstream_json -> 'routes', '[]'), 'countsRoutedAccounts', counts_routed,
    'dependsOnAccounts', depends_on_accounts, 'limits', coalesce(v_limits, '[]'),
    'hasAccounts', v_group.has_accounts or p_upstream_json ->> 'accounts' is not null,
    'tenants', p_upstream_json -> 'tenants', 'hasBodyCredentials', v_group.has_fields,
    'packs', fn.pack_entries(p_upstream_json, p_queue_json ->> 'ordering' = 'fifo' is true));
end $$;

-- The ones among these request keys that a batch of the tenant has. Index used: batches_request_key.
create function fn.stored_request_keys(p_tenant text, p_keys text[]) returns text[] language plpgsql stable as $$
begin
  if p_keys = '{}' then return p_keys; end if;
  return array(
    select u.key from unnest(p_keys) u (key)
     where exists (select from sluice.batches b where b.tenant = p_tenant and b.request_key = u.key offset 0));
end $$;

-- Creates the missing ones of these groups, if their queue and upstream are defined.
create function fn.make_lane_groups(p_queues text[], p_upstreams text[]) returns void language sql
set sluice.plan = 'lookups generic' as $$
  select fn.require_sequences();
  select fn.share_definitions();
  -- Sorted, to prevent a deadlock between two callers that create the same groups.
  insert into sluice.lane_groups (queue, upstream, fifo, shared_limits, partition_limits, process_limits, counted, closed_by, closed_name, opens_at)
  select k.queue, k.upstream, c.*, case when c.paused_by is null then fn.at_us(fn.clock_us()) else 'infinity' end
    from (select distinct q.name as queue, u.name as upstream from unnest(p_queues, p_upstreams) x (queue, upstream)
            join sluice.queues q on q.name = x.queue join sluice.upstreams u on u.name = x.upstream) k
   cross join lateral fn.coverage_of(k.queue, k.upstream) c
   order by k.queue, k.upstream
      on conflict (queue, upstream) do nothing;
  -- Under `rate_headers`, the first call to a new upstream goes alone, to learn the quota.
  select fn.expect_quota(p_upstreams);
$$;

-- The last step of an intake, for the lanes that have gained jobs.
create function fn.open_lanes(p_lanes bigint[]) returns void language plpgsql strict as $$
begin
  perform fn.wake_lanes(p_lanes);
  -- If the API is paused for an outage, a new job may test it at once. `targets` has the APIs' outages and throttles,
  -- so the call is skipped while that table is empty.
  perform fn.invite_probes(p_lanes) from (select from sluice.targets t order by t.name limit 1) t;
end $$;
