/**
 * The state machine of the pace, for an API that refuses some calls with a 429 or 503. For example, the fifth 429 in a
 * row begins a pace, a later one lowers it, and each success raises it a little. Some time after the last refusal, the
 * pace is forgotten. `pace.ts` stores the result.
 *
 * A *round* lasts from one lowering of the rate to the next.
 *
 * `nextPace` is the entry, and takes one ended call. The functions for a refusal follow, then those for a success (from
 * `afterAccepted` on), and last those that say when the pace is forgotten. The states, which
 * docs/internals/scheduler.md draws:
 * - `unpaced`: calls start as soon as the rate limits allow.
 * - `at_stated_rate`: they are spaced evenly, at the rate of the user's limits.
 * - `slow_start`: the rate doubles until the API refuses calls.
 * - `tracking`: the rate stays near the one that was refused (`ceiling`).
 * - `testing_for_noise`: the rate is very low, to see whether the API refuses calls at random.
 * - `limiting_concurrency`: the calls in flight are limited instead of the rate.
 */
import { countInFlight, detectConcurrency, lowerInFlight, raiseInFlight } from './pace-concurrency.ts';
import { answerAsJitter, narrowGaps } from './pace-jitter.ts';
import { beginTest, count503, hasOutrun503s, looksRandom, provesNoise } from './pace-noise.ts';
import { endDowntime, lastSignOfLifeS } from './pace-outage.ts';
import { beginPace, lowerRate, noteAcceptedRate, raiseRate } from './pace-rate.ts';
import {
  type Closure,
  hasMetLimit,
  isLearned,
  nameState,
  type Pace,
  type PaceEvent,
  type PaceState,
  type Spaced,
  withRound,
} from './pace-state.ts';
import {
  capExcess,
  endAsNoise,
  excuseThrottle,
  hasRareRefusals,
  hasTooManyRefusals,
  isTolerated,
  reduceExcess,
  shortestCooldownS,
} from './pace-tolerance.ts';

/**
 * A pace is forgotten some time after the last refusal. That time lets the rising rate meet the API's limit again: at
 * least 90 s and 200 calls (`memoryS`).
 */
const minMemoryS = 90;
const minMemoryCalls = 200;

/** Calls that leave within this time meet a limiter in the same state. */
const togetherS = 0.01;

export interface PaceStep {
  readonly pace: Pace;
  /**
   * `refusal`: a limiter has refused the call, or the API has at random. `jitter`: the call only arrived too soon after
   * a delayed one. `no_refusal`: the call was accepted, its job is bad, or the API is down.
   */
  readonly verdict: 'no_refusal' | 'refusal' | 'jitter';
}

/** The pace after one ended call. `isJobsOwn`: the API refuses this job, however slowly it is called (`blame.ts`). */
export function nextPace(pace: Pace, event: PaceEvent, isJobsOwn: boolean): PaceStep {
  if (event.kind === 'accepted') return { pace: afterAccepted(pace, event), verdict: 'no_refusal' };
  if (isJobsOwn) return { pace: afterBadJob(pace), verdict: 'no_refusal' };
  const step = slowDown(countRefusal(pace, event), event);
  return { ...step, pace: prolongMemory(step.pace, event.nowS) };
}

function afterBadJob(pace: Pace): Pace {
  // A job is blamed only after successes in a row (blame.ts). If the next call is refused too, the limiter is the
  // cause.
  return { ...pace, acceptedInRow: Math.min(pace.acceptedInRow, 1) };
}

