/**
 * Handles a refusal, such as a 429, while Sluice spaces calls at the rate of the user's limits (`at_stated_rate`). At
 * 20 calls a second, calls leave 51.5 ms apart. If one is delayed on its way, the next arrives too soon after it, and a
 * strict limiter refuses that call. The rate is right, and only this *jitter* is the cause.
 *
 * So each such refusal widens the gaps by a step, here up to 57.5 ms (`slowestStatedRate`), and accepted calls narrow
 * them again. sql/targets/stated-pace.sql sets this *margin*. If refusals go on with the whole margin, there are two
 * cases:
 * - They are frequent or expensive. Then `pace-rate.ts` searches for another rate.
 * - They are rare and cheap. Then they count as random noise, and the margin is given up. If that brings more refusals,
 *   it returns.
 *
 * The entry is `answerAsJitter` for a refusal, and `narrowGaps` for an accepted call. Both return the changed state.
 * Its `round` counts the accepted and the refused calls since the gaps last widened.
 */

import { addNoise } from './pace-noise.ts';
import { callsOfCalmRound, callsPerCheapRefusal, noteAcceptedRate } from './pace-rate.ts';
import {
  type AtStatedRate,
  beginRound,
  type Pace,
  type PaceEvent,
  type Round,
  type Spaced,
  withRound,
} from './pace-state.ts';
import { hasTooManyRefusals, toleratedPerAccepted } from './pace-tolerance.ts';

/** One step changes the rate by the factor e^0.028, which is about 2.8 %. Four steps reach the widest margin. */
const step = 0.028;
/**
 * The gaps narrow by one step in this many times the accepted calls that make up for one refusal (`callsOfCalmRound`).
 * So the refusals that a narrower margin provokes cost about half a percent of the quota.
 */
const roundsPerStep = 4;
/** A refusal is cheap if its closure is shorter than three gaps plus half a second. */
const cheapClosure = { gaps: 3, seconds: 0.5 };
/**
 * Up to this many seconds of a round's closures are not blamed on the API. If Sluice stalls, it makes one call late,
 * and delays the next calls too.
 */
const ownDelayS = 2;
/** With the whole margin, this many refusals are enough to measure their share, and outlast a short spell of jitter. */
const minRandomRefusals = 20;

/** `jitter`: this file has handled the refusal. `unexplained`: the caller handles it, usually by lowering the rate. */
type Answer = { readonly is: 'jitter'; readonly pace: Pace } | { readonly is: 'unexplained'; readonly state: Spaced };

export function answerAsJitter(pace: Pace, state: AtStatedRate, event: PaceEvent): Answer {
  const { rate, round } = state;
  const areTooMany = hasTooManyRefusals(pace);
  // The refusals already count as noise, so the margin has been given up.
  if (pace.noise !== null) return { is: 'jitter', pace: areTooMany ? restoreMargin(pace, state, event) : pace };
  // The gaps can still widen if this is the first refusal (`status` null), or if over half a step is left.
  const hasMarginLeft = state.status === null || rate > event.slowestStatedRate * Math.exp(step / 2);
  // `round.refused` counts the refusals with the whole margin. After the first, no new round begins, so that even rare
  // refusals add up.
  if (hasMarginLeft && round.refused === 0) return widenGaps(pace, state, event);
  if (areTooMany) return { is: 'unexplained', state };
  // Cheap refusals may be noise. An expensive one, as with `Retry-After: 30`, needs another rate.
  const closureS = event.retryAfterS ?? meanClosureS(round);
  const isCheap = closureS < cheapClosure.gaps / rate + cheapClosure.seconds;
  return isCheap ? countCheapRefusal(pace, state, event) : { is: 'unexplained', state };
}

/**
 * Widens the gaps by one step for each second of the closure, because each further refusal would cost as long again.
 */
function widenGaps(pace: Pace, state: AtStatedRate, event: PaceEvent): Answer {
  const closureS = event.retryAfterS ?? event.sentS - pace.closure!.beganS;
  // If no call was accepted since the gaps last widened, the earlier, narrower gaps may have caused this refusal. A
  // closure of under a second then widens nothing.
  const steps = Math.max(state.round.accepted > 0 ? 1 : 0, Math.floor(closureS));
  if (steps === 0) return { is: 'unexplained', state };
  const widened = { ...moveRate(state, -steps, event), status: event.status };
  return { is: 'jitter', pace: { ...pace, state: beginRound(widened, event) } };
}

/** Keeps the whole margin until there are enough refusals to tell whether they are rare. */
function countCheapRefusal(pace: Pace, before: AtStatedRate, event: PaceEvent): Answer {
  const state = withRound(moveRate(before, -1, event), { refused: before.round.refused + 1 });
  const { accepted, refused } = state.round;
  if (refused < minRandomRefusals) return { is: 'jitter', pace: { ...pace, state } };
  // The refusals are too frequent for noise. The search for another rate needs to know what the API has accepted.
  if (refused > toleratedPerAccepted * accepted) return { is: 'unexplained', state: noteAcceptedRate(state, event) };
  // They are rare, so count them as noise, and give the margin up. The count of surplus refusals (`excess`) restarts.
  const withoutMargin = beginRound({ ...state, rate: event.statedRate }, event);
  return { is: 'jitter', pace: { ...addNoise(pace, refused / accepted, event), excess: 0, state: withoutMargin } };
}

/**
 * Without the margin, there were too many refusals, so they were no noise. The whole margin returns, and the refused
 * rate becomes the `ceiling` for the search in `pace-rate.ts`.
 */
function restoreMargin(pace: Pace, state: AtStatedRate, event: PaceEvent): Pace {
  const ceiling = { rate: state.rate, roundCalls: callsPerCheapRefusal };
  const widened = { ...state, ceiling, rate: event.slowestStatedRate, status: event.status };
  return { ...pace, noise: null, state: beginRound(widened, event) };
}

/** After an accepted call. */
export function narrowGaps(state: AtStatedRate, event: PaceEvent): AtStatedRate {
  const callsPerStep = roundsPerStep * callsOfCalmRound(meanClosureS(state.round) * state.rate);
  return moveRate(state, 1 / callsPerStep, event);
}

/**
 * With `"pace": "even"`, calls are spaced even without refusals. Reports name a refusal as the cause of the pace while
 * `status` is set. This clears `status` once the margin has narrowed to nothing, and no other trace of a refusal is
 * left.
 */
export function forgetStatusWithoutMargin(pace: Pace, last: PaceEvent): Pace {
  const { state } = pace;
  if (state.is !== 'at_stated_rate' || last.kind !== 'accepted') return pace;
  const hasTrace = pace.noise !== null || state.ceiling !== null || state.round.refused > 0 || pace.bareThrottles > 0;
  const isFastest = state.rate === last.statedRate && last.statedRate > last.slowestStatedRate;
  return isFastest && !hasTrace ? { ...pace, state: { ...state, status: null } } : pace;
}

/** Raises or lowers the rate within the margin. */
function moveRate(state: AtStatedRate, steps: number, event: PaceEvent): AtStatedRate {
  const rate = state.rate * Math.exp(steps * step);
  return { ...state, rate: Math.min(event.statedRate, Math.max(event.slowestStatedRate, rate)) };
}

/**
 * The mean length of the round's closures: one for the refusal that began the round, and one for each later refusal.
 */
function meanClosureS(round: Round): number {
  return Math.max(0, round.closedS - ownDelayS) / (round.refused + 1);
}
