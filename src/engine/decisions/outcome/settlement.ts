/**
 * A `Settlement` is the worker's decision about a job after one request: where the job goes (`next`), and what it has
 * spent (`charge`). After a 200, the job is `done`. After a 500 to a GET, it is `scheduled` for its backoff, and has
 * spent an attempt. After a 429, it is `ready` again, and has spent only a throttle.
 *
 * This file has the types, and the few settlements that many decisions share. The settle writes a settlement to the
 * database.
 */
import type { ClaimedJob, EndedState, JobRequest, Ledger, NewOperation } from '../../model/jobs/job.ts';
import type { CallResult, Charge, OutcomeClass } from '../../model/jobs/outcome.ts';
import type { Effect } from './doubts/effect.ts';

/** Where the job goes. */
export type Next =
  | {
      readonly kind: 'done';
      readonly state: EndedState;
      readonly reason: string | null;
      readonly evidence: 'response' | 'receipt' | 'reconciled' | null;
    }
  /** Ready at once, in its old position. */
  | { readonly kind: 'ready' }
  | {
      readonly kind: 'scheduled';
      /** It starts when the settlement is written. */
      readonly delayMs: number;
      readonly reason: string | null;
      /** The job has spent its attempts, and goes on only because its time, `retry.for_s`, is not up. */
      readonly isOvertime?: true;
      /** From the settle until the API may forget the job's key. Absent: it has none to forget. */
      readonly keyLeftMs?: number;
      /** Set if the retry may be delayed further, to spare a rate limit. */
      readonly repeat?: Repeat;
    }
  | { readonly kind: 'held'; readonly reason: string }
  /**
   * After a 401, for example, no call of the job's lane would succeed. So all these jobs wait. One tries again after
   * `probeSeconds`. Without that field, they wait for a person.
   */
  | { readonly kind: 'stopped'; readonly probeSeconds?: number };

/**
 * Sluice delays a retry beyond its backoff if retries would use too much of a rate limit (sql/windows/repeats.sql).
 * These times bound that delay, and count from the settle.
 */
interface Repeat {
  /** Until the job's time for retries, `retry.for_s`, is up. */
  readonly timeLeftMs: number;
  /**
   * The longest delay under a limit whose period is less than an hour. It is about as long as the job has been failing.
   * null: the job has attempts left, so such a limit does not delay it.
   */
  readonly longestMs: number | null;
}

/** A response such as a 429, which pauses the calls to its API. */
export interface Throttle {
  /** null: neither Retry-After nor the definition has a time, so the pause doubles with each throttle. */
  readonly delayMs: number | null;
  /** The value of the header; null: there was none. */
  readonly header: string | null;
}

/**
 * Marks an unusual attempt, so that later decisions recognise it. Most attempts have no code. Below, "gateway" means a
 * proxy in front of the API.
 * - `stop_probe`: the call tested whether a stopped lane works again, so its refusal never counts against the job.
 * - `unavailable`: the API has not handled the call. A rule says that it is down, or a 403 that a quota is spent.
 * - `judged_refusal`: the stored response was judged again, and counts as a refusal, although the job stays held.
 * - `not_applied`: the response to a pack says that the API has not applied the job's element.
 * - `unlisted`: the lists in the response to a pack have no element for the job, so the job has no answer.
 * - `listed`: the job went alone to a bulk endpoint, and a list in the response has refused it.
 * - `accepted`: the API has only accepted the work, and does it later (a `follow` rule has matched).
 * - `unconfirmed`: the error may come from a gateway, so the job searches the API for its record before it goes on.
 * - `of_gateway`: this 503 may come from a gateway whose server has failed, so the API may have handled the call.
 * - `still_running`: after a 5xx, a 409 may mean that the earlier call still runs, so the job waits for that call.
 * - `replayed`: the API has replayed an error that it stored for the idempotency key.
 * - `restored`: stands for a call that a restored backup may lack (sql/actions/lost-calls.sql).
 */
export type AttemptCode =
  | 'of_gateway'
  | 'still_running'
  | 'replayed'
  | 'unconfirmed'
  | 'stop_probe'
  | 'unavailable'
  | 'judged_refusal'
  | 'not_applied'
  | 'unlisted'
  | 'listed'
  | 'accepted'
  | 'restored';

