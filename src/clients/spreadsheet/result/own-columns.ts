/**
 * Recognises the columns that Sluice itself has added to a table, when the result of a run is used as input. In
 * `name,email,state,status,message,new_id`, these are the adjacent `state`, `status` and `message`, and `new_id` if
 * `--add` names it. The `state` cells must be empty or states of Sluice, so a column with `Texas` stays the user's.
 * Together, these columns are a *group*. A table that went to several paths has one group for each.
 *
 * No call sends any of these columns, whichever run wrote them. So a row has the same idempotency key in each result as
 * in the original table, and is not sent twice.
 *
 * The entry is `findOwnColumns`. It lets a `Candidate` (at the end of the file) read the cells of each `state` column.
 */

import { jobStates } from '../../../system/job-values.ts';
import { excerpt } from '../../../system/text-file/file-error.ts';
import type { Sentence } from '../../../system/text-file/sentence.ts';
import { type Objection, ObjectionRows } from '../objections/objection.ts';
import { columnKey, isBlank, type Row, type Table } from '../table/table.ts';
import { usualColumns } from './added-cells.ts';

/** All numbers are indexes of `Table.columns`. */
export interface OwnColumns {
  /** The `state` of the last group. Only this group can be updated. */
  readonly start: number;
  readonly groups: number;
  /** For each `--add`, its column after the last group. */
  readonly added: ReadonlyArray<number | undefined>;
  /** The other columns after the last group. The user may have added them, or an earlier `--add`. */
  readonly unnamed: readonly number[];
  /** The columns of all groups. */
  readonly all: readonly number[];
  /** The columns that a run may have written: all from the first group on. */
  readonly written: readonly number[];
  /** Whether any row shows a state in the last group. */
  readonly hasStates: boolean;
}

/** What a run knows about the result that is its input. */
export interface ResultInput extends OwnColumns {
  /** This run's HTTP method. A POST with `--updates` counts as a PATCH. */
  readonly method: string;
  /** Whether a run with this run's method and path wrote the last group. */
  readonly origin: 'same' | 'other' | 'unknown';
  /**
   * For a POST: several recorded runs may have written this header (run-record.ts), and some of them had another method
   * or path (`operation`), or another host, upstream or account (`destination`). Or the store has records, and none of
   * them explains the table (`operation`).
   */
  readonly dispute?: 'operation' | 'destination' | undefined;
  /** The columns of an earlier `--add` that this run neither names nor sends. */
  readonly addedEarlier?: readonly string[];
  /** Whether the output updates the last group. Otherwise it adds a new one. */
  readonly isUpdated: boolean;
  /** Lines for the user. */
  readonly notes: readonly Sentence[];
}

/** The columns that the output overwrites: `state`, `status`, `message`, and one for each `--add`. undefined: none. */
export function updatedColumns(input: ResultInput | undefined): Array<number | undefined> | undefined {
  return input?.isUpdated ? [input.start, input.start + 1, input.start + 2, ...input.added] : undefined;
}

/** All values that Sluice writes into a `state` cell. */
export const shownStates: readonly string[] = ['', ...jobStates, 'rejected', 'conflict', 'unknown'];
/** An HTTP status. A spreadsheet or pandas may have saved `200` as `200.0`. */
const httpStatus = /^\s*([1-5]\d\d)(?:[.,]0+)?\s*$/;

/** Reads a `state` cell, and undoes what a spelling aid adds: `Succeeded.` is `succeeded`. */
export function stateIn(cell: string): string {
  return columnKey(cell.normalize('NFKC')).replace(/(?<=.)\.$/, '');
}

export function statusIn(cell: string): number | null {
  return Number(httpStatus.exec(cell)?.[1]) || null;
}

/** Reads the rows only if the header has `state` and `status`. */
export async function findOwnColumns(
  table: Table,
  added: ReadonlyArray<{ readonly name: string }>,
  signal?: AbortSignal,
): Promise<{ readonly own: OwnColumns | undefined; readonly objections: readonly Objection[] }> {
  const keys = table.columns.map(columnKey);
  const named = usualColumns.map((name) => [...keys.keys()].filter((at) => isNamed(keys[at]!, name)));
  const [states, statuses] = named as [number[], number[]];
  if (states.length === 0 || statuses.length === 0) return { own: undefined, objections: [] };
  const isAdjacent = (start: number) => named.every((list, offset) => list.includes(start + offset));
  // Each column named `state` may begin a group. Its cells show whether Sluice or the user wrote it.
  const candidates = states.map((start) => new Candidate(start, isAdjacent(start), statuses));
  for await (const row of table.rows()) {
    signal?.throwIfAborted();
    for (const candidate of candidates) candidate.look(row);
  }
  const last = candidates.findLast((each) => each.isOwn);
  const objections = candidates.flatMap((each) => each.objections(table.columns));
  if (last === undefined) return { own: undefined, objections };
  // Each group extends to the next one. Find the columns of `--add` within each.
  const starts = candidates.filter((each) => each === last || each.isSurelyOwn).map(({ start }) => start);
  const groups = starts.map((start, at) => {
    const after = [...keys.keys()].slice(start + usualColumns.length, starts[at + 1]);
    return { start, after, added: addedAmong(after, keys, added) };
  });
  const all = groups.flatMap(({ start, added }) => [start, start + 1, start + 2, ...added.flatMap((at) => at ?? [])]);
  const group = groups.at(-1)!;
  const unnamed = group.after.filter((at) => !group.added.includes(at));
  const { start, hasStates } = last;
  const written = [...keys.keys()].slice(starts[0]);
  return { own: { start, groups: groups.length, added: group.added, unnamed, all, written, hasStates }, objections };
}

