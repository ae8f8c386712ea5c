/**
 * Warns of damage that a spreadsheet or an export has done to a table without the user's notice. For example, a filter
 * hides rows that would still be sent, a long id has become `1.23457E+15`, a formula has left `#N/A`, a stray quote
 * joins two rows, or a second header stands among the rows. Each check yields an objection, which the user sees before
 * anything is sent.
 */

import { option, sentence, wording } from '../../../system/text-file/sentence.ts';
import { type CallTable, plainCell } from '../calls/call-table.ts';
import type { CallOptions } from '../calls/calls.ts';
import { isNullWord, mergedModes, nullModes } from '../calls/cell-readings.ts';
import { headerTest } from '../table/named-columns.ts';
import type { Row } from '../table/table.ts';
import { isErrorValue } from './error-values.ts';
import { cellWords, RowChecks } from './row-checks.ts';

/** A spreadsheet shows a whole number in this form from 12 digits on, and saves it so in CSV. */
const scientific = /^\s*[1-9](?:[.,](\d+))?E\+(\d{2,3})\s*$/i;
const [leastIdDigits, maxIdDigits] = [12, 40];
/** A workbook keeps 15 digits of a number, and fills the rest with zeros. */
const cutNumber = /^\d{15}0+$/;

function isRounded(cell: string): boolean {
  const [, fraction = '', exponent] = scientific.exec(cell) ?? [];
  const digits = Number(exponent) + 1;
  return digits >= leastIdDigits && digits <= maxIdDigits && fraction.length + 1 < digits;
}

export function hasErrorAt({ cells, errors }: Row, at: number): boolean {
  return errors?.[at] === true || isErrorValue(cells[at]!);
}

export function hasRoundedIdAt({ cells, numeric }: Row, at: number): boolean {
  return numeric?.[at] ? cutNumber.test(cells[at]!) : isRounded(cells[at]!);
}

/** `used` has the indexes of the columns that the calls use, and `written` of those that Sluice has written. */
export function tableChecks(table: CallTable, options: CallOptions, used: number[], written: readonly number[] = []) {
  const cellIn = (columns: readonly number[], test: (row: Row, at: number) => boolean) => (row: Row) => {
    const at = columns.find((each) => test(row, each));
    return at !== undefined && cellWords(row.merged?.[at]?.text ?? row.cells[at]!, table.columns[at]!);
  };
  return new RowChecks<Row>([
    {
      isOff: options.rows !== undefined,
      find: (row) => row.hidden,
      cause: 'hidden, for example by a filter, but would be sent like the other rows',
      remedy: sentence`Say which rows you mean, with ${option('--rows')} visible or ${option('--rows')} all`,
      option: { name: 'rows', values: ['visible', 'all'] },
    },
    {
      find: (row) => row.joinsRows,
      affectsOthers: true,
      cause: 'a quote joins several lines into one call, but each line looks like a row',
      remedy: sentence`If they are rows, ${wording('add --quotes text. If they are one row, add --quotes csv', 'put each cell with a quote in quotes, and double the quote within it')}`,
    },
    // In its output, Sluice writes `'=1+1` for `=1+1`, so that no spreadsheet runs it. If that output is the input, a
    // call would send the apostrophe.
    ...written.map((column) => ({
      isOff: options.apostrophes !== undefined || !used.includes(column),
      find: cellIn([column], ({ cells }, at) => plainCell(table, cells[at]!) !== cells[at]),
      column,
      cause: 'a call uses the apostrophe that Sluice puts before a possible formula',
      remedy: sentence`To send the plain value, ${wording('add --apostrophes remove; to send the cell as it is, add --apostrophes keep', 'delete the apostrophe')}. Without the apostrophe, a row that was already sent makes another call`,
    })),
    {
      find: cellIn(used, hasErrorAt),
      cause: 'a call uses an error value of a spreadsheet',
      remedy: sentence`Correct or clear the cell, or leave its column out with ${option('--body')}`,
    },
    {
      find: cellIn(used, hasRoundedIdAt),
      cause: 'a call uses an id that a spreadsheet has probably rounded',
      remedy: 'Format the column as text, and enter all digits again from their source',
    },
    {
      isOff: options.mergedCells !== undefined,
      find: cellIn(used, ({ merged }, at) => merged?.[at] !== undefined),
      cause: 'a call uses an empty cell in merged cells that show a value',
      remedy: sentence`Say what such a cell holds, with ${option('--merged-cells')} repeat or ${option('--merged-cells')} empty`,
      option: { name: 'mergedCells', values: [...mergedModes] },
    },
    {
      isOff: options.nulls !== undefined,
      find: cellIn(used, ({ cells }, at) => isNullWord(cells[at])),
      cause: 'a call uses the text that a database writes for a missing value',
      remedy: sentence`Say what such a cell is, with ${option('--nulls')} empty or ${option('--nulls')} text`,
      option: { name: 'nulls', values: [...nullModes] },
    },
    {
      find: headerTest(table.columns, table.unsent),
      affectsOthers: true,
      cause: 'only names of columns, like the header of a second export, but would be sent like the other rows',
      remedy: `If it is a header, put the columns below it into the order of row ${table.headerRow}, and then delete it. Or send each export as a file of its own`,
    },
  ]);
}
