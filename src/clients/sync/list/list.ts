/**
 * The readings of `--list` in one run: one before the plan, and more after the calls. The list only gives facts; `rounds.ts` makes
 * each call.
 */

import type { Clock } from '../../../system/clock.ts';
import { counted } from '../../../system/counted.ts';
import { CommandError, UsageError } from '../../commands/run-client-command.ts';
import type { Deadline } from '../deadline.ts';
import type { ListMark } from '../next-step.ts';
import { callOf, idOf, isUnfinished } from '../record.ts';
import type { Parts, Rounds } from '../rounds.ts';
import { checkIds, type KnownRecord } from './check-ids.ts';
import type { Difference } from './equal-values.ts';
import { ListError } from './list-error.ts';
import { type ListedRecord, type Matches, matchKeys } from './match-keys.ts';
import { type Listing, type ListReader, readList } from './read-list.ts';
import { adoptListed, findAdoptions, isAwaited, takeFirstFacts, takeLaterFacts, wasRefused } from './take-facts.ts';

/** A list can lag behind the calls, as a search index does. */
const lagPausesMs = [5_000, 20_000];

export class List {
  /** Why the last reading after the calls has failed. */
  failure: string | undefined;
  /** The plan counts on records that the last reading has lacked, so another must follow. */
  isMerged = false;
  readonly #reader: ListReader;
  readonly #parts: Parts;
  #listing: Listing = { records: new Map(), pages: 0 };
  #matches: Matches = { byKey: new Map(), strangers: [] };
  /** The keys that are in the state only because the last reading still had their deleted records. */
  #undeleted: string[] = [];
  #hasCheckedIds = false;

  constructor(reader: ListReader, parts: Parts) {
    this.#reader = reader;
    this.#parts = parts;
  }

  get matches(): Matches {
    return this.#matches;
  }

