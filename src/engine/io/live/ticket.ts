/**
 * The types between the gateway's HTTP route and the worker, for a live call.
 *
 * The route passes a `LiveCall` to `run`. The worker (`tickets.ts`) puts a ticket for it into the queue. When the rate
 * limits have room, the worker calls `attempt`. `run` then resolves with a `LiveEnd`: for example `ended`, or `late` if
 * the limits had no room within `waitMs`.
 */

import type { SettleRow } from '../../decisions/outcome/settle-row.ts';
import type { Costs } from '../../model/definitions/costs.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { AttemptOptions } from '../attempt/run-attempt.ts';

export interface LiveCalls {
  /** Resolves when the call has ended or is refused. Rejects if its ticket cannot be stored, or if `attempt` throws. */
  run(call: LiveCall): Promise<LiveEnd>;
}

export interface LiveCall {
  readonly tenant: string;
  readonly queue: string;
  readonly upstream: string;
  /** Set if one of the upstream's `routes` counts this call under the limits and cooldowns of another upstream. */
  readonly routedTo?: string | undefined;
  readonly partitionKey: string | null;
  readonly cost: number;
  /**
   * The cost under each rate limit. It includes what `cost_from` estimates from the body, which the database never
   * sees.
   */
  readonly costs: Costs | null;
  /** How long the call may wait for its start. */
  readonly waitMs: number;
  /** Aborts when the caller has left. */
  readonly signal: AbortSignal;
  /** Makes the call, once for each admission. Resolves when the response has ended. `job` has no request. */
  attempt(job: ClaimedJob, upstream: Upstream, options: AttemptOptions): Promise<LiveAttempt>;
}

export interface LiveAttempt {
  readonly row: SettleRow;
  /** Nothing has gone to the caller, so the call may be repeated. */
  readonly isWithheld: boolean;
  /** The API's words in a throttle. They are only for callers. */
  readonly message?: string | null;
}

export type LiveEnd =
  /** The last attempt is not repeated. If its response was withheld, the caller gets it now. */
  | { readonly kind: 'ended' }
  /** The caller left while the call waited. */
  | { readonly kind: 'left' }
  | Refusal;

/** Why a call does not start. `cause` is a sentence. */
export type Refusal =
  | { readonly kind: 'late'; readonly retryAfterMs: number; readonly cause: string }
  | {
      readonly kind: 'unavailable';
      /** `stopped`: the token endpoint has refused the credentials. `unreachable`: it fails. */
      readonly reason: 'stopped' | 'paused' | 'unreachable' | 'shutting_down';
      readonly retryAfterMs: number | null;
      readonly cause: string;
    }
  | { readonly kind: 'too_costly' | 'no_gateway'; readonly cause: string };
