-- Prepares the record of the config file for edits that apply field by field.
-- 1.x has not noted which fields an entry states. So all count as stated, and no start takes an old line for a new one.
-- `applied` becomes the entry that 1.x has last seen, and `agreed` stays the one that it has last applied. An edit that lies
-- between them therefore changes only a field that the API has left alone.
ALTER TABLE "sluice"."filed_definitions" ADD COLUMN "applied" jsonb;--> statement-breakpoint
-- A list that is null stood for a missing line. A `for_s` of 0 was left out.
CREATE FUNCTION sluice.recorded_upstream(d jsonb) RETURNS jsonb LANGUAGE sql IMMUTABLE STRICT AS $$
  SELECT (d - ARRAY(SELECT list FROM unnest('{tenants,account_secrets}'::text[]) list WHERE d -> list = 'null'))
         || jsonb_build_object('retry', '{"for_s": 0}' || coalesce(d -> 'retry', '{}'))
$$;--> statement-breakpoint
UPDATE sluice.filed_definitions
   SET agreed = sluice.recorded_upstream(agreed), wanted = sluice.recorded_upstream(wanted)
 WHERE kind = 'upstreams';--> statement-breakpoint
DROP FUNCTION sluice.recorded_upstream;--> statement-breakpoint
-- The first object has the values that 1.x has not recorded, although a file could state them.
UPDATE sluice.filed_definitions
   SET agreed = coalesce(agreed, wanted),
       applied = CASE kind WHEN 'upstreams' THEN '{"key_format": null, "packs": [], "lookups": []}'
                           WHEN 'rate_limits' THEN '{"per_item": false, "counts_throttles": true}'
                           ELSE '{}' END::jsonb
                 || (coalesce(wanted, agreed) - 'credentials');--> statement-breakpoint
UPDATE sluice.filed_definitions SET applied = jsonb_set(applied, '{outage}', '{"probe_path": null}' || (applied -> 'outage'))
 WHERE jsonb_typeof(applied -> 'outage') = 'object';--> statement-breakpoint
-- A pause of the file still has to end, if 1.x has not applied the loss of its line.
UPDATE sluice.filed_definitions SET applied = applied || '{"paused": true}' WHERE agreed -> 'paused' = 'true';--> statement-breakpoint
-- Where 0094 has replaced the old default of `accounts`, a file that states this field sets it again.
UPDATE sluice.filed_definitions f SET applied = f.applied - 'accounts', agreed = f.agreed - 'accounts'
  FROM sluice.upstreams u
 WHERE f.kind = 'upstreams' AND f.name = u.name AND f.agreed ->> 'accounts' = 'optional' AND u.definition ->> 'accounts' IS NULL;
