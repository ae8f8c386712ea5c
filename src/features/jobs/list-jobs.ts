/** What a list reads of the jobs that it selects (`walk-jobs.ts`). */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { stateOfRows } from '../../engine/io/jobs/job-state.ts';
import type { JobFilter } from './job-filter.ts';
import { type JobSummary, summaryColumns, summaryJoins } from './job-summary.ts';
import type { StoredAttempt } from './read-jobs.ts';
import { type JobPage, type JobWalk, usualBounds, type WalkBounds, walkJobs } from './walk-jobs.ts';

export interface ListedJob extends JobSummary {
  /** From the attempt whose response ended the job; null: none did. */
  readonly response: Pick<StoredAttempt, 'truncated' | 'sha256'> | null;
}

/** A short id has no index, but it is compared before a candidate is looked up. */
const shortIdBounds: WalkBounds = { ...usualBounds, maxLookedAt: 100_000 };

/** A person who searches tries many filters that match little. */
const searchBounds: WalkBounds = { ...usualBounds, maxLookedAt: 5_000, largestLook: 2_000 };

function chooseBounds(filter: JobFilter): WalkBounds {
  const { shortId, lastCallStatus, partitionKey, pathContains, label, orderingKey, metadata } = filter;
  const time = filter.since ?? filter.until ?? filter.endedSince ?? filter.endedUntil;
  if (shortId !== undefined && time === undefined) return shortIdBounds;
  const searched = lastCallStatus ?? partitionKey ?? pathContains ?? label ?? orderingKey ?? metadata ?? time;
  return searched === undefined ? usualBounds : searchBounds;
}

/** The columns of a listed job. `joins` includes the joins of `jobRows`, over `candidate.id`. */
const listedView = {
  columns: `job.id, ${summaryColumns}, attempt.truncated, encode(attempt.sha256, 'hex') as sha256`,
  joins: `${summaryJoins('candidate.id')}
    left join lateral (
      select * from ${fn}.deciding_response(done.job_id, done.status, done.calls, done.evidence) x
       where not x.lacks_answer offset 0) attempt on true`,
};

/** One page of jobs. */
export async function listJobs(
  database: Database,
  walk: JobWalk,
  bounds = chooseBounds(walk.filter),
): Promise<JobPage<ListedJob>> {
  const { items, next } = await walkJobs<ListedRow>(database, walk, listedView, bounds);
  return { items: items.map(toListedJob), next };
}

/** Of any tenant. Deleted jobs are left out. */
export async function readListedJobs(database: Database, jobIds: readonly string[]): Promise<ListedJob[]> {
  const rows = await database.query<ListedRow>(
    `select ${listedView.columns} from unnest($1::uuid[]) candidate (id) ${listedView.joins}
      where job.id is not null and ${stateOfRows} is not null`,
    [jobIds],
  );
  return rows.map(toListedJob);
}

type ListedRow = JobSummary &
  Pick<StoredAttempt, 'sha256'> & { readonly id: string; readonly truncated: boolean | null };

function toListedJob({ id, truncated, sha256, ...job }: ListedRow): ListedJob {
  return { ...job, response: truncated === null ? null : { truncated, sha256 } };
}

/** Leaves out jobs that are not failures of the tenant. */
export function readCauses(database: Database, tenant: string, jobIds: readonly string[]) {
  const text = `select * from ${fn}.failure_causes($1, $2::uuid[])`;
  return database.query<{ readonly jobId: string; readonly cause: string }>(text, [tenant, jobIds]);
}
