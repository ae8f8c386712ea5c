/**
 * The snapshot: a cache of the obstacles and counts of the whole service (sql/reports/snapshot.sql). It takes one read by key, whatever
 * the number of jobs.
 */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import type { Snapshot } from '../advice/snapshot.ts';

/** The latest snapshot of this version; undefined: there is none yet. */
export function readSnapshot(database: Database): Promise<Snapshot | undefined> {
  return read(database, `select * from sluice.snapshots where version = '${fn}'`, 'read-snapshot');
}

/** Takes a snapshot without storing it, so this also works while nothing can be written. */
export async function takeSnapshot(database: Database): Promise<Snapshot> {
  return (await read(
    database,
    `select now() as taken_at, 0 as took_ms, ${fn}.take_snapshot(${fn}.at_us(${fn}.clock_us())) as body`,
  ))!;
}

async function read(database: Database, source: string, name?: string): Promise<Snapshot | undefined> {
  const [row] = await database.query<{ body: Snapshot }>(
    `select s.body, s.taken_at as "takenAt", s.took_ms as "tookMs",
            (extract(epoch from clock_timestamp() - s.taken_at) * 1000)::float8 as "ageMs",
            (select coalesce(sum(w.unwritten), 0)::int from sluice.workers w where w.lease_expires_at > now()) as unwritten,
            (select o.failover_at from sluice.origin o) as "failoverAt",
            to_jsonb(array(select f.difference from sluice.filed_definitions f where f.difference is not null
                            order by f.kind, f.name limit 100)) as differences
       from (${source}) s`,
    [],
    name,
  );
  if (row === undefined) return undefined;
  const { body, ...about } = row;
  return { ...body, ...about };
}

/** Stores a new snapshot, unless the stored one is younger or another process is taking one. @param maxAgeMs null: any is too old */
export async function refreshSnapshot(database: Database, maxAgeMs: number | null): Promise<boolean> {
  const query = `select ${fn}.refresh_snapshot($1, $2) as refreshed`;
  return (await database.query<{ refreshed: boolean }>(query, [fn, maxAgeMs]))[0]!.refreshed;
}
