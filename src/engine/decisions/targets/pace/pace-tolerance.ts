/**
 * A single 429 is no reason to slow all calls down. This file decides how many refusals Sluice tolerates before it
 * begins or lowers a pace.
 *
 * Each refusal adds 1 to the counter `excess`, and each accepted call subtracts the tolerated share. Without a pace,
 * that share is usually 1/19, and a pace begins when the counter exceeds 4. So five refusals in a row begin a pace, but
 * one refusal in every 20 calls never does. Near a known limit (`tracking`), the share is usually 0, and the first
 * refusal lowers the pace.
 */
import { backoffMs } from '../../outcome/refusal-backoff.ts';
import { addNoise, isMeasuring503s } from './pace-noise.ts';
import { hasMetLimit, isLearned, isSpaced, type Pace, type PaceEvent } from './pace-state.ts';

/** Five refusals in a row exceed this. Fewer happen by chance. */
const maxExcess = 4;
/**
 * One refusal for 19 accepted calls is 5 % of all calls. A search for the API's rate would waste about as much quota.
 */
export const toleratedPerAccepted = 1 / 19;
/**
 * If calls are slow, a refusal costs little, and a pace would need minutes to find that refusals are random. So one
 * call in seven may be refused.
 */
const toleratedIfCheap = 1 / 6;
/**
 * While pace-noise.ts measures whether 503s are random, one call in three may be refused. A limiter refuses more than
 * that as soon as the pace is too fast.
 */
const toleratedWhileMeasuring = 0.5;
/** The share of noise is a rough estimate, so 2.5 times it is tolerated. */
const noiseMargin = 2.5;
/**
 * Refusals come back faster than successes, so they can arrive in a bunch. To leave room for a bunch, accepted calls
 * can lower `excess` below 0: to -8, or to -50 once noise is known.
 */
const maxRoom = 8;
const maxRoomWithNoise = 50;
export const shortestCooldownS = backoffMs(1, 0) / 1000;

export function isTolerated(pace: Pace, event: PaceEvent): boolean {
  return !hasTooManyRefusals(pace) && toleratedPerCall(pace, event) > 0;
}

export function hasTooManyRefusals(pace: Pace): boolean {
  return pace.excess > maxExcess;
}

/** Runs when the pace reacts to the refusals, so that a long run of them is not held against the new rate. */
export function capExcess(pace: Pace): Pace {
  return { ...pace, excess: Math.min(pace.excess, maxExcess + 1) };
}

export function hasRareRefusals(pace: Pace): boolean {
  return pace.excess < -maxExcess;
}

export function hasFullRoom(pace: Pace): boolean {
  return pace.excess <= -maxRoom;
}

/** After an accepted call. */
export function reduceExcess(pace: Pace, event: PaceEvent): Pace {
  // At the rate of the user's limits, a limiter refuses calls that delays have bunched on their way (pace-jitter.ts).
  // These refusals come in spells and cost little, so the larger share is tolerated.
  const forJitter = pace.state.is === 'at_stated_rate' && pace.noise === null ? toleratedIfCheap : 0;
  const reduced = pace.excess - Math.max(toleratedPerCall(pace, event), forJitter);
  const least = Math.min(pace.excess, -roomForRefusals(pace, event));
  return { ...pace, excess: Math.max(least, reduced) };
}

function roomForRefusals(pace: Pace, event: PaceEvent): number {
  if (pace.noise !== null && !isLearned(pace.state)) return maxRoomWithNoise;
  return pace.state.is === 'at_stated_rate' || hasSlowCalls(pace, event) ? maxRoom : 0;
}

function toleratedPerCall(pace: Pace, event: PaceEvent): number {
  const { state, noise } = pace;
  return Math.max(
    state.is === 'unpaced' ? toleratedPerAccepted : 0,
    isSpaced(state) && isMeasuring503s(state, event) ? toleratedWhileMeasuring : 0,
    hasSlowCalls(pace, event) ? toleratedIfCheap : 0,
    noiseMargin * (noise ?? 0),
  );
}

/**
 * Whether a refusal costs little, because calls take far longer than the pause after a 429. This does not apply to a
 * pace from 503s, because pace-noise.ts finds out quickly whether those are random.
 */
function hasSlowCalls({ state, lastTookS }: Pace, event: PaceEvent): boolean {
  if (state.is === 'limiting_concurrency' || (isSpaced(state) && state.status === 503)) return false;
  return lastTookS > 4 * (event.retryAfterS ?? shortestCooldownS);
}

/**
 * The API has accepted a call that left just after a call that got a 429. A limiter would have refused both, so this
 * takes that 429 off the counter. It can also end a pace that has only just begun. A 503 is not taken off in this way:
 * it pauses no calls, so the usual test for noise is cheap.
 */
export function excuseThrottle(pace: Pace, event: PaceEvent): Pace {
  const { state } = pace;
  // This pace has already found a real limiter. Its own calls can be this close together, so the success proves
  // nothing.
  if (hasMetLimit(state) || (state.is === 'at_stated_rate' && state.rate < event.statedRate)) return pace;
  const excess = pace.excess > -maxRoom ? pace.excess - 1 : pace.excess;
  const wasNeedless = excess <= 0 && isLearned(state) && state.round.accepted === 0;
  return { ...pace, excess, state: wasNeedless ? { is: 'unpaced' } : state };
}

/** Ends the pace, and tolerates so many more refusals for each accepted call. */
export function endAsNoise(pace: Pace, perAccepted: number, event: PaceEvent): Pace {
  return { ...addNoise(pace, perAccepted, event), state: { is: 'unpaced' }, excess: -maxRoomWithNoise };
}
