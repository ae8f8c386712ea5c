-- Rewrites two forms of an upstream, in its definition and in both copies that the config file's record has.
-- `rule_probes` had the `probe_s` of each rule. `fuse` stood for up to two rules after the others.
CREATE FUNCTION sluice.rewritten_upstream(d jsonb) RETURNS jsonb LANGUAGE plpgsql IMMUTABLE STRICT AS $$
DECLARE
  fuse jsonb := coalesce(d #> '{fuse,statuses}', '[401]');
  successes jsonb := coalesce(nullif(d -> 'success_statuses', 'null'), (SELECT jsonb_agg(s) FROM generate_series(200, 299) s));
  stopping jsonb;
  rules jsonb;
BEGIN
  IF jsonb_typeof(d) <> 'object' THEN RETURN d; END IF;
  SELECT coalesce(jsonb_agg(rule || jsonb_strip_nulls(jsonb_build_object('probe_s', d -> 'rule_probes' -> (nth::int - 1))) ORDER BY nth), '[]')
    INTO rules FROM jsonb_array_elements(d -> 'rules') WITH ORDINALITY r (rule, nth);
  -- A 401 stops a lane without any rule, and a fuse never applied to a success or to 429.
  SELECT jsonb_agg(status ORDER BY nth) INTO stopping
    FROM jsonb_array_elements(fuse) WITH ORDINALITY s (status, nth)
   WHERE status NOT IN ('401', '429') AND NOT successes @> status;
  IF stopping IS NOT NULL THEN
    rules := rules || jsonb_build_object('status', stopping, 'then', 'stop');
  END IF;
  IF NOT (fuse @> '401' OR successes @> '401' OR coalesce(d -> 'retry_statuses' @> '401', false)) THEN
    rules := rules || '{"status": 401, "then": "fail"}';
  END IF;
  RETURN d - 'fuse' - 'rule_probes' || jsonb_build_object('rules', rules);
END $$;--> statement-breakpoint
-- `updated_at` stays, because the rules mean the same, and an earlier attempt names its rule by the same index.
UPDATE sluice.upstreams SET definition = sluice.rewritten_upstream(definition);--> statement-breakpoint
UPDATE sluice.filed_definitions
   SET agreed = sluice.rewritten_upstream(agreed), wanted = sluice.rewritten_upstream(wanted)
 WHERE kind = 'upstreams';--> statement-breakpoint
DROP FUNCTION sluice.rewritten_upstream;
