/**
 * Updates what `sluice sync` knows about each key, after `--list` has fetched the API's records and `match-keys.ts` has
 * paired them with the keys. It sends nothing; `nextStep` chooses the calls from these facts:
 * - The API has `mug` under an id that the state file lacks. The state adopts the id, so no POST is needed.
 * - The API has other values for `jug` than its row. The entry becomes `stale`, so the record gets an update.
 * - The API has `cup` twice, or lacks it. The key gets a "mark" that names this problem.
 *
 * The fetch before the calls may cause any call. A later fetch may lag behind this run's calls, so it only sets marks,
 * and adopts a record whose create had no clear result.
 */
import type { ListMark } from '../next-step.ts';
import type { Parts } from '../parts.ts';
import { callOf, idOf, type SyncRecord } from '../record.ts';
import { isAwaited, type ListedRecord, type Match } from './match-keys.ts';

type Matches = ReadonlyMap<string, Match>;
type Marks = Map<string, ListMark>;

/**
 * Applies the fetch before the calls to the state, and returns the marks. `match-keys.ts` explains the kinds of match.
 * @param vouched the keys whose id the user has just confirmed with `--adopt`, which counts for more than the list
 */
export function takeFirstFacts(matches: Matches, vouched: ReadonlySet<string>, { ledger }: Parts): Marks {
  const marks: Marks = new Map();
  for (const [key, match] of matches) {
    const record = ledger.records.get(key);
    switch (match.is) {
      case 'known':
        ledger.confirmId(key);
        if (match.record.comparison?.differences.length && record!.is === 'confirmed') ledger.distrust(key);
        break;
      case 'twice':
      case 'id_taken':
      case 'redacted':
        marks.set(key, match.is);
        break;
      case 'other_key':
        if (!vouched.has(key)) ledger.displace(key, idOf(record)!);
        break;
      case 'unlisted':
        // `kept` means that the record may be archived. Lists often hide archived records, so its absence is no
        // problem.
        if (!vouched.has(key) && record!.is !== 'kept') marks.set(key, 'unlisted');
        break;
      case 'new':
    }
  }
  return marks;
}

/** Returns the marks after a later fetch, and changes no entry. `before` has the marks of the previous fetch. */
export function laterMarks(matches: Matches, before: ReadonlyMap<string, ListMark>, { ledger }: Parts): Marks {
  const marks: Marks = new Map();
  for (const [key, match] of matches) {
    const mark = laterMark(match, ledger.records.get(key), before.get(key));
    if (mark !== undefined) marks.set(key, mark);
  }
  return marks;
}

function laterMark(match: Match, record: SyncRecord | undefined, before: ListMark | undefined): ListMark | undefined {
  if (match.is === 'twice' || match.is === 'id_taken' || match.is === 'redacted') return match.is;
  if (match.is === 'unlisted' && before === 'unlisted') return before;
  // An unconfirmed record is already reported or still gets a call, so it needs no new mark.
  if (record?.is !== 'confirmed' && before === undefined) return undefined;
  switch (match.is) {
    case 'unlisted':
      return 'vanished';
    case 'other_key':
      return 'id_taken';
    case 'new':
      return isAwaited(record) ? undefined : 'differs';
    case 'known':
      return match.record.comparison?.differences.length && record!.is === 'confirmed' ? 'differs' : undefined;
  }
}

/** Finds the listed records whose ids the state should adopt. */
export function findAdoptions(matches: Matches, parts: Parts): Map<string, ListedRecord> {
  const adoptions = new Map<string, ListedRecord>();
  for (const [key, match] of matches) {
    if (match.is !== 'new') continue;
    // The sync has not created this record if its create was refused, and has given it up if it is `kept`. If the file
    // has no row for it either, it is not adopted, because `--delete` would then delete it.
    const isForeign = wasRefused(key, parts) || parts.ledger.records.get(key)?.is === 'kept';
    if (parts.source.rows.has(key) || !isForeign) adoptions.set(key, match.record);
  }
  return adoptions;
}

/** Whether the key's create has surely had no effect. */
export function wasRefused(key: string, { ledger, jobs }: Parts): boolean {
  return ledger.records.get(key)?.is === 'creating' && jobs.of(key)!.is === 'failed' && !jobs.of(key)!.isInDoubt;
}

/**
 * Stores the adopted ids. A record that equals its row becomes `confirmed`. Any other becomes `stale`, so it gets an
 * update. The caller must first end the open jobs of these keys.
 */
export function adoptListed(adoptions: ReadonlyMap<string, ListedRecord>, { source, ledger }: Parts): void {
  const records = [...adoptions].map(([key, { id, comparison }]): [string, SyncRecord] => {
    const before = ledger.records.get(key);
    const hash = source.rows.get(key)?.hash;
    const isEqual = comparison !== undefined && comparison.differences.length === 0 && !comparison.hasUnchecked;
    const isRowChanged =
      before?.is === 'confirmed' ? before.hash !== hash : before?.is === 'kept' || callOf(before)?.action === 'update';
    return [key, hash !== undefined && isEqual && !isRowChanged ? { is: 'confirmed', id, hash } : { is: 'stale', id }];
  });
  // All old entries are removed first, because two keys may swap their ids.
  for (const [key] of records) ledger.store(key, undefined);
  for (const [key, record] of records) ledger.store(key, record);
}
