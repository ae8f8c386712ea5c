CREATE TABLE "sluice"."batch_cancels" (
	"batch_id" uuid PRIMARY KEY NOT NULL,
	"tenant" text COLLATE "C" NOT NULL,
	"until" timestamp with time zone NOT NULL
);
