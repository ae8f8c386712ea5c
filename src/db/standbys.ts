/** Standbys, which matter for rate limits after a failover (sql/actions/failover.sql). */
import type { Database } from './database.ts';

export async function hasStandby(database: Database): Promise<boolean> {
  const [row] = await database.query<{ found: boolean }>('select exists (select 1 from pg_stat_replication) as found');
  return row!.found;
}
