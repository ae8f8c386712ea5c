/**
 * Decides how long a worker pauses between two claims of jobs. Pure. A notification or a free slot can end the pause
 * early.
 *
 * If jobs are left and the worker has room, it claims again at once. If another worker had locked the rows, it waits
 * about 2 ms. If a rate limit has room again in 200 ms and a round trip takes 10 ms, it waits 190 ms. If no job waits
 * for a time, it sleeps for `pollMs`. `beat.ts` explains the beats.
 */
import type { Claim, ClaimRequest } from '../io/claim/claim-jobs.ts';
import type { BeatTick } from './beat.ts';

/** The pause if another claim has locked the same rows: about as long as a claim takes. */
const busyMs = 2;
/** On a beat, the pause can be longer: the other claim takes the same calls, and they are claimed well ahead. */
const busyOnBeatMs = 10;
/** A claim that arrives before its beat is wasted. Round trips vary, so it aims up to this much after the beat. */
const afterBeatMs = 10;

export interface AfterClaim {
  readonly request: Pick<ClaimRequest, 'slots' | 'tickets' | 'beat'>;
  readonly claim: Pick<Claim, 'jobs' | 'more' | 'short' | 'busy' | 'nextInMs' | 'nextIsBeat'>;
  readonly tick: Pick<BeatTick, 'isOnBeat' | 'wasEmpty'>;
  /** The worker has room for more. */
  readonly canTake: boolean;
  /** A slot became free during the claim. */
  readonly hasFreedSlot: boolean;
  /** The time of the claim without the work of the database. */
  readonly roundTripMs: number;
  /** The longest pause. */
  readonly pollMs: number;
  readonly random01: number;
}

export function nextWakeUpMs(after: AfterClaim): number {
  const { request, claim, tick, canTake, roundTripMs, pollMs, random01 } = after;
  // Jobs wait for a slot (`short`), and a slot became free during the claim. That did not wake the loop, and no other
  // call may be left to wake it.
  if ((claim.short || request.slots === 0) && after.hasFreedSlot && canTake) return 0;
  const mayHaveMore = claim.more || (claim.short && claim.jobs.length > 0 && canTake);
  // Requests that wait at the gateway (`live` calls, or `tickets`) need no slot.
  if (mayHaveMore && (request.slots > 0 || claim.jobs.some(({ step }) => step === 'live'))) return 0;
  if (claim.busy) return (tick.isOnBeat ? busyOnBeatMs : busyMs) * (0.5 + random01);
  if (claim.nextInMs === null || (request.slots === 0 && request.tickets === undefined)) return pollMs;
  // The next claim should arrive when the lane opens, so it is sent earlier by the round trip.
  const earlierMs = claim.nextIsBeat ? Math.max(0, roundTripMs - afterBeatMs) : roundTripMs;
  // A worker that got nothing on the last beat comes a little later, so that workers do not compete for the same rows.
  // It does not if requests wait at its gateway, because no other worker can claim them.
  const yields = claim.nextIsBeat && tick.wasEmpty && request.tickets === undefined;
  const laterMs = yields ? (request.beat?.leadMs ?? 0) / 3 : 0;
  return Math.min(Math.max(0.5, claim.nextInMs - earlierMs + laterMs), pollMs);
}
