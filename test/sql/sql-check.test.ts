/**
 * PostgreSQL reads a statement of a stored function only when it first runs, so a mistake in a rare branch would reach users.
 * plpgsql_check reads every statement of the PL/pgSQL functions, and PostgreSQL's own validator reads the SQL functions.
 */
// cspell:ignore fmgr lanname lineno prokind prolang proname pronamespace regprocedure
// cspell:ignore attrelid atttypid proargtypes pronargdefaults pronargs relnamespace reltype typelem typrelid
import pg from 'pg';
import t from 'tap';
import { fn } from '../../src/db/functions.ts';
import { migrate } from '../../src/db/migrate.ts';
import { initialQueue } from '../../src/engine/io/definitions/initial-queue.ts';
import { useInstalledPostgres } from '../support/installed-postgres.ts';
import { testLogger } from '../support/log.ts';
import { strictly } from '../support/patterns.ts';

/** By language. Each statement returns the errors of one function, or throws the first. */
const checks = {
  plpgsql: `select format('line %s: %s', lineno, message) as message
              from plpgsql_check_function_tb($1::oid::regprocedure, fatal_errors => false) where level = 'error'`,
  sql: 'select from fmgr_sql_validator($1) offset 1',
};

async function checkSchema(client: pg.Client, schema: string) {
  const { rows: functions } = await client.query(
    `select p.oid, p.proname as name, l.lanname as language from pg_proc p join pg_language l on l.oid = p.prolang
      where p.pronamespace = $1::regnamespace and p.prokind <> 'a' order by p.proname`,
    [schema],
  );
  const errors: string[] = [];
  for (const { oid, name, language } of functions) {
    const { rows } = await client.query(checks[language], [oid]).catch((error) => ({ rows: [error] }));
    errors.push(...rows.map(({ message }) => `${name}: ${message}`));
  }
  return { checked: functions.length, errors };
}

/**
 * The functions of the schema $1 with a parameter whose default holds the row of a table. Some servers, such as PostgreSQL 15.20,
 * then refuse to add a column to that table, so the next release could not migrate beside this one.
 */
const selectRowDefaults = `
with recursive holders (type) as (
  select c.reltype from pg_class c where c.relnamespace = 'sluice'::regnamespace
  union
  select x.outer_type
    from holders h
    join (select oid, typelem from pg_type where typelem <> 0
          union all
          select t.oid, a.atttypid from pg_type t join pg_attribute a on a.attrelid = t.typrelid where a.atttypid <> 0
         ) x (outer_type, inner_type) on x.inner_type = h.type)
select p.proname as name from pg_proc p
 where p.pronamespace = $1::regnamespace
   and (p.proargtypes::oid[])[p.pronargs - p.pronargdefaults:] && array(select type from holders)`;

const mistakes = {
  column: ['(select j.missing from sluice.jobs j)', /column j.missing does not exist/],
  field: ['(g).missing', /column "missing" not found in data type/],
  name: [`${fn}.missing()`, /function \w+\.missing\(\) does not exist/],
} as const;

t.test('the stored functions', async (t) => {
  const { connectionString } = await useInstalledPostgres(t);
  await migrate(connectionString, initialQueue, testLogger());
  const client = new pg.Client({ connectionString });
  await client.connect();
  t.teardown(() => client.end());
  await client.query('create extension plpgsql_check');

  await t.test('have no error', async (t) => {
    const { checked, errors } = await checkSchema(client, fn);
    t.ok(checked > 0, `${checked} functions were checked`);
    t.strictSame(errors, []);
  });

  await t.test('let a later migration add a column to each table', async (t) => {
    t.strictSame((await client.query(selectRowDefaults, [fn])).rows, []);
    const { rows: tables } = await client.query(`select tablename from pg_tables where schemaname = 'sluice'`);
    const changes = tables.map(({ tablename }) => `alter table sluice.${tablename} add later int default 0`);
    await t.resolves(client.query(['begin', ...changes, 'rollback'].join(';')));
    await client.query(`
      create schema control;
      create function control.blocks(m ${fn}.contender[] default null) returns int language sql as 'select 1'`);
    t.strictSame((await client.query(selectRowDefaults, ['control'])).rows, [{ name: 'blocks' }], 'the control');
  });

  for (const [kind, [expression, error]] of Object.entries(mistakes)) {
    await t.test(`the control: a wrong ${kind} is found in both languages`, async (t) => {
      await client.query(`
        set local check_function_bodies = off;
        create schema wrong_${kind};
        create function wrong_${kind}.in_sql(g ${fn}.gate) returns int language sql as $$ select ${expression} $$;
        create function wrong_${kind}.in_branch(g ${fn}.gate) returns int language plpgsql set jit = off as $$
        begin
          if g.busy then return ${expression}; end if;
          return 0;
        end $$`);
      t.match((await checkSchema(client, `wrong_${kind}`)).errors, strictly([error, error]));
    });
  }
});
