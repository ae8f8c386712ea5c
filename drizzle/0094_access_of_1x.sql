-- Writes the old defaults of `tenants`, `accounts` and `account_secrets` into the stored upstreams, as far as they are in use.
-- `updated_at` stays, because the calls go on as before.

-- Without `tenants`, every tenant could call an upstream. It now admits those that have used it, and `default`.
-- Live calls have the tenant `acme/live`, or `acme/github/live` if a route of `github` has led them to another upstream.
DO $$
DECLARE
  most constant int := 1000;
  listed record;
BEGIN
  FOR listed IN
    WITH callers (upstream, tenant) AS (
      SELECT g.upstream, l.tenant FROM sluice.lanes l JOIN sluice.lane_groups g ON g.id = l.group_id
      -- An idle lane is deleted after a minute.
      UNION (SELECT DISTINCT j.upstream, j.tenant FROM sluice.jobs j)
    ), uses (upstream, tenant) AS (
      SELECT CASE WHEN c.tenant LIKE '%/%/live' THEN split_part(c.tenant, '/', 2) ELSE c.upstream END, split_part(c.tenant, '/', 1)
        FROM callers c
      UNION SELECT a.upstream, a.tenant FROM sluice.accounts a WHERE a.partition_key <> ''
      UNION SELECT e.upstream, b.tenant FROM sluice.batch_ends e JOIN sluice.batches b ON b.id = e.batch_id
      UNION SELECT c.upstream, b.tenant FROM sluice.action_callbacks c JOIN sluice.batches b ON b.id = c.batch_id
      UNION SELECT u.name, 'default' FROM sluice.upstreams u
    ), lists AS (
      SELECT upstream,
             CASE WHEN count(*) > most THEN '["*"]' ELSE jsonb_agg(tenant ORDER BY tenant <> 'default', tenant) END AS tenants
        FROM uses GROUP BY upstream
    )
    UPDATE sluice.upstreams u SET definition = u.definition || jsonb_build_object('tenants', lists.tenants)
      FROM lists
     WHERE lists.upstream = u.name AND coalesce(u.definition -> 'tenants', 'null') = 'null'
    RETURNING u.name, lists.tenants
  LOOP
    IF listed.tenants <> '["default"]' THEN
      RAISE WARNING 'the upstream % now has "tenants": %, which are default and the tenants that have used it. Remove each one that may not call it',
        listed.name, listed.tenants;
    END IF;
  END LOOP;
END $$;--> statement-breakpoint

-- Only an upstream with accounts needs the old defaults. The row with the empty key has the upstream's own credentials.
UPDATE sluice.upstreams u
   SET definition = u.definition || jsonb_build_object(
     'accounts',
     CASE WHEN u.definition ->> 'accounts' = 'required' THEN 'required' WHEN x.has_accounts THEN 'optional' END,
     'account_secrets',
     coalesce(nullif(u.definition -> 'account_secrets', 'null'), CASE WHEN x.has_accounts THEN '["*"]' ELSE '[]' END::jsonb))
  FROM (SELECT n.name, EXISTS (SELECT FROM sluice.accounts a WHERE a.upstream = n.name AND a.partition_key <> '') AS has_accounts
          FROM sluice.upstreams n) x
 WHERE x.name = u.name;
