CREATE TABLE "sluice"."bulk_retries" (
	"id" uuid PRIMARY KEY NOT NULL,
	"tenant" text COLLATE "C" NOT NULL,
	"began_at" timestamp with time zone NOT NULL,
	"until" timestamp with time zone NOT NULL
);
--> statement-breakpoint
ALTER TABLE "sluice"."order_checks" ADD COLUMN "deleted_position" bigint;--> statement-breakpoint
ALTER TABLE "sluice"."order_checks" ADD COLUMN "due_at" timestamp with time zone DEFAULT now() NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."ordered_jobs" ADD COLUMN "called_by" uuid;--> statement-breakpoint
ALTER TABLE "sluice"."ordered_jobs" ADD COLUMN "call_ends_by" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."ordering_keys" ADD COLUMN "deleted_position" bigint DEFAULT 0 NOT NULL;--> statement-breakpoint
CREATE INDEX "order_checks_due" ON "sluice"."order_checks" USING btree ("due_at");