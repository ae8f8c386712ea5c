CREATE TABLE "sluice"."repeat_budgets" (
	"id" bigint PRIMARY KEY NOT NULL,
	"full_at" timestamp with time zone NOT NULL
);
--> statement-breakpoint
ALTER TABLE "sluice"."parked_jobs" ADD COLUMN "budget_id" bigint;--> statement-breakpoint
CREATE INDEX "parked_jobs_turns" ON "sluice"."parked_jobs" USING btree ("budget_id","due_at") WHERE "sluice"."parked_jobs"."budget_id" is not null;--> statement-breakpoint
CREATE INDEX "parked_jobs_lane_turns" ON "sluice"."parked_jobs" USING btree ("lane_id","due_at") WHERE "sluice"."parked_jobs"."budget_id" is not null;