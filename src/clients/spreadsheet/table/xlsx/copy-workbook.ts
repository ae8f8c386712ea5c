/**
 * Writes a copy of an .xlsx workbook with the result columns of a run, such as `state`, `status` and `message`. If the
 * sheet's data fills A to C, they go into D to F, unless they overwrite the columns of an earlier run. A workbook is a
 * zip archive of XML files, called parts. This file rewrites the sheet's part, and widens its filter and its Excel
 * table to the new columns. It copies all parts that the change does not concern.
 */
import { maxColumns, tooMany } from '../../../../system/text-file/size-limits.ts';
import { columnIndexes } from '../named-columns.ts';
import { isBlank, type Table } from '../table.ts';
import { type Part, writeArchive } from './archive.ts';
import {
  attributeOf,
  editedPart,
  emptyElementPattern,
  prefixOf,
  tagPattern,
  withAttribute,
  withRefs,
} from './edit-xml.ts';
import type { ExcelTable, Layout } from './excel-tables.ts';
import { extendSheet } from './extend-sheet.ts';
import { overlap, rangeOf, widened } from './ranges.ts';
import type { SheetRow } from './sheet-rows.ts';
import type { Survey } from './survey.ts';
import type { Sheet } from './workbook.ts';
import { escaped } from './xml.ts';

export interface Original {
  readonly parts: readonly Part[];
  readonly sheet: Sheet;
  readonly header: SheetRow;
  readonly layout: Layout;
  readonly survey: Survey;
  /** All rows of the sheet, and the XML around them. */
  readonly rows: () => AsyncIterable<SheetRow>;
  readonly copyWarnings: Set<string>;
}

const outsideTable =
  'The Excel table cannot grow to include the added columns. Do not sort it, because the answers would stay behind.';

interface Growth {
  readonly table: ExcelTable;
  /** The names of the columns that the table gains, including the user's columns between it and the result columns. */
  readonly names: readonly string[];
  /** By column: the header cells that must become text. */
  readonly headerCells: ReadonlyMap<number, string>;
}

/** Excel's limit for the name of a table's column. */
const maxNameCharacters = 255;

export function copyWorkbook(
  { parts, sheet, header, layout, survey, rows, copyWarnings }: Original,
  ...[names, nextCells, at = []]: Parameters<Table['copyWith']>
): AsyncIterable<Uint8Array> {
  const indexes = columnIndexes(header);
  const firstAdded = Math.max(survey.width, (layout.own?.right ?? -1) + 1);
  const added = new Map<number, string>();
  const columns = names.map((name, position) => {
    const index = at[position];
    if (index !== undefined) return indexes[index]!;
    const column = firstAdded + added.size;
    added.set(column, name);
    return column;
  });
  const lastColumn = Math.max(...columns);
  if (lastColumn >= maxColumns) throw tooMany('with the added columns, the sheet', maxColumns, 'columns');
  const growth = growthOf(layout, survey, header, added, lastColumn);
  const isOutside = layout.own !== undefined && growth === undefined;
  if (isOutside) copyWarnings.add(outsideTable);

  /**
   * Widens the range of a filter or a sort to the added columns, as from `A1:C20` to `A1:F20`. It leaves a range that
   * starts below the first data row or ends above the header, and one that would overlap another Excel table.
   */
  function grownFilter(ref: string): string {
    const range = rangeOf(ref);
    if (range === undefined || range.top > header.number + 1 || range.bottom < header.number) return ref;
    if (isOutside) return ref;
    const grown = { ...range, right: lastColumn };
    return layout.tables.some((table) => table !== layout.own && overlap(table, grown))
      ? ref
      : widened(ref, lastColumn);
  }

  const headerCells = new Map([...(growth?.headerCells ?? []), ...added]);
  const read = () => extendSheet(rows(), { header, headerCells, firstAdded, columns, nextCells, grownFilter });
  // The part `calcChain` lists the cells with formulas, and Excel calls the workbook damaged if a listed cell has none.
  // So if a result may overwrite a formula, the copy omits that part, and Excel rebuilds it.
  const dropsChain = sheet.calcChain !== undefined && columns.some((column) => survey.formulaColumns.has(column));
  return writeArchive(
    parts.flatMap((part) => {
      if (part === sheet.part) return { name: part.name, read };
      if (part === sheet.book) return editedPart(part, (xml) => withFilterNames(xml, sheet.index, grownFilter));
      if (part === growth?.table.part && growth.names.length > 0)
        return editedPart(part, (xml) => grownTable(xml, growth));
      if (!dropsChain) return part;
      if (part === sheet.calcChain) return [];
      return /^\[Content_Types\]\.xml$|workbook[^/]*\.rels$/i.test(part.name) ? editedPart(part, withoutChain) : part;
    }),
  );
}