/** Sets of columns that may belong to Sluice, in a result whose states were edited or whose columns were moved. */
export function possibleOwnColumns(
  columns: readonly string[],
  added: ReadonlyArray<{ readonly name: string }>,
): string[][] {
  const lastNamed = (name: string) => columns.findLastIndex((column) => isNamed(columnKey(column), columnKey(name)));
  if (lastNamed('state') === -1 || lastNamed('status') === -1) return [];
  const byName = [...usualColumns, ...added.map(({ name }) => name)].flatMap((name) => columns[lastNamed(name)] ?? []);
  return [byName, columns.slice(lastNamed('state'))];
}

/** Sluice numbers a column whose name is taken, so `state_2` counts as `state` too. */
function isNamed(key: string, name: string): boolean {
  return key.startsWith(name) && /^(_\d+)?$/.test(key.slice(name.length));
}

/**
 * For each `--add`, its column among `after`. `new_id_2` counts for `new_id` only if the table has a `new_id`
 * elsewhere.
 */
function addedAmong(
  after: readonly number[],
  keys: readonly string[],
  added: ReadonlyArray<{ readonly name: string }>,
): Array<number | undefined> {
  const names = added.map(({ name }) => columnKey(name));
  return names.map((name) => {
    const isFree = (at: number) => isNamed(keys[at]!, name) && !names.includes(keys[at]!);
    return after.find((at) => keys[at] === name) ?? (keys.includes(name) ? after.find(isFree) : undefined);
  });
}

/** A column named `state`, and what its cells say about its owner. */
class Candidate {
  readonly start: number;
  hasStates = false;
  readonly #isAdjacent: boolean;
  readonly #statuses: readonly number[];
  /** The rows with a state that Sluice does not write. */
  readonly #foreign = new ObjectionRows();
  /** The rows with one of Sluice's states and an HTTP status. */
  readonly #answered = new ObjectionRows();
  #hasStateWithStatus = false;
  #hasTextStatus = false;
  #hasLoneMessage = false;

  constructor(start: number, isAdjacent: boolean, statuses: readonly number[]) {
    this.start = start;
    this.#isAdjacent = isAdjacent;
    this.#statuses = statuses;
  }

  look({ number, cells }: Row): void {
    const [state = '', status = '', message = ''] = cells.slice(this.start, this.start + 3);
    if (!shownStates.includes(stateIn(state))) this.#foreign.add(number);
    else if (!isBlank(state)) {
      this.hasStates = true;
      this.#hasStateWithStatus ||= statusIn(status) !== null;
      if (this.#statuses.some((at) => statusIn(cells[at]!) !== null)) this.#answered.add(number);
    }
    this.#hasTextStatus ||= !isBlank(status) && statusIn(status) === null;
    this.#hasLoneMessage ||= isBlank(status) && !isBlank(message);
  }

  /**
   * Whether Sluice wrote the column. The three names must be adjacent, and each state must be one of Sluice's. Even so,
   * the columns are the user's in two cases:
   * - A status is other text, as in `succeeded,paid,Thanks`, and no row has a state with an HTTP status.
   * - No row has a state, but one has a message without a status. The empty `state` may be a part of an address.
   */
  get isOwn(): boolean {
    const isOfUser = this.#hasTextStatus ? !this.#hasStateWithStatus : this.#hasLoneMessage && !this.hasStates;
    return this.#isAdjacent && this.#foreign.count === 0 && !isOfUser;
  }

  /** The stricter test, which each group before the last one must pass. */
  get isSurelyOwn(): boolean {
    return this.isOwn && this.hasStates && !this.#hasTextStatus;
  }

  /** Warns if the columns look like a result that was edited or moved, because they then count as the user's data. */
  objections(columns: readonly string[]): Objection[] {
    if (this.isOwn || this.#answered.count === 0) return [];
    const name = excerpt(columns[this.start]!);
    const effect = 'so the columns of the result count as yours, and its rows could be sent again';
    if (this.#isAdjacent) {
      const cause = `the table looks like a result, but column ${name} has no state of Sluice here, ${effect}`;
      return this.#foreign.objections({
        cause,
        remedy: 'Restore the cell, or clear it to send the row. If the column is yours, rename it',
      });
    }
    if (this.#foreign.count > 0) return [];
    return this.#answered.objections({
      cause: `column ${name} shows a state of Sluice, but status and message do not follow it, ${effect}`,
      remedy: 'Put the three columns side by side again. If they are yours, rename one',
    });
  }
}
