/**
 * Pairs the records that `sluice sync --list` has fetched from the API with the keys in the user's file and in the
 * state file, which has the ids from earlier runs. Suppose that the state file has the id 17 for `mug`. The match is:
 * - `known`, if the API lists `mug` with the id 17;
 * - `new`, if it lists `mug` with an id that no key has;
 * - `twice`, if it lists two records with the key `mug`;
 * - `other_key` or `unlisted`, if it lists no `mug`, and record 17 has another key or is missing.
 *
 * The entry is `matchKeys`, and `matchOf` decides one key. It is pure; `take-facts.ts` acts on the matches.
 *
 * The state forgets a key once the API confirms its DELETE. If the API has kept the record, and the run is killed or
 * its last fetch fails, later runs count that record as "only at the API".
 */
import { idOf, lastIdOf, type SyncRecord } from '../record.ts';
import type { Source } from '../source.ts';
import type { Comparison, Difference } from './equal-values.ts';
import { indexRedacted } from './redacted-keys.ts';

export interface ListedRecord {
  readonly key: string | undefined;
  /** undefined: the sync's calls address records without an id. */
  readonly id: string | undefined;
  /** Its key may not be the one that was sent, because the API rewrites keys or Sluice has redacted a secret. */
  readonly isMatchedById?: boolean;
  /** How it differs from the file's row with its key. undefined: there is no such row. */
  readonly comparison: Comparison | undefined;
  /** If it has no row: where it differs from `--delete-body`, the body that archives a record. */
  readonly contradictions?: readonly Difference[];
  /** One letter for each member of an update, which says whether the record has it filled (listed-members.ts). */
  readonly fills?: string;
}

export type Match =
  /** `known`: the state has this record. `new`: the state lacks it, or has another id. */
  | { readonly is: 'known' | 'new'; readonly record: ListedRecord }
  /**
   * The key has no id yet. It may be the key of an unmatched record, in which Sluice has hidden a secret with stars.
   */
  | { readonly is: 'redacted'; readonly fits: ListedRecord }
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
  state: ReadonlyMap<string, SyncRecord>,
  isUnfinished: (key: string) => boolean,
): Matches {
  const keyed = listed.filter(({ key }) => key !== undefined);
  const byLowerCaseKey = Map.groupBy(keyed, ({ key }) => key!.toLowerCase());
  const byId = new Map(listed.map((record) => [record.id, record]));
  const byKey = new Map<string, Match>();
  const claimed = new Set<ListedRecord>();
  /** The keys that the list shows with another id than the state has. */
  const moved = new Set<string>();
  // Match each key of the file and of the state, and note which listed records are claimed by a key.
  for (const key of new Set([...file.rows.keys(), ...state.keys()])) {
    const records = recordsOf(key, byLowerCaseKey.get(key.toLowerCase()) ?? [], file);
    const id = idOf(state.get(key));
    const match = matchOf(key, records, id === undefined ? undefined : byId.get(id), state.get(key), file);
    for (const record of match !== undefined && 'record' in match ? [match.record] : file.rows.has(key) ? records : [])
      claimed.add(record);
    if (isUnfinished(key)) continue;
    if (match !== undefined) byKey.set(key, match);
    if (records.length === 1 && match?.is !== 'known') moved.add(key);
  }
  for (const key of keysWithTakenIds(byKey, state, moved)) byKey.set(key, { is: 'id_taken' });
  // A row that is still without a record may belong to an unclaimed record whose key is partly redacted.
  const strangers = keyed.filter((record) => !claimed.has(record));
  const findRedacted = indexRedacted(strangers, 'partly');
  for (const key of file.rows.keys()) {
    const fits = byKey.has(key) || isUnfinished(key) || !isAwaited(state.get(key)) ? undefined : findRedacted(key);
    if (fits !== undefined) byKey.set(key, { is: 'redacted', fits });
  }
  return { byKey, strangers };
}

/**
 * Gives each record that is matched by its id the key which has that id, or which had it last.
 * @param deletedIds of the keys that this run has deleted, because their records may still be listed
 */
