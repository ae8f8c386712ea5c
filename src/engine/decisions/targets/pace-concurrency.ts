/**
 * Recognises a limit on concurrent calls, and follows it.
 *
 * Such a limit refuses a call whenever the same number of calls is in flight, whether they left together or spaced, and it accepts
 * none until one of them has ended. A limit on the rate does neither. The calls in flight at a refusal are counted as they end.
 */
import type { Pace, PaceEvent } from './pace-state.ts';

/** Calls that leave together overlap for a moment at any API. So without a pace, only those count that outlast the refusal by this. */
const minOverlapS = 0.1;
/** The times of calls of different claims can be off by about a permit. */
const timeErrorS = 0.05;
/** The count may miss this part of the calls, because they end after a later call. */
const maxMissedPart = 0.25;
/** One more call is tried after each slot has had this many accepted calls … */
const turnsPerRaise = 2;
/** … or this many, if that number was refused. The ramp after a refusal costs one or two turns. */
const turnsPerRetry = 30;
/** If refusals push the limit below this part of the count, they have another cause. */
const minPartOfCount = 0.5;
/** The weight of a call in the measured rate, which thus follows about the last ten. */
const weightOfCall = 0.1;

/** At a refusal that follows an accepted call. */
export function startOverlap(p: Pace): void {
  Object.assign(p, {
    overlap: 0,
    freed_s: null,
    unpaced_overlap: p.per_second === null ? null : (p.unpaced_overlap ?? 0),
  });
}

/** For an accepted call that left before the refusal came. */
export function countOverlap(p: Pace, e: PaceEvent, refusedS: number): void {
  if (e.endedS <= refusedS + (p.unpaced_overlap === null ? minOverlapS : 0)) return;
  p.overlap += 1;
  p.freed_s = Math.min(p.freed_s ?? Infinity, e.endedS);
}

/** For the first accepted call that left after the refusal. It ends the count. */
export function limitInFlight(p: Pace, e: PaceEvent): void {
  const calls = e.sentS >= (p.freed_s ?? Infinity) - timeErrorS ? p.overlap : 0;
  const unpaced = p.unpaced_overlap;
  p.unpaced_overlap ??= calls;
  // Random refusals come at any count.
  if (!unpaced || p.status === null || p.noise > 0) return;
  if (p.max_in_flight !== null) {
    // The limit also rises while there are too few jobs to reach it.
    if (calls >= unpaced && calls < p.max_in_flight) setInFlight(p, e, calls);
  } else if (calls <= unpaced && calls >= (1 - maxMissedPart) * unpaced) setInFlight(p, e, unpaced);
}

function setInFlight(p: Pace, e: PaceEvent, calls: number): void {
  Object.assign(p, { max_in_flight: calls, ceiling: calls + 1, lowered_s: e.nowS, accepted: 0 });
  p.per_second = calls / durationS(e);
}

/** After an accepted call. */
export function raiseInFlight(p: Pace, e: PaceEvent): void {
  const limit = p.max_in_flight!;
  p.per_second = 1 / ((1 - weightOfCall) / p.per_second! + (weightOfCall * durationS(e)) / limit);
  if (p.accepted < limit * (limit + 1 === p.ceiling ? turnsPerRetry : turnsPerRaise)) return;
  Object.assign(p, { max_in_flight: limit + 1, accepted: 0 });
}

/** After a refusal, which shows one call too many. false: the limit does not explain the refusals. */
export function lowerInFlight(p: Pace): boolean {
  const limit = p.max_in_flight!;
  // A number that has worked for a while is soon tried again, because the refusal may be random.
  if (p.accepted < limit * turnsPerRaise) p.ceiling = limit;
  Object.assign(p, { max_in_flight: limit - 1, accepted: 0 });
  if (limit - 1 >= Math.max(1, minPartOfCount * (p.unpaced_overlap ?? 0))) return true;
  p.unpaced_overlap = 0;
  return false;
}

function durationS({ sentS, endedS }: PaceEvent): number {
  return Math.max(endedS - sentS, timeErrorS);
}
