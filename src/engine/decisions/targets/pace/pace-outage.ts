/**
 * A 503 without Retry-After can come from a rate limiter or from an outage. A limiter needs a slower pace. An outage
 * needs a pause. This file tells the two apart by the successes around the 503.
 *
 * If a call has succeeded within the last 1.2 s, the API is up, and the 503 is a limiter's refusal. That *grace* is
 * longer under a slow pace. It is also longer if the API has recently answered only 503 for a while, as a limiter does
 * for the rest of its window.
 */
import { beginPace } from './pace-rate.ts';
import { type Closure, isLearned, isSpaced, type Pace, type PaceEvent } from './pace-state.ts';
import { hasTooManyRefusals } from './pace-tolerance.ts';

/** A 503 is a refusal if a call succeeds this soon. Most limiters count by the second. */
const minGraceS = 1.2;
/** Under a slow pace, the grace lasts for this many calls, because the limiter may refuse the first two. */
const graceCalls = 3;
/** If the API last answered only 503 for 20 s, it may do so again, so the grace is 30 s. */
const downtimeMargin = 1.5;
/** A longer downtime does not lengthen the grace, because a limiter's window rarely exceeds a minute. */
const maxDowntimeS = 100;
/**
 * While a limiter answers only 503, the next call waits for this part of the closure so far: 4 s after 10 s. So few
 * calls are wasted, and the end of the closure is still found soon.
 */
const pausePart = 0.4;

/** For a refusal: when the API last worked. null: that is so long ago that this 503 may be an outage. */
export function lastSignOfLifeS(pace: Pace, event: PaceEvent): number | null {
  if (event.kind === 'throttled') return pace.lastAcceptedS ?? event.nowS;
  const lastS = Math.max(pace.lastAcceptedS ?? 0, event.seenSuccessS);
  return event.admittedS <= lastS + graceS(pace) ? lastS : null;
}

/**
 * Runs for the first success after 503s that looked like an outage. If the successful call left within the grace after
 * the first 503, the API was up, and the 503s were refusals. Enough of them begin a pace.
 */
export function endDowntime(before: Pace, closure: Closure, event: PaceEvent): Pace {
  // A limiter that stays closed for long looks like an outage too. If it happens again soon, it is a limiter.
  const downForS = event.nowS - closure.beganS;
  const pace = downForS >= minGraceS && downForS <= maxDowntimeS ? { ...before, lastDownForS: downForS } : before;
  const wasOutage = event.admittedS > closure.beganS + graceS(before);
  // `excess` counts the refusals towards a pace. The 503s of an outage do not count.
  if (wasOutage) return { ...pace, excess: 0 };
  return hasTooManyRefusals(pace) ? beginPace(pace, { ...event, status: 503 }) : pace;
}

/**
 * After a 503 under a pace: the time before which no call starts, or null for no pause. A 429 pauses the calls by its
 * cooldown, but a 503 has no cooldown.
 */
export function pauseUntilS({ state, closure }: Pace, event: PaceEvent): number | null {
  if (closure === null || !isSpaced(state) || !isLearned(state)) return null;
  // Pause only if the API has accepted no call since the last lowering of the rate, and this call came after that.
  if (state.round.accepted > 0 || event.admittedS <= state.round.beganS) return null;
  // `filledS` is about how long the refused calls would have lasted with such growing pauses between them. If the
  // closure is older, other calls are still in flight, and may yet succeed. So the shorter time counts.
  const filledS = (1 + pausePart) ** state.round.refused / pausePart / state.rate;
  return event.nowS + pausePart * Math.min(event.nowS - closure.beganS, filledS);
}

function graceS({ state, lastDownForS }: Pace): number {
  const callsS = state.is === 'unpaced' ? 0 : graceCalls / state.rate;
  return Math.max(minGraceS, callsS, downtimeMargin * lastDownForS);
}
