/** From when a search by hand proves that a record is absent. An API can still store it after its call has timed out. */

import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { longestWorkMs } from '../../engine/decisions/outcome/lookups/found-record.ts';
import { findLookup } from '../../engine/decisions/outcome/lookups/lookup.ts';
import { readDefinitions } from '../../engine/io/definitions/stored-definitions.ts';
import type { Upstream } from '../../engine/model/definitions/definitions.ts';
import type { JobRequest } from '../../engine/model/jobs/job.ts';

type Row = JobRequest & { readonly jobId: string; readonly upstream: string; readonly calledAt: Date };

/** As long as a job waits at a 409 for its earlier call. */
const defaultAbsentAfterSeconds = 600;

const callsText = `
  select job.id as "jobId", job.upstream, job.method, job.path, job.body_is_text as "bodyIsText",
         case when api.definition ? 'lookups' then job.body end as body,
         coalesce(${fn}.last_possible_effect_at(job.id), job.created_at) as "calledAt"
    from unnest($1::uuid[]) asked (id)
   cross join lateral (select * from sluice.jobs x where x.id = asked.id offset 0) job
    left join sluice.upstreams api on api.name = job.upstream`;

/** ISO times, by the job's id. */
export async function readSearchTimes(database: Database, jobIds: readonly string[]): Promise<Map<string, string>> {
  if (jobIds.length === 0) return new Map();
  const jobs = await database.query<Row>(callsText, [jobIds]);
  const upstreams = await readDefinitions(database, 'upstreams', [...new Set(jobs.map(({ upstream }) => upstream))]);
  return new Map(jobs.map((job) => [job.jobId, searchAfter(job, upstreams.get(job.upstream))]));
}

/** @param upstream undefined: it is deleted */
function searchAfter(job: Row, upstream: Upstream | undefined): string {
  const seconds = findLookup(job, upstream ?? {})?.entry.absent_after_s ?? defaultAbsentAfterSeconds;
  const waitMs = Math.max(seconds * 1000, upstream === undefined ? 0 : longestWorkMs(upstream));
  return new Date(job.calledAt.getTime() + waitMs).toISOString();
}
