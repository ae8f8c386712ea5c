ALTER TABLE "sluice"."jobs" ADD COLUMN "call_asked_at" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."jobs" ADD COLUMN "last_lookup_since" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."jobs" ADD COLUMN "inherited_doubt_at" timestamp with time zone;