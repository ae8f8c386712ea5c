/**
 * Matches a key of the synced file with a listed record whose key Sluice has redacted. In an answer, a star takes the
 * place of each byte of an upstream's secret. If the login `sync-robot` is such a secret, `sluice sync --list` sees the
 * user `sync-robot@example.org` with ten stars before `@example.org`, and would create that user again. This search
 * finds the record by the text around the stars and by their number. It is pure.
 */
import { blot } from '../../../engine/decisions/credentials/redact-secrets.ts';

/** Only its length counts: JSON needs at most six bytes for one character. */
const escaped = '\\u0000';

export function isRedacted(key: string): boolean {
  return key.includes(blot);
}

/**
 * Returns a function that finds the record whose redacted key could be a given key.
 * @param extent which records to search: those whose key has only stars (`wholly`), or also other text (`partly`)
 */
export function indexRedacted<Listed extends { readonly key: string | undefined }>(
  records: readonly Listed[],
  extent: 'partly' | 'wholly',
): (key: string) => Listed | undefined {
  const patterns = records.flatMap((record) => {
    const key = record.key?.toLowerCase() ?? '';
    if (!isRedacted(key) || /^\*+$/.test(key) !== (extent === 'wholly')) return [];
    const [start, end] = [key.indexOf(blot), key.lastIndexOf(blot) + blot.length];
    return { record, before: key.slice(0, start), after: key.slice(end), bytes: end - start };
  });
  // A secret can be part of every key, so trying each record would be slow. The records are grouped by the text around
  // their stars, and a search makes one lookup for each "shape": the lengths of the text before and after the stars.
  const byText = Map.groupBy(patterns, ({ before, after }) => before + blot + after);
  const shapes = [...new Map(patterns.map((each) => [`${each.before.length} ${each.after.length}`, each])).values()];
  return (anyCase) => {
    const key = anyCase.toLowerCase();
    for (const { before, after } of shapes) {
      const [start, end] = [before.length, key.length - after.length];
      const hidden = key.slice(start, Math.max(start, end));
      // The API may have escaped special characters of the secret, which would have left more stars.
      const [fewest, most] = [Buffer.byteLength(hidden), hidden.replace(/[^\w.@ -]/g, escaped).length];
      const similar = byText.get(key.slice(0, start) + blot + key.slice(end));
      const found = similar?.find(({ bytes }) => bytes >= fewest && bytes <= most);
      if (found !== undefined) return found.record;
    }
    return undefined;
  };
}
