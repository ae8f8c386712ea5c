/** Standbys, which matter for rate limits after a failover (sql/windows/failover.sql). */
import type { Database } from './database.ts';
import { fn } from './functions.ts';

/** Records whether commits wait for a standby. Otherwise, rate limits wait after a failover. */
export async function noteSynchronous(database: Database): Promise<void> {
  await database.query(`select ${fn}.note_synchronous()`);
}

export async function hasStandby(database: Database): Promise<boolean> {
  const [row] = await database.query<{ found: boolean }>('select exists (select 1 from pg_stat_replication) as found');
  return row!.found;
}
