-- Rewrites what earlier releases have stored in a second form, and drops what only their replicas have used.
-- None of them runs any more, because 0091 has raised `workers_version`.

-- Releases up to 1.2.0 have stored no step with a lease. A call that is mistaken for a lookup would leave no attempt.
-- 1.1.0 has left `asks_first` set after a lookup, so that column alone counts only if the upstream has `lookups`.
UPDATE sluice.running_jobs r SET step = coalesce(
  CASE WHEN r.rank = 1000000 THEN 'live'
       WHEN r.probes_path THEN 'probe'
       WHEN r.calls > 0 OR r.first_sent_at IS NOT NULL THEN (
         SELECT CASE WHEN j.operation IS NOT NULL THEN 'poll'
                     WHEN r.pack_id IS NOT NULL THEN NULL
                     WHEN j.asks_first THEN CASE WHEN r.outcome_unknown OR u.definition ? 'lookups' THEN 'lookup' END
                     WHEN r.outcome_unknown AND jsonb_typeof(u.definition -> 'reconcile') = 'object'
                          AND NOT (j.key_source = 'derived' AND j.idempotency_key LIKE 'sluice-callback-%') THEN 'lookup'
                END
           FROM sluice.jobs j LEFT JOIN sluice.upstreams u ON u.name = j.upstream WHERE j.id = r.job_id)
  END,
  CASE WHEN r.pack_id IS NULL THEN 'call' ELSE 'pack' END)
 WHERE r.step IS NULL;--> statement-breakpoint

-- 0.1.0 has kept callbacks in a table of its own.
INSERT INTO sluice.batch_ends (batch_id, upstream, path, events)
SELECT c.batch_id, c.upstream, c.path, '{ended}' FROM sluice.batch_callbacks c JOIN sluice.batches b ON b.id = c.batch_id
    ON CONFLICT (batch_id) DO NOTHING;--> statement-breakpoint

-- Beside a later release, a replica of 0.1.0 has ended jobs without telling their batches and their ordering keys.
-- Such a job counts as one that may have had an effect, so that no earlier job of its key is sent again.
UPDATE sluice.batch_ends SET state = 'due' WHERE state = 'waiting';--> statement-breakpoint
WITH closed AS (
  UPDATE sluice.ordered_jobs o SET is_open = false
   WHERE o.is_open
     AND (EXISTS (SELECT FROM sluice.done_jobs d WHERE d.job_id = o.job_id)
          OR EXISTS (SELECT FROM sluice.parked_jobs p WHERE p.job_id = o.job_id AND p.dismissed_at IS NOT NULL)
          OR NOT EXISTS (SELECT FROM sluice.jobs j WHERE j.id = o.job_id))
  RETURNING o.order_id, o.position)
INSERT INTO sluice.order_checks (order_id, effect_position)
SELECT order_id, max(position) FROM closed GROUP BY order_id;--> statement-breakpoint

-- The failed fetch of a token had only a sentence.
UPDATE sluice.tokens
   SET error_code = CASE WHEN error LIKE 'Sluice will ask again, because %' THEN 'unconfirmed_refusal'
                         WHEN refused_at IS NOT NULL THEN 'refused'
                         ELSE 'delayed' END
 WHERE error IS NOT NULL AND error_code IS NULL;--> statement-breakpoint

-- Nothing clears this member of 0.1.0, so it would keep the row of a healthy target for ever.
UPDATE sluice.targets SET memory = memory - 'isolation' WHERE memory ? 'isolation';--> statement-breakpoint

-- A refused live call no longer stops its lane. The next live call wakes the lane.
DELETE FROM sluice.stops s USING sluice.lanes l WHERE l.id = s.lane_id AND l.tenant LIKE '%/live';--> statement-breakpoint

-- The first release has kept its functions beside the tables. An administrator's own functions there stay.
DO $$
DECLARE
  old regprocedure;
