-- Release 0.1.0 has held the jobs of a batch after a refused call, with the reason `fuse`. They become waiting jobs of
-- stopped lanes. No replica that reads `blown_fuses` runs any more, because 0101 has raised `workers_version`.
CREATE TABLE sluice.fused AS
SELECT p.job_id, p.lane_id, p.seq, j.upstream, j.run_at, j.asks_first,
       coalesce(p.expires_at, j.expires_at) AS expires_at, f.job_id AS refused_job, f.status, f.at
  FROM sluice.parked_jobs p
  JOIN sluice.jobs j ON j.id = p.job_id
  JOIN sluice.batches b ON b.id = j.batch_id
  JOIN sluice.blown_fuses f ON f.batch_id = b.id
 WHERE p.state = 'held' AND p.reason = 'fuse'
   -- A job stays held if a person has dismissed it, or has cancelled its batch.
   AND p.dismissed_at IS NULL AND (b.cancelled_at IS NULL OR j.retried_at >= b.cancelled_at);--> statement-breakpoint
DELETE FROM sluice.stops WHERE state = 'resumed' AND lane_id IN (SELECT lane_id FROM sluice.fused);--> statement-breakpoint
-- A lane shows its latest refusal. As in `stoppedBy` (decide-answer.ts), a plain 401 has a probe after a minute, and a
-- rule has its own `probe_s`, or none.
INSERT INTO sluice.stops AS s (lane_id, state, job_id, status, at, last_seq, refused, tries, probe_s, probe_at)
SELECT l.lane_id, 'stopped', l.refused_job, l.status, l.at, l.last_seq, l.refused, 2, probe.seconds,
       now() + probe.seconds * interval '1 second'
  FROM (SELECT DISTINCT ON (lane_id) *, max(seq) OVER lane AS last_seq,
               coalesce(array_agg(job_id) FILTER (WHERE job_id = refused_job) OVER lane, '{}') AS refused
          FROM sluice.fused WINDOW lane AS (PARTITION BY lane_id) ORDER BY lane_id, at DESC) l
  LEFT JOIN sluice.upstreams u ON u.name = l.upstream COLLATE "C"
  LEFT JOIN LATERAL (
    SELECT r.rule FROM jsonb_array_elements(u.definition -> 'rules') WITH ORDINALITY r (rule, nth)
     WHERE r.rule ->> 'then' = 'stop' AND r.rule -> 'status' @> to_jsonb(l.status) ORDER BY r.nth LIMIT 1) r ON true
 CROSS JOIN LATERAL (
    SELECT CASE WHEN r.rule IS NULL AND l.status = 401 THEN 60 ELSE (r.rule ->> 'probe_s')::int END AS seconds) probe
    ON CONFLICT (lane_id) DO UPDATE
   SET state = 'stopped', last_seq = CASE WHEN s.last_seq IS NOT NULL THEN greatest(s.last_seq, excluded.last_seq) END;--> statement-breakpoint
UPDATE sluice.parked_jobs p
   SET state = 'scheduled', reason = NULL, due_at = f.run_at, expires_at = f.expires_at, cause = NULL, note_id = NULL,
       tenant_upstream = NULL
  FROM sluice.fused f WHERE f.job_id = p.job_id AND f.run_at > now();--> statement-breakpoint
WITH due AS (
  DELETE FROM sluice.parked_jobs p USING sluice.fused f WHERE f.job_id = p.job_id AND p.state = 'held' RETURNING p.*
)
INSERT INTO sluice.ready_jobs (lane_id, rank, seq, job_id, cost, expires_at, eligible_at, epoch, calls, attempts_used,
                               throttles, first_sent_at, outcome_unknown, reconcile_failures, question_rank)
SELECT d.lane_id, d.rank, d.seq, d.job_id, d.cost, f.expires_at, now(), d.epoch, d.calls, d.attempts_used,
       d.throttles, d.first_sent_at, d.outcome_unknown, d.reconcile_failures,
       CASE WHEN f.asks_first AND d.first_sent_at IS NOT NULL THEN d.rank END
  FROM due d JOIN sluice.fused f ON f.job_id = d.job_id;--> statement-breakpoint
-- 0103 may have set this time. A job that stays held has none.
UPDATE sluice.parked_jobs SET expires_at = NULL WHERE state = 'held' AND reason = 'fuse';--> statement-breakpoint
-- The next claim visits these lanes, and closes them until their probes.
WITH opened AS (
  UPDATE sluice.lanes SET opens_at = DEFAULT, closed_by = NULL, closed_name = NULL, emptied_at = NULL, mark = NULL
   WHERE id IN (SELECT lane_id FROM sluice.fused) RETURNING group_id
)
UPDATE sluice.lane_groups SET opens_at = DEFAULT, closed_by = NULL, closed_name = NULL
 WHERE id IN (SELECT group_id FROM opened);--> statement-breakpoint
DROP TABLE sluice.fused;--> statement-breakpoint
DROP TABLE "sluice"."blown_fuses";
