/**
 * A `SettleRow` is the worker's report of one ended call: the status, the timing, the response to store, and where the
 * job goes next. After a 500, for example, it says that the job has spent an attempt, and is due again after its
 * backoff. The settle writes these rows.
 *
 * The worker fills in the row from this call alone. ../targets/controller.ts also sees the other calls, and may still
 * change it: in an outage, that 500 spends no attempt. A pack has a nested row for each job.
 */

import type { Costs } from '../../model/definitions/costs.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { type ClaimedJob, jobsOfCall } from '../../model/jobs/job.ts';
import { upstreamMessage } from './errors/upstream-message.ts';
import type { CallTiming } from './outages/call-timing.ts';
import type { QuotaLeft } from './quotas/rate-headers.ts';
import type { IfRefused } from './quotas/refusal.ts';
import { type Settlement, spendNothing } from './settlement.ts';
import type { StepResult } from './step-result.ts';
import type { Suspect } from './suspects/suspect.ts';

/** What is stored of a response besides its excerpt. */
export interface ResponseToStore {
  /** Its Content-Type; null: application/json. */
  readonly contentType: string | null;
  /** JSON text of the headers that an answer keeps; null: there are none. */
  readonly headers?: string | null;
  /**
   * The compressed body (`compressBody`), which is stored instead of the excerpt. null: the excerpt has the whole body.
   */
  readonly packed: Buffer | null;
  /** A body that still has to be compressed. It moves to `packed` before the row is written. */
  readonly unpacked?: Buffer | undefined;
  /**
   * The body has another charset than UTF-8, or a byte order mark. The decoded excerpt is then stored beside `packed`.
   */
  readonly isConverted?: boolean;
  /** What the upstream says about a call that did not succeed. */
  readonly message?: string | null;
  /** What looks like an error in a 2xx that no rule has decided, such as `"ok": false`. */
  readonly suspect?: Suspect | null | undefined;
  /** Why the body is not stored whole. `none`: the upstream's definition wants nothing stored. null: it is whole. */
  readonly missing: 'incomplete' | 'none' | null;
}

/** What the outcome of one job says about its pack. */
export interface InPack {
  readonly size: number;
  /** The job's own `max_attempts`. null: the upstream's applies. */
  readonly maxAttempts: number | null;
  /** A second call for this job does no harm. */
  readonly isRepeatable: boolean;
  /** `isSealed` says whether the pack is sealed after this call, and `wasSealed` whether it was before. */
  readonly isSealed: boolean;
  readonly wasSealed: boolean;
  /** The API has responded, but has not said what it did with this job. */
  readonly isInDoubt?: boolean | undefined;
  /** If the failure turns out to be part of an outage, the job goes again in a pack of half the size. */
  readonly splitsIfExcused?: boolean | undefined;
  /** The most jobs in its next pack. */
  readonly cap?: number | undefined;
  /** The pointer to the list in the bulk response that has this job's result, such as `/errors`. */
  readonly list?: string | undefined;
}

/** One ended call, and what was decided about it. */
export type SettleRow = EndedLease & StepResult;

