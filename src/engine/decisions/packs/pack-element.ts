/**
 * Finds the entry of `packs` that applies to a call, and the one element of its body. `fn.pack_entry_of` and
 * `fn.pack_element_of` in sql/claim/packs.sql decide the same for a claim.
 */
import { jsonAt } from '../../../system/json/json-spans.ts';
import { splitQuery } from '../../../system/request/request-rules.ts';
import type { PackEntry } from '../../model/definitions/pack-entry.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';

type Call = Pick<ClaimedJob, 'method' | 'path'>;

/** The first entry with the method and the path of the call. */
export function findPackEntry(
  entries: readonly PackEntry[] | undefined,
  { method, path }: Call,
): PackEntry | undefined {
  return entries?.find((entry) => entry.method === method && matchesPath(entry.path, splitQuery(path)[0]));
}

function matchesPath(pattern: string, path: string): boolean {
  const [wanted, segments] = [pattern.split('/'), path.split('/')];
  return wanted.length === segments.length && wanted.every((each, at) => matchesSegment(each, segments[at]!));
}

/** Not a regular expression, which could take very long for a pattern with many stars. */
function matchesSegment(pattern: string, segment: string): boolean {
  const [first = '', ...parts] = pattern.split('*');
  const last = parts.pop();
  if (last === undefined) return segment === first;
  let at = first.length;
  for (const part of parts) {
    const found = segment.indexOf(part, at);
    if (found === -1) return false;
    at = found + part.length;
  }
  return segment.startsWith(first) && segment.slice(at).endsWith(last);
}

/** The JSON text of the only element, as a part of `body`. null: the array is missing, or has another length. */
export function onlyElementOf(body: Buffer, { items }: Pick<PackEntry, 'items'>): Buffer | null {
  const [array, first, second] = jsonAt(body, [items, `${items}/0`, `${items}/1`]) ?? [];
  return array?.[0] === 0x5b && first !== undefined && second === undefined ? first : null;
}

/** The value that identifies an element. null: the entry has no `key`, or the element has no text or number there. */
export function packKeyOf(element: Buffer, { key }: Pick<PackEntry, 'key'>): string | null {
  return key === undefined ? null : asKey(jsonAt(element, [key])?.[0]);
}

/** A number equals the text of its digits. null: the JSON text is neither. */
export function asKey(json: Buffer | undefined): string | null {
  const text = json?.toString() ?? '';
  if (text.startsWith('"')) return JSON.parse(text) as string;
  return /^[-\d]/.test(text) ? text : null;
}
