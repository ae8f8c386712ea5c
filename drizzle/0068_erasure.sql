CREATE TABLE "sluice"."erasure_checks" (
	"job_id" uuid PRIMARY KEY NOT NULL,
	"since" timestamp with time zone NOT NULL
);
--> statement-breakpoint
CREATE TABLE "sluice"."erasure_walk" (
	"only_row" boolean PRIMARY KEY DEFAULT true NOT NULL,
	"last_job" uuid NOT NULL
);
--> statement-breakpoint
ALTER TABLE "sluice"."attempts" ADD COLUMN "is_erased" boolean;--> statement-breakpoint
ALTER TABLE "sluice"."jobs" ADD COLUMN "erased_at" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."receipts" ADD COLUMN "erased_at" timestamp with time zone;--> statement-breakpoint
ALTER TABLE "sluice"."running_jobs" ADD COLUMN "is_cancelled" boolean;--> statement-breakpoint
CREATE INDEX "erasure_checks_oldest" ON "sluice"."erasure_checks" USING btree ("since");--> statement-breakpoint
CREATE INDEX "receipts_erasable" ON "sluice"."receipts" USING btree ("ended_at") WHERE "sluice"."receipts"."erased_at" is null;--> statement-breakpoint
CREATE INDEX "batch_items_erasable" ON "sluice"."stored_items" USING btree ("job_id") WHERE "sluice"."stored_items"."verdict" = 'conflict' or "sluice"."stored_items"."verdict" = 'accepted' and "sluice"."stored_items"."label" is not null;