/**
 * Chooses a person's next step for a job that is held or has ended without a success. Pure.
 * Invariant: following the step doubles nothing, and ends the problem or leads to another step. `words.ts` words it.
 */
import { mayFollowEffect } from '../../engine/decisions/outcome/redirect.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';

export interface JobFacts {
  readonly jobId: string;
  readonly batchId: string;
  readonly key: string;
  readonly state: JobState;
  readonly reason: string | null;
  /** Of its last call. */
  readonly status: number | null;
  readonly message: string | null;
  /** Why it gets no further call. `cancelled`: by itself, and not with its batch. */
  readonly closed: Closed | null;
  /** The end of its chain of replacements, which may be the job itself (`fn.last_replacement`). */
  readonly last: {
    readonly jobId: string;
    readonly batchId: string | null;
    readonly result: 'passed' | 'unsent' | 'deleted' | 'open';
  };
  /** The job that has its key now. null: the key has expired. */
  readonly keyOwner: string | null;
  /** A job that has made the same call since the key expired. */
  readonly repeatedBy: string | null;
  readonly isInDoubt: boolean;
  /** A retry under the same key could apply its call twice. */
  readonly isRepeatUnsafe: boolean;
  /** This forbids a fresh key, except after a stored error. */
  readonly hasUnknownOutcome: boolean;
  readonly hasStoredError: boolean;
  /** A person has retried it, and its last call has the same status as before. */
  readonly hasFailedAgain: boolean;
  /** It got only 429s while other calls succeeded (`fn.throttled_alone_since`). */
  readonly isThrottledAlone?: boolean;
  readonly hadFreshKey: boolean;
  readonly retryPolls: boolean;
  /** Its upstream and its queue still exist. */
  readonly isDefined: boolean;
  /** No call has ever reached its address. */
  readonly isUnreached?: boolean;
  readonly apiHasKeys: boolean;
  /** Until when the API knows the key of its calls in doubt. null: there is no such key. */
  readonly keyKnownUntil: Date | null;
}

export type Closed = 'overtaken' | 'dismissed' | 'erased' | 'cancelled' | 'deleted';

/** A way to make the call again. */
export type Send =
  | { readonly is: 'retry'; readonly until: Date | null }
  /** Only the user knows whether the item is wrong and needs a replacement, or whether a retry will do. */
  | { readonly is: 'correct'; readonly freshKey: boolean }
  | { readonly is: 'fresh_key' }
  | { readonly is: 'replace' }
  /** A new item without `replaces`. */
  | { readonly is: 'resubmit' };

export type Step =
  | Send
  /** Look for the record at the API. */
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
  if (job.closed !== null) return { is: 'none', why: job.closed };
  const otherJob = job.repeatedBy ?? (keyOwner === jobId ? null : keyOwner);
  if (otherJob !== null) return { is: 'dismiss', otherJob };
  if (job.retryPolls) return { is: 'poll_again' };
  const send = chooseSend(job, jobs);
  if (!needsSearch(job, send)) return send;
  const takesReceipt = keyOwner === jobId && (job.isInDoubt || job.state === 'held');
  return { is: 'search', ifFound: takesReceipt ? 'receipt' : 'dismiss', ifAbsent: send };
}

function chooseSend(job: JobFacts, jobs: number): Send {
  const isRefused = job.reason === 'rejected_by_upstream' && (job.status ?? 0) < 500;
  const keepsError = hasLastingError(job, jobs) || (job.isThrottledAlone && jobs <= maxSearches);
  if (job.hasStoredError || (keepsError && job.apiHasKeys)) {
    if (job.hasUnknownOutcome && !job.hasStoredError) return { is: job.keyOwner === null ? 'resubmit' : 'replace' };
    return isRefused || job.hadFreshKey ? { is: 'correct', freshKey: true } : { is: 'fresh_key' };
  }
  if (isRefused || keepsError) return { is: 'correct', freshKey: false };
  return { is: 'retry', until: job.isRepeatUnsafe ? null : job.keyKnownUntil };
}

/** If more jobs get a gateway's error again, the outage has gone on. A search for each record would take too long. */
const maxSearches = 20;

/** Some APIs replay a stored error without a mark. Only its return after a retry shows that. */
function hasLastingError({ hasFailedAgain, status, isInDoubt }: JobFacts, jobs: number): boolean {
  if (!hasFailedAgain || status === null) return false;
  // The API may be working under this key, and only a job in doubt gets a search.
  if ((status === 409 || status === 503) && !isInDoubt) return false;
  return status < 502 || jobs <= maxSearches;
}

function needsSearch({ state, reason, status, isInDoubt, isRepeatUnsafe }: JobFacts, send: Send): boolean {
  if (isRepeatUnsafe || (isInDoubt && send.is !== 'retry')) return true;
  if (state === 'held') return reason !== 'missing_secret' && reason !== 'unknown_account';
  return status !== null && mayFollowEffect(status);
}
