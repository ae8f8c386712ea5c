-- Lets the next test use a database again. Runs once, in the migrated template.
set search_path = public;
create schema reuse;
create table reuse.schema_changes ();

-- reuse.restore_rows() gives each table the rows that it has now.
do $$
declare
  name regclass;
  content jsonb;
  body text := '';
begin
  for name in select oid from pg_class where relnamespace = 'sluice'::regnamespace and relkind = 'r' loop
    execute format('select jsonb_agg(t) from %s t', name) into content;
    body := body || format('delete from %s;', name);
    continue when content is null;
    body := body || format(
      'insert into %1$s overriding system value select * from jsonb_populate_recordset(null::%1$s, %2$L);', name, content);
  end loop;
  body := body || (select string_agg(format('perform setval(%L, %s, %L);', 'sluice.' || sequencename,
                                            coalesce(last_value, start_value), last_value is not null), '')
                     from pg_sequences where schemaname = 'sluice');
  execute format('create function reuse.restore_rows() returns void language plpgsql as %L', 'begin ' || body || ' end');
end $$;

-- Whether only rows differ from the template: not the schema, a setting, or the sizes and statistics that shape a plan.
create function reuse.is_restorable() returns boolean language plpgsql as $$
begin
  return not exists (select from reuse.schema_changes)
     and not exists (select from pg_db_role_setting join pg_database d on d.oid = setdatabase where datname = current_database())
     and not exists (select from pg_class where relnamespace = 'sluice'::regnamespace and relkind = 'r'
                        and (reltuples > 1 or pg_relation_size(oid) > 1000000));
end $$;

create function reuse.note_schema_change() returns event_trigger language plpgsql security definer as $$
declare
  callers text;
begin
  get diagnostics callers = pg_context;
  if callers !~ 'restore_rows\(' then insert into reuse.schema_changes default values; end if;
end $$;
create event trigger schema_changes on ddl_command_end execute function reuse.note_schema_change();
