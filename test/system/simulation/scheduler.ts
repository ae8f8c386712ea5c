/** All that the simulation knows about the inside of the scheduler. */
import type { Database } from '../../../src/db/database.ts';
import { fn } from '../../../src/db/functions.ts';

/** Makes the next claim look at every lane with a ready job. An open lane without one could change who wins a tie. */
export async function resetHints(database: Database): Promise<void> {
  await database.query(
    `with lanes as (update sluice.lanes set closed_by = null where id in (select lane_id from sluice.ready_jobs))
     update sluice.lane_groups set closed_by = null, opens_at = to_timestamp(0)`,
    [],
    'simulation-reset',
  );
}

export async function countStalls(database: Database): Promise<number> {
  const [row] = await database.query<{ swept: { stalls: number } }>(`select ${fn}.sweep_stalls(0, 0, 1000) as swept`);
  return row!.swept.stalls;
}

/** Whether claims keep judging this job, and leave the room that it could use to a job whose turn is earlier. */
export async function waitsBehindSavedRoom(database: Database, jobId: string): Promise<boolean> {
  const rows = await database.query(
    `select from sluice.jobs j join sluice.lanes l on l.id = j.lane_id join sluice.lane_groups g on g.id = l.group_id
      where j.id = $1 and coalesce(l.closed_by, g.closed_by) = 'saved'
        and greatest(l.opens_at, g.opens_at) < ${fn}.at_us(${fn}.clock_us()) + interval '1 second'`,
    [jobId],
  );
  return rows.length > 0;
}
