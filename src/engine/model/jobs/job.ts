/**
 * The types of a job as a worker gets it from the database (`ClaimedJob`), and the names of all job states. The legal
 * transitions are in `state-machine.ts`.
 *
 * A claimed job has its request (`LeasedJob`), the history of its earlier calls (`Ledger`), and a `step` that says what
 * to send. For a plain job, these two types are enough, and the step is `call`. The others are special cases:
 * - `pack`: one bulk request for several jobs.
 * - `live`: no stored job, but an application's request that waits at Sluice's HTTP gateway.
 * - `lookup`: a search for the record of a job that is in doubt.
 * - `poll`: a request for the result of an operation.
 * - `probe`: a GET that tests whether the API is back after an outage.
 */

import type { JobState, Method } from '../../../system/job-values.ts';
import type { Conditions } from '../definitions/conditions.ts';
import type { Costs } from '../definitions/costs.ts';
import type { PackEntry } from '../definitions/pack-entry.ts';
import type { WrittenBy } from '../definitions/written-by.ts';

export type { JobState, Method };
export type EndedState = 'succeeded' | 'failed' | 'cancelled' | 'expired';
export type Verdict = 'accepted' | 'duplicate' | 'conflict' | 'rejected';
export type KeySource = 'given' | 'derived';

/** Optional fields of an item that reach its call unchanged. */
export interface CallOptions {
  readonly payloadVersion: string | null;
  /** null: the upstream's `retry.max_attempts`. */
  readonly maxAttempts: number | null;
  /** null: the upstream's `timeout_ms`. */
  readonly timeoutMs: number | null;
  /** The call carries the whole new value of its record, so it is safe to repeat. */
  readonly supersede?: boolean | undefined;
}

export const noCallOptions: CallOptions = { payloadVersion: null, maxAttempts: null, timeoutMs: null };

/** Which field of the item a body came from. */
export interface BodyKind {
  /** `body_text` or `body_base64`. */
  readonly bodyIsText: boolean;
  readonly bodyIsBase64?: boolean;
}

/** What a job has spent and sent so far. */
export interface Ledger {
  /** Identifies the job's current lease. An outcome with an older epoch is ignored. */
  readonly epoch: number;
  /** The number of calls before this one. */
  readonly calls: number;
  readonly attemptsUsed: number;
  readonly throttles: number;
  /**
   * How long the API must have remembered the idempotency key: the time since the first call that it may have handled,
   * or since a person retried the job. null: there was no such call.
   */
  readonly firstSentAgeMs: number | null;
  /** Since the start of its first failed call. Absent or null: no call has failed. */
  readonly failingAgeMs?: number | null;
  /** An earlier call may have taken effect, but no response says so, as after a timeout. */
  readonly outcomeUnknown: boolean;
  /** With `outcomeUnknown`: since the end of the last call on which the API may still be working. */
  readonly doubtAgeMs?: number | null;
  /** Lookups for its record in a row without a clear result. */
  readonly reconcileFailures: number;
  readonly lastCall?: LastCall | null;
  readonly lastServerError?: LastServerError | null;
  /** The API is working on its last call, so a poll takes the place of the next one. */
  readonly operation?: Operation | null;
}

/** The latest 5xx under the job's key, after which the API may have gone on working. */
interface LastServerError {
  /** Since its end. */
  readonly ageMs: number;
  /** How many 409s the job has got since then. Each may mean that the failed call still runs, so the job has waited. */
  readonly conflicts: number;
}

/** What a job stores when the API accepts its call for later, as with a 202, so that it can poll for the result. */
export interface NewOperation {
  /** The path to poll, under `base_url`. */
  readonly path: string;
  /** Names the `base_url` that got the call. */
  readonly base: string;
  /** `get` and `when` identify the upstream's `follow` rule that matched the response: its `get` and its conditions. */
  readonly get: string;
  readonly when: Conditions;
  /** The id of the bulk request that the API has accepted. null: it was an ordinary call. */
  readonly pack: string | null;
}

export interface Operation extends NewOperation {
  /** The job's `base_url` is no longer the one that got the call. */
  readonly hasMoved?: boolean;
  /** The `follow` rule that matched has since been changed or removed. */
  readonly isOutdated?: boolean;
  /** Since the API accepted the call, or since a person retried the job. */
  readonly ageMs: number;
  /** What the job's `failingAgeMs` is if the operation fails. */
  readonly failingAgeMs: number;
  /** An earlier call may have taken effect. So the job stays in doubt even if this operation fails. */
  readonly hadDoubt?: boolean;
}

/** The last call of a job that the API may have handled. */
interface LastCall {
  /** Since its end. */
  readonly ageMs: number;
  /** The job was held after this call, and a person has decided to send it again. */
  readonly isRetried: boolean;
  /** Whether the call was a bulk request that does no harm if it is repeated. null: it was no bulk request. */
  readonly isRepeatable: boolean | null;
  /** The call got an error, but may still have taken effect. If a lookup finds no record, the job is sent again. */
  readonly isUnconfirmed?: boolean;
  /** The call was only assumed after a restore. Sluice may never have made it. */
  readonly isAssumed?: boolean;
  /** The API replayed a 5xx that it has stored under the idempotency key, so a repeat would get the same error. */
  readonly isFutile?: boolean | null;
  /** A later lookup has found the job's record, but the record is unfinished or needs a person. */
  readonly hasOpenRecord?: boolean;
  /** The API has reported a failed record or operation of the job, which a lookup may find. */
  readonly followsFailure?: boolean;
}

