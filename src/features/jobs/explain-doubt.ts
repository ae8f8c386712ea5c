/**
 * Says what Sluice does about a job whose call may have taken effect. It asks the functions that the worker asks. Pure.
 * A person's next step comes from src/features/advice.
 */

import {
  isNeverRepeated,
  type RepeatedCall,
  type RepeatRisk,
  repeatRisk,
} from '../../engine/decisions/outcome/doubts/effect.ts';
import { findLookup } from '../../engine/decisions/outcome/lookups/lookup.ts';
import type { Upstream } from '../../engine/model/definitions/definitions.ts';
import type { JobRequest, Ledger } from '../../engine/model/jobs/job.ts';

export interface SentJob extends JobRequest, Omit<RepeatedCall, keyof JobRequest>, Pick<Ledger, 'outcomeUnknown'> {
  /** What takes the place of its next call. */
  readonly question: 'lookup' | 'poll' | null;
  readonly retryPolls?: boolean;
  /** What the last search since its last call has seen, if that left the doubt. */
  readonly seen: string | null;
  /** For a held job: neither a seal nor a new address keeps its retry from making a lookup. */
  readonly mayLookUp: boolean;
  /** A poll has decided its last call, so no response was lost. */
  readonly operationEnded?: boolean | null | undefined;
}

export interface Doubt extends Pick<SentJob, 'method' | 'seen' | 'mayLookUp' | 'operationEnded'> {
  /** What Sluice sends in place of the job's next call. */
  readonly search: 'lookup' | 'poll' | null;
  readonly hasLookup: boolean;
  readonly risk: RepeatRisk | null;
  /** If the job has ended, a retry can apply it twice. The claim would only hold it for an expired key. */
  readonly isRetryUnsafe: boolean;
}

/** null: no call of the job is in doubt. */
export function findDoubt(job: SentJob, reason: string | null, upstream: Upstream): Doubt | null {
  if (job.question === 'poll' && (reason !== 'upstream_changed' || job.retryPolls)) {
    const { method, seen } = job;
    return { method, seen, search: 'poll', hasLookup: false, mayLookUp: false, risk: null, isRetryUnsafe: false };
  }
  if (job.question === null && !job.outcomeUnknown && reason !== 'outcome_unknown') return null;
  const hasLookup = findLookup(job, upstream) !== null;
  return {
    method: job.method,
    seen: job.seen,
    search: job.question === 'lookup' && hasLookup ? 'lookup' : null,
    hasLookup,
    mayLookUp: job.mayLookUp,
    operationEnded: job.operationEnded,
    risk: repeatRisk(job, upstream),
    isRetryUnsafe: job.outcomeUnknown && isNeverRepeated(job, upstream),
  };
}

const risks: Readonly<Record<RepeatRisk, string>> = {
  no_key: 'the API has no idempotency keys',
  key_expired: 'the API may have forgotten its key',
  declared: 'on_unknown is "hold"',
};

/** The facts behind a hold, beyond those in its advice. */
export function whyHeld(reason: string | null, doubt: Doubt | null = null): string[] {
  if (doubt?.search === 'poll') return ['If operation_path of the job is wrong, correct follow.get first'];
  if (reason === 'operation_unknown')
    return [
      'The API has accepted the call, but has named no operation that Sluice may poll. A retry sends the call again',
      'If follow.get is wrong, correct it: the job then has retry_polls, unless its accepting response is no longer stored',
    ];
  return [
    ...(doubt?.risk ? [`Sluice does not repeat its call, because ${risks[doubt.risk]}`] : []),
    ...(reason === 'outcome_unknown' && doubt !== null ? aboutLookups(doubt) : []),
  ];
}

function aboutLookups({ method, seen, hasLookup, mayLookUp, operationEnded }: Doubt): string[] {
  if (operationEnded && !hasLookup) return ['Its operation has ended, so a retry sends the call again'];
  const saw = seen === null ? [] : [`Its last search: ${seen}`];
  if (hasLookup && !mayLookUp) return saw;
  if (hasLookup)
    return [...saw, 'A retry without look_only makes its lookup first, but sends the call if that proves nothing'];
  if (method !== 'POST' && method !== 'PUT') return saw;
  return [...saw, 'No entry of "lookups" applies to it. For a create, such an entry lets Sluice find the record'];
}
