CREATE TABLE "sluice"."batch_changes" (
	"id" bigint PRIMARY KEY GENERATED ALWAYS AS IDENTITY (sequence name "sluice"."batch_changes_id_seq" INCREMENT BY 1 MINVALUE 1 MAXVALUE 9223372036854775807 START WITH 1 CACHE 1),
	"kind" text NOT NULL,
	"ids" uuid[] NOT NULL
);
--> statement-breakpoint
CREATE TABLE "sluice"."batch_ends" (
	"batch_id" uuid PRIMARY KEY NOT NULL,
	"upstream" text COLLATE "C" NOT NULL,
	"path" text NOT NULL,
	"events" text[] NOT NULL,
	"state" text DEFAULT 'due' NOT NULL,
	"waits_for" uuid,
	"below" integer,
	"checked_at" timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
	"version" integer DEFAULT 0 NOT NULL,
	"ends" integer DEFAULT 0 NOT NULL,
	"last_end" text
);
--> statement-breakpoint
ALTER TABLE "sluice"."batch_ends" ADD CONSTRAINT "batch_ends_batch_id_batches_id_fk" FOREIGN KEY ("batch_id") REFERENCES "sluice"."batches"("id") ON DELETE cascade ON UPDATE no action;--> statement-breakpoint
CREATE INDEX "batch_ends_state" ON "sluice"."batch_ends" USING btree ("state","checked_at");--> statement-breakpoint
CREATE INDEX "batch_ends_waits_for" ON "sluice"."batch_ends" USING btree ("waits_for") WHERE "sluice"."batch_ends"."waits_for" is not null;--> statement-breakpoint
CREATE INDEX "action_callbacks_due" ON "sluice"."action_callbacks" USING btree ("check_at");--> statement-breakpoint
-- Rows come and go as fast as jobs end, so these tables are vacuumed like the tables of waiting jobs.
ALTER TABLE "sluice"."batch_changes" SET (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000, vacuum_truncate = false);--> statement-breakpoint
ALTER TABLE "sluice"."batch_ends" SET (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000, vacuum_truncate = false);
