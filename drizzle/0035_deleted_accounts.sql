CREATE TABLE "sluice"."deleted_accounts" (
	"upstream" text COLLATE "C" NOT NULL,
	"partition_key" text COLLATE "C" NOT NULL,
	"deleted_at" timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
	CONSTRAINT "deleted_accounts_pkey" PRIMARY KEY("upstream","partition_key")
);
--> statement-breakpoint
CREATE INDEX "deleted_accounts_oldest" ON "sluice"."deleted_accounts" USING btree ("deleted_at");