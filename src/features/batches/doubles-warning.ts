/** Gives the poll the warning that `/failures` has for a job whose repeats may each store another record. */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { adviseOnFailing, type FailingFacts } from '../advice/failing.ts';
import type { Words } from '../advice/say.ts';

/** null: the warning no longer applies. */
export async function readDoublesWarning(database: Database, jobId: string): Promise<Words | null> {
  const [job] = await database.query<FailingFacts>(`select * from ${fn}.failing_groups($1, 1)`, [[jobId]]);
  return job === undefined || job.repeated_status === null ? null : adviseOnFailing(job, undefined);
}