export function withKnownKeys(
  listed: readonly ListedRecord[],
  state: ReadonlyMap<string, SyncRecord>,
  deletedIds: ReadonlyMap<string, string | undefined>,
): readonly ListedRecord[] {
  if (!listed.some((record) => record.isMatchedById)) return listed;
  const keys = new Map([...deletedIds].map(([key, id]) => [id, key]));
  // `displaced`: the API has given this key's id to another key's record. The next line prefers that other key.
  for (const [key, record] of state) if (record.is === 'displaced') keys.set(record.formerId, key);
  for (const [key, record] of state) keys.set(idOf(record), key);
  keys.delete(undefined);
  return listed.map((record) =>
    record.isMatchedById && keys.has(record.id) ? { ...record, key: keys.get(record.id) } : record,
  );
}

/** Whether the key's record is yet to be created or found. */
export function isAwaited(record: SyncRecord | undefined): boolean {
  return record === undefined || record.is === 'creating' || record.is === 'forgotten';
}

/** The row with which a listed key can match. */
export function rowKeyFor(listedKey: string, { rows, keysLike }: FileKeys): string | undefined {
  if (rows.has(listedKey)) return listedKey;
  const similar = keysLike(listedKey);
  return similar.length === 1 ? similar[0] : undefined;
}

/**
 * The listed records with this key. If there is none, another letter case counts too, provided that neither the file
 * nor the list has the key in a second spelling.
 */
function recordsOf(
  key: string,
  similar: readonly ListedRecord[],
  { rows, keysLike }: FileKeys,
): readonly ListedRecord[] {
  const exact = similar.filter((record) => record.key === key);
  if (exact.length > 0 || similar.length === 0) return exact;
  // The key has left the file, so a match would be deleted. A record in another letter case may be someone else's.
  if (!rows.has(key) && similar[0]!.id !== undefined) return [];
  const isOnlyOne =
    keysLike(key).every((other) => other === key) && similar.every((each) => each.key === similar[0]!.key);
  return isOnlyOne ? similar : [];
}

/**
 * Decides one key. undefined: neither the list nor the state has a record for it.
 * @param records the listed records with this key
 * @param ofId the listed record with the id that the state has for this key
 */
function matchOf(
  key: string,
  records: readonly ListedRecord[],
  ofId: ListedRecord | undefined,
  entry: SyncRecord | undefined,
  { rows }: FileKeys,
): Match | undefined {
  // In these kinds of entry (record.ts), the state believes that the API has the key's record.
  const exists = entry !== undefined && ['confirmed', 'stale', 'kept', 'changing'].includes(entry.is);
  if (records.length > 1 && rows.has(key)) return { is: 'twice' };
  const isUnchanged =
    ofId !== undefined && (rows.has(key) ? records.includes(ofId) : ofId.key?.toLowerCase() === key.toLowerCase());
  if (isUnchanged && exists) return { is: 'known', record: ofId };
  const [record, other] = records;
  // If the file has lost the row, a match would be deleted. So a record with the key but a new id counts as someone
  // else's. The exception is a `kept` entry, such as an archived record, which gets no delete.
  const isForeign = !rows.has(key) && entry?.is !== 'kept' && (lastIdOf(entry) ?? record?.id) !== record?.id;
  if (record !== undefined && other === undefined && !(isForeign && record.id !== undefined))
    return { is: exists && record.id === undefined ? 'known' : 'new', record };
  if (!exists) return undefined;
  return { is: ofId === undefined ? 'unlisted' : 'other_key' };
}

/**
 * The keys whose listed id belongs to another key in the state. That other key gives up its id only if the list shows
 * it with a new one (`moved`).
 */
function keysWithTakenIds(
  matches: ReadonlyMap<string, Match>,
  state: ReadonlyMap<string, SyncRecord>,
  moved: ReadonlySet<string>,
): string[] {
  const taken = new Set<string | undefined>();
  for (const [key, record] of state) {
    if (record.is !== 'kept' && !moved.has(key)) taken.add(lastIdOf(record));
  }
  taken.delete(undefined);
  return [...matches].flatMap(([key, match]) => (match.is === 'new' && taken.has(match.record.id) ? key : []));
}
