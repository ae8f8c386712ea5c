/** Reads a duration with units, as APIs write it: `5s`, `1h2m3.5s`, `20ms`, `2 seconds`. */

const unitsMs = [
  [/^(?:ms|milliseconds?)$/, 1],
  [/^(?:s|secs?|seconds?)$/, 1_000],
  [/^(?:m|mins?|minutes?)$/, 60_000],
  [/^(?:h|hours?)$/, 3_600_000],
  [/^(?:d|days?)$/, 86_400_000],
] as const;

/** In whole milliseconds, rounded up. null: the text is no duration. */
export function durationMs(text: string | null): number | null {
  let ms = 0;
  let length = 0;
  for (const [part, amount, unit] of text?.matchAll(/(\d{1,9}(?:\.\d{1,9})?) ?([a-z]+) ?/gy) ?? []) {
    const unitMs = unitsMs.find(([names]) => names.test(unit!))?.[1];
    if (unitMs === undefined) return null;
    ms += Number(amount) * unitMs;
    length += part.length;
  }
  // 2.007 × 1000 is slightly more than 2007 as a double.
  return length > 0 && length === text?.length ? Math.ceil(Number(ms.toFixed(6))) : null;
}
