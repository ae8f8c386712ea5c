/**
 * Tests whether slowing down prevents refusals. A limiter refuses no call at a rate far below one that it accepts.
 *
 * A 503 closes nothing, so a young pace can afford to count single ones, the strays, instead of slowing down at each.
 * - If the search gets more calls accepted than at the rate of its first strays, they were random.
 * - If the rate cannot rise that far, the pace drops far below the accepted rate for a few calls. A refusal there is random.
 *
 * Throttles reach that low rate in the usual steps.
 */
import { beginRound, beginsFall, fewCalls, isSearching, largestStep } from './pace-rate.ts';
import type { Pace, PaceEvent } from './pace-state.ts';

/** Refusals for each accepted call that begin no search: 5 % of all calls. A search would cost about as much of the quota. */
export const toleratedShare = 1 / 19;
/** So many 503s are more than the jitter of calls causes … */
const minStrays = 3;
/** … and more than this for each accepted call come from a limiter, which refuses every second call when they are a little too close. */
const maxStraysPerCall = 0.6;
/** A round measures the share of 503s for this many accepted calls, or this many 503s. Either shows a share of a fifth. */
const measuredCalls = 20;
const measuredStrays = 4;
/** A search measures for six doublings. By then, the worker slots may be what limits the calls. */
const measuredSearchS = 3;
/** Under a slower pace, a test would take over ten seconds. */
const minMeasuredRate = 4;
/** A limiter accepts this part of a rate that it has just accepted, even if it has halved its quota. */
const surelyAcceptedPart = 0.4;
/** The test keeps the pace just below that, for this many calls. If a fifth are refused at random, it sees one in 96 of 100 cases. */
const testedPart = 0.38;
const testedCalls = 15;
/** Then Sluice tests again whether slowing down helps. A test costs some seconds. */
export const noiseMemoryS = 600;

/** Whether this round counts single 503s instead of ending at the first. */
export function isMeasuring(p: Pace, e: PaceEvent): boolean {
  if (p.status !== 503 || e.kind === 'throttled' || p.max_in_flight !== null) return false;
  if (isSearching(p, e)) return p.accepted < measuredCalls || e.nowS < p.lowered_s + measuredSearchS;
  const needsMore = p.accepted < measuredCalls && (p.accepted === 0 || p.refused < measuredStrays);
  return needsMore && hasShortRounds(p) && p.per_second! >= minMeasuredRate;
}

/** After a 503 to a call of this round. */
export function countStray(p: Pace): void {
  p.refused += 1;
  if (p.round_calls === 0 && p.accepted > 0 && p.refused === minStrays) p.ceiling = p.per_second;
}

/** After an accepted call. Whether the search has had more calls accepted, on average, than at the rate of its first strays. */
export function hasOutrunStrays(p: Pace, e: PaceEvent): boolean {
  return p.noise === 0 && p.round_calls === 0 && p.accepted / (e.sentS - p.lowered_s) > (p.ceiling ?? Infinity);
}

/** At the end of a round. */
export function looksRandom(p: Pace): boolean {
  return p.noise === 0 && p.refused >= minStrays && p.refused <= maxStraysPerCall * p.accepted;
}

export function beginTest(p: Pace, e: PaceEvent): void {
  const rate = p.per_second!;
  Object.assign(p, { ceiling: rate, round_calls: p.accepted / p.refused });
  // Time without jobs can have made the best rate too low.
  beginRound(p, testedPart * Math.min(rate, Math.max(p.best_rate, largestStep * rate)), e.nowS);
}

/** Whether the pace must not rise yet. */
export function isTesting(p: Pace): boolean {
  return hasShortRounds(p) && p.accepted < testedCalls && isSurelyAccepted(p);
}

/** After a refusal. Whether refusals go on at a rate that any limiter would accept. */
export function failsTest(p: Pace): boolean {
  return p.accepted > 0 && p.round_calls > 0 && !beginsFall(p) && isSurelyAccepted(p);
}

/** No round has shown yet that a lower rate ends the refusals. */
function hasShortRounds(p: Pace): boolean {
  return p.round_calls > 0 && p.round_calls <= fewCalls;
}

function isSurelyAccepted(p: Pace): boolean {
  return p.per_second! < surelyAcceptedPart * p.best_rate;
}
