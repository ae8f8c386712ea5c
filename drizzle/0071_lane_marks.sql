ALTER TABLE "sluice"."lanes" ADD COLUMN "mark" jsonb;--> statement-breakpoint
ALTER TABLE "sluice"."ready_jobs" ADD COLUMN "written_by" "xid8" DEFAULT pg_current_xact_id();--> statement-breakpoint
CREATE INDEX "ready_jobs_written" ON "sluice"."ready_jobs" USING btree ("lane_id","written_by") WHERE "sluice"."ready_jobs"."written_by" is not null;--> statement-breakpoint
CREATE INDEX "running_jobs_failing" ON "sluice"."running_jobs" USING btree ("failing_since") WHERE "sluice"."running_jobs"."failing_since" is not null or "sluice"."running_jobs"."attempts_used" >= 10;