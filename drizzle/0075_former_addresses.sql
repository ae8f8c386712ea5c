ALTER TABLE "sluice"."accounts" ADD COLUMN "former_addresses" jsonb;--> statement-breakpoint
ALTER TABLE "sluice"."upstreams" ADD COLUMN "former_addresses" jsonb;