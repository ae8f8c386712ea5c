/** The filter `like_job` of lists and actions: the failures in the same group as one job (sql/reports/failures.sql). */
import type { Database } from '../../db/database.ts';
import { ProblemError } from '../../system/errors.ts';
import { readCauses } from './list-jobs.ts';

/** Returns a function that keeps the ids of that group. Throws a ProblemError `not_found` if `likeJob` is no failure. */
export async function selectSameCause(database: Database, tenant: string, likeJob: string) {
  // Read the cause only once, because an action changes the example itself.
  const [example] = await readCauses(database, tenant, [likeJob]);
  if (example === undefined) {
    const detail = `job ${likeJob} is not among the failures; list them again, and use the job of a group`;
    throw new ProblemError('not_found', detail);
  }
  return async (jobIds: readonly string[]): Promise<string[]> =>
    (await readCauses(database, tenant, jobIds)).flatMap(({ jobId, cause }) => (cause === example.cause ? jobId : []));
}
