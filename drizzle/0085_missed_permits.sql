CREATE TABLE "sluice"."missed_permits" (
	"lane_id" bigint PRIMARY KEY NOT NULL,
	"group_id" integer NOT NULL,
	"misses" bigint NOT NULL,
	"first_at" timestamp with time zone NOT NULL,
	"last_at" timestamp with time zone NOT NULL,
	"try_s" double precision NOT NULL,
	"next_jobs" uuid[] NOT NULL
);
--> statement-breakpoint
CREATE INDEX "missed_permits_group" ON "sluice"."missed_permits" USING btree ("group_id","last_at");