/** Parses the Prefer header (RFC 7240). Ignores unknown preferences, as section 2 requires. */

/**
 * Seconds of `wait` (section 4.3), at most `max`; undefined: there is none, or it is not a number. The first `wait`
 * wins.
 * @param header as Node joins them: several header fields in one, with commas
 */
export function preferredWait(header: string | string[] | undefined, max: number): number | undefined {
  for (const preference of [header ?? []].flat().join(',').split(',')) {
    const [, value] = /^\s*wait\s*=\s*(?:"(\d{1,9})"|(\d{1,9}))\s*(?:;.*)?$/i.exec(preference)?.filter(Boolean) ?? [];
    if (value !== undefined) return Math.min(Number(value), max);
  }
  return undefined;
}
