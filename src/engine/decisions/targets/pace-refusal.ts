/** Tells the 503s of a limiter from an outage. */
import type { Pace, PaceEvent } from './pace-state.ts';

/** A 503 is a refusal if a call succeeds this soon. Most limiters count by the second. */
const minGraceS = 1.2;
/** Under a slow pace, the grace lasts for this many calls, because the limiter may refuse the first two. */
const graceCalls = 3;
/** A limiter that answers 503 for the rest of its window stays closed for a similar time again. Windows rarely exceed a minute. */
const gapMargin = 1.5;
const maxGapS = 100;
/** While a limiter answers only 503, each call waits for this part of the time so far. Few calls then find its end closely. */
const pausePart = 0.4;

/** For a refusal. Sets `accepted_s`, which is null if the result is true. */
export function mayBeOutage(p: Pace, e: PaceEvent): boolean {
  const lastS = e.kind === 'throttled' ? (p.accepted_s ?? e.nowS) : Math.max(p.accepted_s ?? 0, e.seenSuccessS);
  p.accepted_s = e.kind === 'throttled' || e.admittedS <= lastS + graceS(p) ? lastS : null;
  return p.accepted_s === null;
}

/** For the first success after 503s that looked like an outage. If its call left together with them, they were refusals. */
export function endGap(p: Pace, e: PaceEvent, refusedS: number): 'outage' | 'refusals' {
  const cause = e.admittedS > refusedS + graceS(p) ? 'outage' : 'refusals';
  // A limiter that stays closed for long looks like an outage too. If it happens again soon, it is a limiter.
  const gapS = e.nowS - refusedS;
  if (gapS >= minGraceS && gapS <= maxGapS) p.longest_gap_s = gapS;
  return cause;
}

/** No call starts before this time. A throttle has its cooldown, but a 503 has none. */
export function pauseUntilS(p: Pace, e: PaceEvent): number | null {
  const isClosed = p.status !== null && p.max_in_flight === null && p.accepted === 0 && e.admittedS > p.lowered_s;
  if (!isClosed || p.refused_s === null) return null;
  // If the refusals are too few to fill the time so far, the other calls are still in flight.
  const filledS = (1 + pausePart) ** p.refused / pausePart / p.per_second!;
  return e.nowS + pausePart * Math.min(e.nowS - p.refused_s, filledS);
}

function graceS(p: Pace): number {
  return Math.max(minGraceS, graceCalls / (p.per_second ?? Infinity), gapMargin * p.longest_gap_s);
}
