/** Reads the database's clock, for decisions that are made outside SQL. */

import type { Queryable } from './database.ts';
import { fn, selectValue } from './functions.ts';

/** Microseconds since 1970. */
export async function readClock(database: Queryable): Promise<number> {
  return selectValue(database, `${fn}.clock_us()`, [], 'read-clock');
}
