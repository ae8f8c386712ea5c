/**
 * Searches for the rate that an API accepts, if the user's limits state none or a wrong one. Without a stated rate, the
 * pace begins at 10 calls a second, and doubles until the first refusal (`slow_start`). Suppose that the API refuses
 * calls at 40 a second, and has accepted 30. Its limit lies between the two, so the pace drops to about 34, and 40
 * becomes the *ceiling*. Accepted calls then raise the pace slowly (`tracking`).
 *
 * The rise from 34 back to 40 is spread over several times as many calls as the last rounds had
 * (pace-rule.ts). So the rounds get longer, and each finds the limit more exactly. Above the ceiling, the pace rises
 * faster and faster, as in TCP CUBIC (RFC 9438).
 *
 * The entries are `beginPace`, `raiseRate` and `lowerRate`. Read them first: the constants only tune their formulas.
 */
import { beginRound, fewCalls, nameState, type Pace, type PaceEvent, type Spaced } from './pace-state.ts';

/** The first rate in calls per second, if the user's limits state none. Most quotas lie within three doublings. */
const firstRate = 10;
/** The rate grows by at most the factor e^1.4 a second, which is two doublings, and e^0.21 a call, about a quarter. */
const maxGrowthPerS = 1.4;
const maxGrowthPerCall = 0.21;
/**
 * Refusals right after a lowering may still be due to the old rate. `mayBeRecovering` ignores them for about this long.
 */
const recoveryS = 3;
/** How far a refusal moves the pace from the refused rate (0) to the accepted one (1). To be too fast costs more than to be too slow. */
const towardsAccepted = 0.6;
/** A refusal multiplies the pace by at most this, which is about the jitter of calls on their way … */
const mildestFactor = 0.975;
/** … and by at least this, because one round can be unlucky. */
export const harshestFactor = 0.3;
/**
 * If the API refuses a rate below one that it has accepted, the refusals may be random. Each refusal then doubles the
 * distance to the accepted rate, but by no harsher factor than this. So the pace soon gets low enough to show whether
 * they are random (pace-noise.ts).
 */
const largestStepBelowBest = 0.8;
/**
 * The *return* is the rise from the lowered rate back to the ceiling. It takes this many times the calls of a recent
 * round. So a limiter with a long window shows itself before the pace is back.
 */
const roundGrowth = 8;
/**
 * A pause of 1 s at 40 calls a second loses 40 calls. For each lost call, the return takes 6 to 50 calls. So tests of
 * the limit soon cost about 2 % of the quota.
 */
const minCallsPerLostCall = 6;
const maxCallsPerLostCall = 50;
/** The trouble may have passed, so the return takes at most this time. A quota of any size is then found within three minutes. */
const maxReturnS = 80;
/** Where a refusal costs only its own call, this many keep the refusals well under 2 %. */
export const callsPerCheapRefusal = 80;
/**
 * Above the ceiling, the distance to it grows by the factor e this many times within the calls of one return. So the
 * pace reaches a doubled quota in under half a return.
 */
const escapeSpeed = 10;

/** Enters `at_stated_rate`, or `slow_start` if the limits state no rate. */
export function beginPace(pace: Pace, event: PaceEvent): Pace {
  const rate = event.statedRate < Infinity ? event.statedRate : firstRate;
  const state = beginRound({ rate, status: event.status, ceiling: null, rateOfFirst503s: null, bestRate: 0 }, event);
  // `excess` counts the refusals (pace-tolerance.ts). After a 429 it is kept, because calls in flight may still
  // succeed, and so show that the pace was needless.
  return { ...pace, state, excess: event.kind === 'throttled' ? pace.excess : 0 };
}

/** After an accepted call. The rate grows with calls, because time without jobs says nothing about the limiter. */
export function raiseRate(state: Spaced, event: PaceEvent): Spaced {
  const growth = Math.min(growthPerCall(state), maxGrowthPerCall, maxGrowthPerS / state.rate);
  return nameState({ ...state, rate: Math.min(event.slowestStatedRate, state.rate * Math.exp(growth)) }, event);
}

