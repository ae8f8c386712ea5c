/** The progress of a batch as one bar: succeeded, failed and cancelled jobs. Failures are striped, so they read without colour. */
import type { BatchProgress } from '../library/generated/api-types.ts';
import { percent } from './format.ts';

/** Each is a share of all jobs, from 0 to 1. */
interface Shares {
  readonly ended: number;
  readonly failed: number;
  readonly cancelled: number;
}

/** One failure among a million jobs is still visible. */
const minFailedShare = 0.02;

export function ProgressBar({ ended, failed, cancelled }: Shares) {
  const shownFailed = failed > 0 ? Math.max(minFailedShare, failed) : 0;
  const parts = { succeeded: Math.max(0, ended - shownFailed - cancelled), failed: shownFailed, cancelled };
  return (
    <div
      class="progress"
      role="progressbar"
      aria-label="Progress of the batch"
      aria-valuenow={Math.floor(100 * ended)}
      aria-valuetext={`${percent(ended)} ended${failed > 0 ? ', with failures' : ''}${cancelled > 0 ? `, ${percent(cancelled)} cancelled` : ''}`}
    >
      {Object.entries(parts).map(
        ([name, share]) => share > 0 && <span key={name} class={name} style={{ width: `${100 * share}%` }} />,
      )}
    </div>
  );
}

export function sharesOf({ progress, jobs }: Pick<BatchProgress, 'progress' | 'jobs'>): Shares {
  const total = Math.max(1, jobCount(jobs));
  return { ended: progress, failed: (jobs.failed + jobs.expired) / total, cancelled: jobs.cancelled / total };
}

/** For example, its items are duplicates of the jobs of a cancelled batch. */
export function hasUnsentItems({ jobs, superseded = 0, conclusion }: BatchProgress): boolean {
  return jobs.cancelled > superseded && conclusion !== 'success';
}

export function jobCount(jobs: BatchProgress['jobs']): number {
  return Object.values(jobs).reduce((sum, n) => sum + n, 0);
}
