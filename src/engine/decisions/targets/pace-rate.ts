/**
 * The search for the rate that an API accepts.
 *
 * The rate doubles until the first refusal. The limit then lies between the rate that the API has accepted and the one that it has
 * refused, so each refusal lowers the pace to a point between the two. It returns to the refused rate in several times as many
 * calls as the last rounds had. So the rounds get longer, and each finds the limit more exactly. Above the refused rate, the pace
 * rises faster and faster, as in TCP CUBIC (RFC 9438).
 */
import type { Pace, PaceEvent } from './pace-state.ts';

/** Without a stated rate. Most quotas lie within three doublings. */
const firstRate = 10;
/** Only accepted calls raise a pace, so a slower one would take hours to recover. */
const minRate = 1 / 60;
/** The fastest growth, as a logarithm: two doublings a second, but no more than a quarter for each call of a slow pace. */
const maxGrowthPerS = 1.4;
const maxGrowthPerCall = 0.21;
/** A refusal may be due to the calls before the last lowering, until this many calls were accepted or this time has passed. */
export const fewCalls = 10;
const recoveryS = 3;
/** How far a refusal moves the pace from the refused rate (0) to the accepted one (1). To be too fast costs more than to be too slow. */
const towardsAccepted = 0.6;
/** A refusal multiplies the pace by at most this, which is about the jitter of calls on their way … */
const smallestStep = 0.975;
/** … and by at least this, because one round can be unlucky. */
export const largestStep = 0.3;
/** Below an accepted rate, each refusal doubles the distance to it, by at most this step. So random ones soon meet the test. */
const largestDoubtStep = 0.8;
/** The return to the refused rate takes this many times the calls of a round. So a long window is seen before the pace is back. */
const roundGrowth = 8;
/** It also lies within these multiples of the calls that a refusal costs. So tests of the limit soon cost about 2 % of the quota. */
const minCallsPerLostCall = 6;
export const maxCallsPerLostCall = 50;
/** The trouble may have passed, so the return takes at most this time. A quota of any size is then found within three minutes. */
const maxReturnS = 80;
/** Where a refusal costs only its own call, this many keep the refusals well under 2 %. */
export const callsPerCheapRefusal = 80;
/** Above the refused rate, the excess grows by the factor e this many times in such a return. So a doubled quota takes under half of one. */
const escapeSpeed = 10;

export function beginPace(p: Pace, e: PaceEvent, status: number | null): void {
  const debt = e.kind === 'throttled' ? p.debt : 0;
  Object.assign(p, { status, debt, max_in_flight: null, ceiling: null, best_rate: 0, round_calls: 0 });
  beginRound(p, e.statedRate < Infinity ? e.statedRate : firstRate, e.nowS);
}

/** Whether the calls are spaced at the stated rate, apart from the margin for jitter. */
export function isAtStatedRate(p: Pace, e: PaceEvent): boolean {
  return p.per_second !== null && p.max_in_flight === null && p.per_second >= e.slowestStatedRate;
}

/** Whether the rate is still doubling. */
export function isSearching(p: Pace, e: PaceEvent): boolean {
  return p.round_calls === 0 && p.per_second! < e.slowestStatedRate;
}

/** After an accepted call of this round. Slow calls end long after the refusals around them, so a refusal cannot count them. */
export function noteAcceptedRate(p: Pace, e: PaceEvent): void {
  // After a cooldown, a bucket accepts a burst, which is no rate.
  const atS = p.status === 503 ? e.sentS : e.endedS;
  // One token may be left from the round before.
  p.best_rate = Math.max(p.best_rate, (p.accepted - 1) / (atS - p.lowered_s + 1 / p.per_second!));
}

/** After an accepted call of this round. The rate grows with calls, because time without jobs says nothing about the limiter. */
export function raiseRate(p: Pace, e: PaceEvent): void {
  const rate = p.per_second!;
  const growth = Math.min(growthPerCall(p, rate), maxGrowthPerCall, maxGrowthPerS / rate);
  p.per_second = Math.min(e.slowestStatedRate, rate * Math.exp(growth));
}

function growthPerCall(p: Pace, rate: number): number {
  if (p.round_calls === 0) return Infinity;
  const lostCalls = Math.max(1, p.closed_s * rate);
  const wanted = Math.max(roundGrowth * p.round_calls, minCallsPerLostCall * lostCalls);
  const calls = Math.min(wanted, Math.max(callsPerCheapRefusal, maxCallsPerLostCall * lostCalls), maxReturnS * rate);
  const distance = Math.log(p.ceiling! / rate);
  if (distance > 0 && p.accepted < calls) return distance / (calls - p.accepted + 1);
  return (-Math.log(smallestStep) + escapeSpeed * Math.abs(distance)) / calls;
}

/** After a refusal. A fall is a series of refusals, each at a lower rate than the one before. */
export function beginsFall(p: Pace): boolean {
  return p.round_calls > 0 && p.per_second! >= p.ceiling!;
}

/** After a refusal of a call of this round. */
export function lowerRate(p: Pace, e: PaceEvent): void {
  const rate = p.per_second!;
  if (p.accepted === 0 || mayBeRecovering(p, e)) return;
  const acceptedRate = measureRound(p, e);
  const doubtStep = Math.max(largestDoubtStep, rate / p.best_rate);
  const step = Math.min(smallestStep, doubtStep, (acceptedRate / rate) ** towardsAccepted);
  // At the stated rate, a round outlasts several refusals.
  const calls = isAtStatedRate(p, e) ? p.accepted / Math.max(1, p.refused) : p.accepted;
  p.round_calls = p.round_calls === 0 ? Math.max(calls, fewCalls) : (p.round_calls + calls) / 2;
  p.ceiling = rate;
  p.status = e.status;
  beginRound(p, rate * Math.max(step, largestStep), e.nowS);
}

/** Retry-After says when a limiter has recovered. One that has accepted many calls in a round needs no slow pace, but more time. */
function mayBeRecovering(p: Pace, e: PaceEvent): boolean {
  if (e.kind !== 'throttled' || e.retryAfterS !== null || p.accepted >= fewCalls) return false;
  return p.closed_s + p.accepted / p.per_second! < recoveryS || p.round_calls > 2 * fewCalls;
}

/** Returns the rate that the API is known to accept. From one of its openings to the next, a limiter accepts at most its quota. */
function measureRound(p: Pace, e: PaceEvent): number {
  const rate = p.per_second!;
  const closureS = e.retryAfterS ?? p.closed_s;
  const openS = Math.max(p.accepted / rate, e.sentS - p.lowered_s - p.closed_s);
  if (beginsFall(p)) p.best_rate = 0;
  // The closure before a search can be any part of a window.
  if (p.round_calls > 0 || e.retryAfterS !== null) p.best_rate = Math.max(p.best_rate, p.accepted / (openS + closureS));
  // Time without jobs does not count.
  const usualRate = isSearching(p, e) ? firstRate : (p.ceiling ?? rate);
  const busyS = Math.min(openS, p.accepted / Math.min(rate, usualRate));
  // The best rate is outdated if it is refused now.
  return Math.max(p.accepted / (busyS + closureS), p.best_rate < smallestStep * rate ? p.best_rate : 0);
}

export function beginRound(p: Pace, rate: number, nowS: number): void {
  Object.assign(p, { per_second: Math.max(rate, minRate), lowered_s: nowS, accepted: 0, refused: 0, closed_s: 0 });
}
