/**
 * With `--list '/products?page={page}'`, `sluice sync` fetches all records of the API and compares them with the file.
 * One fetch of all pages is a "reading". This class keeps the last reading, and turns it into facts about the rows'
 * keys. For example:
 * - The API lists `mug` with the id 17, which the state file lacks. The state adopts that id.
 * - The API lists `jug` with another price than its row has. The record is noted as needing an update.
 * - The API lists `cup` twice. The key gets the "mark" `twice`, which keeps its calls back and is reported.
 *
 * A run calls `readFirst` and `takeFacts` before it plans, and `readLater` after its calls, to check them. The class
 * sends no create, update or delete; `rounds.ts` does that, and keeps the marks.
 */

import { counted } from '../../../system/counted.ts';
import { quoted } from '../../../system/errors.ts';
import { namesOf } from '../../../system/json/json-pointer.ts';
import { UsageError } from '../../commands/run-client-command.ts';
import { parseBody, templatesIn } from '../../spreadsheet/calls/request-template.ts';
import { placeholdersOf } from '../../spreadsheet/calls/template.ts';
import { columnKey } from '../../spreadsheet/table/table.ts';
import { pointerTo } from '../members.ts';
import { isOutdatedUpdate, type ListMark } from '../next-step.ts';
import type { SyncOptions } from '../options.ts';
import type { Parts } from '../parts.ts';
import { callOf, idOf, isUnfinished, type SyncRecord } from '../record.ts';
import { type Comparison, compareValues } from './equal-values.ts';
import { parseExactly } from './exact-json.ts';
import { endRun, ListError } from './list-error.ts';
import { isAwaited, type ListedRecord, type Matches, matchKeys, withKnownKeys } from './match-keys.ts';
import { type Listing, type ListReader, readList, readPageZero } from './read-list.ts';
import { adoptListed, findAdoptions, laterMarks, takeFirstFacts, wasRefused } from './take-facts.ts';

/** What a reading contributes to the choice of each key's next call. */
export interface Reading {
  /** By key. */
  readonly marks: ReadonlyMap<string, ListMark>;
  readonly records: Listing['records'];
}

export class List {
  /** Why the last reading after the calls has failed. */
  failure: string | undefined;
  /**
   * `readFirst` has read twice and got different records, so the run must read again at its end, even without a call.
   */
  isMerged = false;
  /** The number of records in the last reading. */
  size = 0;
  readonly #reader: ListReader;
  /** `source` is the file's rows, `ledger` the state's entry for each key, and `tally` this run's successful calls. */
  readonly #parts: Parts;
  #listing: Listing = { records: new Map(), pages: 0, statedTotal: undefined };
  /**
   * What the list shows for each key. `strangers`: the listed records whose keys neither the file nor the state has.
   */
  #matches: Matches = { byKey: new Map(), strangers: [] };
  /** The ids or keys on page 0. `{page}` starts at 1, so it skips these records if the API counts from 0. */
  #pageZero: readonly string[] = [];
  /**
   * The keys that this run has deleted, but that the last reading still shows, perhaps because the list lags. Each has
   * the state's entry from just after the delete, which the next reading puts back before it looks again.
   */
  #undeleted = new Map<string, SyncRecord | undefined>();

  constructor(reader: ListReader, parts: Parts) {
    this.#reader = reader;
    this.#parts = parts;
  }

  get matches(): Matches {
    return this.#matches;
  }

