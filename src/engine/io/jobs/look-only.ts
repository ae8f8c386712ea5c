/**
 * Selects the jobs to which a retry with `"look_only": true` applies.
 *
 * Suppose that 20 POSTs have timed out, so their jobs are held: each may have created its record. The operator adds an
 * entry to the upstream's `lookups`, which says how to search for such a record. A retry with `look_only` then searches
 * first, and sends a job again only if its record is surely absent. This file picks the jobs for which that search
 * works. The retry and the advice that proposes it both ask here, so they agree.
 */

import type { Queryable } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { findLookup } from '../../decisions/outcome/lookups/lookup.ts';
import type { JobRequest } from '../../model/jobs/job.ts';
import { readDefinitions } from '../definitions/stored-definitions.ts';
import { inDoubtOfRows, inheritsDoubtOfRows, jobRows, retryPollsOfRows } from './job-state.ts';
import { findLostOperations } from './operation-addresses.ts';

type Row = JobRequest & { readonly jobId: string; readonly upstream: string; readonly isUnconfirmed: boolean };

/**
 * Selects the jobs in doubt. It leaves out a job whose retry only polls for a result. It also leaves out a job that
 * `replaces` one in doubt: the two may have different references, so a search for the new one proves nothing about the
 * old call.
 */
const candidatesText = `
  select job.id as "jobId", job.upstream, job.method, job.path, job.body, job.body_is_text as "bodyIsText",
         (${fn}.last_call(job.id, null, now()) ->> 'isUnconfirmed')::boolean as "isUnconfirmed"
    from unnest($1::uuid[]) asked (id) ${jobRows('asked.id')}
   where ${inDoubtOfRows} and not ${inheritsDoubtOfRows} and not (${retryPollsOfRows})
     and ${fn}.can_ask_about_calls(job.id)`;

/** Picks the jobs in doubt that get a lookup, after which a worker sends them only if their record is surely absent. */
export async function findSearchable(database: Queryable, jobIds: readonly string[]): Promise<Set<string>> {
  const jobs = jobIds.length === 0 ? [] : await database.query<Row>(candidatesText, [jobIds]);
  if (jobs.length === 0) return new Set();
  const upstreams = await readDefinitions(database, 'upstreams', [...new Set(jobs.map(({ upstream }) => upstream))]);
  const polling = await findLostOperations(database, jobIds);
  const searchable = jobs.filter((job) => {
    const lookup = findLookup(job, upstreams.get(job.upstream) ?? {});
    if (lookup === null || polling.has(job.jobId)) return false;
    // `isUnconfirmed`: the last call got an error, such as a 503, that is probably true. Without `absent_after_s`, the
    // worker would then send the job again after any empty search (`afterAbsence`), although nothing is proven.
    return !job.isUnconfirmed || lookup.entry.absent_after_s !== undefined;
  });
  return new Set(searchable.map(({ jobId }) => jobId));
}
