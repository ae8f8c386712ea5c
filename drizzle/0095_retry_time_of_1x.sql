-- Writes the old default of `retry.for_s` into the stored upstreams, so that their jobs end when they did.
-- 1.x has left out a `for_s` of 0. It has always stored `reconcile.absent_when`, so that old default needs no statement.
ALTER TABLE "sluice"."upstreams" ADD COLUMN "retry_for_s" integer DEFAULT 0 NOT NULL;--> statement-breakpoint
-- `updated_at` stays, because the definition means the same.
UPDATE sluice.upstreams
   SET definition = jsonb_set(definition, '{retry}', '{"for_s": 0}' || coalesce(definition -> 'retry', '{}')),
       retry_for_s = coalesce((definition #>> '{retry,for_s}')::int, 0);
