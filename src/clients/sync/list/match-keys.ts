/** Says what a list shows of each key in the file or in the state. It is pure. */
import { groupBy } from '../../../system/group-by.ts';
import { idOf, type SyncRecord } from '../record.ts';
import type { Source } from '../source.ts';
import type { Comparison, Difference } from './equal-values.ts';

export interface ListedRecord {
  readonly key: string | undefined;
  /** undefined: the calls need none. */
  readonly id: string | undefined;
  /** With the row that its key can match. */
  readonly comparison: Comparison | undefined;
  /** Without a row: the members that it has, with other values than `--delete-body`. */
  readonly contradictions?: readonly Difference[];
  /** From `fillsOf`. */
  readonly fills?: string;
}

export type Match =
  /** `known`: the state has this record. `new`: the state lacks it, or has another id. */
  | { readonly is: 'known' | 'new'; readonly record: ListedRecord }
  /** `id_taken`: the listed id belongs to another key of the state. `other_key`: the key's id is listed with another key. */
  | { readonly is: 'twice' | 'id_taken' | 'other_key' | 'unlisted' };

export interface Matches {
  /** A key has none if neither the list nor the state has a record for it. */
  readonly byKey: ReadonlyMap<string, Match>;
  /** The records whose keys neither the file nor the state has. */
  readonly strangers: readonly ListedRecord[];
}

type FileKeys = Pick<Source, 'rows' | 'keysLike'>;

/** @param isUnfinished whether the key's call was unfinished when the reading began, so that the list says nothing about it */
export function matchKeys(
  listed: readonly ListedRecord[],
  file: FileKeys,
  known: ReadonlyMap<string, SyncRecord>,
  isUnfinished: (key: string) => boolean,
): Matches {
  const keyed = listed.filter(({ key }) => key !== undefined);
  const withoutCase = groupBy(keyed, ({ key }) => key!.toLowerCase());
  const byId = new Map(listed.map((record) => [record.id, record]));
  const byKey = new Map<string, Match>();
  const claimed = new Set<ListedRecord>();
  for (const key of new Set([...file.rows.keys(), ...known.keys()])) {
    const records = recordsOf(key, withoutCase.get(key.toLowerCase()) ?? [], file);
    const id = idOf(known.get(key));
    const match = matchOf(key, records, id === undefined ? undefined : byId.get(id), known.get(key), file);
    for (const record of match !== undefined && 'record' in match ? [match.record] : records) claimed.add(record);
    if (match !== undefined && !isUnfinished(key)) byKey.set(key, match);
  }
  for (const key of keysWithTakenIds(byKey, known)) byKey.set(key, { is: 'id_taken' });
  return { byKey, strangers: keyed.filter((record) => !claimed.has(record)) };
}

/** The row with which a listed key can match. */
export function rowKeyFor(listedKey: string, { rows, keysLike }: FileKeys): string | undefined {
  if (rows.has(listedKey)) return listedKey;
  const similar = keysLike(listedKey);
  return similar.length === 1 ? similar[0] : undefined;
}

/** Exactly, or else without letter case if only one key on each side does. */
function recordsOf(
  key: string,
  similar: readonly ListedRecord[],
  { rows, keysLike }: FileKeys,
): readonly ListedRecord[] {
  const exact = similar.filter((record) => record.key === key);
  if (exact.length > 0 || similar.length === 0) return exact;
  // The record would be deleted, although it may be another person's.
  if (!rows.has(key) && similar[0]!.id !== undefined) return [];
  const isOnlyOne =
    keysLike(key).every((other) => other === key) && similar.every((each) => each.key === similar[0]!.key);
  return isOnlyOne ? similar : [];
}

/** @param own the record with the key's id */
function matchOf(
  key: string,
  records: readonly ListedRecord[],
  own: ListedRecord | undefined,
  known: SyncRecord | undefined,
  { rows }: FileKeys,
): Match | undefined {
  const exists = known !== undefined && ['confirmed', 'stale', 'kept', 'changing'].includes(known.is);
  if (records.length > 1 && rows.has(key)) return { is: 'twice' };
  const isOwn =
    own !== undefined && (rows.has(key) ? records.includes(own) : own.key?.toLowerCase() === key.toLowerCase());
  if (isOwn && exists) return { is: 'known', record: own };
  const [record, other] = records;
  if (record !== undefined && other === undefined)
    return { is: exists && record.id === undefined ? 'known' : 'new', record };
  if (!exists) return undefined;
  return { is: own === undefined ? 'unlisted' : 'other_key' };
}

/** An id passes to another key only if the list shows its present key with a new id. */
function keysWithTakenIds(matches: ReadonlyMap<string, Match>, known: ReadonlyMap<string, SyncRecord>): string[] {
  const taken = new Set<string | undefined>();
  for (const [key, record] of known) {
    if (record.is !== 'kept' && matches.get(key)?.is !== 'new')
      taken.add(record.is === 'displaced' ? record.formerId : idOf(record));
  }
  taken.delete(undefined);
  return [...matches].flatMap(([key, match]) => (match.is === 'new' && taken.has(match.record.id) ? key : []));
}
