/**
 * The control rule of the pace. `pace.ts` applies it to a target.
 *
 * 1. `blame.ts` leaves out the refusals of one bad job, and `pace-refusal.ts` the 503s of an outage.
 * 2. Refusals beyond a tolerated share begin a pace.
 * 3. At a stated rate, `pace-jitter.ts` first widens the gaps a little.
 * 4. `pace-rate.ts` searches for the rate that the API accepts.
 * 5. `pace-noise.ts` tests whether slowing down helps. If it does not, the pace ends, and tolerates the refusals.
 * 6. If refusals depend on the calls in flight, `pace-concurrency.ts` limits those instead.
 *
 * test/system/simulation/pace/pace-rule.test.ts runs the rule against models of rate limiters.
 */

import { backoffMs } from './backoff.ts';
import { countOverlap, limitInFlight, lowerInFlight, raiseInFlight, startOverlap } from './pace-concurrency.ts';
import { narrowGaps, takeBackMargin, takeForJitter } from './pace-jitter.ts';
import {
  beginTest,
  countStray,
  failsTest,
  hasOutrunStrays,
  isMeasuring,
  isTesting,
  looksRandom,
  noiseMemoryS,
  toleratedShare,
} from './pace-noise.ts';
import { beginPace, isAtStatedRate, lowerRate, noteAcceptedRate, raiseRate } from './pace-rate.ts';
import { endGap, mayBeOutage } from './pace-refusal.ts';
import type { Pace, PaceEvent } from './pace-state.ts';

/** Five refusals in a row exceed this. Fewer happen by chance. */
const maxDebt = 4;
/** With slow calls, a pace would need minutes to find that refusals are random. So a seventh of the calls may be refused. */
const toleratedIfCheap = 1 / 6;
/** A round that measures the share of refusals gets past one 503 in three. A limiter refuses more, as soon as the pace is too fast. */
const toleratedWhileMeasuring = 0.5;
/** The share of random refusals is estimated from a few of them, so this multiple is tolerated. */
const noiseMargin = 2.5;
/** Refusals come back before successes. So accepted calls save up for this many, and for more once they are known to be random. */
const maxCredit = 8;
const maxNoiseCredit = 50;
/** Calls that leave within this time meet a limiter in the same state. */
const togetherS = 0.01;
/** A call that left later than this after a throttle has waited for its cooldown, even if the next one has begun since. */
const shortestCooldownS = backoffMs(1, 0) / 1000;
/** A pace is kept until a rising one has had time to meet the limit again: longer after a cooldown, or if calls are rare. */
const minMemoryS = 90;
const minMemoryCalls = 200;

/** A `refusal` comes from a limiter, or is random. The refusals of a bad job or of an outage are none. */
type PaceVerdict = 'no_refusal' | 'refusal' | 'jitter';

/** Changes `p`. */
export function stepPace(p: Pace, e: PaceEvent, isJobsOwn: boolean): PaceVerdict {
  if (e.kind === 'accepted') {
    accept(p, e);
    return 'no_refusal';
  }
  if (isJobsOwn) {
    // If the next call is refused too, the limiter is the cause.
    p.in_row = Math.min(p.in_row, 1);
    takeBackMargin(p, e);
    return 'no_refusal';
  }
  if (p.refused_s === null) startOverlap(p);
  p.refused_s = Math.min(p.refused_s ?? Infinity, e.sentS);
  p.in_row = 0;
  // The call left under a pace that has been lowered since.
  const isOutdated = p.per_second !== null && e.admittedS <= p.lowered_s;
  // All throttles that have begun a pace must be excused to end it.
  if (!isOutdated || (e.kind === 'throttled' && p.round_calls === 0)) p.debt += 1;
  const verdict = judgeRefusal(p, e, isOutdated);
  remember(p, e.nowS);
  return verdict;
}

function judgeRefusal(p: Pace, e: PaceEvent, isOutdated: boolean): PaceVerdict {
  if (mayBeOutage(p, e)) {
    endPace(p);
    return 'no_refusal';
  }
  if (isOutdated) return 'refusal';
  if (takeForJitter(p, e, p.debt > maxDebt)) return 'jitter';
  refuse(p, e);
  return 'refusal';
}

function refuse(p: Pace, e: PaceEvent): void {
  const isSpaced = p.per_second !== null && p.max_in_flight === null;
  if (isSpaced && e.kind === 'unavailable') countStray(p);
  const isRun = p.debt > maxDebt;
  if (!isRun && isCheap(p, e)) return;
  const isRandom = isSpaced && failsTest(p) && (isRun || p.noise === 0);
  if (isRandom) takeAsRandom(p, e, 1 / p.round_calls);
  if (isRandom || (!isRun && tolerated(p, e) > 0)) return;
  p.debt = Math.min(p.debt, maxDebt + 1);
  // A search that has returned to the stated rate has passed the test.
  const isTested = p.round_calls > 0 && isAtStatedRate(p, e);
  if (isSpaced && !isRun && !isTested && looksRandom(p)) beginTest(p, e);
  else if (isSpaced) lowerRate(p, e);
  else if (p.max_in_flight === null || !lowerInFlight(p)) beginPace(p, e, e.status);
}

