-- Removes `reconcile` from the upstreams, and holds the jobs that would have made its search before their next call.
-- No replica that reads this field runs any more, because 0101 has raised `workers_version`.
CREATE FUNCTION sluice.is_path_of(pattern text, path text) RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
  SELECT split_part(path, '?', 1)
       ~ ('^' || replace(regexp_replace(pattern, '[.+^$(){}|\\\[\]]', '\\\&', 'g'), '*', '[^/]*') || '$')
$$;--> statement-breakpoint
DO $$
DECLARE
  api record;
  doubted uuid[];
  unsearched uuid[];
BEGIN
  FOR api IN
    SELECT name, definition AS d, definition ->> 'on_unknown' = 'resend' IS TRUE AS resends
      FROM sluice.upstreams WHERE jsonb_typeof(definition -> 'reconcile') = 'object' ORDER BY name
  LOOP
    WITH unfinished AS (
      SELECT job_id, first_sent_at, outcome_unknown FROM sluice.ready_jobs WHERE calls > 0 OR outcome_unknown
       UNION ALL
      SELECT job_id, first_sent_at, outcome_unknown FROM sluice.parked_jobs
       -- A later migration lets the jobs wait that release 0.1.0 has held with the reason `fuse`.
       WHERE (state <> 'held' OR reason = 'fuse' AND dismissed_at IS NULL) AND (calls > 0 OR outcome_unknown)
       UNION ALL
      -- A running call loses its response, unless its worker has only prefetched it.
      SELECT r.job_id, r.first_sent_at,
             r.outcome_unknown OR r.step = 'call' AND NOT EXISTS (SELECT FROM sluice.claims_ahead c WHERE c.id = r.claim_ahead)
        FROM sluice.running_jobs r WHERE r.rank <> 1000000)
    SELECT array_agg(j.id),
           array_agg(j.id) FILTER (WHERE s.first_sent_at IS NOT NULL AND NOT EXISTS (
             SELECT FROM jsonb_array_elements(api.d -> 'lookups') e
              WHERE e ->> 'method' = j.method AND sluice.is_path_of(e ->> 'path', j.path)))
      INTO doubted, unsearched
      FROM unfinished s JOIN sluice.jobs j ON j.id = s.job_id
     -- Polls, sealed packs and callbacks have never made that search.
     WHERE j.upstream = api.name AND j.operation IS NULL AND j.sealed_pack IS NULL
       AND NOT (j.key_source = 'derived' AND j.idempotency_key LIKE 'sluice-callback-%')
       AND CASE
         WHEN j.asks_first THEN s.first_sent_at IS NOT NULL
         -- One attempt means at most one call that may take effect.
         WHEN s.outcome_unknown AND coalesce(j.max_attempts, (api.d #>> '{retry,max_attempts}')::int) = 1 THEN true
         -- A repeat of these calls does no harm. A PUT creates records only if the definition says so.
         WHEN j.supersede OR j.method NOT IN ('POST', 'PATCH', 'PUT') THEN false
         WHEN j.method = 'PUT'
              AND (api.d -> 'lookups' @> '[{"method": "PUT"}]' OR api.d -> 'rules' @> '[{"then": "hold"}]') IS NOT TRUE THEN false
         WHEN j.method = 'POST' AND EXISTS (
           SELECT FROM jsonb_array_elements_text(api.d -> 'resend_paths') p WHERE sluice.is_path_of(p, j.path)) THEN false
         -- Also with an idempotency header, which 1.x has set by default, and which the API may ignore.
         WHEN s.outcome_unknown THEN true
         -- Only `resend` has allowed a repeat after these calls.
         ELSE api.resends AND api.d ->> 'idempotency_header' IS NULL AND EXISTS (
           SELECT FROM sluice.attempts a
            WHERE a.job_id = j.id
              AND (a.outcome IN ('unknown', 'timeout')
                   OR a.outcome = 'error' AND a.rule IS NULL AND a.status >= 500 AND (a.status <> 503 OR a.code = 'of_gateway')
                      AND (api.d -> 'retry_statuses' @> to_jsonb(a.status)) IS NOT TRUE)
              AND NOT EXISTS (SELECT FROM sluice.reconciliations q
                               WHERE q.job_id = j.id AND q.epoch > a.epoch AND q.verdict IN ('absent', 'failed')))
       END;

    -- Such a job makes a lookup before any call, and is held if none fits. A person's retry has counted on the search,
    -- so it loses the marks that would let the call go without one.
    UPDATE sluice.jobs SET asks_first = true, key_age_from = NULL, call_asked_at = NULL WHERE id = ANY (doubted);
    -- With this time, the first claim holds the job and reports it, also during a backoff or a pause (`fn.call_off`).
    -- The job's own `expires_at` stays.
    UPDATE sluice.ready_jobs SET expires_at = 'epoch' WHERE job_id IN (SELECT unnest(unsearched));
    UPDATE sluice.parked_jobs SET expires_at = 'epoch' WHERE job_id IN (SELECT unnest(unsearched));

    -- `bounds_doubts` stays only if a status or a rule still repeats a POST or PATCH after a 5xx. `updated_at` stays,
    -- because an earlier attempt names its rule by the same index.
    UPDATE sluice.upstreams
       SET definition = definition || '{"on_unknown": null}',
           bounds_doubts = bounds_doubts AND (
             definition @? '$.retry_statuses[*] ? (@ >= 500)' OR EXISTS (
               SELECT FROM jsonb_array_elements(definition -> 'rules') r
                WHERE r ->> 'then' = 'retry' AND NOT r ?| '{header,body,contains}'
                  AND coalesce(r -> 'method' ?| '{POST,PATCH}', true)
                  AND (NOT r ? 'status' OR r @? '$.status[*] ? (@ == "5xx" || @ >= 500)')))
     WHERE name = api.name AND api.resends;
    -- The search has also protected an API that ignores the header. Without it, a lost call would go again under its key.
    UPDATE sluice.upstreams SET definition = definition || '{"on_unknown": "hold"}'
     WHERE name = api.name AND definition ->> 'idempotency_header' IS NOT NULL;

    RAISE WARNING '%', format(
      'The upstream %s has lost "reconcile": %s%s. Sluice holds a call in doubt that no entry of "lookups" fits, unless its '
      'repeat is safe. Unfinished jobs in doubt, which need a lookup or a person: %s. A retry without a lookup can double a '
      'call, so add "lookups", and retry held jobs with "look_only": true%s%s',
      api.name, api.d -> 'reconcile', CASE WHEN api.resends THEN ', and "on_unknown": "resend"' END, coalesce(cardinality(doubted), 0),
      CASE WHEN api.resends THEN '. Delete "resend" from your config file and your PUTs too, or it returns without the search' END,
      CASE WHEN api.d ->> 'idempotency_header' IS NOT NULL
           THEN '. The upstream has "on_unknown": "hold", because the API may ignore its idempotency header. So no repeat counts as '
                'safe: "hold" covers all methods, even GET. State it in your config file and in each later PUT, or a PUT or a '
                'higher "revision" removes it. If the API honours that header, set "on_unknown" to null. If it does not, '
                'set both "idempotency_header" and "on_unknown" to null' END);
  END LOOP;
END $$;--> statement-breakpoint
DROP FUNCTION sluice.is_path_of;--> statement-breakpoint
UPDATE sluice.upstreams SET definition = definition - 'reconcile';--> statement-breakpoint
-- The record of the config file keeps its `resend`. So that line is no new edit, and a start only reports the difference.
UPDATE sluice.filed_definitions
   SET applied = applied - 'reconcile', agreed = agreed - 'reconcile', wanted = wanted - 'reconcile'
 WHERE kind = 'upstreams';
