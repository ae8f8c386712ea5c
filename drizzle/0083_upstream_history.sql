-- The default comes second, so that existing upstreams do not count as created now.
ALTER TABLE "sluice"."upstreams" ADD COLUMN "created_at" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."upstreams" ALTER COLUMN "created_at" SET DEFAULT clock_timestamp();--> statement-breakpoint
ALTER TABLE "sluice"."upstreams" ADD COLUMN "lookups_changed_at" timestamp with time zone;
