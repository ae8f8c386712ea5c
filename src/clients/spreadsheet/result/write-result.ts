/**
 * Writes the output of a run, for the command line and for the browser: the user's table, with `state`, `status`,
 * `message` and the columns of `--add` beside each row. If the input is itself such an output, these columns are
 * updated in place. The input may then be the only record of a call, so a cell gives way only to a newer value. For
 * example, a failed call does not blank the `new_id` that an earlier run has written.
 */

import { option, type Sentence, sentence } from '../../../system/text-file/sentence.ts';
import type { Row, Table } from '../table/table.ts';
import { writeTable } from '../table/write-table.ts';
import { type AddedColumn, addedCells, columnNames, usualColumns } from './added-cells.ts';
import type { Entry, EntryText } from './entries.ts';
import { type ResultInput, stateIn, updatedColumns } from './own-columns.ts';

export interface WrittenResult {
  readonly pieces: AsyncIterable<Uint8Array>;
  /** Complete after the last piece. */
  readonly empty: EmptyColumns;
}

/** @param entries one for each row of `table.rows()` */
export function writeResult(
  table: Table,
  input: ResultInput | undefined,
  added: readonly AddedColumn[],
  entries: AsyncIterable<EntryText>,
  { gzip = false }: { readonly gzip?: boolean } = {},
): WrittenResult {
  const empty = new EmptyColumns(added);
  const at = updatedColumns(input);
  async function* cells() {
    const rows = at && table.rows()[Symbol.asyncIterator]();
    try {
      for await (const entry of entries) {
        const fresh = addedCells(entry, added);
        const row = (await rows?.next())?.value as Row | undefined;
        const shown = row && fresh.map((_, index) => row.cells[at![index] ?? -1] ?? '');
        const next = shown === undefined ? fresh : updated(shown, fresh, entry.answer, input!.method);
        empty.look(entry.answer, (next ?? shown!).slice(usualColumns.length));
        yield next;
      }
    } finally {
      await rows?.return?.();
    }
  }
  return { pieces: writeTable(table, columnNames(added), cells(), { gzip, at }), empty };
}

/** null: the row stays as it is. */
function updated(shown: readonly string[], fresh: readonly string[], entry: Entry, method: string): string[] | null {
  // The row has no job in this run, but shows that its POST may have taken effect. Keep that state, because it stops
  // the next run from repeating the POST. The reason `done` means that the user has confirmed the effect.
  const mayHaveEffect = ['succeeded', 'held', 'running'].includes(stateIn(shown[0]!));
  if (entry.job_id === null && entry.reason !== 'done' && method === 'POST' && mayHaveEffect) return null;
  if (entry.state === 'succeeded' && entry.complete) return [...fresh];
  return fresh.map((cell, at) => (at >= usualColumns.length && cell === '' ? shown[at]! : cell));
}

/**
 * `--add new_id=/id` adds a column to the output of a run, with the `id` of each row's answer. If such a column stays
 * empty in every row although calls have succeeded, the JSON pointer is probably wrong. This finds these columns, and
 * tells the user which members the first answer has.
 */
class EmptyColumns {
  readonly #added: readonly AddedColumn[];
  readonly #filled = new Set<number>();
  #example: Entry | undefined;

  constructor(added: readonly AddedColumn[]) {
    this.#added = added;
  }

  /** @param cells one for each added column */
  look(answer: Entry, cells: readonly string[]): void {
    if (answer.state === 'succeeded') this.#example ??= answer;
    for (const [at, cell] of cells.entries()) if (cell !== '') this.#filled.add(at);
  }

  /**
   * One warning for each empty column. It lists only the names of an answer's members, because values may be secrets.
   */
  lines(shortened: (names: string) => string): Sentence[] {
    if (this.#example === undefined) return [];
    const { body, headers } = this.#example;
    const members = typeof body === 'object' && body !== null ? Object.keys(body).map((name) => `/${name}`) : [];
    return this.#added
      .filter((_, at) => !this.#filled.has(at))
      .map((column) => {
        const names = 'path' in column ? members : Object.keys(headers).map((name) => `header:${name}`);
        const found = names.length === 0 ? '' : ` The first answer has ${shortened(names.join(', '))}.`;
        return sentence`The column "${column.name}" is empty in every row.${found} A run with another ${option('--add')} sends nothing twice.`;
      });
  }
}
