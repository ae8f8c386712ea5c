ALTER TABLE "sluice"."stops" ADD COLUMN "probe_at" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."stops" ADD COLUMN "probe_s" integer;--> statement-breakpoint
ALTER TABLE "sluice"."tokens" ADD COLUMN "replaces_unproven" boolean DEFAULT false NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."tokens" ADD COLUMN "error_code" text;