export interface Settlement {
  readonly next: Next;
  /** null: no attempt is recorded. */
  readonly outcome: OutcomeClass | null;
  readonly charge: Charge;
  readonly throttle: Throttle | null;
  /** The rule of the upstream that decided, by its index in the list; null: a built-in one. */
  readonly rule: number | null;
  /** The wait that the response asked for, whether or not it was used; null: none that can be read. */
  readonly retryAfterMs: number | null;
  readonly retryAfterCapped: boolean;
  /** A response came that was not a throttle. After a pause for a 429, each such response lets more calls start. */
  readonly answeredWithoutThrottle: boolean;
  /** Whether the API has applied this call. */
  readonly effect: Effect;
  /** Whether the outcome of some call of the job is unknown from now on. */
  readonly outcomeUnknown: boolean;
  /** The job must search the API for its record before it may send its own call again. Absent: as before. */
  readonly asksFirst?: boolean;
  /** The API has accepted the call, and does the work later. */
  readonly operation?: NewOperation;
  /** What went wrong, in words and without secrets of the upstream; null: nothing. */
  readonly error: string | null;
  /** This field and all below it are only for special cases. `code` is stored with the attempt, for later decisions. */
  readonly code?: AttemptCode;
  /** The response is a 5xx, or counts as one. */
  readonly serverError?: boolean;
  /** A call that is unsafe to repeat got a 5xx that no rule explains. A gateway may have lost the API's success. */
  readonly mayBeLost?: boolean;
  /** The body of this 503 says that the server behind a gateway has failed, so the 503 is no throttle. */
  readonly isFailurePage?: boolean;
  /**
   * The job has used up `retry.max_throttles`, so its time for retries, `retry.for_s`, begins now, unless it has begun.
   */
  readonly beginsPeriod?: boolean;
  /**
   * A gateway's 503 may come after the API has done the work, and each repeat of this call could do the work again. So
   * it never counts as the refusal of a rate limiter, which would repeat the call for a day (quotas/refusal.ts).
   */
  readonly isNoRefusal?: boolean;
  /** The API only replays a stored error for this idempotency key, so repeats are useless. The API itself is well. */
  readonly isFutile?: boolean;
  /** A rule or `--expect` wants a person to look. */
  readonly isHeldByRule?: boolean;
  /** Why the response fails the `--expect` of a run. */
  readonly unmet?: string;
}

/** What a decision needs of a job. */
export type SettledJob = Ledger &
  JobRequest &
  Pick<ClaimedJob, 'maxAttempts' | 'timeoutMs' | 'keySource' | 'idempotencyKey' | 'supersede'>;

/** How a call ended, or that its worker has lost the lease. The call was probably sent then. */
export type SettledCall = CallResult | { readonly kind: 'lease_expired' };

export interface SettleContext {
  /** Uniform in [0, 1). */
  readonly random01: number;
  /** The time of day of this process, for an HTTP-date in a response without Date. */
  readonly nowWallMs: number;
  /** How long the call took. Default: 0. */
  readonly tookMs?: number;
}

export const heldUnknown: Next = { kind: 'held', reason: 'outcome_unknown' };
export const exhausted: Next = { kind: 'done', state: 'failed', reason: 'attempts_exhausted', evidence: null };
const done: Next = { kind: 'done', state: 'succeeded', reason: null, evidence: 'response' };

/** @param error why the body is incomplete */
export function succeeded(rule: number | null, error: string | null): Settlement {
  return {
    next: done,
    outcome: 'success',
    charge: 'attempt',
    throttle: null,
    rule,
    retryAfterMs: null,
    retryAfterCapped: false,
    answeredWithoutThrottle: true,
    effect: 'applied',
    outcomeUnknown: false,
    error,
  };
}

/** @param delayMs null: at once, in its position */
export function laterOrNow(delayMs: number | null): Next {
  return delayMs === null ? { kind: 'ready' } : { kind: 'scheduled', delayMs, reason: null };
}

/** The job returns to its position as if it had not been claimed. */
export function spendNothing(job: Pick<Ledger, 'outcomeUnknown'>, error: string | null): Settlement {
  return { ...withoutAnswer(job, 'not_sent', error), next: { kind: 'ready' }, outcome: null, charge: 'none' };
}

export function withoutAnswer(
  job: Pick<Ledger, 'outcomeUnknown'>,
  outcome: OutcomeClass,
  error: string | null,
): Omit<Settlement, 'next'> {
  return {
    outcome,
    charge: 'attempt',
    throttle: null,
    rule: null,
    retryAfterMs: null,
    retryAfterCapped: false,
    answeredWithoutThrottle: false,
    effect: 'none',
    outcomeUnknown: job.outcomeUnknown,
    error,
  };
}
