/** All that the choice of a next step may know about a job. `read-facts.ts` reads it. */

import type { Proof } from '../../engine/decisions/outcome/doubts/repeat-proof.ts';
import type { PlainRefusal } from '../../engine/decisions/reports/stated-limit.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import type { NamedCall } from './question.ts';

export interface JobFacts {
  readonly jobId: string;
  readonly batchId: string;
  readonly tenant: string;
  readonly key: string;
  readonly method: string;
  readonly upstream: string;
  readonly isFifo?: boolean;
  readonly state: JobState;
  readonly reason: string | null;
  /** Of its last call. */
  readonly status: number | null;
  readonly message: string | null;
  /** As a group shows it, if the job is its example. */
  readonly groupMessage: string | null;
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
  /** Only the call of a job that it replaces may have taken effect. */
  readonly isUnappliedCorrection?: boolean;
  readonly call: NamedCall;
  /** The jobs that it replaces, and whose calls may have taken effect. */
  readonly replacedCalls?: ReadonlyArray<NamedCall | null>;
  /** Why a retry under the same key cannot apply its call twice. */
  readonly proof: Proof | null;
  /** `look_only` takes it, and the present lookup has not yet searched for it in vain. */
  readonly isSearchable: boolean;
  /** It may be a create, and its upstream has no `lookups`. */
  readonly lacksLookups?: boolean;
  /** Since a person's last retry, a lookup has proven an absence, and the next call has not succeeded either. */
  readonly hasFailedAfterAbsence: boolean;
  /** Since a person's last retry, the present lookup has had an unclear result. */
  readonly hasFailedAfterUnclear?: boolean;
  /** When a new judgement would make it succeed. `once_listed`: its 2xx must be in `success_statuses` first. */
  readonly succeedsIfJudged: 'now' | 'once_listed' | null;
  /** A later job of its order may take effect before its retry (sql/reports/passed-jobs.sql). */
  readonly isPassed: boolean;
  readonly wasRetried: boolean;
  /** It has failed or is held after a call that a person's last retry has sent. */
  readonly hasFailedRetry?: boolean;
  /** Of the last lookup or poll since its last call. */
  readonly questionError?: string | null;
  /** The response that has failed or held the job, if a new rule could decide it. */
  readonly refusal?: PlainRefusal | null;
  /** The ISO time before which a search proves no absence. undefined: no call has had an effect. */
  readonly searchAfter?: string | undefined;
  /** The 5xx after which each of its repeats may have stored a record (`fn.risky_status`). */
  readonly repeatedStatus?: number | null;
  /** This forbids a fresh key, except after a stored error. */
  readonly hasUnknownOutcome: boolean;
  readonly hasStoredError: boolean;
  /** A person has retried it, and its last call has the same status as before. */
  readonly hasFailedAgain: boolean;
  /** It got only 429s while other calls succeeded (`fn.throttled_alone_since`). */
  readonly isThrottledAlone?: boolean;
  readonly hadFreshKey: boolean;
  /** Its upstream and its queue still exist. */
  readonly isDefined: boolean;
  /** No call has ever reached its address. */
  readonly isUnreached?: boolean;
  readonly idempotencyHeader: string | null;
}

export type Closed = 'overtaken' | 'dismissed' | 'erased' | 'cancelled' | 'deleted';
