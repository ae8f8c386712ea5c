/** The dismissal of many jobs (`actions/act-on-jobs.ts`). It leaves out later failures, so that it ends. */
import { idsOf, type JobAction, withIds } from '../actions/act-on-jobs.ts';
import { dismissJobs } from './dismiss-jobs.ts';
import { findFailures } from './queries.ts';
import { retryable, retryableIn } from './retry.ts';

export const dismissAction: JobAction = {
  order: 'asc',
  usualFilter: (beganUs) => ({ states: retryable, notDismissed: true, restingSinceUs: beganUs }),
  async step({ database, tenant, filter, dryRun }, jobs) {
    const act = dryRun ? findFailures : dismissJobs;
    return { changed: withIds(jobs, await act(database, tenant, idsOf(jobs), retryableIn(filter))) };
  },
};
