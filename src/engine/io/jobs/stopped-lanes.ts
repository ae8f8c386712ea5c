/**
 * Lets jobs continue that wait because an API has refused their credentials, and says whether a batch waits only for
 * that.
 *
 * After a 401, for example, Sluice does not fail job after job. It stops the lane. These functions run when the lanes
 * of a batch or an upstream are resumed. They also end the pause of refused questions.
 *
 * The statements are in sql/reports/batch-stops.sql, sql/actions/resume.sql and sql/actions/resume-questions.sql.
 */

import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import { jobRows, stateOfRows } from './job-state.ts';

/** Whether every job of the batch that has not ended and is not held waits in a stopped lane. */
export async function waitsOnlyInStoppedLanes(database: Database, batchId: string): Promise<boolean> {
  const others = await database.query(
    `select 1 from sluice.batch_items i ${jobRows('i.job_id')}
      where i.batch_id = $1 and i.verdict in ('accepted', 'duplicate')
        and case ${stateOfRows} when 'running' then true when 'held' then false
            else done.job_id is null and job.lane_id not in (
              select x.lane_id from ${fn}.batch_stops($1) x where ${fn}.reported_stop_state(x) = 'stopped') end
      limit 1`,
    [batchId],
  );
  return others.length === 0;
}

export async function resumeLanesOfBatch(database: Database, batchId: string): Promise<void> {
  await database.query(`select ${fn}.resume_questions(${fn}.asking_lanes_of_batch($1), true)`, [batchId]);
  await database.query(`select ${fn}.resume_lanes(array(select s.lane_id from ${fn}.batch_stops($1) s))`, [batchId]);
}

export async function resumeLanesOfUpstream(database: Database, upstream: string): Promise<void> {
  await database.query(`select ${fn}.resume_questions(${fn}.asking_lanes($1, null), false)`, [upstream]);
  await database.query(`select ${fn}.resume_lanes(${fn}.stopped_lanes($1))`, [upstream]);
}

/**
 * Also ends outages and cooldowns, and lets one call through at once. Returns the seconds for which kept cooldowns still last.
 * @param partitionKey null: all partitions
 */
export async function resumeUpstreamNow(
  database: Database,
  upstream: string,
  partitionKey: string | null,
  keepsCooldowns = false,
): Promise<number | null> {
  await database.query(`select ${fn}.resume_questions(${fn}.asking_lanes($1, $2), true)`, [upstream, partitionKey]);
  return selectValue(database, `${fn}.resume_upstream($1, $2, $3)`, [upstream, partitionKey, keepsCooldowns]);
}
