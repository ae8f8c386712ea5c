/** A table in a sheet of an .xlsx workbook. Its copy has all parts of the workbook, so styles, formulas and other sheets stay. */

import type { Bytes } from '../../../../system/text-file/bytes.ts';
import { excerpt, FileError } from '../../../../system/text-file/file-error.ts';
import { sentence } from '../../../../system/text-file/sentence.ts';
import { checkExpansion } from '../../expansion.ts';
import { certainRow, findHeader, sampleOf } from '../find-header.ts';
import { namedColumns } from '../named-columns.ts';
import { isBlank, type Row, type ShownValue, type Table, type TableOptions } from '../table.ts';
import { openArchive, type Part, packedBytesOf } from './archive.ts';
import { copyWorkbook } from './copy-workbook.ts';
import { attributeOf, tagPattern } from './edit-xml.ts';
import { type ExcelTable, layoutOf, readExcelTables } from './excel-tables.ts';
import { refuseCover, refuseWrongSheet } from './other-sheets.ts';
import { type Range, rangeOf } from './ranges.ts';
import { checkCalculated, type SheetRow, sheetRows } from './sheet-rows.ts';
import { Survey } from './survey.ts';
import { openSheet, type Sheet, sheetAdvice } from './workbook.ts';

/** Far longer than a `mergeCell` tag. */
const maxTagLength = 1_000;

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

/**
 * The merged ranges that reach below the header, from the top. A sheet lists them after its rows, so this skims it
 * without a parser.
 */
async function readMerges(sheet: Part, header: Row): Promise<Range[]> {
  const [decoder, merges] = [new TextDecoder(), [] as Range[]];
  let [rest, length] = ['', 0];
  for await (const piece of sheet.read()) {
    const text = rest + decoder.decode(piece, { stream: true });
    const end = text.lastIndexOf('>') + 1;
    rest = text.slice(end).slice(-maxTagLength);
    length += piece.length;
    if (!text.includes('mergeCell')) continue;
    for (const [tag] of text.slice(0, end).matchAll(tagPattern('mergeCell'))) {
      const range = rangeOf(attributeOf(tag, 'ref'));
      if (range !== undefined && range.bottom > header.number) merges.push(range);
    }
    checkExpansion('XML elements and attributes', merges.length, packedBytesOf(sheet, length));
  }
  return merges.sort((one, other) => one.top - other.top);
}

/**
 * If A2:A5 are merged and show `North`, the workbook stores that text only in A2, and A3 to A5 are empty. This notes
 * the shown value for each of those empty cells, in `Row.merged`. The work depends on the number of rows, and not on
 * the size of a range.
 *
 * Returns a function that adds `merged` to a row. It must get the rows of one pass over the sheet, in their order.
 */
function mergeMarker(merges: readonly Range[], header: Row): <T extends Row>(row: T) => T {
  /** By column: the last range that has begun in it. */
  const latest: Array<{ readonly bottom: number; readonly value: ShownValue } | undefined> = [];
  let [next, lastRow] = [0, 0];
  return (row) => {
    const { number, cells, numeric } = row;
    const shownAt = (column: number) => ((latest[column]?.bottom ?? 0) >= number ? latest[column]?.value : undefined);
    for (; next < merges.length && merges[next]!.top <= number; next++) {
      const { top, bottom, left, right } = merges[next]!;
      const value = { text: cells[left] ?? '', isNumber: numeric?.[left] === true };
      if (top < number || isBlank(value.text)) continue;
      lastRow = Math.max(lastRow, bottom);
      // Ranges overlap only in a damaged sheet. The first one counts.
      for (let at = left; at <= right && at < header.cells.length && !shownAt(at); at++) latest[at] = { bottom, value };
    }
    if (cells.length === 0 || number > lastRow) return row;
    const merged = Array.from(latest, (_, at) => (isBlank(cells[at] ?? '') ? shownAt(at) : undefined));
    return merged.some(Boolean) ? { ...row, merged } : row;
  };
}