function accept(p: Pace, e: PaceEvent): void {
  if (p.refused_s !== null) acceptAfterRefusal(p, e, p.refused_s);
  p.took_s = e.endedS - e.sentS;
  // Jitter comes in spells, and its refusals are cheap too.
  const mayJitter = isAtStatedRate(p, e);
  const credit = p.noise > 0 && p.status === null ? maxNoiseCredit : mayJitter || isCheap(p, e) ? maxCredit : 0;
  const repaid = Math.max(tolerated(p, e), mayJitter && p.noise === 0 ? toleratedIfCheap : 0);
  p.debt = Math.max(Math.min(p.debt, -credit), p.debt - repaid);
  p.in_row += 1;
  p.accepted_s = e.nowS;
  if (p.per_second === null || e.admittedS <= p.lowered_s) return;
  // The refusals before the first success belong to the last round, or have only come back faster.
  if (p.accepted === 0) Object.assign(p, { refused: 0, debt: Math.min(p.debt, 0) });
  p.accepted += 1;
  if (p.max_in_flight !== null) raiseInFlight(p, e);
  else if (hasOutrunStrays(p, e)) takeAsRandom(p, e, p.refused / p.accepted);
  else {
    // A search can get a whole window's quota in a moment, so its rate counts only between refusals.
    if (p.ceiling !== null) noteAcceptedRate(p, e);
    if (isAtStatedRate(p, e)) narrowGaps(p, e);
    else if (!isTesting(p)) raiseRate(p, e);
    shortenMemory(p);
  }
}

function acceptAfterRefusal(p: Pace, e: PaceEvent, refusedS: number): void {
  if (p.accepted_s === null && p.status === null) {
    if (endGap(p, e, refusedS) === 'outage') p.debt = 0;
    if (p.debt > maxDebt) beginPace(p, e, 503);
  }
  const afterS = e.sentS - refusedS;
  if (afterS < (e.hasCooldown ? shortestCooldownS : togetherS)) {
    countOverlap(p, e, refusedS);
    if (afterS > 0 && afterS < togetherS && e.hasCooldown) excuseThrottle(p, e);
    return;
  }
  p.closed_s += afterS;
  p.refused_s = null;
  limitInFlight(p, e);
  remember(p, e.nowS);
}

/**
 * For an accepted call that left just after a throttled one. A limiter would have refused it too. Only throttles are excused in
 * this way, because each costs a cooldown, which makes the test of slowing down expensive.
 */
function excuseThrottle(p: Pace, e: PaceEvent): void {
  // Such a pace has met a limiter. Its own calls can be this close together.
  const hasSlowedDown = p.round_calls > 0 || (isAtStatedRate(p, e) && p.per_second! < e.statedRate);
  if (hasSlowedDown || p.max_in_flight !== null) return;
  if (p.debt > -maxCredit) p.debt -= 1;
  if (p.debt <= 0 && p.status !== null && p.accepted === 0) endPace(p);
}

/** The refusals for each accepted call that change nothing. */
function tolerated(p: Pace, e: PaceEvent): number {
  const withPace = p.per_second !== null && isMeasuring(p, e) ? toleratedWhileMeasuring : 0;
  const ifCheap = isCheap(p, e) ? toleratedIfCheap : 0;
  return Math.max(noiseMargin * p.noise, ifCheap, p.per_second === null ? toleratedShare : withPace);
}

/** Whether a refusal costs little, because the calls take far longer than its cooldown. 503s have a faster test. */
function isCheap(p: Pace, e: PaceEvent): boolean {
  return p.max_in_flight === null && p.status !== 503 && p.took_s > 4 * (e.retryAfterS ?? shortestCooldownS);
}

function takeAsRandom(p: Pace, e: PaceEvent, perAccepted: number): void {
  Object.assign(p, { noise: p.noise + perAccepted, debt: -maxNoiseCredit, until_s: e.nowS + noiseMemoryS });
  endPace(p);
}

function endPace(p: Pace): void {
  Object.assign(p, { per_second: null, max_in_flight: null, status: null, round_calls: 0, ceiling: null });
}

/** Random refusals prolong neither a pace, nor the memory of noise, whose tolerance could hide a real limiter for ever. */
function remember(p: Pace, nowS: number): void {
  if (p.noise > 0 || (p.status !== null && p.debt < -maxDebt)) return;
  p.prolonged_s = nowS;
  p.until_s = Math.max(p.until_s, nowS + memoryS(p));
}

/** A pace that has risen needs less time to meet the limit again. */
function shortenMemory(p: Pace): void {
  if (p.noise === 0 && p.prolonged_s !== null) p.until_s = Math.min(p.until_s, p.prolonged_s + memoryS(p));
}

function memoryS(p: Pace): number {
  const closedS = p.status === null ? 0 : Math.min(p.closed_s, 1);
  const callsS = (minMemoryCalls * (p.max_in_flight ?? 1)) / (p.per_second ?? Infinity);
  return Math.max(minMemoryS * (1 + closedS), callsS);
}
