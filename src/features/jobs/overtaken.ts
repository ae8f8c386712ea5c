/** Adds to jobs whether a later job of their ordering key has overtaken them. A page of jobs takes at most one query. */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import type { JobSummary } from './job-summary.ts';

export interface Overtaking {
  readonly isOvertaken: boolean;
  /** null: the job is not overtaken, or retention has deleted the later job. */
  readonly overtakenBy: string | null;
}

const unsuccessful: readonly JobState[] = ['failed', 'cancelled', 'expired', 'held'];

export async function withOvertaking<T extends JobSummary>(
  database: Database,
  jobs: readonly T[],
): Promise<Array<T & Overtaking>> {
  const jobIds = jobs
    .filter(({ orderingKey, state, replacedBy }) => orderingKey !== null && unsuccessful.includes(state) && !replacedBy)
    .map(({ jobId }) => jobId);
  const rows =
    jobIds.length === 0
      ? []
      : await database.query<{ job_id: string; overtaken_by: string | null }>(
          `select job_id, overtaken_by from ${fn}.overtaken($1::uuid[])`,
          [jobIds],
        );
  const later = new Map(rows.map((row) => [row.job_id, row.overtaken_by]));
  return jobs.map((job) => ({ ...job, isOvertaken: later.has(job.jobId), overtakenBy: later.get(job.jobId) ?? null }));
}
