/**
 * Suppose that an API allows five calls at a time, and answers 429 to a sixth. Spacing the calls is the wrong cure for
 * that. This file recognises such a limit, and the pace then enters the state `limiting_concurrency`: Sluice keeps to
 * five calls in flight, and tries six again after 150 successes.
 *
 * Such a limit refuses a call whenever the same number of calls is in flight, whether they left together or spaced. It
 * also accepts none until one of them has ended. A limit on the rate does neither. The calls in flight at a refusal are
 * counted as they end, until the API accepts a later call (`Closure`).
 */
import { beginPace } from './pace-rate.ts';
import {
  type Closure,
  isLearned,
  type LimitingConcurrency,
  type Pace,
  type PaceEvent,
  withRound,
} from './pace-state.ts';

/**
 * Calls that leave together overlap for a moment at any API. So while calls are not spaced, a call counts as in flight
 * only if it ends at least this long after the refused call left.
 */
const minOverlapS = 0.1;
/** The recorded times of two calls can be off by about this much, if the calls were claimed separately. */
const timeErrorS = 0.05;
/** The count may miss this part of the calls, because they end after a later call. */
const maxMissedPart = 0.25;
/** One more call is tried after each slot has had this many accepted calls … */
const turnsPerRaise = 2;
/** … or this many, if that number was refused. The ramp after a refusal costs one or two turns. */
const turnsPerRetry = 30;
/** If refusals push the limit below this part of the count, they have another cause. */
const minPartOfCount = 0.5;
/** The weight of a call in the measured rate, which thus follows about the last ten. */
const weightOfCall = 0.1;

/** For an accepted call that left before the closure began. */
export function countInFlight(pace: Pace, closure: Closure, event: PaceEvent): Closure {
  if (event.endedS <= closure.beganS + (pace.unpacedInFlight === null ? minOverlapS : 0)) return closure;
  return { ...closure, inFlight: closure.inFlight + 1, freedS: Math.min(closure.freedS ?? Infinity, event.endedS) };
}

/**
 * Runs for the accepted call that ends a closure. The first closure, before any spacing, only stores its count of calls
 * in flight (`unpacedInFlight`). If a later closure has about the same count although the calls are now spaced, the API
 * limits concurrency.
 */
export function detectConcurrency(pace: Pace, closure: Closure, event: PaceEvent): Pace {
  const { state, unpacedInFlight } = pace;
  // If the API accepted this call before any call in flight had ended, it does not limit concurrency. 0 stands for
  // that.
  const hasWaitedForSlot = closure.freedS !== null && event.sentS >= closure.freedS - timeErrorS;
  const calls = hasWaitedForSlot ? closure.inFlight : 0;
  if (unpacedInFlight === null) return { ...pace, unpacedInFlight: calls };
  // `pace.noise` is set if the API refuses some calls at random. Such refusals come at any count, and prove nothing.
  if (unpacedInFlight === 0 || !isLearned(state) || pace.noise !== null) return pace;
  const limitTo = (maxInFlight: number): Pace => {
    const round = { ...state.round, beganS: event.nowS, accepted: 0 };
    const limit = { maxInFlight, refusedInFlight: maxInFlight + 1, rate: maxInFlight / durationS(event) };
    return { ...pace, state: { is: 'limiting_concurrency', status: state.status, round, ...limit } };
  };
  // Sluice also raises its limit while there are too few jobs to reach it, so the limit can be far too high. It then
  // drops to the count at once.
  if (state.is === 'limiting_concurrency')
    return calls >= unpacedInFlight && calls < state.maxInFlight ? limitTo(calls) : pace;
  const isSameCount = calls <= unpacedInFlight && calls >= (1 - maxMissedPart) * unpacedInFlight;
  return isSameCount ? limitTo(unpacedInFlight) : pace;
}

/** After an accepted call. Updates the measured rate, and allows one more call in flight after enough successes. */
export function raiseInFlight(state: LimitingConcurrency, event: PaceEvent): LimitingConcurrency {
  const { maxInFlight, refusedInFlight, round } = state;
  const rate = 1 / ((1 - weightOfCall) / state.rate + (weightOfCall * durationS(event)) / maxInFlight);
  const turns = maxInFlight + 1 === refusedInFlight ? turnsPerRetry : turnsPerRaise;
  if (round.accepted < maxInFlight * turns) return { ...state, rate };
  return withRound({ ...state, rate, maxInFlight: maxInFlight + 1 }, { accepted: 0 });
}

/** After a refusal, which shows one call too many. If the limit does not explain the refusals, the calls are spaced again. */
export function lowerInFlight(pace: Pace, state: LimitingConcurrency, event: PaceEvent): Pace {
  const maxInFlight = state.maxInFlight - 1;
  const least = Math.max(1, minPartOfCount * (pace.unpacedInFlight ?? 0));
  if (maxInFlight < least) return beginPace({ ...pace, unpacedInFlight: 0 }, event);
  // A number that has worked for a while is soon tried again, because the refusal may be random.
  const hasWorked = state.round.accepted >= state.maxInFlight * turnsPerRaise;
  const refusedInFlight = hasWorked ? state.refusedInFlight : state.maxInFlight;
  return { ...pace, state: withRound({ ...state, maxInFlight, refusedInFlight }, { accepted: 0 }) };
}

function durationS({ sentS, endedS }: PaceEvent): number {
  return Math.max(endedS - sentS, timeErrorS);
}
