/** The second statement of a poll: all that a healthy batch needs besides its count and its estimate. */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { type Obstacles, withClock, withDatabaseObstacles } from '../../engine/io/reports/read-obstacles.ts';
import type { Warnings } from '../advice/batch-facts.ts';
import { type CountedBatch, countActive } from './batch-status.ts';
import type { JobCount } from './count-batch-jobs.ts';
import type { Poll } from './poll-memory.ts';
import { callbackBatches } from './read-callbacks.ts';

export interface Details extends Obstacles, Pick<Poll, 'watchedLanes' | 'stamp'> {
  /** A waiting job of the batch needs no person. false: that is unknown. */
  readonly canMove: boolean;
  readonly following: number;
  /** The POSTs and PATCHes that were sent again after a call in doubt. */
  readonly repeated: number;
  readonly warnings: Warnings | null;
  readonly hasCallbacks: boolean;
}

export async function readDetails(
  database: Database,
  tenant: string,
  batch: CountedBatch,
  counts: readonly JobCount[],
): Promise<Details> {
  const active = countActive(batch);
  const mayWait = batch.jobs.scheduled + batch.jobs.ready > 0 || counts.some((count) => count.mayStandStill);
  const [details] = await database.query<Details>(
    `${withClock}
     select now, coalesce((found).obstacles, '[]') as obstacles, (found).can_move is true as "canMove",
            coalesce(to_json((found).watched_lanes), '[]') as "watchedLanes",
            case when $4 > 0 then ${fn}.stamp((found).watched_lanes, $5, now) end as stamp,
            case when $4 > 0 then least($4, ${fn}.count_following_jobs($2)) else 0 end as following,
            case when $4 > 0 then ${fn}.poll_warnings($2, (found).obstacles) end as warnings,
            ${fn}.count_repeated_jobs($2) as repeated, (select true from ${callbackBatches} b limit 1) is true as "hasCallbacks"
       from clock left join lateral (select ${fn}.batch_obstacles($2, false, now) as found where $3 offset 0) o on true`,
    [tenant, batch.batchId, mayWait, active, batch.counts.total],
    'batch-details',
  );
  return mayWait ? withDatabaseObstacles(database, details!) : details!;
}
