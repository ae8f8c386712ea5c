DELETE FROM sluice.workers;--> statement-breakpoint
ALTER TABLE "sluice"."workers" DROP CONSTRAINT "workers_version";--> statement-breakpoint
ALTER TABLE "sluice"."workers" ADD CONSTRAINT "workers_version" CHECK ("sluice"."workers"."version" >= 92);--> statement-breakpoint
COMMENT ON CONSTRAINT workers_version ON sluice.workers IS '2.0.0';
