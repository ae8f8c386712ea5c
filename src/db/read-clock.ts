/** Reads the database's clock, for decisions that are made outside SQL. */

import type { Queryable } from './database.ts';
import { fn } from './functions.ts';

/** Microseconds since 1970. */
export async function readClock(database: Queryable): Promise<number> {
  const [row] = await database.query<{ us: number }>(`select ${fn}.clock_us() as us`, [], 'read-clock');
  return row!.us;
}