interface EndedLease extends Settlement {
  readonly jobId: string;
  /** Identifies the lease, so that a late report cannot affect a newer lease of the job. */
  readonly epoch: number;
  readonly upstream: string;
  /** The job's lane. Absent: this outcome must not affect other calls. */
  readonly laneId?: number;
  readonly status: number | null;
  /** This and `endedAfterMs` count from just before the worker sent the query that leased the job. */
  readonly sentAfterMs: number | null;
  readonly endedAfterMs: number | null;
  readonly excerpt: string | null;
  readonly truncated: boolean;
  /** In hex. */
  readonly sha256: string | null;
  /** null: there was no response, or none that the job keeps. */
  readonly response: ResponseToStore | null;
  /** The upstream's definition of an outage, if the call failed as calls do in an outage. */
  readonly outage: Upstream['outage'];
  /** Only if a redirect holds the job. `worker/seen-responses.ts` decides whether it counts towards an outage. */
  readonly heldRedirect?: { readonly path: string; readonly outage: Upstream['outage'] };
  /** Only for a 503 that may come from a rate limiter: what becomes of the job if it does. Otherwise null. */
  readonly ifRefused: IfRefused | null;
  /** Only after a failure or a refusal: how long ago the API last accepted a call of this worker. */
  readonly acceptedAgoMs?: number;
  /**
   * Only if calls are evenly spaced: how long after its planned start this one was sent, and the least gap between two
   * calls.
   */
  readonly pacedWrite?: { readonly lateMs: number; readonly gapMs: number };
  /** Absent: the call says nothing about the API's load. */
  readonly timing?: CallTiming | undefined;
  /** The version of the OAuth token that the call used, if any. */
  readonly tokenVersion?: number;
  /** It is a call of `sluice run` without a service, for which a person waits. */
  readonly isOfRun?: boolean;
  /**
   * Only for a call that has not succeeded: each repeat could take effect again. So the job ends with its last attempt,
   * even if `retry.for_s` would allow more time (`give-up.ts`).
   */
  readonly isBoundByAttempts?: boolean;
  /** The call surely never left, so its room under the rate limits is given back. */
  readonly permitUnused: boolean;
  /** The permit expired before the call could leave, although the job did not have to wait for a free worker slot. */
  readonly missedPermit?: true;
  /** What the call has cost, by rate limit. null: the response does not say it. */
  readonly costs: Costs | null;
  /** The quota that the response reports, or null. */
  readonly quota: QuotaLeft | null;
  /** Of a pack: the rows of its jobs, which are written in the place of this one (`packs/job-rows.ts`). */
  readonly jobRows?: readonly SettleRow[];
  /** Only in one of the `jobRows`, and only if the call was made. */
  readonly inPack?: InPack;
}

/** The fields of a row without a response. */
export const noResponse = {
  status: null,
  sentAfterMs: null,
  endedAfterMs: null,
  excerpt: null,
  truncated: false,
  sha256: null,
  response: null,
  outage: null,
  ifRefused: null,
  permitUnused: false,
  costs: null,
  quota: null,
} as const;

/** Returns a job to its position as if it had not been claimed. */
export function returnUnstarted(
  job: Pick<ClaimedJob, 'step' | 'jobId' | 'epoch' | 'upstream' | 'outcomeUnknown' | 'pack'>,
  next: SettleRow['next'] = { kind: 'ready' },
): SettleRow {
  const { step, jobId, epoch, upstream } = job;
  return forAllJobs(job, {
    ...noResponse,
    ...spendNothing(job, null),
    next,
    step,
    jobId,
    epoch,
    upstream,
    permitUnused: true,
  });
}

/**
 * For a pack whose bulk call was not made: copies the one row to each of its jobs. `leader` is the pack's first job.
 */
export function forAllJobs(
  leader: Pick<ClaimedJob, 'jobId' | 'epoch' | 'outcomeUnknown' | 'pack'>,
  row: SettleRow,
): SettleRow {
  if (!leader.pack) return row;
  const jobRows = jobsOfCall(leader).map(({ jobId, epoch, outcomeUnknown }) => ({
    ...row,
    jobId,
    epoch,
    outcomeUnknown,
  }));
  return { ...row, jobRows };
}

/** The bytes of the long bodies that a call stores. */
export function bodyBytesOf({ response, jobRows }: SettleRow): number {
  return jobRows?.reduce((sum, row) => sum + bodyBytesOf(row), 0) ?? response?.packed?.length ?? 0;
}

/** The upstream's own message about the call; null: there is none. */
export function messageOfRow({ response, excerpt }: SettleRow): string | null {
  return response?.message ?? upstreamMessage(excerpt);
}
