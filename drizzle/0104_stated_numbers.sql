ALTER TABLE "sluice"."upstreams" ADD COLUMN "max_attempts" integer DEFAULT 5 NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."upstreams" ADD COLUMN "max_throttles" integer DEFAULT 100 NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."upstreams" ADD COLUMN "holds_puts" boolean DEFAULT false NOT NULL;--> statement-breakpoint
ALTER TABLE "sluice"."upstreams" ADD COLUMN "retried_errors" jsonb DEFAULT '{}'::jsonb NOT NULL;--> statement-breakpoint

-- A stated `max_attempts` of 5 or `max_throttles` of 100 has acted as the default, which is now null. Versions that cannot read
-- the null are locked out by `workers_version`. `updated_at` stays, because each definition means the same.
CREATE FUNCTION sluice.with_null_defaults(d jsonb) RETURNS jsonb LANGUAGE sql IMMUTABLE STRICT AS $$
  SELECT jsonb_set(d, '{retry}', coalesce(d -> 'retry', '{}') || jsonb_build_object(
    'max_attempts', nullif(d #> '{retry,max_attempts}', '5'), 'max_throttles', nullif(d #> '{retry,max_throttles}', '100')))
$$;--> statement-breakpoint
UPDATE sluice.upstreams
   SET definition = sluice.with_null_defaults(definition),
       max_attempts = coalesce((definition #>> '{retry,max_attempts}')::int, 5),
       max_throttles = coalesce((definition #>> '{retry,max_throttles}')::int, 100);--> statement-breakpoint
-- Otherwise, the next start would take the null for a change through the API, and a file that states 5 would not get it.
UPDATE sluice.filed_definitions SET agreed = sluice.with_null_defaults(agreed) WHERE kind = 'upstreams';--> statement-breakpoint
DROP FUNCTION sluice.with_null_defaults;--> statement-breakpoint

-- The two facts that each write stores (`rule-facts.ts`).
WITH rules AS (
  SELECT u.name, m.method, s.status, r.nth, r.rule ->> 'then' AS meaning,
         r.rule ->> 'then' <> 'follow' AND NOT r.rule ?| '{header,body,contains}' AS is_sure
    FROM sluice.upstreams u
   CROSS JOIN jsonb_array_elements(u.definition -> 'rules') WITH ORDINALITY r (rule, nth)
    JOIN unnest('{GET,POST,PUT,PATCH,DELETE}'::text[]) m (method) ON coalesce(r.rule -> 'method' ? m.method, true)
    JOIN generate_series(500, 599) s (status)
      ON coalesce(r.rule -> 'status' ? '5xx' OR r.rule -> 'status' @> to_jsonb(s.status), r.rule ->> 'then' <> 'follow')
), statuses AS (
  SELECT name, method, status,
         (array_agg(meaning ORDER BY nth) FILTER (WHERE is_sure))[1] = 'hold' AS holds,
         (array_agg(meaning ORDER BY nth) FILTER (WHERE is_sure OR meaning IN ('success', 'hold', 'follow')))[1] = 'retry' AS retries
    FROM rules GROUP BY name, method, status
), methods AS (
  SELECT name, method, bool_or(holds) AS holds, jsonb_agg(status ORDER BY status) FILTER (WHERE retries) AS retried
    FROM statuses GROUP BY name, method
)
UPDATE sluice.upstreams u SET holds_puts = f.holds_puts, retried_errors = f.retried_errors
  FROM (SELECT name, bool_or(holds AND method = 'PUT') IS TRUE AS holds_puts,
               jsonb_strip_nulls(jsonb_object_agg(method, retried)) AS retried_errors
          FROM methods GROUP BY name) f
 WHERE f.name = u.name;
