/** A server's log as counts for each second, and the figures that the criteria use. */
import type { LoggedCall } from '../../test/system/real/limiter.ts';

/** Second 0 begins with the first call. */
export interface Trace {
  readonly accepted: readonly number[];
  readonly refused: readonly number[];
}

/** The first call of a new fleet can come seconds after the start, and the last second of the log must be whole. So callers go on for this long. */
export const overtimeMs = 3000;

/** @param startMs by the server's clock, if second 0 must not begin later than this */
export function traceOf(log: readonly LoggedCall[], seconds: number, startMs = Infinity): Trace {
  const accepted = new Array<number>(seconds).fill(0);
  const refused = [...accepted];
  for (const { atMs, status } of log) {
    const second = Math.floor((atMs - Math.min(startMs, log[0]!.atMs)) / 1000);
    if (second < seconds) (status === 200 ? accepted : refused)[second]! += 1;
  }
  return { accepted, refused };
}

export function firstSeconds({ accepted, refused }: Trace, seconds: number): Trace {
  return { accepted: accepted.slice(0, seconds), refused: refused.slice(0, seconds) };
}

/** Accepted calls per second. */
export function rateOf({ accepted }: Trace, from = 0, to = accepted.length): number {
  return sum(accepted.slice(from, to)) / (to - from);
}

/** Refused calls as a part of all calls; 0 if there was no call. */
export function refusedPart({ accepted, refused }: Trace, from = 0): number {
  const refusals = sum(refused.slice(from));
  return refusals / Math.max(1, refusals + sum(accepted.slice(from)));
}

export function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}
