/** Stopped lanes, as the settle of an answer such as 401 leaves them. */
import type { Database } from '../../src/db/database.ts';

export interface Stop {
  /** The job whose answer stopped its lane. */
  readonly jobId: string;
  readonly state?: 'asking' | 'stopped';
  readonly status?: number;
  /** null: the answer is with the attempt. */
  readonly message?: string | null;
}

export async function stopLaneOf(
  database: Database,
  { jobId, state = 'stopped', status = 401, message = 'bad key' }: Stop,
): Promise<void> {
  await database.query(
    `with stop as (
       insert into sluice.stops (lane_id, state, job_id, status, message, at, refused)
       select j.lane_id, $2, j.id, $3, $4, clock_timestamp(), array[j.id] from sluice.jobs j where j.id = $1 returning lane_id)
     update sluice.lanes l set opens_at = 'infinity', closed_by = 'stopped' from stop where l.id = stop.lane_id`,
    [jobId, state, status, message],
  );
}
