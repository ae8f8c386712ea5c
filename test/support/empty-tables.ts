/** Empties a test database, which is much cheaper than a new one. */
import type { Database } from '../../src/db/database.ts';

/** Tables that describe the database itself. */
const kept = ['definition_version', 'cursor_keys', 'origin', 'function_schemas'];
const tablesOf = new WeakMap<Database, readonly string[]>();

/** Returns the names of the tables. */
export async function emptyTables(database: Database): Promise<readonly string[]> {
  const tables = tablesOf.get(database) ?? (await readTables(database));
  tablesOf.set(database, tables);
  const deletes = tables.map((table, nth) => `d${nth} as (delete from ${table})`);
  await database.query(`with ${deletes.join(', ')} select`, [], 'empty-tables');
  return tables;
}

async function readTables(database: Database): Promise<string[]> {
  const rows = await database.query<{ name: string }>(
    `select 'sluice.' || tablename as name from pg_tables where schemaname = 'sluice' and tablename <> all ($1) order by 1`,
    [kept],
  );
  return rows.map(({ name }) => name);
}