/** The address and credentials of one customer at the upstream, from `accounts`. Encrypted values are in base64. */
export interface ClaimedAccount {
  /** Empty: the credentials of the upstream itself. */
  readonly partitionKey: string;
  readonly tenant: string;
  readonly writtenBy?: WrittenBy;
  readonly baseUrl?: string;
  /** `baseUrl` has another origin than the upstream, so the account has its own cooldowns and outages. */
  readonly hasOwnOrigin?: boolean;
  readonly headers?: Readonly<Record<string, string>>;
  readonly credentials?: string;
  readonly accessToken?: string;
  readonly refreshToken?: string;
  readonly tokenVersion?: number;
  readonly usableUntilMs?: number;
}

/** A bulk request for several jobs. Its leader carries the others (sql/claim/7-take/packs.sql). */
export interface ClaimedPack {
  readonly id: string;
  readonly entry: PackEntry;
  /** The pack repeats a call that the API may have applied, so it must be sent unchanged. */
  readonly isSealed: boolean;
  /** What the whole request costs under each rate limit. null: it has only one job, or no limit applies. */
  readonly costs: Costs | null;
  /** The other jobs, in the order of their elements. They have the leader's step, but no `pack`. */
  readonly otherJobs: readonly ClaimedJob[];
  /**
   * Only for a poll: all jobs of the original request, in its order. `body` is filled only for jobs that take no part
   * in this poll, and only if it has not been erased.
   */
  readonly members?: readonly Pick<ClaimedJob, 'jobId' | 'body'>[] | null;
}

/** What a lease is for. The claim decides it (sql/jobs/steps.sql), and `io/attempt/steps` has a module for each. */
export type Step = ClaimedJob['step'];

/** A job that is leased to this process, with what its step needs. */
export type ClaimedJob = LeasedJob &
  (
    | { readonly step: 'call'; readonly pack?: null }
    | { readonly step: 'pack'; readonly pack: ClaimedPack }
    | { readonly step: 'poll'; readonly operation: Operation; readonly pack?: ClaimedPack | null }
    | { readonly step: 'lookup'; readonly pack?: null }
    | { readonly step: 'probe'; readonly pack?: null }
    | { readonly step: 'live'; readonly pack?: null }
  );

export type JobAt<S extends Step> = ClaimedJob & { readonly step: S };

interface LeasedJob extends Ledger, BodyKind, CallOptions {
  readonly jobId: string;
  readonly batchId: string;
  readonly correlationId: string | null;
  readonly tenant: string;
  readonly queue: string;
  readonly upstream: string;
  /**
   * Set if `routes` count a gateway request under another upstream. It names the upstream in the request's URL, which
   * still supplies the definition and the account.
   */
  readonly routedFrom?: string | null;
  readonly partitionKey: string | null;
  readonly idempotencyKey: string;
  readonly keySource: KeySource;
  /** How many times a person has asked that a retry send a new idempotency key to the API. */
  readonly freshKeys: number;
  readonly method: Method;
  readonly path: string;
  /** The item's own headers, names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  /** JSON text, or the text of `body_text` or `body_base64`; null: no body. */
  readonly body: string | null;
  readonly cost: number;
  /** Costs that differ from `cost`, by rate limit; null: none. */
  readonly costs: Costs | null;
  /**
   * For each rate limit, where the response states the call's real cost, such as `/usage/total_tokens`. null: the
   * response states none.
   */
  readonly settleFrom: Readonly<Record<string, readonly string[]>> | null;
  /** How long after the claim was sent the call may start, in milliseconds; null: no rate limit applies. */
  readonly permitMs: number | null;
  /**
   * A claim can reserve a later start. The call must not leave before this time, in milliseconds since 1970 by the
   * database's clock. null: at once.
   */
  readonly startsAtMs: number | null;
  /**
   * If calls are evenly spaced: the least time since this worker's last call to the same upstream or account. null:
   * `startsAtMs` is enough.
   */
  readonly writeGapMs: number | null;
  /** How long the job has waited for its start since it was due. */
  readonly slotWaitMs: number;
  readonly laneId: number;
  readonly groupId: number;
  /** How many calls the group may have at once in this worker. */
  readonly groupSlots: number;
  /** The job was claimed before a slot was free. The worker must tell the database before it starts the call. */
  readonly prefetched: boolean;
  /** It is prefetched in a FIFO run, and may start only after the job before it (`worker/fifo-runs.ts`). */
  readonly isFollower?: boolean;
  /** Its call counts towards a limit on concurrent calls, so other jobs may wait until its outcome is written. */
  readonly counted: boolean;
  /** It has an ordering key, so the next job of that key waits until its outcome is written. */
  readonly isOrdered?: boolean;
  /**
   * The job has or had an account. If that is missing, the call must not use the upstream's address and credentials.
   */
  readonly needsAccount?: boolean | null;
  /** The account that its partition key names, which may be that of another tenant. */
  readonly account?: ClaimedAccount | undefined;
  /** Whose credentials the call carries: the account's, or else the upstream's. */
  readonly holder?: ClaimedAccount | undefined;
  /** Which access token the call carries, and until when by the database's clock (null: for ever). */
  readonly token?: { readonly version: number; readonly usableUntilMs: number | null } | undefined;
}

/** The jobs of a call, in the order of their elements. */
export function jobsOfCall<Job extends Pick<ClaimedJob, 'pack'>>(leader: Job): readonly (Job | ClaimedJob)[] {
  return [leader, ...(leader.pack?.otherJobs ?? [])];
}

export type JobRequest = Pick<ClaimedJob, 'method' | 'path' | 'body' | 'bodyIsText'>;

/** The lane of each job that has failed before. */
export function lanesOfRetries(jobs: readonly ClaimedJob[]): number[] {
  return jobs.filter(({ failingAgeMs }) => typeof failingAgeMs === 'number').map(({ laneId }) => laneId);
}
