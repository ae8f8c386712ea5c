/**
 * Reads why jobs cannot start now. Each such reason is an *obstacle*: for example a paused queue, a full rate limit, or
 * a cooldown until 12:05 after a 429. The explanations and estimates that users see are derived from them.
 *
 * Each function asks about one kind of subject, such as batches, upstreams or rate limits, with one statement
 * (sql/reports/obstacles.sql). The cost does not grow with the number of jobs or accounts.
 */

import { wasDiskFull } from '../../../db/connections.ts';
import { commitsHangSince, type Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import type { CoveringLimit } from '../../decisions/reports/condition.ts';
import { type Obstacle, ofService } from '../../decisions/reports/obstacle.ts';

export interface Obstacles {
  /** The database's clock. */
  readonly now: Date;
  readonly obstacles: readonly Obstacle[];
}

type Reader = Pick<Database, 'query'>;

/**
 * A write that failed on a full disk counts as an obstacle for this long. While the disk stays full, more writes fail.
 */
const fullDiskMs = 60_000;

export const withClock = `with clock as materialized (select ${fn}.at_us(${fn}.clock_us()) as now)`;

/**
 * @param job a job of the first lane, and the tenant who asks. A lane that is stopped, as after a 401, may still let
 * this job through
 */
export async function readLaneObstacles(
  reader: Reader,
  laneIds: readonly number[],
  job?: { readonly jobId: string; readonly tenant: string },
): Promise<Obstacles> {
  const [row] = await reader.query<Obstacles>(
    `${withClock} select now, ${fn}.obstacles(${fn}.lane_refs($1, array[$2::uuid]), $3, now) as obstacles from clock`,
    [laneIds, job?.jobId ?? null, job?.tenant ?? null],
    'obstacles-of-lanes',
  );
  return row!;
}

/** Of lanes that need not exist yet. */
export async function readPlannedObstacles(
  reader: Reader,
  tenant: string,
  lanes: ReadonlyArray<{ readonly queue: string; readonly upstream: string; readonly partitionKey: string }>,
): Promise<Obstacles> {
  const [row] = await reader.query<Obstacles>(
    `${withClock} select now, ${fn}.obstacles(array(
       select ${fn}.planned_lane(l.queue, l.upstream, l."partitionKey", $2)
         from jsonb_to_recordset($1::jsonb) l (queue text, upstream text, "partitionKey" text)), $2, now) as obstacles from clock`,
    [JSON.stringify(lanes), tenant],
    'obstacles-of-planned-lanes',
  );
  return row!;
}

export function withDatabaseObstacles<T extends Obstacles>(database: Database, read: T): T {
  return { ...read, obstacles: [...databaseObstacles(database, fullDiskMs), ...read.obstacles] };
}

/** What this process has noticed of PostgreSQL. @param withinMs how long a write that met a full disk counts */
export function databaseObstacles(database: Database, withinMs: number): Obstacle[] {
  const since = commitsHangSince(database)?.toISOString();
  const obstacles: Obstacle[] = wasDiskFull(database, withinMs) ? [{ ...ofService, is: 'disk_full' }] : [];
  return since === undefined ? obstacles : [...obstacles, { ...ofService, is: 'commits_hang', since }];
}

export async function readUpstreamObstacles(reader: Reader, names: readonly string[]): Promise<Obstacles> {
  const [row] = await reader.query<Obstacles>(
    `${withClock} select now, ${fn}.obstacles(${fn}.troubled_lanes($1, '{}', null, now) || array(
       select ${fn}.new_lane_ref(limits => array[r.name]) from sluice.rate_limits r
        where r.upstreams && $1 and r.deleted_at is null), null, now) as obstacles from clock`,
    [names],
    'obstacles-of-upstreams',
  );
  return row!;
}

/**
 * The obstacles of each window and of the upstreams that it covers, in the same order. A partition key of null means
 * all windows of the limit.
 */
export function readWindowObstacles(
  reader: Reader,
  windows: ReadonlyArray<{ readonly limit: string; readonly partitionKey: string | null }>,
): Promise<Array<Obstacles & CoveringLimit>> {
  return reader.query(
    `${withClock} select now, w.name, coalesce(c.by_partition, false) as by_partition, coalesce(c.upstreams, '{}') as upstreams,
            ${fn}.obstacles(${fn}.troubled_lanes(c.upstreams, array[w.name], case when c.by_partition then w.key else '' end, now),
                            null, now) as obstacles
       from clock cross join unnest($1::text[], $2::text[]) with ordinality w (name, key, index)
       left join ${fn}.limit_coverage() c on c.name = w.name collate "C" order by w.index`,
    [windows.map(({ limit }) => limit), windows.map(({ partitionKey }) => partitionKey)],
    'obstacles-of-windows',
  );
}
