CREATE TABLE "sluice"."reserved_upstreams" (
	"upstream" text COLLATE "C" PRIMARY KEY NOT NULL,
	"worker_id" uuid NOT NULL,
	"until" timestamp with time zone NOT NULL
);
