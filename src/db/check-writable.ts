/** Checks that PostgreSQL accepts a write and that its commit returns, without changing any data. */
import { type Database, type Queryable, withoutTurns } from './database.ts';

/**
 * Resolves when all earlier commits have reached the disk and the synchronous standby. A row lock is written to the log, so
 * its commit waits like any other. This lock blocks no update, and a read-only server refuses it.
 */
export async function commitNothing(database: Queryable): Promise<void> {
  await database.query('select from sluice.definition_version for key share');
}

const checks = new WeakMap<Database['pool'], Promise<void>>();

/** Throws DatabaseUnavailableError if PostgreSQL refuses writes. Callers share one check, so a slow one takes one connection. */
export function checkWritable(database: Database): Promise<void> {
  const check =
    checks.get(database.pool) ?? commitNothing(withoutTurns(database)).finally(() => checks.delete(database.pool));
  checks.set(database.pool, check);
  return check;
}
