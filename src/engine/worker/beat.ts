/**
 * Decides how far ahead a worker claims jobs that wait for a rate limit. Pure.
 *
 * At 200 evenly spaced calls a second, one claim for each call would be expensive. So workers claim on a common *beat*,
 * every 100 ms, and the claim books a start time for each job (sql/windows/beat.sql). It books until a *lead* of at
 * least 80 ms after the next beat, so that a late claim leaves no gap. For example, a claim at 205 ms books the starts
 * before 380 ms. `chooseBeat` picks both times. `tickAfter` notes whether the last claim was on a beat and got jobs,
 * from which `next-wake-up.ts` times the next one.
 */
import type { Beat, Claim } from '../io/claim/claim-jobs.ts';

export const beatMs = 100;
const shortBeatMs = 20;
/** As `fn.max_booking_us`. */
export const maxBookingMs = 250;
/** The lead allows for a claim that is late, and for the time that its result takes to reach the worker. */
const lead = { minMs: 80, beyondPermitMs: 40 };

/**
 * @param permitMs how long a call usually needs from its claim to its start
 * @param isShort use a beat of 20 ms, and book only about `permitMs` ahead. A worker does this while it lacks slots, or
 * while it gets no notifications that could cancel a booked call.
 */
export function chooseBeat(permitMs: number, isShort: boolean): Beat {
  const lengthMs = isShort ? shortBeatMs : beatMs;
  const leadMs = isShort
    ? Math.max(lengthMs, permitMs - lengthMs)
    : Math.max(lead.minMs, permitMs + lead.beyondPermitMs);
  return { lengthMs, leadMs: Math.floor(Math.min(maxBookingMs - lengthMs, leadMs)) };
}

export interface BeatTick {
  /** From when on a claim belongs to the next beat, by the monotonic clock. */
  readonly dueAtMs: number;
  /** The last claim belonged to a beat. */
  readonly isOnBeat: boolean;
  /** The next claim belongs to the same beat, because rows were locked or jobs were left. */
  readonly goesOn: boolean;
  /** The claims of the last beat have brought nothing, so another worker probably takes these jobs. */
  readonly wasEmpty: boolean;
}

export const noTick: BeatTick = { dueAtMs: Infinity, isOnBeat: false, goesOn: false, wasEmpty: false };

export function tickAfter(
  tick: BeatTick,
  claim: Pick<Claim, 'jobs' | 'busy' | 'more' | 'nextInMs' | 'nextIsBeat' | 'tookMs'>,
  sentAtMs: number,
): BeatTick {
  const begins = sentAtMs >= tick.dueAtMs;
  const isOnBeat = begins || tick.goesOn;
  return {
    dueAtMs: claim.nextIsBeat ? sentAtMs + claim.tookMs + (claim.nextInMs ?? Infinity) : Infinity,
    isOnBeat,
    goesOn: isOnBeat && (claim.busy || claim.more),
    wasEmpty: isOnBeat ? claim.jobs.length === 0 && (begins || tick.wasEmpty) : tick.wasEmpty,
  };
}
