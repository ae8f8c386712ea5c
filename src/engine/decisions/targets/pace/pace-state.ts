/**
 * The types of the pace. At a pace of 20, calls start 50 ms apart.
 *
 * The usual course, if the user's rate limits state no rate: after five refusals in a row, the state goes from
 * `unpaced` to `slow_start`, where the rate keeps doubling. The next refusal lowers the rate, and `tracking` then keeps
 * it near the API's limit. The three other states are special cases.
 *
 * The states come first, then `Pace`, which holds one, and then small helpers. `pace-rule.ts` has the transitions, and
 * docs/internals/scheduler.md the diagram. Rates are calls per second, and times are seconds since 1970.
 */

export type PaceState = Unpaced | Spaced | LimitingConcurrency;
export type Spaced = AtStatedRate | SlowStart | Tracking | TestingForNoise;

/** Calls start as soon as the rate limits allow. */
type Unpaced = { readonly is: 'unpaced' };
/**
 * Calls are spaced at the rate of the user's limits, or a little slower, because delays can bunch them on their way.
 */
export type AtStatedRate = Spacing & { readonly is: 'at_stated_rate' };
/** The rate keeps doubling until the API refuses calls. */
type SlowStart = Spacing & { readonly is: 'slow_start'; readonly ceiling: null };
/** A refusal lowers the rate, and accepted calls raise it slowly. */
type Tracking = Spacing & { readonly is: 'tracking'; readonly ceiling: Ceiling };
/**
 * Some APIs refuse calls at random, at any rate (noise). To find that out, this state keeps the rate so low that no
 * limiter would refuse a call. A refusal here is noise.
 */
type TestingForNoise = Spacing & { readonly is: 'testing_for_noise'; readonly ceiling: Ceiling };

/** For an API that limits simultaneous calls, and not their rate: the calls in flight are limited, and not spaced. */
export interface LimitingConcurrency {
  readonly is: 'limiting_concurrency';
  readonly maxInFlight: number;
  /** The number of calls in flight that the API last refused. */
  readonly refusedInFlight: number | null;
  /** Measured, for reports and the ETA. */
  readonly rate: number;
  readonly status: number | null;
  readonly round: Round;
}

export interface Spacing {
  readonly rate: number;
  /**
   * The HTTP status of the refusal that has set the rate. null: the user has asked for spacing, with `"pace": "even"`.
   */
  readonly status: number | null;
  readonly round: Round;
  /** null: no refusal has lowered the rate yet, apart from the small steps within `at_stated_rate`. */
  readonly ceiling: Ceiling | null;
  /** The highest rate that the API has recently accepted. */
  readonly bestRate: number;
  /** Until there is a ceiling: the rate at which 503s began to come between accepted calls. */
  readonly rateOfFirst503s: number | null;
}

/** What is known about the API's limit. */
export interface Ceiling {
  /** The rate that was refused last. */
  readonly rate: number;
  /** How many calls the API has lately accepted between two lowerings of the rate, on average. */
  readonly roundCalls: number;
}

/** A round lasts from one lowering of the pace to the next. */
export interface Round {
  readonly beganS: number;
  readonly accepted: number;
  /** The refusals that have not ended the round. */
  readonly refused: number;
  /** For how many seconds of this round the API refused all calls. */
  readonly closedS: number;
}

/** A time in which the API refuses all calls. It lasts from a refused call until the API accepts a later one. */
export interface Closure {
  readonly beganS: number;
  /** How many calls were in flight when it began, and were then accepted. */
  readonly inFlight: number;
  /** When the first of those calls ended. null: none has. */
  readonly freedS: number | null;
}