BEGIN
  FOR old IN
    SELECT oid FROM pg_proc
     WHERE pronamespace = 'sluice'::regnamespace AND proname IN (
       'admission_of', 'at_us', 'batch_activity', 'batch_events', 'behind_fuse', 'blow_fuses', 'cancel_jobs',
       'cancel_returned', 'charged_to', 'claim_at_intake', 'claim_jobs', 'clock_us', 'close_group',
       'close_groups_under', 'close_lane', 'count_batch_jobs', 'count_by_look_up', 'count_by_merge', 'each_of',
       'expire_jobs', 'extend_cooldown', 'find_moved', 'find_unfinished', 'free_places', 'full_transaction',
       'give_back_permit', 'hold_behind_fuses', 'in_flight', 'insert_single', 'jobs_left', 'key_age_start',
       'lane_work', 'lock_window', 'open_behind', 'pace_of', 'part_of', 'place_behind_fuse', 'promote_due_jobs',
       'put_receipt', 'ramp_room', 'rate_window_bucket', 'rate_window_carry_over', 'rate_window_charge',
       'rate_window_empty', 'rate_window_opens_us', 'rate_window_permit_ms', 'rate_window_roll', 'rate_window_room',
       'ready_behind', 'resume_from_fuses', 'sample_jobs', 'settle_jobs', 'store_window', 'us_of', 'wait_ms',
       'wake_lanes', 'window_name', 'window_seen', 'window_seen_at')
  LOOP
    EXECUTE format('DROP FUNCTION %s', old);
  END LOOP;
END $$;--> statement-breakpoint
DROP RULE "batch_items_insert" ON "sluice"."batch_items";--> statement-breakpoint
DROP RULE "batch_items_delete" ON "sluice"."batch_items";--> statement-breakpoint

-- Without CASCADE, so that an administrator's view refuses the migration instead of vanishing.
DROP TABLE "sluice"."batch_callbacks";--> statement-breakpoint
DROP TABLE "sluice"."cooldowns";--> statement-breakpoint
DROP TABLE "sluice"."paces";--> statement-breakpoint
DROP TABLE "sluice"."recent_failures";--> statement-breakpoint
DROP TABLE "sluice"."stored_functions";--> statement-breakpoint
ALTER TABLE "sluice"."running_jobs" ALTER COLUMN "step" SET NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."workers" ALTER COLUMN "version" DROP DEFAULT;--> statement-breakpoint
ALTER TABLE "sluice"."workers" ALTER COLUMN "release" DROP DEFAULT;--> statement-breakpoint
ALTER TABLE "sluice"."action_callbacks" DROP COLUMN "waits_for";--> statement-breakpoint
ALTER TABLE "sluice"."lane_groups" DROP COLUMN "next_at";--> statement-breakpoint
ALTER TABLE "sluice"."lanes" DROP COLUMN "next_at";--> statement-breakpoint
ALTER TABLE "sluice"."lanes" DROP COLUMN "from_rank";--> statement-breakpoint
ALTER TABLE "sluice"."lanes" DROP COLUMN "from_seq";--> statement-breakpoint
ALTER TABLE "sluice"."lanes" DROP COLUMN "from_until";--> statement-breakpoint
ALTER TABLE "sluice"."missed_permits" DROP COLUMN "next_jobs";--> statement-breakpoint
ALTER TABLE "sluice"."parked_jobs" DROP COLUMN "resume_at";--> statement-breakpoint
ALTER TABLE "sluice"."retired_batches" DROP COLUMN "next_index";--> statement-breakpoint
ALTER TABLE "sluice"."retired_batches" DROP COLUMN "due_at";--> statement-breakpoint
ALTER TABLE "sluice"."running_jobs" DROP COLUMN "probes_path";--> statement-breakpoint

-- 1.x has left an edit of the config file unapplied if the API had changed another field. For these two lists, the file's record
-- goes back to what was applied, so that the next start finds the edit. After 0094, a list of the API looks like a migrated one.
DO $$
DECLARE
  field text;
BEGIN
  FOREACH field IN ARRAY '{tenants,account_secrets}'::text[] LOOP
    UPDATE sluice.filed_definitions f SET wanted = f.wanted || jsonb_build_object(field, f.agreed -> field)
      FROM sluice.upstreams u
     WHERE f.kind = 'upstreams' AND f.name = u.name
       AND coalesce(f.agreed -> field, 'null') = coalesce(u.definition -> field, 'null');
  END LOOP;
END $$;