function countRefusal(pace: Pace, event: PaceEvent): Pace {
  const { state, closure } = pace;
  // `excess` counts the refusals that accepted calls have not made up for (pace-tolerance.ts). A call from before the
  // last lowering usually adds nothing. Its 429 does count while the pace has not yet found the API's limit, because
  // such a new pace ends as needless only if successes make up for all its 429s.
  const counts = !isOfEarlierRound(state, event) || (event.kind === 'throttled' && !hasMetLimit(state));
  const excess = counts ? pace.excess + 1 : pace.excess;
  const counted = { ...pace, excess, acceptedInRow: 0, lastAcceptedS: lastSignOfLifeS(pace, event) };
  // A *closure* lasts from a refused call until the API accepts a later one. This call extends it, or begins it.
  if (closure !== null) return { ...counted, closure: { ...closure, beganS: Math.min(closure.beganS, event.sentS) } };
  const unpacedInFlight = state.is === 'unpaced' ? null : (pace.unpacedInFlight ?? 0);
  return { ...counted, unpacedInFlight, closure: { beganS: event.sentS, inFlight: 0, freedS: null } };
}

function slowDown(pace: Pace, event: PaceEvent): PaceStep {
  const { state } = pace;
  const mayBeOutage = pace.lastAcceptedS === null;
  if (mayBeOutage) return { pace: { ...pace, state: { is: 'unpaced' } }, verdict: 'no_refusal' };
  if (isOfEarlierRound(state, event)) return refusal(pace);
  switch (state.is) {
    case 'unpaced':
      return refusal(isTolerated(pace, event) ? pace : beginPace(capExcess(pace), event));
    case 'at_stated_rate': {
      const answer = answerAsJitter(pace, state, event);
      if (answer.is === 'jitter') return { pace: answer.pace, verdict: 'jitter' };
      return refusal(lowerOrTest(pace, answer.state, event));
    }
    case 'slow_start':
    case 'tracking':
    case 'testing_for_noise':
      return refusal(lowerOrTest(pace, state, event));
    case 'limiting_concurrency':
      return refusal(isTolerated(pace, event) ? pace : lowerInFlight(capExcess(pace), state, event));
  }
}

function refusal(pace: Pace): PaceStep {
  return { pace, verdict: 'refusal' };
}

/** A refusal lowers the rate, unless it is tolerated or may be noise (pace-noise.ts). */
function lowerOrTest(before: Pace, spaced: Spaced, event: PaceEvent): Pace {
  const state = event.kind === 'unavailable' ? count503(spaced) : spaced;
  const pace = { ...before, state };
  const areTooMany = hasTooManyRefusals(pace);
  const isUnexplained = areTooMany || pace.noise === null;
  // Even a very low rate was refused, so the pace ends. With 20 accepted calls between two lowerings, it then tolerates
  // 1/20 refusal more for each accepted call.
  if (isUnexplained && provesNoise(state)) return endAsNoise(pace, 1 / state.ceiling.roundCalls, event);
  if (isTolerated(pace, event)) return pace;
  const needsTest = !areTooMany && pace.noise === null && looksRandom(state);
  return { ...capExcess(pace), state: needsTest ? beginTest(state, event) : lowerRate(state, event) };
}

function afterAccepted(before: Pace, event: PaceEvent): Pace {
  const pace = countAccepted(before.closure === null ? before : followClosure(before, before.closure, event), event);
  const { state } = pace;
  if (state.is === 'unpaced' || isOfEarlierRound(state, event)) return pace;
  const accepted = state.round.accepted + 1;
  if (accepted > 1) return speedUp(pace, withRound(state, { accepted }), event);
  // This is the first success since the rate was lowered. The refusals before it are forgotten: the old rate has caused
  // them, or they have only come back faster than the successes.
  return speedUp({ ...pace, excess: Math.min(pace.excess, 0) }, withRound(state, { accepted, refused: 0 }), event);
}

function countAccepted(pace: Pace, event: PaceEvent): Pace {
  const lastTookS = event.endedS - event.sentS;
  return reduceExcess({ ...pace, lastTookS, lastAcceptedS: event.nowS, acceptedInRow: pace.acceptedInRow + 1 }, event);
}

