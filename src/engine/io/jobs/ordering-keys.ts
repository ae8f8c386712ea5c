/** What a person's decision needs for jobs with an ordering key. The rules are in `sql/order`. */
import { fn } from '../../../db/functions.ts';
import type { TransactionClient } from '../../../db/transaction.ts';

/** Call it before any of the jobs is locked. Returns whether one of them has an ordering key. */
export async function lockOrdersOf(client: TransactionClient, jobIds: readonly string[]): Promise<boolean> {
  const [row] = await client.query<{ found: boolean }>(
    `select ids <> '{}' as found, ${fn}.lock_orders(ids) from ${fn}.orders_of($1::uuid[]) ids`,
    [jobIds],
    'lock-orders-of-jobs',
  );
  return row!.found;
}

/** The jobs that must not be sent again, because a later job of their key is claimed or may have had its effect. */
export async function findOvertaken(client: TransactionClient, jobIds: readonly string[]): Promise<Set<string>> {
  const rows = await client.query<{ id: string }>(
    `select unnest(${fn}.lock_overtaken($1::uuid[])) as id`,
    [jobIds],
    'find-overtaken',
  );
  return new Set(rows.map(({ id }) => id));
}