  /** Changes nothing. Throws a CommandError. @param startsState whether this run may create the first records of a state */
  async readFirst(startsState: boolean): Promise<void> {
    this.#listing = await readList(this.#reader).catch(endRun);
    this.#match();
    // A deletion between two pages can hide a record, which would then be created again.
    if (startsState && this.#countUnlistedRows() > 0) {
      const { records, pages } = await readList(this.#reader).catch(endRun);
      // Without ids, a record that has changed between the readings would count twice.
      const keys = new Set([...records.values()].map(({ key }) => key));
      const hidden = [...this.#listing.records].filter(
        ([name, { key, id }]) => !records.has(name) && (id !== undefined || !keys.has(key)),
      );
      this.#listing = { records: new Map([...hidden, ...records]), pages };
      this.isMerged = hidden.length > 0;
      this.#match();
    }
  }

  describeReading(): string {
    const { records, pages } = this.#listing;
    return `Read ${counted(records.size, 'record')} in ${counted(pages, 'page')} from the API.`;
  }

  /** The numbers let a user see a list that a filter has shortened. */
  missingStateError(): UsageError {
    return new UsageError([
      `there is no state ${this.#reader.options.state}. If it is lost, restore a copy. Nothing was sent.`,
      `${this.describeReading()} ${this.#countUnlistedRows()} of ${counted(this.#parts.source.rows.size, this.#parts.source.unit)} are not listed, and would be created.`,
      'If the API has no records besides the listed ones, start the state with --new. A filter in --list can hide records.',
    ]);
  }

  /** Gives the first reading's facts to the steps, and returns the number of adopted ids. */
  async takeFacts(rounds: Rounds, vouched: ReadonlySet<string>): Promise<number> {
    this.#restoreDeleted(rounds);
    this.#match();
    takeFirstFacts(this.#matches.byKey, vouched, this.#parts);
    this.#parts.sightings.listed = this.#listing.records;
    return this.#adopt(findAdoptions(this.#matches.byKey, this.#parts));
  }

  /** It reads once. If the list is empty, the records that this run has created serve. Throws a CommandError. */
  async checkIds({ tally }: Rounds): Promise<void> {
    if (this.#hasCheckedIds) return;
    const created = [...tally.confirmed.keys()].map((key) => ({ key, id: idOf(this.#parts.ledger.records.get(key)) }));
    const all = this.#listing.records.size > 0 ? [...this.#listing.records.values()] : created;
    const records = all.filter((each): each is KnownRecord => each.key !== undefined && each.id !== undefined);
    await checkIds(records, this.#parts).catch(endRun);
    this.#hasCheckedIds = records.length > 0;
  }

  /**
   * Reads again after the calls, and after a pause while the list shows new trouble.
   * @param play takes the steps that a reading allows, and says whether it has made or awaited a call
   */
  async verify(
    rounds: Rounds,
    play: () => Promise<boolean>,
    deadline: Deadline,
    clock: Clock,
    signal: AbortSignal,
  ): Promise<void> {
    const { marks } = this.#parts;
    const earlierMarks: ReadonlyMap<string, ListMark> = new Map(marks);
    const pausesMs = [...lagPausesMs];
    while ((await this.#readLater(rounds)) && !deadline.hasPassed()) {
      if (await play()) continue;
      const mayLag = [...marks].some(([key, mark]) => earlierMarks.get(key) !== mark);
      if (!mayLag || pausesMs.length === 0) return;
      this.#reader.view.say(
        `The list does not show all changes. It may lag, so it is read again in ${pausesMs[0]! / 1000} s.`,
      );
      await clock.sleep(pausesMs.shift()!, signal);
    }
  }

  differencesOf(key: string): readonly Difference[] {
    const match = this.#matches.byKey.get(key);
    return (match !== undefined && 'record' in match && match.record.comparison?.differences) || [];
  }

  /** false: it has failed. */
  async #readLater(rounds: Rounds): Promise<boolean> {
    const { ledger, marks, source } = this.#parts;
    try {
      this.#listing = await readList(this.#reader);
    } catch (error) {
      if (!(error instanceof ListError)) throw error;
      this.failure = error.message;
      return false;
    }
    for (const key of this.#undeleted) ledger.store(key, undefined);
    this.#match();
    takeLaterFacts(this.#matches.byKey, this.#parts);
    for (const key of marks.keys()) if (!source.rows.has(key) && !this.#reader.options.delete) marks.delete(key);
    this.#undeleted = this.#restoreDeleted(rounds);
    for (const key of this.#undeleted) marks.set(key, 'differs');
    const adoptions = [...findAdoptions(this.#matches.byKey, this.#parts)];
    const awaited = new Map(adoptions.filter(([key]) => isAwaited(ledger.records.get(key))));
    const mayBeOwn = [...awaited.keys()].filter((key) => ledger.records.has(key) && !wasRefused(key, this.#parts));
    await this.#adopt(awaited);
    for (const key of mayBeOwn) if (awaited.has(key)) rounds.tally.confirm(key, 'create', false);
    return true;
  }

  #match(): void {
    const { source, ledger, jobs } = this.#parts;
    const listed = [...this.#listing.records.values()];
    this.#matches = matchKeys(listed, source, ledger.records, (key) => isUnfinished(jobs.of(key)));
  }

  #countUnlistedRows(): number {
    return [...this.#parts.source.rows.keys()].filter((key) => !this.#matches.byKey.has(key)).length;
  }

  /** A record that stays after its DELETE stays in the state. Returns their keys. */
  #restoreDeleted({ tally }: Rounds): string[] {
    const { ledger } = this.#parts;
    const stays = ({ key, id }: ListedRecord): string => JSON.stringify([key?.toLowerCase(), id]);
    const strangers = new Set(this.#matches.strangers.map(stays));
    const restored = [...tally.deletedIds].filter(
      ([key, id]) =>
        !ledger.records.has(key) &&
        ledger.ownerOf(id ?? '') === undefined &&
        strangers.has(stays({ key, id, comparison: undefined })),
    );
    for (const [key, id] of restored) ledger.store(key, { is: 'stale', id });
    if (restored.length > 0) this.#match();
    return restored.map(([key]) => key);
  }

  /** A job that cannot be ended has started again, so its result decides. */
  async #adopt(adoptions: Map<string, ListedRecord>): Promise<number> {
    const { jobs, ledger } = this.#parts;
    for (const key of this.#reader.options.dryRun ? [] : adoptions.keys()) {
      if (jobs.of(key) === undefined || jobs.of(key)!.isClosed || (await jobs.close(key))) continue;
      adoptions.delete(key);
      await jobs.read(new Map([[callOf(ledger.records.get(key))!.batchId, undefined]]));
    }
    adoptListed(adoptions, this.#parts);
    return adoptions.size;
  }
}

function endRun(error: unknown): never {
  if (!(error instanceof ListError)) throw error;
  throw new CommandError({
    exitCode: error.exitCode,
    code: 'list_failed',
    lines: [`the list cannot be used: ${error.message}`],
  });
}
