/**
 * A test's database is like a new one, which admits only the previous release. Otherwise, most tests would pay for a takeover,
 * after which PostgreSQL plans their statements again.
 */
import type { Queryable } from '../../src/db/database.ts';
import { fn } from '../../src/db/functions.ts';

/** Makes it like a database that was upgraded from 1.0.0, and whose newer features nobody has used. */
export async function admitOldReleases(database: Queryable): Promise<void> {
  await database.query(`select ${fn}.take_over(48, '1.0.0')`);
}
