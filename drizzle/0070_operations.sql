ALTER TABLE "sluice"."attempts" ADD COLUMN "accepted_status" smallint;--> statement-breakpoint
ALTER TABLE "sluice"."jobs" ADD COLUMN "operation" jsonb;