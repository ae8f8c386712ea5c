DELETE FROM sluice.workers;--> statement-breakpoint
CREATE TABLE "sluice"."new_results" (
	"id" bigint PRIMARY KEY GENERATED ALWAYS AS IDENTITY (sequence name "sluice"."new_results_id_seq" INCREMENT BY 1 MINVALUE 1 MAXVALUE 9223372036854775807 START WITH 1 CACHE 1),
	"at" timestamp with time zone NOT NULL,
	"job_ids" uuid[] NOT NULL
);
--> statement-breakpoint
CREATE TABLE "sluice"."result_feeds" (
	"tenant" text COLLATE "C" PRIMARY KEY NOT NULL,
	"last_position" bigint NOT NULL,
	"deleted_position" bigint DEFAULT 0 NOT NULL,
	"deleted_mark" bigint DEFAULT 0 NOT NULL
);
--> statement-breakpoint
CREATE TABLE "sluice"."results" (
	"position" bigint NOT NULL,
	"mark" bigint NOT NULL,
	"at" timestamp with time zone NOT NULL,
	"job_id" uuid NOT NULL,
	"tenant" text COLLATE "C" NOT NULL,
	"upstream" text COLLATE "C" NOT NULL,
	"queue" text COLLATE "C" NOT NULL,
	CONSTRAINT "results_pkey" PRIMARY KEY("tenant","position")
);
--> statement-breakpoint
ALTER TABLE "sluice"."workers" DROP CONSTRAINT "workers_version";--> statement-breakpoint
ALTER TABLE "sluice"."done_jobs" ADD COLUMN "ended_again_at" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."jobs" ADD COLUMN "metadata" text;--> statement-breakpoint
CREATE INDEX "results_upstream" ON "sluice"."results" USING btree ((tenant || '/' || upstream),"position");--> statement-breakpoint
CREATE INDEX "results_queue" ON "sluice"."results" USING btree ((tenant || '/' || queue),"position");--> statement-breakpoint
ALTER TABLE "sluice"."workers" ADD CONSTRAINT "workers_version" CHECK ("sluice"."workers"."version" >= 48);--> statement-breakpoint
ALTER TABLE "sluice"."new_results" SET (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_limit = 2000, vacuum_truncate = false);
