/**
 * Chooses a person's next step for a job that is held or has ended without a success. Pure.
 *
 * Invariant: a step that sends a call has a proof, or a search before it. Following a step ends the problem, or leads to
 * another step. `requests.ts` builds its requests, and `words.ts` words them.
 */

import type { Proof } from '../../engine/decisions/outcome/doubts/repeat-proof.ts';
import { isGatewayTimeout, isServerFailure } from '../../system/job-values.ts';
import type { Closed, JobFacts } from './job-facts.ts';

/** A way to make the call again. */
export type Send =
  | { readonly is: 'retry' }
  /** Only the user knows whether the item is wrong and needs a replacement, or whether a retry will do. */
  | { readonly is: 'correct'; readonly freshKey: boolean }
  | { readonly is: 'fresh_key' }
  | { readonly is: 'replace' }
  /** A new item without `replaces`. */
  | { readonly is: 'resubmit' };

export type Step =
  | (Send & { readonly proof: Proof })
  | { readonly is: 'retry_pack'; readonly proof: Extract<Proof, { is: 'same_pack' }> }
  | { readonly is: 'judge' }
  /** Sluice looks for the record. */
  | { readonly is: 'look_only'; readonly ifAbsent: Send }
  /** A person looks for the record at the API. */
  | { readonly is: 'search'; readonly ifFound: 'receipt' | 'dismiss'; readonly ifAbsent: Send }
  | { readonly is: 'poll_again' }
  | { readonly is: 'dismiss'; readonly otherJob: string }
  | { readonly is: 'see_replacement' }
  | { readonly is: 'correction_unsent' }
  | { readonly is: 'none'; readonly why: Closed };

/** @param jobs how many jobs share its cause. @returns null: the job or its last replacement has succeeded */
export function nextStep(job: JobFacts, jobs = 1): Step | null {
  const { last, keyOwner, jobId } = job;
  if (last.result === 'passed') return null;
  if (last.result === 'deleted') return { is: 'none', why: 'deleted' };
  if (last.result === 'unsent') return { is: 'correction_unsent' };
  if (last.jobId !== jobId) return { is: 'see_replacement' };
  if (job.state === 'succeeded') return null;
  if (job.succeedsIfJudged !== null) return { is: 'judge' };
  if (job.closed !== null) return { is: 'none', why: job.closed };
  const otherJob = job.repeatedBy ?? (keyOwner === jobId ? null : keyOwner);
  if (otherJob !== null) return { is: 'dismiss', otherJob };
  if (job.proof?.is === 'only_polls') return { is: 'poll_again' };
  const send = chooseSend(job, jobs);
  return withProof(job, send) ?? searchFirst(job, send);
}

/** null: the job has no proof for this way to send it. */
function withProof({ proof, isInDoubt }: JobFacts, send: Send): Step | null {
  switch (proof?.is) {
    case 'no_effect':
      return isInDoubt ? null : { ...send, proof };
    case 'repeatable':
      return send.is === 'retry' || !isInDoubt ? { ...send, proof } : null;
    case 'same_key':
      return send.is === 'retry' ? { ...send, proof } : null;
    case 'same_pack':
      return send.is === 'retry' ? { is: 'retry_pack', proof } : null;
    default:
      return null;
  }
}

function searchFirst(job: JobFacts, ifAbsent: Send): Step {
  // No lookup can submit a new item. But the first absence may allow a fresh key instead.
  // Another unclear lookup would only hold the job, whose next step would be the retry that has just failed.
  const needsNewItem = isNewItem(ifAbsent) && (job.hasFailedAfterAbsence || job.hasFailedAfterUnclear);
  if (job.isSearchable && !needsNewItem) return { is: 'look_only', ifAbsent };
  const takesReceipt = job.keyOwner === job.jobId && (job.isInDoubt || job.state === 'held');
  return { is: 'search', ifFound: takesReceipt ? 'receipt' : 'dismiss', ifAbsent };
}

export function isNewItem(send: Send): boolean {
  return send.is === 'replace' || send.is === 'resubmit';
}

/** Only what would help. It does not ask what is safe. */
function chooseSend(job: JobFacts, jobs: number): Send {
  const isRefused = job.reason === 'rejected_by_upstream' && !isServerFailure(job.status ?? 0);
  const keepsError = hasLastingError(job, jobs) || (job.isThrottledAlone && jobs <= maxSearches);
  if (job.hasStoredError || (keepsError && job.idempotencyHeader !== null)) {
    if (job.hasUnknownOutcome && !job.hasStoredError) return { is: job.keyOwner === null ? 'resubmit' : 'replace' };
    return isRefused || job.hadFreshKey ? { is: 'correct', freshKey: true } : { is: 'fresh_key' };
  }
  if (isRefused || keepsError) return { is: 'correct', freshKey: false };
  return { is: 'retry' };
}

/** If more jobs get a gateway's error again, the outage has gone on. A search for each record would take too long. */
const maxSearches = 20;

/** Some APIs replay a stored error without a mark. Only its return after a retry shows that. */
function hasLastingError({ hasFailedAgain, status, isInDoubt }: JobFacts, jobs: number): boolean {
  if (!hasFailedAgain || status === null) return false;
  // The API may be working under this key, and only a job in doubt gets a search.
  if ((status === 409 || status === 503) && !isInDoubt) return false;
  return (status < 502 && !isGatewayTimeout(status)) || jobs <= maxSearches;
}
