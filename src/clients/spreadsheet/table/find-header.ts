/**
 * Finds the row with the column names among the first rows of a file. A report may begin with the title
 * `Customers in March`, an empty row, and only then `id,name,email`. The best evidence is the columns that the user's
 * templates name: with `--path '/customers/{id}'`, the header has `id`. Otherwise, a row is skipped as a title only if
 * the rows below it plainly form a wider table, because a skipped row of data would be lost. If two rows could be the
 * header, the user must choose with `--header-row`.
 */

import { FileError } from '../../../system/text-file/file-error.ts';
import { option, sentence } from '../../../system/text-file/sentence.ts';
import { columnKey, isBlank, isEmptyRow, type Row, type TableOptions } from './table.ts';

export interface Header<R extends Row> {
  readonly row: R;
  /** How many of the columns that the templates name (`wanted`) it has. */
  readonly matches: number;
  /** Another row that may as well be the header. */
  readonly rival?: Row;
  /** It looks like the row below it, so the file may have no header. */
  readonly mayBeData?: boolean;
}

const sampleRows = 100;
const sampleCharacters = 1_000_000;
/** Without wanted columns, the header is among so many rows that are not empty. */
const maxTitleRows = 20;
/** A number, a date or a time. */
const value = /^\s*[-+]?\d[\d\s.,:/TZ-]*$/;
/** A date or a time. */
const date = /^\s*\d+(?:[-/:]|\.\d\d?\.)\d[\d\s.:/TZ+-]*$/;
/** A number with any grouping, and with a currency or a percent sign. */
const amount = /^(?!\s*\d+\.\d\d?\.\d)[\s\p{Sc}+-]*\d[\d\s.,'%\p{Sc}]*$/u;
/** `2026`, or the month `05.2026`. */
const year = /^\s*(?:\d\d?\.)?(?:1[789]|20)\d\d\s*$/;
const address = /^\s*(?:[^\s@]+@[^\s@.]+\.[^\s@]+|https?:\/\/\S+)\s*$/;

/** The first rows that are not empty, from `--header-row` on. */
export async function sampleOf<R extends Row>(rows: AsyncIterable<R>, { headerRow = 1 }: TableOptions): Promise<R[]> {
  const sample: R[] = [];
  let characters = 0;
  for await (const row of rows) {
    if (row.number < headerRow || isEmptyRow(row)) continue;
    characters += row.cells.reduce((sum, cell) => sum + cell.length + 1, 0);
    if (sample.push(row) === sampleRows || characters > sampleCharacters) break;
  }
  return sample;
}

/** undefined: the sample is empty, or the row of `--header-row` is. */
export function findHeader<R extends Row>(
  sample: readonly R[],
  { headerRow, wanted = [] }: TableOptions,
): Header<R> | undefined {
  const keys = new Set(wanted.map(columnKey));
  const headers = sample.map((row) => ({
    row,
    matches: new Set(row.cells.map(columnKey).filter((key) => keys.has(key))).size,
  }));
  if (headerRow !== undefined) return headers.find(({ row }) => row.number === headerRow);
  if (sample.length === 0) return undefined;
  // The guess from the layout alone: the last row that seems to follow a title, or else the first row.
  const byShape =
    headers[
      Math.max(
        0,
        sample.slice(0, maxTitleRows).findLastIndex((_, at) => followsTitle(sample, at)),
      )
    ]!;
  const max = Math.max(...headers.map(({ matches }) => matches));
  // Some row has wanted columns. The first row with the most of them usually wins.
  if (max > 0) {
    const first = headers.find(({ matches }) => matches === max)!;
    // A title may name a column too, as in "Region,North".
    if (byShape.matches === max && filled(byShape.row) > filled(first.row)) return byShape;
    const isBelow = first.row.number > byShape.row.number;
    return isBelow && continuesTable(sample, first.row) ? { ...byShape, matches: max, rival: first.row } : first;
  }
  // No row has a wanted column. If none is wanted, only the layout can tell, so look for reasons to doubt the guess.
  if (keys.size > 0) return byShape;
  const at = sample.indexOf(byShape.row);
  const rival = rivalOf(sample.slice(at)) ?? labelledHeader(sample[at - 1], byShape.row);
  return rival === undefined
    ? { ...byShape, mayBeData: looksLikeData(byShape.row, sample[at + 1]) }
    : { ...byShape, rival };
}

/** Returns the header's row. Throws a FileError if there is none, or if the user must choose it. */
export function certainRow<R extends Row>(header: Header<R> | undefined, { headerRow }: TableOptions, what: string): R {
  if (header === undefined) {
    throw new FileError(
      headerRow === undefined
        ? `${what} is empty`
        : sentence`${option('--header-row')} ${headerRow} names an empty row`,
    );
  }
  if (header.mayBeData) {
    const { number } = header.row;
    throw new FileError(
      sentence`row ${number} looks like data. Add a row with the names of the columns, or if it has the names, say so with ${option('--header-row')} ${number}.`,
    );
  }
  if (header.rival === undefined) return header.row;
  const [one, other] = [header.row.number, header.rival.number];
  throw new FileError(
    sentence`the header may be row ${one} or row ${other}. Say which, for example with ${option('--header-row')} ${other}.`,
  );
}

/**
 * Whether the rows above this one look like a title. They must all have fewer filled cells. There must also be a
 * further sign, such as an empty row between them (`isSetOff`), or a row without numbers above mostly wide rows.
 */
function followsTitle(sample: readonly Row[], at: number): boolean {
  const [above, row, below] = [sample.slice(0, at), sample[at]!, sample.slice(at + 1)];
  if (at === 0) return false;
  const titleWidth = Math.max(...above.map(filled));
  if (filled(row) <= titleWidth) return false;
  const isSetOff = row.number > above.at(-1)!.number + 1;
  const isPadded = above.every(({ cells }) => cells.length >= filled(row));
  if (titleWidth === 1 && (isSetOff || (isPadded && hasOnlyNames(row)))) return true;
  const wider = below.filter(({ cells }) => cells.length > titleWidth).length;
  return hasOnlyNames(row) && wider > below.length / 2 && (titleWidth === 1 || isSetOff);
}

/**
 * Returns a later row that may be the real header, if the first row may be a title: it is a `# comment`, it has numbers
 * or dates, or an empty row follows it.
 */
function rivalOf(rows: readonly Row[]): Row | undefined {
  const [first, second, third] = rows;
  const isComment = (row: Row) => filled(row) === 1 && row.cells[0]!.startsWith('# ');
  if (isComment(first!)) return rows.find((row) => !isComment(row));
  if (second === undefined || third === undefined || !hasOnlyNames(second) || filled(second) < filled(first!)) {
    return undefined;
  }
  const isSetOff = second.number > first!.number + 1 && third.number === second.number + 1;
  const looksLikeTitle = !hasOnlyNames(first!) || (isSetOff && (filled(first!) === 1 || !hasOnlyNames(third)));
  return looksLikeTitle ? second : undefined;
}

/**
 * Whether the two rows directly above are at least as wide. The row may then be data whose cell happens to equal the
 * name of a wanted column.
 */
function continuesTable(sample: readonly Row[], row: Row): boolean {
  const above = sample.filter(({ number }) => number < row.number && number >= row.number - 2);
  return filled(row) > 1 && above.length === 2 && above.every((each) => filled(each) >= filled(row));
}

/**
 * pandas and R leave the first cell of the header empty, above their row labels. The header `,price` then looks like a
 * title. Returns the row `above` if it may be such a header.
 */
function labelledHeader(above: Row | undefined, row: Row): Row | undefined {
  const fits = above?.number === row.number - 1 && isBlank(above.cells[0]!) && !isBlank(row.cells[0]!);
  return fits && filled(above) === row.cells.length - 1 ? above : undefined;
}

/**
 * Whether the row and the next one both begin with a number or a date, or both have an email address or a URL in one
 * column. In later columns, a date above a date counts, and so do numbers above numbers, as in `Ada,2026-05-01,12.50`.
 * But such cells can be names too, as in `region,2025,2024` and `model,36,38,40`.
 */
function looksLikeData(row: Row, below: Row | undefined): boolean {
  const both = (pattern: RegExp, at: number) => pattern.test(row.cells[at]!) && pattern.test(below?.cells[at] ?? '');
  if (both(value, 0) || row.cells.some((_, at) => both(address, at))) return true;
  const isValue = (cell = '') => date.test(cell) || amount.test(cell);
  // A word above a number is a name, and only a header leaves the cell above its row labels empty.
  if (isBlank(row.cells[0]!) || row.cells.some((cell, at) => !isValue(cell) && isValue(below?.cells[at]))) return false;
  const numbers = row.cells.filter((cell, at) => both(amount, at) && !year.test(cell));
  const hasDates = row.cells.some(
    (cell, at) => both(date, at) && cell.includes(':') === below!.cells[at]!.includes(':'),
  );
  return hasDates || (numbers.length > 0 && !isScale(numbers));
}

/** Whether the numbers rise, like sizes, or count down, like ratings. `3,12.50` rises too, but is rather a quantity and a price. */
function isScale(cells: readonly string[]): boolean {
  const numbers = cells.map((cell) => Number.parseFloat(cell.replace(/[\s\p{Sc}]/gu, '').replace(',', '.')));
  const isLongEnough = numbers.length > 2 || (numbers.length === 2 && numbers.every(Number.isInteger));
  const steps = numbers.slice(1).map((number, at) => number - numbers[at]!);
  return isLongEnough && (steps.every((step) => step > 0) || (steps.length > 1 && steps.every((step) => step === -1)));
}

export function filled({ cells }: Row): number {
  return cells.filter((cell) => !isBlank(cell)).length;
}

function hasOnlyNames({ cells }: Row): boolean {
  return !cells.some((cell) => value.test(cell));
}