/** Excel stores the range of each filter again as a hidden defined name, which must be widened too. */
function withFilterNames(xml: string, sheetIndex: number, grownFilter: (ref: string) => string): string {
  return xml.replace(tagPattern('definedName', '[^<]*'), (element) => {
    const isFilter = /(_FilterDatabase|\.FilterData)$/i.test(attributeOf(element, 'name') ?? '');
    if (!isFilter || attributeOf(element, 'localSheetId') !== String(sheetIndex)) return element;
    return element.replace(/(?<=!)[$A-Z\d:]+$/, grownFilter);
  });
}

function withoutChain(xml: string): string {
  return xml.replace(emptyElementPattern('Override|Relationship'), (element) =>
    element.includes('calcChain') ? '' : element,
  );
}

/**
 * Widens an Excel table (a range that the user has formatted as a table) to the result columns that a run adds, as from
 * `A1:C20` to `A1:F20`. Otherwise, sorting the table would part the rows from their results. Excel calls a workbook
 * damaged if a table overlaps another, or if the name of a column differs from the text in its header cell.
 *
 * undefined: there is no table, or it cannot reach the last column.
 * @param added the names of the added columns, by column
 */
function growthOf(
  { own: table, tables }: Layout,
  { firstObstacle }: Survey,
  header: SheetRow,
  added: ReadonlyMap<number, string>,
  lastColumn: number,
): Growth | undefined {
  if (table === undefined) return undefined;
  const [names, headerCells] = [[] as string[], new Map<number, string>()];
  if (lastColumn <= table.right) return { table, names, headerCells };
  const gained = { ...table, left: table.right + 1, right: lastColumn };
  if (table.isBound || firstObstacle <= lastColumn || tables.some((other) => overlap(other, gained))) return undefined;
  const elements = new Map(header.elements.map((element) => [element.column, element]));
  for (let column = gained.left; column <= lastColumn; column++) {
    const [text, element] = [added.get(column) ?? header.cells[column] ?? '', elements.get(column)];
    // Excel needs a unique name for each column. A column without one gets as many spaces as its index. That is unique,
    // and Sluice still reads it as unnamed.
    const name = isBlank(text) ? ' '.repeat(column) : text;
    if (element?.formula !== undefined || name.length > maxNameCharacters) return undefined;
    // A header cell must be a string, which are the types `s` and `inlineStr`. Any other is rewritten.
    if (name !== text || !['s', 'inlineStr'].includes(element?.attributes.t ?? '')) headerCells.set(column, name);
    names.push(name);
  }
  return { table, names, headerCells };
}

function grownTable(xml: string, { table, names }: Growth): string {
  const ids = [...xml.matchAll(tagPattern('tableColumn'))].map(([tag]) => Number(attributeOf(tag, 'id')) || 0);
  const lastId = ids.reduce((max, id) => Math.max(max, id), 0);
  const columns = (prefix: string) =>
    names.map((name, at) => `<${prefix}tableColumn id="${lastId + 1 + at}" name="${asAttribute(name)}"/>`).join('');
  return withRefs(xml, 'table|autoFilter|sortState', (ref) => widened(ref, table.right + names.length))
    .replace(tagPattern('tableColumns'), (tag) => withAttribute(tag, 'count', ids.length + names.length))
    .replace(/<\/(?:[\w.-]+:)?tableColumns\s*>/, (end) => columns(prefixOf(end.replace('/', ''))) + end);
}

/** XML reads a line break or a tab in an attribute as a space. */
function asAttribute(name: string): string {
  return escaped(name).replaceAll('"', '&quot;').replaceAll('\n', '_x000a_').replaceAll('\t', '_x0009_');
}
