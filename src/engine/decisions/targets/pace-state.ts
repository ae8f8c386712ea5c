/** What the pace of a target remembers, and the events that change it. Times are seconds since 1970. */

/** These four fields are columns of the target. */
export interface Pace extends Learned {
  /** null: no pace is in force. Under `max_in_flight`, it is only the measured rate, and the calls are not spaced. */
  per_second: number | null;
  max_in_flight: number | null;
  /** Of the refusal that lowered it last; null: none has. */
  status: number | null;
  /** When all this is forgotten. */
  until_s: number;
}

type Learned = typeof nothingLearned;

/** The stored JSON has the same names. */
export const nothingLearned = {
  // Which responses are refusals of a limiter (pace-rule.ts, pace-refusal.ts)
  /** Refusals beyond the tolerated share. */
  debt: 0,
  /** Refusals for each accepted call that slowing down did not prevent. */
  noise: 0,
  /** Accepted calls since the last refusal. */
  in_row: 1,
  /** When the first refused call left that no accepted call has followed. */
  refused_s: null as number | null,
  /** When the last accepted call ended. null: the API may be down. */
  accepted_s: null as number | null,
  /** How long it took. */
  took_s: 0,
  /** For how long the API last answered only 503. */
  longest_gap_s: 0,
  /** When a refusal last prolonged `until_s`. */
  prolonged_s: null as number | null,

  // The rate (pace-rate.ts). A round lasts from one lowering to the next.
  lowered_s: 0,
  /** The accepted calls of this round, its 503s or tolerated refusals, and the time that refusals have cost. */
  accepted: 0,
  refused: 0,
  closed_s: 0,
  /** The mean of `accepted` in the last rounds. 0: the search has not met the limit yet. */
  round_calls: 0,
  /** The rate, or the number of calls in flight, that was refused last. */
  ceiling: null as number | null,
  /** The highest accepted rate since the pace began to fall. */
  best_rate: 0,

  // Calls in flight (pace-concurrency.ts)
  /** The accepted calls that were in flight at `refused_s`, and when the first of them ended. */
  overlap: 0,
  freed_s: null as number | null,
  /** `overlap` at the last refusal without a pace. null: it is still being counted. */
  unpaced_overlap: null as number | null,

  /** Only for reports (bare-throttles.ts). */
  bare_throttles: 0,
};

export interface PaceEvent {
  /** `unavailable`: a 503 without Retry-After. */
  readonly kind: 'accepted' | 'throttled' | 'unavailable';
  readonly status: number | null;
  readonly retryAfterS: number | null;
  readonly admittedS: number;
  readonly sentS: number;
  readonly endedS: number;
  readonly nowS: number;
  /** When the worker last saw a success. A target without a row has stored none. */
  readonly seenSuccessS: number;
  /** The target was throttled after this call was admitted. */
  readonly hasCooldown: boolean;
  /** The fastest pace that suits the limits, and that pace with its whole margin for jitter. Infinity: they state no rate. */
  readonly statedRate: number;
  readonly slowestStatedRate: number;
}
