ALTER TABLE "sluice"."tokens" ADD COLUMN "host" text DEFAULT '' NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."tokens" ADD COLUMN "host_until" timestamp with time zone;