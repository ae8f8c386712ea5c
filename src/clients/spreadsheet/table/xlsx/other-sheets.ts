/**
 * Notices that the first sheet is not the one that the user means. A column can be missing because it is misspelt, or
 * because it is on another sheet. Only a look at the other sheets tells which.
 */

import { excerpt, FileError } from '../../../../system/text-file/file-error.ts';
import { sentence } from '../../../../system/text-file/sentence.ts';
import { filled, findHeader, type Header, sampleOf } from '../find-header.ts';
import { columnKey, isBlank, type Row, type TableOptions } from '../table.ts';
import { sheetRows } from './sheet-rows.ts';
import { type Sheet, sheetAdvice } from './workbook.ts';

/** Of sheets to look at, and of columns to list. */
const maxNames = 20;
/** A cover has notes, or pairs such as `Author,Ada`. */
const maxCoverColumns = 2;

/** Throws a FileError if another sheet has more of the wanted columns. */
export async function refuseWrongSheet(sheet: Sheet, found: Header<Row>, options: TableOptions): Promise<void> {
  const has = ({ cells }: Row, name: string) => cells.some((cell) => columnKey(cell) === columnKey(name));
  const missing = (options.wanted ?? []).filter((name) => !has(found.row, name));
  if (missing.length === 0 || found.rival !== undefined || options.sheet !== undefined) return;
  const better: Array<{ readonly name: string; readonly column: string }> = [];
  for await (const { name, other } of otherHeaders(sheet, options)) {
    if (other.matches <= found.matches) continue;
    const column = missing.find((each) => has(other.row, each));
    if (column !== undefined) better.push({ name, column });
  }
  if (better.length === 0) return;
  const { column } = better[0]!;
  const names = found.row.cells.filter((cell) => !isBlank(cell)).map((cell) => excerpt(cell.trim()));
  throw new FileError([
    sentence`the sheet ${excerpt(sheet.name)} has no column ${excerpt(column)}.${sheetAdvice(better.filter((each) => each.column === column))}`,
    `the columns in row ${found.row.number} are ${names.slice(0, maxNames).join(', ')}${names.length > maxNames ? ', …' : ''}`,
  ]);
}

/** Throws a FileError if no template names a column, and the sheet lists the others, or is narrow before a wider one. */
export async function refuseCover(
  sheet: Sheet,
  row: Row,
  sample: readonly Row[],
  options: TableOptions,
): Promise<void> {
  if (options.wanted?.length !== 0 || options.sheet !== undefined) return;
  const cover = (reason: string) =>
    new FileError(
      sentence`the sheet ${excerpt(sheet.name)} may be a cover, because ${reason}.${sheetAdvice([sheet, ...sheet.others])}`,
    );
  const below = sample.filter(({ number }) => number > row.number);
  if (listsOthers(sheet, below)) throw cover(`the cells below row ${row.number} list the other sheets`);
  if (filled(row) > maxCoverColumns) return;
  for await (const { name, other } of otherHeaders(sheet, options)) {
    if (filled(other.row) > filled(row)) throw cover(`${excerpt(name)} has more columns`);
  }
}

/** Whether a column names each other sheet once, as in an export from Apple's Numbers. One name would be chance. */
function listsOthers({ others }: Sheet, rows: readonly Row[]): boolean {
  const toList = (names: readonly string[]) => names.map(columnKey).filter(Boolean).sort().join('\n');
  const sheets = toList(others.map(({ name }) => name));
  const columns = new Set(rows.flatMap(({ cells }) => [...cells.keys()]));
  return others.length > 1 && [...columns].some((at) => toList(rows.map(({ cells }) => cells[at] ?? '')) === sheets);
}

async function* otherHeaders(
  sheet: Sheet,
  options: TableOptions,
): AsyncGenerator<{ name: string; other: Header<Row> }> {
  for (const { name, part } of sheet.others.slice(0, maxNames)) {
    if (part === undefined) continue;
    const sample = await sampleOf(sheetRows({ ...sheet, name, part }), options).catch((error: unknown) => {
      if (error instanceof FileError) return [];
      throw error;
    });
    const other = findHeader(sample, options);
    if (other !== undefined) yield { name, other };
  }
}