/** The logarithm of the factor by which one accepted call raises the rate. */
function growthPerCall({ rate, ceiling, round }: Spaced): number {
  if (ceiling === null) return Infinity;
  // `closedS` is how long the API accepted no call in this round.
  const lostCalls = Math.max(1, round.closedS * rate);
  const wanted = Math.max(roundGrowth * ceiling.roundCalls, minCallsPerLostCall * lostCalls);
  const returnCalls = Math.min(wanted, callsOfCalmRound(lostCalls), maxReturnS * rate);
  const distance = Math.log(ceiling.rate / rate);
  // Below the ceiling, spread the remaining distance evenly over the remaining calls of the return.
  if (distance > 0 && round.accepted < returnCalls) return distance / (returnCalls - round.accepted + 1);
  // From the ceiling on, the pace grows by about 2.5 % in the calls of one return, and faster the further it gets.
  return (-Math.log(mildestFactor) + escapeSpeed * Math.abs(distance)) / returnCalls;
}

/** After so many accepted calls, a refusal that wastes the time of `lostCalls` costs little of the quota. */
export function callsOfCalmRound(lostCalls: number): number {
  return Math.max(callsPerCheapRefusal, maxCallsPerLostCall * lostCalls);
}

/**
 * After an accepted call: updates `bestRate`, the highest rate that the API has accepted. To measure only at a refusal
 * would miss slow calls, which succeed long after the refusals around them.
 */
export function noteAcceptedRate(state: Spaced, event: PaceEvent): Spaced {
  // After the pause for a 429, a token bucket accepts a burst of calls. The time until the call's end keeps that burst
  // from looking like a high rate. A 503 causes no such pause.
  const atS = state.status === 503 ? event.sentS : event.endedS;
  // One call is left out, because the limiter may have saved room for it in the round before.
  const acceptedRate = (state.round.accepted - 1) / (atS - state.round.beganS + 1 / state.rate);
  return { ...state, bestRate: Math.max(state.bestRate, acceptedRate) };
}

/** After a refusal. The refused rate becomes the ceiling, and a round begins below it. */
export function lowerRate(state: Spaced, event: PaceEvent): Spaced {
  const { rate, round, ceiling } = state;
  if (mayBeRecovering(state, event)) return state;
  const { acceptedRate, bestRate } = measureRound(state, event);
  // Each step is a factor for the rate. With 40 refused and 30 accepted, this one is (30 / 40) ** 0.6, or 0.84.
  const stepToAccepted = (acceptedRate / rate) ** towardsAccepted;
  const stepBelowBest = Math.max(largestStepBelowBest, rate / bestRate);
  const step = Math.max(harshestFactor, Math.min(mildestFactor, stepToAccepted, stepBelowBest));
  const roundCalls = ceiling === null ? Math.max(round.accepted, fewCalls) : (ceiling.roundCalls + round.accepted) / 2;
  const lowered = { rate: rate * step, ceiling: { rate, roundCalls }, bestRate, status: event.status };
  return beginRound({ ...state, ...lowered }, event);
}

/** Whether the limiter may still be refusing because of the round before. With Retry-After, it has had the time that it asked for. */
function mayBeRecovering({ rate, round }: Spaced, event: PaceEvent): boolean {
  if (round.accepted === 0) return true;
  if (event.kind !== 'throttled' || event.retryAfterS !== null || round.accepted >= fewCalls) return false;
  return round.closedS + round.accepted / rate < recoveryS;
}

/**
 * Estimates a safe rate from the round that has just ended: its accepted calls, divided by the time in which the API
 * accepted calls (`openS`) plus the time in which it refused them (`closureS`). A limiter accepts at most its quota in
 * such a cycle.
 */
function measureRound(state: Spaced, event: PaceEvent): { acceptedRate: number; bestRate: number } {
  const { rate, round, ceiling } = state;
  const closureS = event.retryAfterS ?? round.closedS;
  const openS = Math.max(round.accepted / rate, event.sentS - round.beganS - round.closedS);
  // The quota may have changed while the rate returned to its ceiling.
  const earlierBest = ceiling !== null && rate >= ceiling.rate ? 0 : state.bestRate;
  // The first round can begin anywhere in the limiter's window. Without Retry-After, it shows no whole cycle.
  const isWhole = ceiling !== null || event.retryAfterS !== null;
  const bestRate = Math.max(earlierBest, isWhole ? round.accepted / (openS + closureS) : 0);
  // Time without jobs must not lower the estimate. So count at most the time that these calls need at the usual rate.
  const usualRate = state.is === 'slow_start' ? firstRate : (ceiling?.rate ?? rate);
  const busyS = Math.min(openS, round.accepted / Math.min(rate, usualRate));
  // The best rate is outdated if it is refused now.
  const validBest = bestRate < mildestFactor * rate ? bestRate : 0;
  return { acceptedRate: Math.max(round.accepted / (busyS + closureS), validBest), bestRate };
}
