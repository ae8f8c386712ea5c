/**
 * Takes the raw rows of a CSV file or a sheet, and returns the data rows below the header, each with exactly one cell
 * for each named column. Under the header `id,name,email`, the short row `7,Ada` gets an empty `email`. A row with a
 * fourth value is an error, so that no cell is dropped silently. Two columns with the same name, and a row that repeats
 * the header, are errors too.
 */

import { excerpt, FileError } from '../../../system/text-file/file-error.ts';
import { option, type Sentence, sentence } from '../../../system/text-file/sentence.ts';
import { maxCellCharacters, tooLong } from '../../../system/text-file/size-limits.ts';
import { columnKey, columnLetters, isBlank, isEmptyRow, type Row, type Table } from './table.ts';

const totalLabel = /^\s*((grand |sub)?totals?|sum|summe|gesamt|totale|totaal):?\s*$/i;
const amount = /^[\s\p{Sc}(+-]*\d[\d\s.,'%)\p{Sc}]*$/u;

/** @param advice what else helps if a row has too many cells */
export function namedColumns(
  header: Row,
  fileRows: () => AsyncIterable<Row>,
  advice: Sentence = '',
): Pick<Table, 'columns' | 'headerRow' | 'rows'> {
  const names = header.cells.map((name) => name.trim());
  const indexes = columnIndexes(header);
  const keys = names.map(columnKey);
  checkDistinct(header, keys);
  const named = <T>(values: readonly T[], missing: T) => indexes.map((index) => values[index] ?? missing);

  function check({ number, cells }: Row): void {
    for (const [index, cell] of cells.entries()) {
      if (cell.length > maxCellCharacters) {
        throw tooLong(`row ${number}, column ${columnLetters(index)}: the cell`, maxCellCharacters);
      }
      // pandas and R write their row labels into a first column without a name.
      if (names[index] || index === 0 || isBlank(cell)) continue;
      throw new FileError(
        sentence`row ${number} has a cell in column ${columnLetters(index)}, ${excerpt(cell)}, but the header in row ${header.number} has no name there. Name the column, or choose another header with ${option('--header-row')}.${advice}`,
      );
    }
    const isName = (index: number) => keyAsName(cells[index] ?? '') === keys[index];
    if ((indexes.length > 1 || cells[0]!.startsWith('\ufeff')) && indexes.every(isName)) {
      throw new FileError(`row ${number} repeats the header. Delete that row.`);
    }
  }

  return {
    columns: indexes.map((index) => names[index]!),
    headerRow: header.number,
    async *rows() {
      let last: Row | undefined;
      for await (const row of fileRows()) {
        if (!isDataRow(row, header)) continue;
        check(row);
        last = row;
        const { number, cells, numeric, hidden, joinsRows, errors, merged, formerCells } = row;
        yield {
          number,
          cells: named(cells, ''),
          ...(numeric && { numeric: named(numeric, false) }),
          ...(hidden && { hidden }),
          ...(joinsRows && { joinsRows }),
          ...(!numeric &&
            cells.length <= indexes.at(-1)! && {
              short: { cells, missing: names.length - cells.length, hasLineEnd: row.lineEnd !== '' },
            }),
          ...(errors && { errors: named(errors, false) }),
          ...(merged && { merged: named(merged, undefined) }),
          ...(formerCells && { formerCells: named(formerCells, '') }),
        };
      }
      if (last !== undefined) checkLastRow(last);
    },
  };
}

/** Where two files were joined, the second byte order mark keeps the quotes of its cell from being read as quotes. */
function keyAsName(cell: string): string {
  return columnKey(cell.replace(/^\ufeff"(.*)"$/, '$1'));
}

/**
 * Returns a test for a row that has only names of columns, in any order. One name is chance, as in a list of words.
 * @param ignored the names of the columns that a run has added
 */
export function headerTest(columns: readonly string[], ignored?: ReadonlySet<string>): (row: Row) => boolean {
  const indexes = [...columns.keys()].filter((at) => !ignored?.has(columns[at]!));
  const keys = new Set(columns.map(columnKey));
  return ({ cells }) => {
    if (!indexes.every((at) => isBlank(cells[at]!) || keys.has(keyAsName(cells[at]!)))) return false;
    const names = indexes.map((at) => keyAsName(cells[at]!)).filter((key) => keys.has(key));
    return new Set(names).size >= 2;
  };
}

/** For each of `Table.columns`, its index among the cells of the file. */
export function columnIndexes({ cells }: Row): number[] {
  return [...cells.keys()].filter((index) => !isBlank(cells[index]!));
}

export function isDataRow(row: Row, header: Row): boolean {
  return row.number > header.number && !isEmptyRow(row);
}

function checkDistinct(header: Row, keys: readonly string[]): void {
  const seen = new Map<string, number>();
  for (const [index, key] of keys.entries()) {
    const earlier = seen.get(key);
    if (key !== '' && earlier !== undefined) {
      throw new FileError(
        sentence`row ${header.number}: the columns ${columnLetters(earlier)} and ${columnLetters(index)} are both named ${excerpt(header.cells[index]!.trim())}. Rename one, or choose another header with ${option('--header-row')}.`,
      );
    }
    seen.set(key, index);
  }
}

/**
 * Refuses a table whose last row is a sum with a usual label, or the end of a Markdown code block. `Total,30` has the
 * shape of a record, so objections/stray-rows.ts cannot find it.
 */
function checkLastRow({ number, cells }: Row): void {
  const [first = '', ...rest] = cells.filter((cell) => !isBlank(cell));
  if (first.trim() === '```' && rest.length === 0) {
    throw new FileError(`row ${number} ends a code block of Markdown. Delete the lines with \`\`\` around the table.`);
  }
  if (totalLabel.test(first) && rest.length > 0 && rest.every((cell) => amount.test(cell))) {
    throw new FileError(`row ${number} looks like a row of totals. Delete it, or move it up if it is data.`);
  }
}
