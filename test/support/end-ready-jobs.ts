/** Fails or holds all ready jobs in one statement, without calls. */
import type { Database } from '../../src/db/database.ts';
import { fn } from '../../src/db/functions.ts';

export async function endReadyJobs(database: Database, state: 'failed' | 'held'): Promise<void> {
  const fields = { state, reason: state === 'held' ? 'outcome_unknown' : 'rejected_by_upstream', status: 422 };
  const jobsAs = (type: string) => `array_agg(jsonb_populate_record(null::${fn}.${type}, to_jsonb(r) || $1::jsonb))`;
  await database.query(
    `with gone as (delete from sluice.ready_jobs returning job_id, lane_id, rank, seq, cost, epoch, calls, attempts_used, throttles)
     select ${fn}.${state === 'held' ? `park(${jobsAs('waiting_job')})` : `end_jobs(${jobsAs('done_job')}, now())`} from gone r`,
    [JSON.stringify(fields)],
  );
}
