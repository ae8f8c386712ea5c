/**
 * Keeps a job from a call that it has no account for. The intake rejects such items, but an account can be created, given away or
 * deleted after a job was accepted.
 */

import type { Upstream } from '../../../model/definitions/definitions.ts';
import { isCallback } from '../../../model/jobs/callback.ts';
import type { ClaimedJob } from '../../../model/jobs/job.ts';
import { mayReach } from '../../credentials/upstream-of-account.ts';
import { type Settlement, spendNothing } from '../settlement.ts';

/** Holds the job. The message does not tell whether another tenant has the account. null: the job may be sent. */
export function refuseUnknownAccount(job: ClaimedJob, upstream: Upstream): Settlement | null {
  const isRequired =
    job.needsAccount || job.pack?.riders.some(({ needsAccount }) => needsAccount) || upstream.accounts === 'required';
  const { account } = job;
  if (account?.tenant === job.tenant && !mayReach(account.baseUrl, account, upstream)) {
    const why = `account_origins of the upstream ${job.upstream} no longer allows the base_url of the account`;
    return hold(job, `${why}; PUT the account with another address, then retry the job`);
  }
  // A callback cannot name an account.
  if (job.account === undefined ? !isRequired || isCallback(job) : job.account.tenant === job.tenant) return null;
  const error = `the tenant has no account with this partition key at the upstream ${job.upstream}; PUT the account, then retry the job`;
  return hold(job, error);
}

function hold(job: ClaimedJob, error: string): Settlement {
  // The last attempt of a job with an operation must stay the accepted call.
  const outcome = job.operation ? null : 'not_sent';
  return { ...spendNothing(job, error), outcome, next: { kind: 'held', reason: 'unknown_account' } };
}
