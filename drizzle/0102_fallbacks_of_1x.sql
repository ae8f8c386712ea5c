-- Fills in three columns that early releases of 1.x have left empty or stale, so that no reader needs a fallback.
-- Versions that `workers_version` locks out could write such rows again.

-- 1.0.0 has marked the try of a stopped lane only in its error text.
UPDATE sluice.attempts SET code = 'stop_probe' WHERE code IS NULL AND error LIKE '%(stop_probe)';--> statement-breakpoint
-- A retry by 1.2.0 has not ended the job's last lookup.
UPDATE sluice.jobs SET last_lookup_since = NULL WHERE last_lookup_since < retried_at;--> statement-breakpoint
-- 1.2.0 has not stored the doubt that a replacement inherits. No function exists during a migration, so this spells out
-- fn.own_doubt and fn.last_doubt_at of 3.0.0 (sql/jobs/doubts.sql).
WITH RECURSIVE replaced AS (
  SELECT d.job_id, d.replaced_by, d.outcome_unknown, d.ended_at, j.upstream, j.partition_key, j.inherited_doubt_at
    FROM sluice.done_jobs d JOIN sluice.jobs j ON j.id = d.job_id
   WHERE d.replaced_by IS NOT NULL AND d.reason <> 'superseded'
), calls AS (
  SELECT a.job_id,
         (array_agg(a.ended_at ORDER BY a.number DESC)
            FILTER (WHERE e.effect NOT IN ('none', 'turned_away') AND a.status IS DISTINCT FROM 409))[1] AS last_at,
         bool_or(CASE e.effect
                   WHEN 'in_doubt' THEN a.outcome <> 'error' OR a.code = 'still_running'
                     OR a.status >= 500 AND (a.rule IS NULL OR k.may_have_sent_key)
                   WHEN 'refused' THEN a.status >= 500 AND (a.status <> 503 OR a.code = 'of_gateway') AND a.rule IS NULL
                     AND a.pack_id IS NULL AND a.accepted_status IS NULL AND k.may_have_sent_key
                 END
                 AND NOT EXISTS (SELECT FROM sluice.reconciliations q
                                  WHERE q.job_id = a.job_id AND q.epoch > a.epoch AND q.verdict IN ('absent', 'failed'))
                 AND NOT EXISTS (SELECT FROM sluice.attempts b
                                  WHERE b.job_id = a.job_id AND b.number > a.number AND b.pack_id = a.pack_id
                                    AND b.pack_list IS NOT NULL)) AS leaves_doubt
    FROM replaced r
    JOIN sluice.attempts a ON a.job_id = r.job_id
    LEFT JOIN sluice.upstreams u ON u.name = r.upstream COLLATE "C"
    LEFT JOIN sluice.accounts c ON c.upstream = u.name AND c.partition_key = nullif(r.partition_key, '') COLLATE "C"
   CROSS JOIN LATERAL (
     SELECT CASE WHEN a.code = 'unconfirmed' OR a.code = 'of_gateway' AND a.outcome IN ('error', 'throttled') THEN 'in_doubt'
                 WHEN a.outcome IN ('throttled', 'not_sent') OR a.outcome = 'rejected' AND a.charged = 'none'
                   OR a.outcome = 'error' AND a.code IN ('unavailable', 'not_applied') THEN 'none'
                 WHEN a.outcome = 'error' AND a.status = 503 THEN 'turned_away'
                 WHEN a.outcome = 'rejected' OR a.code = 'judged_refusal' THEN 'refused'
                 WHEN a.outcome = 'success' THEN 'applied'
                 ELSE 'in_doubt' END AS effect) e
   CROSS JOIN LATERAL (
     -- The upstream has an idempotency header, or a later change that has kept the address may have removed one.
     SELECT u.definition ->> 'idempotency_header' IS NOT NULL
         OR greatest(c.target_changed_at, CASE WHEN c.base_url IS NULL THEN u.target_changed_at END) > a.started_at
            AND NOT EXISTS (
              SELECT FROM (VALUES (c.former_addresses, c.target_changed_at, a.started_at),
                                  (u.former_addresses, CASE WHEN c.base_url IS NULL THEN u.target_changed_at END,
                                   greatest(a.started_at, c.target_changed_at))) m (former, moved_at, since)
               WHERE m.moved_at > m.since AND NOT EXISTS (
                 SELECT FROM jsonb_to_recordset(m.former) f (since timestamptz, until timestamptz, is_current boolean)
                  WHERE f.is_current AND (f.since > m.since) IS NOT TRUE AND f.until > m.since
                    AND (m.former -> -1 ->> 'until')::timestamptz = m.moved_at)) AS may_have_sent_key) k
   GROUP BY a.job_id
), inherited AS (
  SELECT r.replaced_by AS job_id,
         greatest(r.inherited_doubt_at,
                  CASE WHEN r.outcome_unknown OR c.leaves_doubt THEN coalesce(c.last_at, r.ended_at) END) AS at
    FROM replaced r LEFT JOIN calls c ON c.job_id = r.job_id
   UNION
  SELECT d.replaced_by, i.at
    FROM inherited i
   CROSS JOIN LATERAL (SELECT x.replaced_by, x.reason FROM sluice.done_jobs x WHERE x.job_id = i.job_id OFFSET 0) d
   WHERE i.at IS NOT NULL AND d.replaced_by IS NOT NULL AND d.reason <> 'superseded'
)
UPDATE sluice.jobs j SET inherited_doubt_at = i.at
  FROM (SELECT job_id, max(at) AS at FROM inherited GROUP BY job_id) i
 WHERE j.id = i.job_id AND i.at > coalesce(j.inherited_doubt_at, '-infinity');
