/** A table in a sheet of an .xlsx workbook. Its copy has all parts of the workbook, so styles, formulas and other sheets stay. */

import type { Bytes } from '../../../../system/text-file/bytes.ts';
import { excerpt, FileError } from '../../../../system/text-file/file-error.ts';
import { sentence } from '../../../../system/text-file/sentence.ts';
import { certainRow, findHeader, sampleOf } from '../find-header.ts';
import { namedColumns } from '../named-columns.ts';
import type { Table, TableOptions } from '../table.ts';
import { openArchive } from './archive.ts';
import { copyWorkbook } from './copy-workbook.ts';
import { type ExcelTable, layoutOf, readExcelTables } from './excel-tables.ts';
import { mergeMarker, readMerges } from './merged-cells.ts';
import { refuseCover, refuseWrongSheet } from './other-sheets.ts';
import type { Range } from './ranges.ts';
import { checkCalculated, type SheetRow, sheetRows } from './sheet-rows.ts';
import { Survey } from './survey.ts';
import { openSheet, type Sheet, sheetAdvice } from './workbook.ts';

export async function openXlsx(bytes: Bytes, options: TableOptions): Promise<Table> {
  const parts = await openArchive(bytes);
  const sheet = await openSheet(parts, options.sheet);
  const tables = await readExcelTables(sheet);
  const header = await headerOf(sheet, tables, options);
  const layout = await layoutOf(tables, header, options);
  /** What a copy must know in advance, such as the sheet's width. It is set after one whole pass over the rows. */
  let surveyed: Survey | undefined;
  let merges: readonly Range[] | undefined;
  const copyWarnings = new Set<string>();

  async function* rows() {
    const survey = new Survey(layout.own);
    merges ??= await readMerges(sheet.part, header);
    const withMerged = mergeMarker(merges, header);
    for await (const read of sheetRows(sheet, header)) {
      const row = layout.dataOf(read);
      // A "row" with the number 0 is the XML before or after the real rows.
      if (row.number === 0 || row.number >= header.number) {
        checkCalculated(row);
        survey.look(row);
      }
      yield withMerged(row);
    }
    surveyed = survey;
  }

  return {
    ...namedColumns(header, rows, sheetAdvice(sheet.others)),
    dialect: { kind: 'xlsx', sheet: sheet.name },
    copyWarnings,
    async *copyWith(names, nextCells, at) {
      if (surveyed === undefined) for await (const _ of rows());
      yield* copyWorkbook(
        { parts, sheet, header, layout, survey: surveyed!, rows, copyWarnings },
        names,
        nextCells,
        at,
      );
    },
  };
}

async function headerOf(sheet: Sheet, tables: readonly ExcelTable[], options: TableOptions): Promise<SheetRow> {
  const sample = await sampleOf(sheetRows(sheet), options);
  const found = findHeader(sample, options);
  if (found === undefined && options.headerRow === undefined) {
    throw new FileError(sentence`the sheet ${excerpt(sheet.name)} is empty.${sheetAdvice(sheet.others)}`);
  }
  if (found !== undefined) await refuseWrongSheet(sheet, found, options);
  if (found !== undefined) await refuseCover(sheet, found.row, sample, options);
  // If two rows could be the header, and the user has formatted a table that begins in one of them, that row wins.
  const declared = sample
    .filter((row) => row === found?.row || row === found?.rival)
    .filter(({ number }) => tables.some(({ top, hasHeader }) => hasHeader && top === number));
  return declared.length === 1 ? declared[0]! : certainRow(found, options, 'the sheet');
}
