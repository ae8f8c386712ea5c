/** Fails or holds all ready jobs in one statement, without calls. */
import type { Database } from '../../src/db/database.ts';
import { fn } from '../../src/db/functions.ts';

/** @param schema has the functions of the build that has created the database */
export async function endReadyJobs(database: Database, state: 'failed' | 'held', schema = fn): Promise<void> {
  const fields = { state, reason: state === 'held' ? 'outcome_unknown' : 'rejected_by_upstream', status: 422 };
  const jobsAs = (type: string) =>
    `array_agg(jsonb_populate_record(null::${schema}.${type}, to_jsonb(r) || $1::jsonb))`;
  await database.query(
    `with gone as (delete from sluice.ready_jobs returning job_id, lane_id, rank, seq, cost, epoch, calls, attempts_used, throttles)
     select ${schema}.${state === 'held' ? `park(${jobsAs('waiting_job')})` : `end_jobs(${jobsAs('done_job')}, now())`} from gone r`,
    [JSON.stringify(fields)],
  );
}
