/** A table in a sheet of an .xlsx workbook. Its copy has all parts of the workbook, so styles, formulas and other sheets stay. */
import type { Bytes } from '../../bytes.ts';
import { excerpt, FileError } from '../../file-error.ts';
import { certainRow, findHeader, sampleOf } from '../find-header.ts';
import { namedColumns } from '../named-columns.ts';
import type { Table, TableOptions } from '../table.ts';
import { openArchive, writeArchive } from './archive.ts';
import { extendSheet } from './extend-sheet.ts';
import { checkCalculated, sheetRows } from './sheet-rows.ts';
import { openSheet, sheetAdvice } from './workbook.ts';

export async function openXlsx(bytes: Bytes, options: TableOptions): Promise<Table> {
  const parts = await openArchive(bytes);
  const sheet = await openSheet(parts, options.sheet);
  const found = findHeader(await sampleOf(sheetRows(sheet), options), options);
  if (found === undefined && options.headerRow === undefined) {
    throw new FileError(`the sheet ${excerpt(sheet.name)} is empty.${sheetAdvice(sheet.others)}`);
  }
  const [wanted] = options.wanted ?? [];
  if (found?.matches === 0 && wanted !== undefined && options.sheet === undefined && sheet.others.length > 0) {
    throw new FileError(
      `the sheet ${excerpt(sheet.name)} has no column ${excerpt(wanted)}.${sheetAdvice(sheet.others)}`,
    );
  }
  const header = certainRow(found, options, 'the sheet');
  /** The columns with any value or formula. Known after one whole reading. */
  let usedColumns: number | undefined;

  async function* rows() {
    let width = 0;
    for await (const row of sheetRows(sheet, header)) {
      if (row.number < header.number) continue;
      checkCalculated(row);
      width = Math.max(width, row.cells.length);
      yield row;
    }
    usedColumns = width;
  }

  return {
    ...namedColumns(header, rows, sheetAdvice(sheet.others)),
    dialect: { kind: 'xlsx', sheet: sheet.name },
    async *copyWith(names, nextCells) {
      if (usedColumns === undefined) for await (const _ of rows());
      const read = () => extendSheet(sheetRows(sheet), { header, firstColumn: usedColumns!, names, nextCells });
      yield* writeArchive(parts.map((part) => (part === sheet.part ? { name: part.name, read } : part)));
    },
  };
}
