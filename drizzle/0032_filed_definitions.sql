CREATE TABLE "sluice"."filed_definitions" (
	"kind" text NOT NULL,
	"name" text COLLATE "C" NOT NULL,
	"agreed" jsonb,
	"wanted" jsonb,
	"revision" integer NOT NULL,
	"difference" jsonb,
	CONSTRAINT "filed_definitions_pkey" PRIMARY KEY("kind","name")
);
--> statement-breakpoint
CREATE INDEX "filed_definitions_differing" ON "sluice"."filed_definitions" USING btree ("kind","name") WHERE "sluice"."filed_definitions"."difference" is not null;