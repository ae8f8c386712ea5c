/** Finds the rate limit that a request names. */
import type { Database } from '../../db/database.ts';
import { readLimits, type Stored } from '../../engine/io/definitions/stored-definitions.ts';
import { ProblemError } from '../../system/errors.ts';

/** Throws a ProblemError `not_found`. */
export async function requireLimit(database: Database, name: string): Promise<Stored<'rate_limits'>> {
  return (await requireLimits(database, [name]))[0]!;
}

/** The same for several different names, with one statement. */
export async function requireLimits(database: Database, names: readonly string[]): Promise<Stored<'rate_limits'>[]> {
  const stored = await readLimits(database, names);
  if (stored.length < names.length)
    throw new ProblemError('not_found', 'there is no rate limit with this name; GET /admin/rate-windows lists all');
  return stored;
}
