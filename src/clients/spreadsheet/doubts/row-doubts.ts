/** Finds what has happened to rows without their user's notice: they are hidden, joined or a header, or a cell has lost its value. */

import { excerpt } from '../../../system/text-file/file-error.ts';
import { option, sentence, wording } from '../../../system/text-file/sentence.ts';
import { type CallTable, plainCell } from '../calls/call-table.ts';
import type { CallOptions } from '../calls/calls.ts';
import { isNullWord, mergedModes, nullModes, type Reading } from '../calls/cell-readings.ts';
import { headerTest } from '../table/named-columns.ts';
import type { Row } from '../table/table.ts';
import { type Doubt, DoubtfulCells, DoubtfulRows } from './doubt.ts';

// cspell:ignore wert bezug zahl überlauf kalk valeur nombre epars nulo desbordamiento calcul fehler
/** In English, German, French and Spanish. */
const errorNames = [
  'VALUE|REF|DIV/0|NUM|NAME|NULL|SPILL|CALC|FIELD|BLOCKED|CONNECT|BUSY|UNKNOWN|ERROR',
  'WERT|BEZUG|ZAHL|ÜBERLAUF|KALK',
  'VALEUR|NOM|NOMBRE|NUL|EPARS|PROPAGATION|CALCUL',
  'VALOR|NULO|DESBORDAMIENTO',
].join('|');
/** The last form is LibreOffice's. */
const errorValue = new RegExp(
  `^\\s*(?:#(?:N/A|NV|N/D|GETTING_DATA|[¡¿]?(?:${errorNames})\\s?[!?])|(?:Err|Fehler)\\s?:\\s?5\\d\\d)\\s*$`,
  'u',
);
/** A spreadsheet shows a whole number in this form from 12 digits on, and saves it so in CSV. */
const scientific = /^\s*[1-9](?:[.,](\d+))?E\+(\d{2,3})\s*$/i;
const [leastIdDigits, maxIdDigits] = [12, 40];
/** A workbook keeps 15 digits of a number, and fills the rest with zeros. */
const cutNumber = /^\d{15}0+$/;

export function isRounded(cell: string): boolean {
  const [, fraction = '', exponent] = scientific.exec(cell) ?? [];
  const digits = Number(exponent) + 1;
  return digits >= leastIdDigits && digits <= maxIdDigits && fraction.length + 1 < digits;
}

export function hasErrorAt({ cells, errors }: Row, at: number): boolean {
  return errors?.[at] === true || errorValue.test(cells[at]!);
}

export function hasRoundedIdAt({ cells, numeric }: Row, at: number): boolean {
  return numeric?.[at] ? cutNumber.test(cells[at]!) : isRounded(cells[at]!);
}

export class RowDoubts {
  readonly #table: CallTable;
  readonly #used: readonly number[];
  readonly #hidden = new DoubtfulCells();
  readonly #joined = new DoubtfulRows();
  readonly #marked: ReadonlyArray<{ readonly column: number; readonly found: DoubtfulCells }>;
  readonly #errors = new DoubtfulCells();
  readonly #rounded = new DoubtfulCells();
  readonly #merged = new DoubtfulCells();
  readonly #nulls = new DoubtfulCells();
  readonly #headers = new DoubtfulRows();
  readonly #isHeader: (row: Row) => boolean;

  /**
   * @param used the indexes of the columns that the calls use
   * @param written the indexes of the columns in which an apostrophe of Sluice is a doubt
   */
  constructor(table: CallTable, used: readonly number[], written: readonly number[] = []) {
    this.#table = table;
    this.#marked = written.filter((at) => used.includes(at)).map((column) => ({ column, found: new DoubtfulCells() }));
    this.#used = used;
    this.#isHeader = headerTest(table.columns, table.unsent);
  }

  look(row: Row): void {
    const { number, cells, hidden, merged } = row;
    if (hidden) this.#hidden.add(number);
    if (row.joinsRows) this.#joined.add(number);
    if (this.#isHeader(row)) this.#headers.add(number);
    const note = (found: DoubtfulCells, test: (at: number) => boolean) => {
      const at = this.#used.find(test);
      if (at === undefined) return;
      found.add(number, `${excerpt(merged?.[at]?.text ?? cells[at]!)} in column ${excerpt(this.#table.columns[at]!)}`);
    };
    note(this.#errors, (at) => hasErrorAt(row, at));
    note(this.#rounded, (at) => hasRoundedIdAt(row, at));
    if (merged) note(this.#merged, (at) => merged[at] !== undefined);
    note(this.#nulls, (at) => isNullWord(cells[at]));
    for (const { column, found } of this.#marked)
      note(found, (at) => at === column && plainCell(this.#table, cells[at]!) !== cells[at]);
  }

  doubts(options: CallOptions): Doubt[] {
    const hidden = this.#hidden.doubts(() => ({
      cause: 'hidden, for example by a filter, but sent like the other rows',
      remedy: sentence`Say which rows you mean, with ${option('--rows')} visible or ${option('--rows')} all`,
      option: { name: 'rows', values: ['visible', 'all'] },
    }));
    return [
      ...(options.rows ? [] : hidden),
      ...this.#joined.doubts({
        cause: 'a quote joins several lines into one call, but each line looks like a row',
        remedy: sentence`If they are rows, ${wording('add --quotes text. If they are one row, add --quotes csv', 'put each cell with a quote in quotes, and double the quote within it')}`,
      }),
      ...this.#marked.flatMap(({ column, found }) =>
        found.doubts((example) => ({
          column,
          cause: `a call uses the apostrophe that Sluice puts before a possible formula, such as ${example}`,
          remedy: sentence`To send the plain value, ${wording('add --apostrophes remove; to send the cell as it is, add --apostrophes keep', 'delete the apostrophe')}. Without the apostrophe, a row that was already sent makes another call`,
        })),
      ),
      ...this.#errors.doubts((example) => ({
        cause: `a call uses an error value of a spreadsheet, such as ${example}`,
        remedy: sentence`Correct or clear the cell, or leave its column out with ${option('--body')}`,
      })),
      ...this.#rounded.doubts((example) => ({
        cause: `a call uses an id that a spreadsheet has probably rounded, such as ${example}`,
        remedy: 'Format the column as text, and enter all digits again from their source',
      })),
      ...this.readingDoubts(options),
    ];
  }

  /** The doubts that a cell is not the value of its column. */
  readingDoubts({ mergedCells, nulls }: Reading): Doubt[] {
    const merged = this.#merged.doubts((example) => ({
      cause: `a call uses an empty cell in merged cells that show a value, such as ${example}`,
      remedy: sentence`Say what such a cell holds, with ${option('--merged-cells')} repeat or ${option('--merged-cells')} empty`,
      option: { name: 'mergedCells', values: [...mergedModes] },
    }));
    const missing = this.#nulls.doubts((example) => ({
      cause: `a call uses the text that a database writes for a missing value, such as ${example.replace('\\\\N', '\\N')}`,
      remedy: sentence`Say what such a cell is, with ${option('--nulls')} empty or ${option('--nulls')} text`,
      option: { name: 'nulls', values: [...nullModes] },
    }));
    return [
      ...(mergedCells ? [] : merged),
      ...(nulls ? [] : missing),
      ...this.#headers.doubts({
        cause: 'only names of columns, like the header of a second export, but sent like the other rows',
        remedy: `If it is a header, put the columns below it into the order of row ${this.#table.headerRow}, and then delete it. Or send each export as a file of its own`,
      }),
    ];
  }
}
