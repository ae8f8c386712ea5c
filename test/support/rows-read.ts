/** Counts the rows that some work reads, as the server reports them. The database must have one session. */
import type { Database } from '../../src/db/database.ts';
import { inTransaction } from '../../src/db/transaction.ts';
import { eventually } from './eventually.ts';
import { flushStatistics } from './flush-statistics.ts';

interface Store {
  readonly database: Database;
}

/** Rows read so far, in each table or through its indexes. */
async function rowsRead({ database }: Store): Promise<Map<string, number>> {
  await flushStatistics(database);
  const rows = await database.query<{ name: string; n: number }>(
    `select t.relname as name, (t.seq_tup_read + coalesce(
              (select sum(i.idx_tup_read) from pg_stat_user_indexes i where i.relid = t.relid), 0))::bigint as n
       from pg_stat_user_tables t where t.schemaname = 'sluice'`,
  );
  return new Map(rows.map(({ name, n }) => [name, n]));
}

/** Tables of which `work` reads more rows than this, and how many. */
export async function readsOver(
  store: Store,
  rows: number,
  work: () => Promise<unknown>,
): Promise<Record<string, number>> {
  await outlastOpenTransactions(store);
  const before = await rowsRead(store);
  await work();
  const after = await rowsRead(store);
  return Object.fromEntries(
    [...after].map(([name, n]) => [name, n - (before.get(name) ?? 0)] as const).filter(([, n]) => n > rows),
  );
}

/**
 * Entries of deleted rows count as read until a scan marks them, which it cannot while an older transaction is open in any database
 * of the server. One such transaction drops the database of the previous test.
 */
export async function outlastOpenTransactions({ database }: Store): Promise<void> {
  const [now] = await database.query<{ id: string }>('select pg_current_xact_id()::text as id');
  const ended = 'select where pg_snapshot_xmin(pg_current_snapshot()) > $1::xid8';
  await eventually('older transactions end', async () => (await database.query(ended, [now!.id])).length > 0, 300_000);
}

/** Marks the entries of deleted rows. Unlike a vacuum, this keeps the plans. `column` is the first of the index. */
export async function forgetDeadRows({ database }: Store, table: string, column: string): Promise<void> {
  await outlastOpenTransactions({ database });
  await inTransaction(database, async (client) => {
    await client.query('set local enable_seqscan = off');
    await client.query('set local enable_bitmapscan = off');
    await client.query(`select count(*) from sluice.${table} where ${column} is not null`);
  });
}

/** The blocks of tables and indexes that `work` touches, whether they are cached or not. */
export async function countBlocks({ database }: Store, work: () => Promise<unknown>): Promise<number> {
  const soFar = async () => {
    await flushStatistics(database);
    const text = `select sum(pg_stat_get_blocks_fetched(oid))::bigint as n from pg_class where relnamespace = 'sluice'::regnamespace`;
    return (await database.query<{ n: number }>(text))[0]!.n;
  };
  const before = await soFar();
  await work();
  return (await soFar()) - before;
}
