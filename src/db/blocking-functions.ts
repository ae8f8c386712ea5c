/**
 * Lets a migration change a table that the functions of another version use. Some servers, such as PostgreSQL 15.20, refuse to
 * add a column with a default, or to change a type, while the default of a parameter holds the row type of the table.
 * `fn.new_locked_window` has such defaults. Replicas of the other version still need these functions, so they are dropped and created
 * again in the transaction of the migration.
 */
// cspell:ignore reltype relnamespace relkind typelem typrelid attrelid atttypid regprocedure functiondef proacl proowner
// cspell:ignore acldefault aclexplode regrole pronamespace proargtypes pronargs pronargdefaults
import type pg from 'pg';

const selectBlockingFunctions = `
with recursive holders (type) as (
  select c.reltype from pg_class c join pg_namespace n on n.oid = c.relnamespace where n.nspname = 'sluice' and c.relkind = 'r'
  union
  select x.outer_type
    from holders h
    join (select oid, typelem from pg_type
          union all
          select t.oid, a.atttypid from pg_type t join pg_attribute a on a.attrelid = t.typrelid
         ) x (outer_type, inner_type) on x.inner_type = h.type)
select p.oid::regprocedure::text as signature, pg_get_functiondef(p.oid) as definition,
       array(select case when a.grantee = 0 then 'PUBLIC' else a.grantee::regrole::text end
               from aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a) as users
  from pg_proc p join pg_namespace n on n.oid = p.pronamespace
 where starts_with(n.nspname, 'sluice_fn_') and pg_has_role(p.proowner, 'USAGE')
   and (p.proargtypes::oid[])[p.pronargs - p.pronargdefaults:] && array(select type from holders)`;

interface BlockingFunction {
  readonly signature: string;
  readonly definition: string;
  /** The roles that may execute it, as SQL names them. */
  readonly users: readonly string[];
}

/** @param client in a transaction */
export async function withoutBlockingFunctions(client: pg.Client, changeTables: () => Promise<void>): Promise<void> {
  const { rows } = await client.query<BlockingFunction>(selectBlockingFunctions);
  for (const { signature } of rows) await client.query(`DROP FUNCTION ${signature}`);
  await changeTables();
  for (const { signature, definition, users } of rows) {
    await client.query(definition);
    for (const user of users) await client.query(`GRANT EXECUTE ON FUNCTION ${signature} TO ${user}`);
  }
}
