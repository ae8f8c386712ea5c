-- Without a default, the column changes no stored row.
ALTER TABLE "sluice"."batches" ADD COLUMN "api_key_id" text;
