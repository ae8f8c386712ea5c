ALTER TABLE "sluice"."jobs" ADD COLUMN "erased_at" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."running_jobs" ADD COLUMN "is_cancelled" boolean;