CREATE TABLE "sluice"."order_checks" (
	"order_id" uuid NOT NULL,
	"id" uuid DEFAULT gen_random_uuid() NOT NULL,
	"effect_position" bigint,
	CONSTRAINT "order_checks_pkey" PRIMARY KEY("order_id","id")
);
--> statement-breakpoint
CREATE TABLE "sluice"."ordered_jobs" (
	"job_id" uuid PRIMARY KEY NOT NULL,
	"order_id" uuid NOT NULL,
	"position" bigint NOT NULL,
	"is_open" boolean NOT NULL,
	"not_before" timestamp with time zone
);
--> statement-breakpoint
CREATE TABLE "sluice"."ordering_keys" (
	"id" uuid PRIMARY KEY NOT NULL,
	"head" uuid,
	"effect_position" bigint DEFAULT 0 NOT NULL
);
--> statement-breakpoint
ALTER TABLE "sluice"."jobs" ADD COLUMN "ordering_key" text COLLATE "C";--> statement-breakpoint
ALTER TABLE "sluice"."jobs" ADD COLUMN "supersede" boolean DEFAULT false NOT NULL;--> statement-breakpoint
CREATE INDEX "ordered_jobs_position" ON "sluice"."ordered_jobs" USING btree ("order_id","position","is_open");--> statement-breakpoint
CREATE INDEX "ordered_jobs_open" ON "sluice"."ordered_jobs" USING btree ("order_id","position") WHERE "sluice"."ordered_jobs"."is_open";--> statement-breakpoint
-- Each job that ends leaves dead entries where the next claim searches, so vacuum starts as early as for ready_jobs.
ALTER TABLE "sluice"."order_checks" SET (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_limit = 2000, vacuum_truncate = false);--> statement-breakpoint
ALTER TABLE "sluice"."ordered_jobs" SET (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_limit = 2000, vacuum_truncate = false);
