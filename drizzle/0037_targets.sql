CREATE TABLE "sluice"."targets" (
	"kind" text NOT NULL,
	"name" text COLLATE "C" NOT NULL,
	"partition_key" text COLLATE "C" DEFAULT '' NOT NULL,
	"version" bigint DEFAULT 0 NOT NULL,
	"changed_at" timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
	"until" timestamp with time zone DEFAULT 'epoch' NOT NULL,
	"ramp" integer,
	"in_row" integer DEFAULT 0 NOT NULL,
	"reason" text DEFAULT '' NOT NULL,
	"status" integer,
	"header" text,
	"job_id" uuid,
	"at" timestamp with time zone DEFAULT 'epoch' NOT NULL,
	"outage_since" timestamp with time zone,
	"failed_job" uuid,
	"quota_left" integer,
	"quota_size" integer,
	"quota_until" timestamp with time zone,
	"quota_at" timestamp with time zone,
	"quota_from" timestamp with time zone,
	"per_second" double precision,
	"pace_since" timestamp with time zone,
	"pace_status" integer,
	"pace_until" timestamp with time zone,
	"last_start_at" timestamp with time zone,
	"memory" jsonb DEFAULT '{}'::jsonb NOT NULL,
	CONSTRAINT "targets_pkey" PRIMARY KEY("name","partition_key","kind")
);
--> statement-breakpoint
ALTER TABLE "sluice"."workers" DROP CONSTRAINT "workers_version";--> statement-breakpoint
DELETE FROM "sluice"."workers";--> statement-breakpoint
ALTER TABLE "sluice"."stops" ADD COLUMN "refused" uuid[] DEFAULT '{}' NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."stops" ADD COLUMN "suspects" uuid[] DEFAULT '{}' NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."stops" ADD COLUMN "tries" integer DEFAULT 0 NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."tokens" ADD COLUMN "quiet_until" timestamp with time zone;--> statement-breakpoint
CREATE INDEX "targets_paced" ON "sluice"."targets" USING btree ("name") WHERE "sluice"."targets"."pace_since" is not null;--> statement-breakpoint
CREATE INDEX "accounts_with_hosts" ON "sluice"."accounts" USING btree ("upstream") WHERE "sluice"."accounts"."base_url" is not null;--> statement-breakpoint
ALTER TABLE "sluice"."workers" ADD CONSTRAINT "workers_version" CHECK ("sluice"."workers"."version" >= 38);--> statement-breakpoint
UPDATE "sluice"."stops" SET "refused" = ARRAY["job_id"];--> statement-breakpoint
-- A cooldown of the whole upstream also becomes one of the account that caused it, which may now be a target of its own, and an
-- outage also becomes one of the host.
INSERT INTO "sluice"."targets" (kind, name, partition_key, until, ramp, in_row, reason, status, header, job_id, at, outage_since,
                                quota_left, quota_size, quota_until, quota_at, quota_from, memory)
SELECT DISTINCT ON (c.name, k.partition_key, k.kind) k.kind, c.name, k.partition_key, c.until, c.ramp, c.in_row, c.reason, c.status,
       c.header, c.job_id, c.at, c.outage_since, c.quota_left, c.quota_size,
       CASE WHEN k.kind <> 'host' AND c.quota_left IS NOT NULL THEN c.quota_until END, c.quota_at, c.quota_from,
       CASE WHEN c.ramp = 1 AND k.kind = 'upstream'
                          THEN jsonb_build_object('unproven', ARRAY[0, date_part('epoch', c.at) * 1000]) ELSE '{}' END
  FROM "sluice"."cooldowns" c CROSS JOIN LATERAL (
    SELECT c.kind, c.partition_key WHERE NOT (c.kind = 'upstream' AND c.partition_key = '' AND c.reason = 'outage'
      AND EXISTS (SELECT FROM "sluice"."lane_groups" g WHERE g.upstream = c.name AND g.partition_limits <> '{}'))
    UNION ALL
    SELECT 'host', '' WHERE c.kind = 'upstream' AND c.partition_key = '' AND c.reason = 'outage'
      AND EXISTS (SELECT FROM "sluice"."lane_groups" g WHERE g.upstream = c.name AND g.partition_limits <> '{}')
    UNION ALL
    SELECT 'upstream', a.partition_key FROM "sluice"."jobs" j
      JOIN "sluice"."accounts" a ON a.upstream = j.upstream AND a.partition_key = j.partition_key AND a.base_url IS NOT NULL
     WHERE c.kind = 'upstream' AND c.partition_key = '' AND j.id = c.job_id AND c.until > clock_timestamp()) k (kind, partition_key)
 ORDER BY c.name, k.partition_key, k.kind, c.until DESC;--> statement-breakpoint
INSERT INTO "sluice"."targets" AS t (kind, name, partition_key, per_second, pace_since, pace_status, pace_until, last_start_at, memory)
SELECT 'upstream', p.upstream, p.partition_key, p.per_second, p.since, p.status, p.until, p.last_start_at, jsonb_build_object('pace', p.control)
  FROM "sluice"."paces" p
    ON CONFLICT (name, partition_key, kind) DO UPDATE
   SET per_second = excluded.per_second, pace_since = excluded.pace_since, pace_status = excluded.pace_status,
       pace_until = excluded.pace_until, last_start_at = excluded.last_start_at, memory = t.memory || excluded.memory;--> statement-breakpoint
-- The jobs that have failed since the last success are not to blame yet. They count for an outage with their next failure.
INSERT INTO "sluice"."targets" AS t (kind, name, partition_key, failed_job, memory)
SELECT 'upstream', f.upstream, f.partition_key, (array_agg(f.job_id ORDER BY f.at DESC))[1],
       jsonb_build_object('unproven', ARRAY[0, date_part('epoch', max(f.at)) * 1000])
  FROM "sluice"."recent_failures" f GROUP BY f.upstream, f.partition_key
    ON CONFLICT (name, partition_key, kind) DO UPDATE SET failed_job = excluded.failed_job, memory = excluded.memory || t.memory;--> statement-breakpoint
DELETE FROM "sluice"."cooldowns";--> statement-breakpoint
DELETE FROM "sluice"."paces";--> statement-breakpoint
DELETE FROM "sluice"."recent_failures";--> statement-breakpoint
-- The next claims judge these lanes and groups again, by their targets.
UPDATE "sluice"."lanes" SET "opens_at" = 'epoch' WHERE "closed_by" IN ('cooldown', 'pace');--> statement-breakpoint
UPDATE "sluice"."lane_groups" SET "opens_at" = 'epoch' WHERE "closed_by" IN ('cooldown', 'pace', 'rest');
