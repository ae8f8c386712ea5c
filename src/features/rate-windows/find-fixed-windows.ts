/**
 * Finds the fixed windows of the past from their admissions. They are not stored, and they do not follow the clock: periods on the
 * clock would each hold parts of two windows, up to twice the limit.
 */

interface Admission {
  readonly atUs: number;
  readonly starts: number;
}

/** When each window opened. @param admissions in the order of time */
export function findFixedWindows(admissions: readonly Admission[], perUs: number, limit: number): number[] {
  const opened: number[] = [];
  let used = 0;
  let overflows = false;
  for (const { atUs, starts } of admissions) {
    if (atUs >= (opened.at(-1) ?? Number.NEGATIVE_INFINITY) + perUs) {
      opened.push(atUs);
      used = 0;
    }
    used += starts;
    overflows ||= used > limit;
  }
  return (overflows ? windowsThatFit(admissions, perUs, limit) : null) ?? opened;
}

/**
 * The admission that opened a window may be missing: it lies before the span, is still in flight, or was never sent. So this looks
 * for any windows that do not overlap and keep the limit. null: there are none, and the limit was exceeded.
 */
function windowsThatFit(admissions: readonly Admission[], perUs: number, limit: number): number[] | null {
  /** For the first i admissions: the earliest end of their last window, and the first admission in it. */
  const best = [{ endUs: Number.NEGATIVE_INFINITY, first: 0 }];
  let first = 0;
  let used = 0;
  for (const [last, { atUs, starts }] of admissions.entries()) {
    used += starts;
    const fits = () => admissions[first]!.atUs >= Math.max(best[first]!.endUs, atUs - perUs + 1) && used <= limit;
    for (; first <= last && !fits(); first += 1) used -= admissions[first]!.starts;
    if (first > last) return null;
    best.push({ endUs: Math.max(best[first]!.endUs + perUs, atUs + 1), first });
  }
  const opened: number[] = [];
  for (let count = admissions.length; count > 0; count = best[count]!.first) {
    const latestUs = (opened.at(-1) ?? Number.POSITIVE_INFINITY) - perUs;
    opened.push(Math.min(admissions[best[count]!.first]!.atUs, latestUs));
  }
  return opened.reverse();
}
