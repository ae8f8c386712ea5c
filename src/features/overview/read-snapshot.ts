/**
 * The stored snapshot: figures of the whole service that one process of the fleet refreshes (sql/snapshot.sql). Reading it
 * is one look-up, whatever the number of jobs.
 */

import { eq, sql } from 'drizzle-orm';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { orm } from '../../db/orm.ts';
import { snapshots } from '../../db/schema.ts';
import type { Difference } from '../../engine/definitions/difference.ts';
import type { ServiceState } from './service-state.ts';

export interface Snapshot extends ServiceState {
  readonly takenAt: Date;
  readonly tookMs: number;
  /** By the database's clock, at the time of the read. */
  readonly ageMs: number;
  /** The first 100 definitions that differ from the config file, at the time of the read. */
  readonly differences: readonly Difference[];
}

/** The latest snapshot of this version; undefined: there is none yet. */
export async function readSnapshot(database: Database): Promise<Snapshot | undefined> {
  const { takenAt, tookMs } = snapshots;
  const ageMs = sql<number>`(extract(epoch from clock_timestamp() - ${takenAt}) * 1000)::float8`;
  const differences = sql<Difference[]>`to_jsonb(array(
    select f.difference from sluice.filed_definitions f where f.difference is not null order by f.kind, f.name limit 100))`;
  const [row] = await orm(database, 'read-snapshot')
    .select({ takenAt, tookMs, ageMs, differences, body: snapshots.body })
    .from(snapshots)
    .where(eq(snapshots.version, fn));
  if (row === undefined) return undefined;
  const { body, ...about } = row;
  return { ...(body as ServiceState), ...about };
}

/**
 * Takes a new snapshot if the stored one is older than this and no other process is taking one. Returns whether it did.
 */
export async function refreshSnapshot(database: Database, maxAgeMs: number): Promise<boolean> {
  const [row] = await database.query<{ refreshed: boolean }>(`select ${fn}.refresh_snapshot($1, $2) as refreshed`, [
    fn,
    maxAgeMs,
  ]);
  return row!.refreshed;
}
