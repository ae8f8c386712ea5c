/** What a person can still do with a job. */
import type { JobSummary } from '../../library/generated/api-types.ts';
import { unsuccessful } from '../state.tsx';

/** The most jobs that a page collects, and that a redrive takes by their ids. */
export const maxJobs = 10_000;

export function isActionable({ state, replaced_by, superseded_by, erased_at }: JobSummary): boolean {
  return unsuccessful.includes(state) && !replaced_by && !superseded_by && !erased_at;
}

export function canRetry(job: JobSummary): boolean {
  return isActionable(job) && !job.overtaken;
}
