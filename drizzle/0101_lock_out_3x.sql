DELETE FROM sluice.workers;--> statement-breakpoint
ALTER TABLE "sluice"."workers" DROP CONSTRAINT "workers_version";--> statement-breakpoint
ALTER TABLE "sluice"."workers" ADD CONSTRAINT "workers_version" CHECK ("sluice"."workers"."version" >= 102);--> statement-breakpoint
COMMENT ON CONSTRAINT workers_version ON sluice.workers IS '4.0.0';
