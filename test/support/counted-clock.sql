-- Replaces PostgreSQL's clocks and random numbers in one database (counted-clock.ts). The replacements are in pg_catalog,
-- so every session finds them, whatever its search path. While counted.us is 0, they call the originals.
create schema counted;
-- All sessions see the change of a sequence at once, and no rollback undoes it.
create sequence counted.us minvalue 0;
create sequence counted.draws;

do $$
declare
  -- A read-only transaction cannot advance a sequence.
  k_peek constant text := $e$to_timestamp(pg_sequence_last_value('counted.us') / 1e6::float8)$e$;
  k_tick constant text := $e$to_timestamp(nextval('counted.us') / 1e6::float8)$e$;
  k_hex constant text := $e$md5(nextval('counted.draws')::text)$e$;
  f record;
  d record;
begin
  for f in select * from (values
    ('now', 'timestamptz stable', k_peek),
    ('statement_timestamp', 'timestamptz stable', k_peek),
    ('clock_timestamp', 'timestamptz',
     format($e$case current_setting('transaction_read_only') when 'on' then %s else %s end$e$, k_peek, k_tick)),
    ('random', 'float8', format($e$('x' || %s)::bit(52)::bigint / 2 ^ 52$e$, k_hex)),
    ('gen_random_uuid', 'uuid', format($e$overlay(%s placing '40008' from 13)::uuid$e$, k_hex))) v (name, result, body)
  loop
    execute format('alter function pg_catalog.%1$s() rename to original_%1$s', f.name);
    execute format($f$
      create function pg_catalog.%1$s() returns %2$s language plpgsql cost 1 as $b$
      begin
        if pg_sequence_last_value('counted.us') > 0 then return %3$s; end if;
        return original_%1$s();
      end $b$ $f$, f.name, f.result, f.body);
  end loop;

  -- The default of a column has followed its function to the new name.
  for d in select adrelid::regclass as relation, attname, expression
             from pg_attrdef join pg_attribute on (attrelid, attnum) = (adrelid, adnum), pg_get_expr(adbin, adrelid) expression
            where expression ~ 'original_'
  loop
    execute format('alter table %s alter %I set default %s', d.relation, d.attname, replace(d.expression, 'original_', ''));
  end loop;
end $$;

-- Later tests can still use this database.
delete from reuse.schema_changes;