function speedUp(pace: Pace, counted: Exclude<PaceState, { is: 'unpaced' }>, event: PaceEvent): Pace {
  if (counted.is === 'limiting_concurrency') return { ...pace, state: raiseInFlight(counted, event) };
  const { round, ceiling, rateOfFirst503s } = counted;
  if (pace.noise === null && hasOutrun503s(counted, event))
    return endAsNoise(pace, round.refused / round.accepted, event);
  // A new pace can get a whole window's quota accepted in a moment. So the accepted rate is measured only after
  // refusals.
  const wasRefused = ceiling !== null || rateOfFirst503s !== null;
  const state = nameState(wasRefused ? noteAcceptedRate(counted, event) : counted, event);
  switch (state.is) {
    case 'at_stated_rate':
      return shortenMemory({ ...pace, state: narrowGaps(state, event) });
    case 'slow_start':
    case 'tracking':
      return shortenMemory({ ...pace, state: raiseRate(state, event) });
    case 'testing_for_noise':
      return shortenMemory({ ...pace, state });
  }
}

/**
 * An accepted call ends the closure, unless it was already on its way when the closure began. At that end,
 * `detectConcurrency` checks whether the API limits the calls in flight.
 */
function followClosure(before: Pace, closure: Closure, event: PaceEvent): Pace {
  const seemedDown = before.lastAcceptedS === null && !isLearned(before.state);
  const pace = seemedDown ? endDowntime(before, closure, event) : before;
  const afterS = event.sentS - closure.beganS;
  if (afterS < (event.hasCooldown ? shortestCooldownS : togetherS)) {
    // This call left before the refused call, or about together with it, so the closure goes on. If it left just after
    // a call that got a 429, a limiter would have refused it too. That 429 then stops counting.
    const counted = { ...pace, closure: countInFlight(pace, closure, event) };
    const leftJustAfterThrottle = event.hasCooldown && afterS > 0 && afterS < togetherS;
    return leftJustAfterThrottle ? excuseThrottle(counted, event) : counted;
  }
  const { state } = pace;
  const reopened = state.is === 'unpaced' ? state : withRound(state, { closedS: state.round.closedS + afterS });
  return prolongMemory(detectConcurrency({ ...pace, state: reopened, closure: null }, closure, event), event.nowS);
}

/**
 * A call that was claimed before the last lowering says nothing about the present rate, so it leaves that rate as it
 * is.
 */
function isOfEarlierRound(state: PaceState, event: PaceEvent): boolean {
  return state.is !== 'unpaced' && event.admittedS <= state.round.beganS;
}

/**
 * Postpones the time at which the pace is forgotten. Random refusals do not postpone it. Otherwise, Sluice would
 * tolerate them for ever, and could miss a real limiter among them.
 */
function prolongMemory(pace: Pace, nowS: number): Pace {
  if (pace.noise !== null || (isLearned(pace.state) && hasRareRefusals(pace))) return pace;
  return { ...pace, prolongedS: nowS, untilS: Math.max(pace.untilS, nowS + memoryS(pace.state)) };
}

/** A pace that has risen needs less time to meet the limit again. */
function shortenMemory(pace: Pace): Pace {
  if (pace.noise !== null || pace.prolongedS === null) return pace;
  return { ...pace, untilS: Math.min(pace.untilS, pace.prolongedS + memoryS(pace.state)) };
}

/**
 * For how long a pace is kept after a refusal. At 1 call a second, that is 200 s, and at 20 it is 90 s. The 90 s double
 * if the API has refused all calls for a second or more in this round (`closedS`).
 */
function memoryS(state: PaceState): number {
  if (state.is === 'unpaced') return minMemoryS;
  const closedS = isLearned(state) ? Math.min(state.round.closedS, 1) : 0;
  const calls = minMemoryCalls * (state.is === 'limiting_concurrency' ? state.maxInFlight : 1);
  return Math.max(minMemoryS * (1 + closedS), calls / state.rate);
}
