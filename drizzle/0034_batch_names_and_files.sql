CREATE TABLE "sluice"."batch_files" (
	"batch_id" uuid NOT NULL,
	"part" integer NOT NULL,
	"bytes" "bytea" NOT NULL,
	"settings" jsonb,
	CONSTRAINT "batch_files_pkey" PRIMARY KEY("batch_id","part")
);
--> statement-breakpoint
ALTER TABLE "sluice"."batches" ADD COLUMN "name" text;--> statement-breakpoint
ALTER TABLE "sluice"."batches" ADD COLUMN "upstreams" text[];--> statement-breakpoint
ALTER TABLE "sluice"."batch_files" ADD CONSTRAINT "batch_files_batch_id_batches_id_fk" FOREIGN KEY ("batch_id") REFERENCES "sluice"."batches"("id") ON DELETE cascade ON UPDATE no action;