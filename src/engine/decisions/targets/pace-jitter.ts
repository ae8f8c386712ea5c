/**
 * Under a stated rate, a refusal is first taken for jitter: a call was late, so the next one came too soon after it.
 *
 * Each such refusal widens the gaps by a step, down to `slowestStatedRate`, and accepted calls narrow them again.
 * sql/targets/stated-pace.sql sets the size of this margin. If refusals go on with the whole margin, there are two cases:
 * - They are frequent or expensive. Then `pace-rate.ts` searches for another rate.
 * - They are rare and cheap. Then they count as random, and the margin is given up. If that brings more, it returns.
 */

import { noiseMemoryS, toleratedShare } from './pace-noise.ts';
import {
  beginRound,
  callsPerCheapRefusal,
  isAtStatedRate,
  maxCallsPerLostCall,
  noteAcceptedRate,
} from './pace-rate.ts';
import type { Pace, PaceEvent } from './pace-state.ts';

/** As a logarithm. Four steps reach the widest margin. */
const step = 0.028;
/** The gaps narrow by a step in this many calm rounds. So tests of the margin cost about half a percent of the quota. */
const roundsPerStep = 4;
/** After a cheap refusal, the API accepts a call again within this many gaps and seconds. */
const cheapClosure = { gaps: 3, seconds: 0.5 };
/** So much of a round's closures can be due to Sluice, because the stall that has made a call late also delays the next ones. */
const ownDelayS = 2;
/** So many refusals with the whole margin show their share, and outlast a spell of jitter. */
const minRandomRefusals = 20;

/**
 * After a refusal of a call of this round. Changes `p`, and returns whether the refusal needs no further reaction.
 * @param isRun refusals have exceeded the tolerated share
 */
export function takeForJitter(p: Pace, e: PaceEvent, isRun: boolean): boolean {
  if (!isAtStatedRate(p, e)) return false;
  if (p.noise > 0) {
    if (isRun) restoreMargin(p, e);
    return true;
  }
  const hasMarginLeft = p.status === null || p.per_second! > e.slowestStatedRate * Math.exp(step / 2);
  // Once the whole margin was tried, the round goes on, so that even rare refusals add up.
  if (hasMarginLeft && p.refused === 0) return widenGaps(p, e);
  if (isRun) return false;
  const closureS = e.retryAfterS ?? meanClosureS(p);
  const isCheap = closureS < cheapClosure.gaps / p.per_second! + cheapClosure.seconds;
  if (!isCheap) return p.accepted >= callsOfCalmRound(p, closureS) && widenGaps(p, e);
  return tolerate(p, e);
}

/** After an accepted call of this round. */
export function narrowGaps(p: Pace, e: PaceEvent): void {
  narrowBy(p, e, step / roundsPerStep / callsOfCalmRound(p, meanClosureS(p)));
}

/** For a refusal that is the job's own. Up to two of its earlier refusals have looked like jitter. */
export function takeBackMargin(p: Pace, e: PaceEvent): void {
  if (isAtStatedRate(p, e)) narrowBy(p, e, 2 * step);
}

/** Whether refusals have left no mark on a pace that they would have widened. Under `"even"`, reports then stop naming them. */
export function needsNoMargin(p: Pace, last: PaceEvent): boolean {
  const hasLearned = p.noise > 0 || p.round_calls > 0 || p.refused > 0 || p.bare_throttles > 0;
  const isFastest = p.per_second === last.statedRate && last.statedRate > last.slowestStatedRate;
  return last.kind === 'accepted' && isFastest && !hasLearned;
}

/** Returns whether it has widened them. Small steps would be expensive at an API that closes for long, so each second is a step. */
function widenGaps(p: Pace, e: PaceEvent): boolean {
  const closureS = e.retryAfterS ?? e.sentS - p.refused_s!;
  // Before a call of this round is accepted, the calls of the last round may be the cause.
  const steps = Math.max(p.accepted > 0 ? 1 : 0, Math.floor(closureS));
  if (steps === 0) return false;
  p.status = e.status;
  beginRound(p, Math.max(e.slowestStatedRate, p.per_second! * Math.exp(-steps * step)), e.nowS);
  return true;
}

/** For a cheap refusal with the whole margin. Returns whether these refusals are rare, or still too few to tell. */
function tolerate(p: Pace, e: PaceEvent): boolean {
  p.per_second = Math.max(e.slowestStatedRate, p.per_second! * Math.exp(-step));
  p.refused += 1;
  if (p.refused < minRandomRefusals) return true;
  if (p.refused > toleratedShare * p.accepted) {
    // The test for random refusals needs a rate that the API has accepted between them.
    noteAcceptedRate(p, e);
    return false;
  }
  // Once a search has found that a lower rate helps, the refusals are not random.
  if (p.round_calls > 0) return true;
  Object.assign(p, { noise: p.refused / p.accepted, debt: 0, until_s: e.nowS + noiseMemoryS });
  beginRound(p, e.statedRate, e.nowS);
  return true;
}

/** The refusals were not random after all. This counts as the first round of a search. */
function restoreMargin(p: Pace, e: PaceEvent): void {
  Object.assign(p, { status: e.status, noise: 0, ceiling: p.per_second, round_calls: callsPerCheapRefusal });
  beginRound(p, e.slowestStatedRate, e.nowS);
}

function narrowBy(p: Pace, e: PaceEvent, growth: number): void {
  p.per_second = Math.min(e.statedRate, p.per_second! * Math.exp(growth));
}

/** Of the refusal that has begun this round, and of the tolerated ones. */
function meanClosureS(p: Pace): number {
  return Math.max(0, p.closed_s - ownDelayS) / (p.refused + 1);
}

/** After so many accepted calls, a refusal that closes the target for this time costs little of the quota. */
function callsOfCalmRound(p: Pace, closureS: number): number {
  return Math.max(callsPerCheapRefusal, maxCallsPerLostCall * closureS * p.per_second!);
}
