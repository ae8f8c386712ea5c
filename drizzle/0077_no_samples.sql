-- ANALYZE copies samples of each column into pg_statistic, where an erasure cannot reach them. So the columns that an erasure
-- empties get no statistics. No query needs them.
--
-- Only a superuser may delete the samples that exist. But PostgreSQL drops them when a column gets a type, even the one that it
-- has. That rewrites no table. It builds the partial indexes on the column again, and resets its storage and compression.
DO $$
DECLARE
  erased record;
  change text;
BEGIN
  FOR erased IN
    SELECT e.table_name, a.attname, a.attstorage, a.attcompression, format_type(a.atttypid, a.atttypmod) AS type_name
      FROM (VALUES ('answers', '{body}'::name[]),
                   ('attempts', '{message,excerpt,sha256,error,content_type,headers}'),
                   ('batch_files', '{bytes,settings}'),
                   ('cooldowns', '{header}'),
                   ('done_jobs', '{message,suspect}'),
                   ('jobs', '{path,headers,body,metadata,label,operation}'),
                   ('receipts', '{excerpt,sha256,note}'),
                   ('reconciliations', '{error,excerpt,sha256,headers}'),
                   ('snapshots', '{body}'),
                   ('stops', '{message}'),
                   ('stored_items', '{label}'),
                   ('targets', '{header,memory}')) e (table_name, columns)
      JOIN pg_attribute a ON a.attrelid = format('sluice.%I', e.table_name)::regclass AND a.attname = ANY (e.columns)
  LOOP
    change := format('ALTER TABLE sluice.%I ALTER COLUMN %I ', erased.table_name, erased.attname);
    EXECUTE change || 'SET STATISTICS 0';
    CONTINUE WHEN NOT EXISTS (
      SELECT FROM pg_stats s WHERE s.schemaname = 'sluice' AND s.tablename = erased.table_name AND s.attname = erased.attname);
    BEGIN
      EXECUTE change || 'TYPE ' || erased.type_name;
      EXECUTE change || 'SET STORAGE '
        || CASE erased.attstorage WHEN 'e' THEN 'EXTERNAL' WHEN 'm' THEN 'MAIN' WHEN 'p' THEN 'PLAIN' ELSE 'EXTENDED' END;
      EXECUTE change || 'SET COMPRESSION ' || CASE erased.attcompression WHEN 'l' THEN 'lz4' WHEN 'p' THEN 'pglz' ELSE 'DEFAULT' END;
    -- An operator's own view, policy or trigger uses the column. That must not prevent the upgrade.
    EXCEPTION WHEN feature_not_supported THEN
      RAISE WARNING 'sluice.%.% keeps its old statistics: %', erased.table_name, erased.attname, SQLERRM;
    END;
  END LOOP;
END $$;
