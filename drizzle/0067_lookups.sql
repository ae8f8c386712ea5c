ALTER TABLE "sluice"."jobs" ADD COLUMN "asks_first" boolean DEFAULT false NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."reconciliations" ADD COLUMN "cost" integer;--> statement-breakpoint
ALTER TABLE "sluice"."reconciliations" ADD COLUMN "excerpt" text;--> statement-breakpoint
ALTER TABLE "sluice"."reconciliations" ADD COLUMN "truncated" boolean;--> statement-breakpoint
ALTER TABLE "sluice"."reconciliations" ADD COLUMN "sha256" "bytea";--> statement-breakpoint
ALTER TABLE "sluice"."reconciliations" ADD COLUMN "headers" text;