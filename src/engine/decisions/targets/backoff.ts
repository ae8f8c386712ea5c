/** How long a target stays closed if the API names no time. */

/** 250 ms, doubled by each refusal in a row up to 60 s, plus jitter of up to half this time. */
export function backoffMs(inRow: number, random01: number): number {
  return Math.min(60_000, 250 * 2 ** (inRow - 1)) * (1 + random01 / 2);
}

/** The limiter only missed one gap, so the first cooldown need not last longer. */
export function backoffAfterJitter(gapMs: number): typeof backoffMs {
  return (inRow, random01) => Math.min(inRow === 1 ? gapMs : Infinity, backoffMs(inRow, random01));
}
