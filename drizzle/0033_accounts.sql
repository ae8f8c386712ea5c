CREATE TABLE "sluice"."accounts" (
	"upstream" text COLLATE "C" NOT NULL,
	"partition_key" text COLLATE "C" NOT NULL,
	"tenant" text COLLATE "C" DEFAULT 'default' NOT NULL,
	"base_url" text,
	"headers" jsonb,
	"limits" jsonb,
	"credentials_type" text,
	"credentials" "bytea",
	"credentials_version" integer DEFAULT 0 NOT NULL,
	"revision" integer DEFAULT 0 NOT NULL,
	"target_changed_at" timestamp with time zone,
	"updated_at" timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
	CONSTRAINT "accounts_pkey" PRIMARY KEY("upstream","partition_key")
);
--> statement-breakpoint
CREATE TABLE "sluice"."tokens" (
	"upstream" text COLLATE "C" NOT NULL,
	"partition_key" text COLLATE "C" NOT NULL,
	"credentials_version" integer NOT NULL,
	"version" integer DEFAULT 0 NOT NULL,
	"access_token" "bytea",
	"refresh_token" "bytea",
	"rotations" integer DEFAULT 0 NOT NULL,
	"fetched_at" timestamp with time zone,
	"refresh_at" timestamp with time zone,
	"usable_until" timestamp with time zone,
	"fetch_at" timestamp with time zone,
	"lease_until" timestamp with time zone,
	"lease_id" uuid,
	"retry_at" timestamp with time zone,
	"trial_until" timestamp with time zone,
	"status" smallint,
	"failures" integer DEFAULT 0 NOT NULL,
	"error" text,
	"refused_at" timestamp with time zone,
	CONSTRAINT "tokens_pkey" PRIMARY KEY("upstream","partition_key")
);
--> statement-breakpoint
ALTER TABLE "sluice"."accounts" ADD CONSTRAINT "accounts_upstream_upstreams_name_fk" FOREIGN KEY ("upstream") REFERENCES "sluice"."upstreams"("name") ON DELETE cascade ON UPDATE no action;--> statement-breakpoint
ALTER TABLE "sluice"."tokens" ADD CONSTRAINT "tokens_account" FOREIGN KEY ("upstream","partition_key") REFERENCES "sluice"."accounts"("upstream","partition_key") ON DELETE cascade ON UPDATE no action;--> statement-breakpoint
CREATE INDEX "accounts_with_limits" ON "sluice"."accounts" USING btree ("partition_key") WHERE "sluice"."accounts"."limits" is not null;--> statement-breakpoint
CREATE INDEX "tokens_wanted" ON "sluice"."tokens" USING btree ("upstream","fetch_at") WHERE "sluice"."tokens"."fetch_at" is not null;