/** Waiting in tests: for a condition, never for a time. */
import { systemClock } from '../../src/system/clock.ts';

const pollMs = 20;

/** A wait that lasts this long counts as hanging, even on a starved machine. */
export const hangMs = 180_000;

/**
 * Resolves with what `probe` gives as soon as that is neither undefined nor false; a probe that throws is asked again.
 * Rejects after `withinMs` (a bound for hanging, not a measure of speed), saying what was waited for.
 */
export async function eventually<T>(
  what: string,
  probe: () => Promise<T | undefined | false> | T | undefined | false,
  withinMs = hangMs,
): Promise<T> {
  const end = systemClock.monotonicMs() + withinMs;
  let last: unknown;
  for (let isLast = false; !isLast; ) {
    // The last probe begins after the end, so that a pause of this process cannot take all its chances.
    isLast = systemClock.monotonicMs() >= end;
    try {
      const value = await probe();
      if (value !== undefined && value !== false) return value;
    } catch (error) {
      last = error;
    }
    await systemClock.sleep(pollMs);
  }
  throw new Error(`waited ${withinMs} ms in vain for: ${what}`, { cause: last });
}
