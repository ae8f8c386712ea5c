/**
 * Share of a quota of `limit` per `perMs` that was used while it was the only brake. Counted from the first start to the
 * first start of a later period's worth, so that a window that opens in one burst is not counted at both ends; the last
 * period's worth is left out, since by then there may be too few jobs. null: too few starts to tell.
 *
 * @param skip starts at the beginning that a burst lets through
 */
export function quotaUsed(times: readonly number[], limit: number, perMs: number, skip = 0): number | null {
  const sorted = [...times].sort((a, b) => a - b).slice(skip);
  const all = Math.floor((sorted.length - 1) / limit);
  const whole = all > 1 ? all - 1 : all;
  if (whole < 1) return null;
  const spanMs = sorted[whole * limit]! - sorted[0]!;
  return (whole * perMs) / spanMs;
}
