/** Parses the Prefer header (RFC 7240). Ignores unknown preferences, as section 2 requires. */

/** As Node joins them: several header fields in one, with commas. */
type PreferHeader = string | string[] | undefined;

/** Whether the header has this preference, in any case and with any parameters. @param name in lower case */
export function hasPreference(header: PreferHeader, name: string): boolean {
  return preferencesOf(header).some((preference) => preference.split(/[=;]/)[0]!.trim().toLowerCase() === name);
}

/**
 * Seconds of `wait` (section 4.3), at most `max`; undefined: there is none, or it is not a number. The first `wait`
 * wins.
 */
export function preferredWait(header: PreferHeader, max: number): number | undefined {
  for (const preference of preferencesOf(header)) {
    const [, value] = /^\s*wait\s*=\s*(?:"(\d{1,9})"|(\d{1,9}))\s*(?:;.*)?$/i.exec(preference)?.filter(Boolean) ?? [];
    if (value !== undefined) return Math.min(Number(value), max);
  }
  return undefined;
}

/** A comma within quotes separates nothing. */
function preferencesOf(header: PreferHeader): string[] {
  const text = [header ?? []].flat().join(',');
  return text.match(/(?:"(?:[^"\\]|\\.)*"|[^,])+/g) ?? [];
}
