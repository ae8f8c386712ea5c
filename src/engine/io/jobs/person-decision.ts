/**
 * The transaction in which a person's decision moves jobs: a cancel, a retry or a receipt. A change of definitions moves
 * jobs too, so the lock makes the two wait for each other.
 */
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { inTransaction, type TransactionClient } from '../../../db/transaction.ts';

export function inDecision<T>(database: Database, work: (client: TransactionClient) => Promise<T>): Promise<T> {
  return inTransaction(
    database,
    async (client) => {
      await client.query(`select ${fn}.share_definitions()`);
      return work(client);
    },
    { before: 'decision.before_commit', after: 'decision.after_commit' },
  );
}
