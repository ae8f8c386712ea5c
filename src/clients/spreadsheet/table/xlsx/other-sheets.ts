/** A column can be missing because it is misspelt, or because it is on another sheet. Only a look at the other sheets tells which. */

import { excerpt, FileError } from '../../../../system/text-file/file-error.ts';
import { sentence } from '../../../../system/text-file/sentence.ts';
import { findHeader, type Header, sampleOf } from '../find-header.ts';
import { columnKey, isBlank, type Row, type TableOptions } from '../table.ts';
import { sheetRows } from './sheet-rows.ts';
import { type Sheet, sheetAdvice } from './workbook.ts';

/** Of sheets to look at, and of columns to list. */
const maxNames = 20;

/** Throws a FileError if another sheet has more of the wanted columns. */
export async function refuseWrongSheet(sheet: Sheet, found: Header<Row>, options: TableOptions): Promise<void> {
  const has = ({ cells }: Row, name: string) => cells.some((cell) => columnKey(cell) === columnKey(name));
  const missing = (options.wanted ?? []).filter((name) => !has(found.row, name));
  if (missing.length === 0 || found.rival !== undefined || options.sheet !== undefined) return;
  const better: Array<{ readonly name: string; readonly column: string }> = [];
  for (const { name, part } of sheet.others.slice(0, maxNames)) {
    if (part === undefined) continue;
    const sample = await sampleOf(sheetRows({ ...sheet, name, part }), options).catch((error: unknown) => {
      if (error instanceof FileError) return [];
      throw error;
    });
    const other = findHeader(sample, options);
    if (other === undefined || other.matches <= found.matches) continue;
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
