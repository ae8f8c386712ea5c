ALTER TABLE "sluice"."attempts" ADD COLUMN "booked_for" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."rate_windows" ADD COLUMN "booked_until" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."running_jobs" ADD COLUMN "booked_for" timestamp with time zone;