/**
 * Finds out whether a job can join a pack. An entry of the upstream's `packs` describes a bulk endpoint: `{"method":
 * "POST", "path": "/bulk", "items": "/records", "key": "/id"}`. A POST to `/bulk` with the body `{"records": [{"id":
 * "a"}]}` matches that entry. Its *element* is `{"id": "a"}`, and its key is `a`. A body with two records has no such
 * element, and goes alone.
 *
 * `fn.pack_entry_of` and `fn.pack_element_of` in sql/jobs/pack-entries.sql decide the same when a worker claims jobs.
 */
import { asKey, jsonAt } from '../../../system/json/json-spans.ts';
import { matchPath } from '../../../system/request/match-path.ts';
import type { PackEntry } from '../../model/definitions/pack-entry.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';

type Call = Pick<ClaimedJob, 'method' | 'path'>;

/** The first entry with the method and the path of the call. */
export function findPackEntry(
  entries: readonly PackEntry[] | undefined,
  { method, path }: Call,
): PackEntry | undefined {
  return entries?.find((entry) => entry.method === method && matchPath(entry.path, path) !== null);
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
