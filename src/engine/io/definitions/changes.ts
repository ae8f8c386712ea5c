/**
 * The locks and waits that make a change of an upstream, a queue or a rate limit hold once its request has returned.
 *
 * Suppose that an operator lowers a limit from 100 to 10 calls a second, while a worker claims jobs under the old
 * limit. The change takes `lockChanges`, writes the limit, and runs `publishChange` before its commit. `outlastClaims`
 * then waits for that worker's claim, and returns how long its calls may still start. The request waits for that time
 * too.
 */

import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import type { TransactionClient } from '../../../db/transaction.ts';

/** Changes of definitions take place one at a time. Only changes wait for this lock. */
export async function lockChanges(client: TransactionClient): Promise<void> {
  await client.query(`select ${fn}.lock_changes()`);
}

/** Keeps the definitions unchanged until the transaction ends. Any number of transactions can do so at once. */
export async function shareChangesLock(client: TransactionClient): Promise<void> {
  await client.query(`select ${fn}.share_changes()`);
}

/** The upstreams and queues that a change affects. */
export interface Reach {
  readonly upstreams: readonly string[];
  readonly queues: readonly string[];
}

/**
 * Copies the change into the rows of the groups, which claims read. Must be the last statement of the change. Returns
 * the upstreams at which claims may still use the old definitions.
 */
export async function publishChange(client: TransactionClient, reach: Reach): Promise<string[]> {
  return selectValue(client, `${fn}.publish_change($1, $2)`, [reach.upstreams, reach.queues]);
}

/**
 * Waits for the claims that began before a change. These claims may have made jobs wait under the old definitions,
 * so it then lets later claims look at those jobs again. Returns for how many milliseconds the calls that were already
 * claimed may still start.
 * @param upstreams the result of `publishChange`
 */
export async function outlastClaims(database: Database, reach: Reach, upstreams: readonly string[]): Promise<number> {
  const permitMs = await selectValue<number>(database, `${fn}.outlast_claims($1)`, [upstreams]);
  if (upstreams.length > 0) await database.query(`select ${fn}.wake_changed($1, $2)`, [reach.upstreams, reach.queues]);
  return permitMs;
}
