/** What a person's decision needs for jobs with an ordering key. The rules are in `sql/order`. */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { inTransaction, type TransactionClient } from '../../db/transaction.ts';

/** Call it before any of the jobs is locked. Returns whether one of them has an ordering key. */
export async function lockOrdersOf(client: TransactionClient, jobIds: readonly string[]): Promise<boolean> {
  const [row] = await client.query<{ found: boolean }>(
    `select ids <> '{}' as found, ${fn}.lock_orders(ids) from ${fn}.orders_of($1::uuid[]) ids`,
    [jobIds],
    'lock-orders-of-jobs',
  );
  return row!.found;
}

/** For the dry run of a retry. */
export function withoutOvertaken(database: Database, jobIds: string[]): Promise<string[]> {
  return inTransaction(database, async (client) => {
    if (!(await lockOrdersOf(client, jobIds))) return jobIds;
    const overtaken = await findOvertaken(client, jobIds);
    return jobIds.filter((id) => !overtaken.has(id));
  });
}

/** The jobs that must not be sent again, because a later job of their key is claimed or may have had its effect. */
export async function findOvertaken(client: TransactionClient, jobIds: readonly string[]): Promise<Set<string>> {
  const rows = await client.query<{ id: string }>(
    `select u.id from unnest($1::uuid[]) u (id) where ${fn}.is_overtaken(u.id)`,
    [jobIds],
    'find-overtaken',
  );
  return new Set(rows.map(({ id }) => id));
}
