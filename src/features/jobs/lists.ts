/** The jobs of a tenant, in pages of limited cost: as a list shows them, or as an action needs them. */

import type { Database } from '../../db/database.ts';
import { readAllStored } from '../../engine/io/definitions/stored-definitions.ts';
import { inRunOfRows, jobRows, stateOfRows } from '../../engine/io/jobs/job-state.ts';
import { allowedAttempts } from '../../engine/model/definitions/retry-time.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import type { JobDependencies } from './jobs.ts';
import { readListedJobs, listJobs as readPageOfJobs, type ListedJob as StoredListedJob } from './list-jobs.ts';
import { type Overtaking, withOvertaking } from './overtaken.ts';
import { selectSameCause } from './same-cause.ts';
import { type JobPage, type JobWalk, walkJobs } from './walk-jobs.ts';

export type ListedJob = StoredListedJob & Overtaking;

/** The jobs of a tenant that pass the filter. Throws a ProblemError `not_found` if `likeJob` is no failure. */
export async function listJobs(
  { database }: JobDependencies,
  walk: JobWalk,
  likeJob?: string,
): Promise<JobPage<ListedJob>> {
  const keepAlike = likeJob === undefined ? undefined : await selectSameCause(database, walk.tenant, likeJob);
  const { items, next } = await readPageOfJobs(database, walk);
  const alike = keepAlike && new Set(await keepAlike(items.map(({ jobId }) => jobId)));
  const kept = items.filter(({ jobId }) => alike?.has(jobId) ?? true);
  return { items: await completeJobs(database, kept), next };
}

export interface SelectedJob {
  readonly id: string;
  readonly state: JobState;
  readonly sealedPack: string | null;
  /** It is `running` in a FIFO run, but its call has not left, or has already succeeded. */
  readonly inRun: 'follower' | 'noted' | null;
}

export function selectJobs(database: Database, walk: JobWalk): Promise<JobPage<SelectedJob>> {
  const columns = `job.id, ${stateOfRows} as state, job.sealed_pack as "sealedPack", ${inRunOfRows} as "inRun"`;
  return walkJobs(database, walk, { columns, joins: jobRows('candidate.id') });
}

/** These jobs as a list shows them, by id. Deleted jobs are left out. */
export async function summarizeJobs(database: Database, jobIds: readonly string[]): Promise<Map<string, ListedJob>> {
  const jobs = jobIds.length === 0 ? [] : await completeJobs(database, await readListedJobs(database, jobIds));
  return new Map(jobs.map((job) => [job.jobId, job]));
}

async function completeJobs(database: Database, items: readonly StoredListedJob[]): Promise<ListedJob[]> {
  const upstreams = await readAllStored(database, 'upstreams', [...new Set(items.map(({ upstream }) => upstream))]);
  const usual = new Map(upstreams.map(({ name, definition }) => [name, allowedAttempts(definition)]));
  // From the job, or else from the current definition of the upstream. null: the upstream is deleted.
  const maxAttemptsOf = ({ maxAttempts, upstream }: StoredListedJob) => maxAttempts ?? usual.get(upstream) ?? null;
  return (await withOvertaking(database, items)).map((job) => ({ ...job, maxAttempts: maxAttemptsOf(job) }));
}