/** The state, and the facts about the API that outlast a change of state. */
export interface Pace {
  readonly state: PaceState;
  /**
   * A counter that tells occasional refusals from too many. Each refusal adds 1, and each accepted call subtracts a
   * little (`pace-tolerance.ts`). It can fall below 0.
   */
  readonly excess: number;
  /** The random refusals for each accepted call, such as 0.25 if one call in five is refused. null: none are known. */
  readonly noise: number | null;
  readonly closure: Closure | null;
  readonly acceptedInRow: number;
  /** When the last accepted call ended. null: the API may be down. */
  readonly lastAcceptedS: number | null;
  /** How long the last accepted call took. */
  readonly lastTookS: number;
  /** For how long the API last answered only 503. */
  readonly lastDownForS: number;
  /** The calls in flight at the last refusal in `unpaced`. null: they are still being counted. */
  readonly unpacedInFlight: number | null;
  /** When the whole pace is forgotten. */
  readonly untilS: number;
  /** When a refusal last postponed `untilS`. */
  readonly prolongedS: number | null;
  /** The 429s in a row without Retry-After. Only reports use the count (`countBareThrottles` in `pace.ts`). */
  readonly bareThrottles: number;
}

/** The range of rates in `at_stated_rate`. Both are Infinity if the user's limits state no rate. */
export interface StatedRates {
  readonly statedRate: number;
  readonly slowestStatedRate: number;
}

/** A call that has ended. */
export interface PaceEvent extends StatedRates {
  /** `unavailable`: a 503 without Retry-After. */
  readonly kind: 'accepted' | 'throttled' | 'unavailable';
  readonly status: number | null;
  readonly retryAfterS: number | null;
  /** When a worker claimed the call's job. */
  readonly admittedS: number;
  readonly sentS: number;
  readonly endedS: number;
  readonly nowS: number;
  /** When this worker last saw a success. It is needed because the successes of a healthy API are not stored. */
  readonly seenSuccessS: number;
  /** Calls to this API were paused, as after a 429, at some time since this call's job was claimed. */
  readonly hasCooldown: boolean;
}

/** Rounds of up to this many accepted calls do not show that a lower rate ends the refusals. */
export const fewCalls = 10;
/** A limiter that has just accepted 100 calls a second will accept 40, even if it has halved its quota since. */
const surelyAcceptedPart = 0.4;
/** A test for noise lasts for this many calls. If a fifth are refused at random, it sees a refusal in 96 of 100 cases. */
const testedCalls = 15;
/** Only accepted calls raise a pace, so a slower one would take hours to recover. */
const minRate = 1 / 60;

/** Chooses one of the four spaced states. The database stores only numbers, so the state always follows from them. */
export function nameState(spacing: Spacing, stated: StatedRates): Spaced {
  const { rate, ceiling, round } = spacing;
  if (rate >= stated.slowestStatedRate) return { ...spacing, is: 'at_stated_rate' };
  if (ceiling === null) return { ...spacing, is: 'slow_start', ceiling };
  // Test for noise if refusals came every few calls although the rate is far below one that was accepted.
  const isTest = isSurelyAccepted(spacing) && ceiling.roundCalls <= fewCalls && round.accepted < testedCalls;
  return { ...spacing, is: isTest ? 'testing_for_noise' : 'tracking', ceiling };
}

export function beginRound(spacing: Omit<Spacing, 'round'>, event: PaceEvent): Spaced {
  const round = { beganS: event.nowS, accepted: 0, refused: 0, closedS: 0 };
  return nameState({ ...spacing, rate: Math.max(spacing.rate, minRate), round }, event);
}

export function withRound<State extends { readonly round: Round }>(state: State, change: Partial<Round>): State {
  return { ...state, round: { ...state.round, ...change } };
}

export function isSurelyAccepted({ rate, bestRate }: Spacing): boolean {
  return rate < surelyAcceptedPart * bestRate;
}

export function isSpaced(state: PaceState): state is Spaced {
  return state.is !== 'unpaced' && state.is !== 'limiting_concurrency';
}

/** Whether refusals have set the pace, and not only `"even"`. */
export function isLearned(state: PaceState): state is Exclude<PaceState, Unpaced> & { readonly status: number } {
  return state.is !== 'unpaced' && state.status !== null;
}

/** Whether the pace has found a rate, or a number of calls in flight, that the API refuses. */
export function hasMetLimit(state: PaceState): boolean {
  return isSpaced(state) ? state.ceiling !== null : state.is === 'limiting_concurrency';
}