  /**
   * The reading before the plan. It does not change the state. Throws a CommandError.
   * @param startsState whether this run may create the first records of a state
   */
  async readFirst(startsState: boolean): Promise<void> {
    this.#listing = await this.#read().catch(endRun);
    refuseUnlikelyKey(this.#listing, this.#reader.options, this.#parts);
    this.#match();
    // If someone deletes a record during a reading, the later ones move up, and one can slip between two pages. A first
    // run would create it again. So if any row is unlisted, read a second time, and merge both readings.
    if (startsState && this.#unlistedRows().length > 0) {
      // Page 0 may well fail. It is read first, so that successes follow, and the service does not suspect an outage.
      if (this.#reader.options.path !== undefined) this.#pageZero = await readPageZero(this.#reader, this.#listing);
      const { records, ...second } = await this.#read().catch(endRun);
      // Keep the records that only the first reading had. One without an id must also have a key that the second lacks,
      // or a record that has changed in between would count twice.
      const keys = new Set([...records.values()].map(({ key }) => key));
      const onlyInFirst = [...this.#listing.records].filter(
        ([name, { key, id }]) => !records.has(name) && (id !== undefined || !keys.has(key)),
      );
      this.#listing = { ...second, records: new Map([...onlyInFirst, ...records]) };
      this.isMerged = onlyInFirst.length > 0;
      this.#match();
    }
  }

  /** Warnings for a first run that the list seems incomplete, so that existing records would be created again. */
  objectionsOfLength(isAdopted: (key: string) => boolean): string[] {
    const { statedTotal: total, records } = this.#listing;
    const rows = this.#unlistedRows().filter((key) => !isAdopted(key)).length;
    if (rows === 0) return [];
    const creates = `${counted(rows, this.#parts.source.unit)} would be created`;
    const keys = new Set(this.records.map(({ key, id }) => id ?? key));
    const skipped = this.#pageZero.filter((name) => !records.has(name) && !keys.has(name.trim())).length;
    const objections: string[] = [];
    if (total !== undefined && total.count > this.size)
      objections.push(
        `the list says ${total.count} at ${quoted(total.pointer)}, but only ${counted(this.size, 'record')} came, and ${creates}. If the pages count from 0, use {page-1}. If the API limits the size of a page, use {offset}. Check --next too. If that number counts something else, the list may be whole.`,
      );
    // More than half of page 0 is enough, because a change during the readings can move a record to the next page.
    if (skipped * 2 > this.#pageZero.length)
      objections.push(
        `page 0 of the list has ${counted(skipped, 'record')} that the other pages lack, and ${creates}. The pages count from 0, so use {page-1} instead of {page} in --list.`,
      );
    return objections;
  }

  describeReading(): string {
    const { records, pages } = this.#listing;
    return `Read ${counted(records.size, 'record')} in ${counted(pages, 'page')} from the API.`;
  }

  /**
   * The error for a run without a state file and without `--new`. Its counts reveal a list that a filter has shortened.
   */
  missingStateError(): UsageError {
    return new UsageError([
      `there is no state ${this.#reader.options.state}. If it is lost, restore a copy. Nothing was sent.`,
      `${this.describeReading()} ${this.#unlistedRows().length} of ${counted(this.#parts.source.rows.size, this.#parts.source.unit)} are not listed, and would be created.`,
      'If the API has no records besides the listed ones, start the state with --new. A filter in --list can hide records.',
    ]);
  }

  /**
   * Writes into the state what the first reading proves. `adopted`: the number of ids that the state has taken.
   * @param vouched the keys whose ids the user has just confirmed with `--adopt`, whatever the list shows
   * @param doubled keys for which a GET has found a second record, although the list shows one; they count as `twice`
   */
  async takeFacts(
    vouched: ReadonlySet<string>,
    doubled: readonly string[],
  ): Promise<Reading & { readonly adopted: number }> {
    this.#restoreDeleted();
    this.#match();
    const matches = new Map(this.#matches.byKey);
    for (const key of doubled) matches.set(key, { is: 'twice' });
    const marks = takeFirstFacts(matches, vouched, this.#parts);
    const adopted = await this.#adopt(findAdoptions(matches, this.#parts));
    return { marks, records: this.#listing.records, adopted };
  }

  get records(): ListedRecord[] {
    return [...this.#listing.records.values()];
  }

  /** Compares a row whose own record cannot be found by its key with a sample record. undefined: the list is empty. */
  compareWithSample(key: string): Comparison | undefined {
    const { sample, keyPointer = '' } = this.#listing;
    const { source, requests, options } = this.#reader;
    const body = parseExactly(requests.updateBodyOf(source.rows.get(key)!.request!));
    return sample && compareValues(body, sample, { key, keyPointer, unchecked: options.unchecked ?? [] });
  }

  recordOf(key: string): ListedRecord | undefined {
    const match = this.#matches.byKey.get(key);
    return match !== undefined && 'record' in match ? match.record : undefined;
  }

  /**
   * A reading after calls. undefined: it has failed.
   * @param before the marks of earlier readings that still apply
   */
  async readLater(before: Reading['marks']): Promise<Reading | undefined> {
    const { ledger, source, tally } = this.#parts;
    try {
      this.#listing = await this.#read();
    } catch (error) {
      if (!(error instanceof ListError)) throw error;
      this.failure = error.message;
      return undefined;
    }
    // Assume again that the deletes have worked, and then mark those that this reading still contradicts.
    for (const [key, record] of this.#undeleted) ledger.store(key, record);
    this.#match();
    const marks = laterMarks(this.#matches.byKey, before, this.#parts);
    // Without `--delete`, a key that has left the file needs no mark.
    for (const key of marks.keys()) if (!source.rows.has(key) && !this.#reader.options.delete) marks.delete(key);
    for (const key of this.#undeleted.keys()) marks.delete(key);
    this.#undeleted = this.#restoreDeleted();
    for (const key of this.#undeleted.keys()) marks.set(key, 'differs');
    // An API may ignore a value in a create. So a new record that differs from its row is not reported yet, but gets
    // one update first (`distrust`).
    for (const key of tally.onlyCreated)
      if (marks.get(key) === 'differs' && this.#matches.byKey.get(key)?.is === 'known' && source.rows.has(key)) {
        ledger.distrust(key);
        marks.delete(key);
      }
    // Take the ids of listed records that the state still waits for. If the key's create had no clear result, such as a
    // timeout, the record is probably its work, so the create counts as done.
    const adoptions = [...findAdoptions(this.#matches.byKey, this.#parts)];
    const awaited = new Map(adoptions.filter(([key]) => isAwaited(ledger.records.get(key))));
    const unclear = [...awaited.keys()].filter((key) => ledger.records.has(key) && !wasRefused(key, this.#parts));
    await this.#adopt(awaited);
    for (const key of unclear) if (awaited.has(key)) tally.confirm(key, 'create', false);
    return { marks, records: this.#listing.records };
  }

  async #read(): Promise<Listing> {
    const listing = await readList(this.#reader);
    this.size = listing.records.size;
    this.failure = undefined;
    return listing;
  }

  #match(): void {
    const { source, ledger } = this.#parts;
    const listed = withKnownKeys([...this.#listing.records.values()], ledger.records, this.#parts.tally.deletedIds);
    this.#matches = matchKeys(listed, source, ledger.records, (key) => this.#hasUnfinishedCall(key));
  }

  /**
   * Whether the key has an unfinished call, so that the list says nothing reliable about it. The exception is an
   * outdated update, which this run will replace. Its id must be checked against the list, or the new call could reach
   * another key's record.
   */
  #hasUnfinishedCall(key: string): boolean {
    const { source, ledger, jobs } = this.#parts;
    const job = jobs.of(key);
    if (!isUnfinished(job)) return false;
    const deletes = this.#reader.options.delete === true;
    return !isOutdatedUpdate(callOf(ledger.records.get(key))!, job!, source.rows.get(key)?.hash, deletes);
  }

  #unlistedRows(): string[] {
    return [...this.#parts.source.rows.keys()].filter((key) => !this.#matches.byKey.has(key));
  }

  /**
   * Puts a deleted key back into the state if the API still lists its record, or lists it without the values of
   * `--delete-body`, which should have archived it. Returns the entries that these keys had before.
   */
  #restoreDeleted(): Map<string, SyncRecord | undefined> {
    const { ledger, tally } = this.#parts;
    const identityOf = ({ key, id }: ListedRecord): string => JSON.stringify([key?.toLowerCase(), id]);
    const strangers = new Set(this.#matches.strangers.map(identityOf));
    const isUnarchived = (key: string): boolean =>
      this.#matches.byKey.get(key)?.is === 'known' && (this.recordOf(key)!.contradictions ?? []).length > 0;
    // An archived record keeps an entry in the state (`kept`). A deleted one has none, so it is listed as a stranger.
    const restored = [...tally.deletedIds].filter(([key, id]) =>
      ledger.records.has(key)
        ? ledger.records.get(key)!.is === 'kept' && isUnarchived(key)
        : ledger.ownerOf(id ?? '') === undefined && strangers.has(identityOf({ key, id, comparison: undefined })),
    );
    const former = new Map(restored.map(([key]) => [key, ledger.records.get(key)]));
    for (const [key, id] of restored) ledger.store(key, { is: 'stale', id });
    if (restored.length > 0) this.#match();
    return former;
  }

  /**
   * Ends the open jobs of these keys, and stores the listed ids. If a job has meanwhile started and cannot be ended,
   * its key is left out, and the job's result decides.
   */
  async #adopt(adoptions: Map<string, ListedRecord>): Promise<number> {
    const { jobs, ledger } = this.#parts;
    for (const key of this.#reader.options.dryRun ? [] : adoptions.keys()) {
      if (await jobs.close(key)) continue;
      adoptions.delete(key);
      await jobs.read(new Map([[callOf(ledger.records.get(key))!.batchId, undefined]]));
    }
    adoptListed(adoptions, this.#parts);
    return adoptions.size;
  }
}

/**
 * Stops `sluice sync --list` if it would probably match rows with the wrong records. Without `--list-key`, a listed
 * record's key is the member that is named like the key column. Suppose that this column is `id`, and a create sends it
 * as `{"external_id":"{id}"}`. The listed `id` is then the API's own number, and the row with the id 5 would overwrite
 * an unrelated record 5. So the run ends, and asks for `--list-key /external_id`.
 *
 * Throws a CommandError.
 */
function refuseUnlikelyKey(listing: Listing, { listKey, keyColumn }: SyncOptions, parts: Parts): void {
  const { needsIds, idPlaces, templates } = parts.requests;
  if (listKey !== undefined || !needsIds || showsMostOfState(listing, parts)) return;
  const pointer = listing.keyPointer ?? pointerTo('', keyColumn);
  const sentAs = membersWith(keyColumn, templates.texts.create);
  const isRenamed = sentAs.length > 0 && !sentAs.some((name) => columnKey(name) === columnKey(namesOf(pointer)[0]!));
  const isId = idPlaces.some((place) => 'path' in place && place.path.reduce(pointerTo, '') === pointer);
  if (!isRenamed && !isId) return;
  const cause = isRenamed
    ? `a create sends the key as ${sentAs.join(' and ')}`
    : "that is also the place of the API's id";
  const advice = isRenamed
    ? `such as --list-key ${pointerTo('', sentAs[0]!)}`
    : `and give --list-key ${pointer} only if the file's keys are the API's own ids`;
  const message = `${pointer} in a listed record may not be its key, because ${cause}. Name the key's place with --list-key POINTER, ${advice}.`;
  endRun(new ListError('options', message));
}

/** Whether the list shows most known records with the key and the id that the state file has. The key is then right. */
function showsMostOfState({ records }: Listing, { ledger }: Parts): boolean {
  const known = [...ledger.records].filter(([, record]) => record.is !== 'kept' && idOf(record) !== undefined);
  const shown = known.filter(([key, record]) => records.get(idOf(record)!)?.key?.toLowerCase() === key.toLowerCase());
  return shown.length * 2 > known.length;
}

/**
 * The names of the members whose templates use this column, such as `external_id` for `{"external_id":"{id}"}`.
 * @param body undefined: there is no template, so no column is renamed
 */
function membersWith(column: string, body = '{}'): string[] {
  const names: string[] = [];
  JSON.parse(body, (name, value: unknown) => {
    const cells =
      typeof value === 'string' ? templatesIn(parseBody(JSON.stringify([value]))).flatMap(placeholdersOf) : [];
    if (cells.some((cell) => columnKey(cell.column) === columnKey(column))) names.push(name);
    return value;
  });
  return names;
}
