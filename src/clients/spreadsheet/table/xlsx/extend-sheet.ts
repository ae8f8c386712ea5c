/**
 * Copies the XML of a workbook's sheet as a stream, and writes the results of a run, such as `state` and `message`,
 * into each data row. A result column is added at the right, or overwrites an existing column. Column indexes count
 * from 0.
 */
import { pieceBytes } from '../../../../system/text-file/bytes.ts';
import { columnIndexes, isDataRow } from '../named-columns.ts';
import { columnLetters } from '../table.ts';
import { attributeOf, emptyElementPattern, prefixOf, tagPattern, withAttribute, withRefs } from './edit-xml.ts';
import { widened } from './ranges.ts';
import type { SheetRow } from './sheet-rows.ts';
import { escaped } from './xml.ts';

export interface Extension {
  readonly header: SheetRow;
  /** The texts to write into the header row, by column. */
  readonly headerCells: ReadonlyMap<number, string>;
  /** The index of the first added column. From there on, the rows have only empty cells. */
  readonly firstAdded: number;
  /** The column of each text that `nextCells` returns. */
  readonly columns: readonly number[];
  /** Gives the results of the next data row. null: the row stays as it is. */
  readonly nextCells: () => Promise<readonly string[] | null>;
  /** Widens the range of a filter, such as `A1:C20`, to the added columns. */
  readonly grownFilter: (ref: string) => string;
}

/** The width of an added column, in characters. */
const [minWidth, maxWidth] = [14, 50];
/** Extra width for the button of a filter. */
const margin = 4;

interface WrittenCell {
  readonly column: number;
  readonly text: string;
  /** The `s` attribute. */
  readonly style: string | undefined;
}

/** Excel calls a workbook with a longer cell damaged. */
const maxExcelCharacters = 32_767;
const cutMark = '… (cut)';

export async function* extendSheet(rows: AsyncIterable<SheetRow>, extension: Extension): AsyncGenerator<Uint8Array> {
  const { header, headerCells, firstAdded, columns, nextCells, grownFilter } = extension;
  const [encoder, write] = [new TextEncoder(), cellWriter()];
  const lengths = columns.filter((column) => column >= firstAdded).map((column) => headerCells.get(column)!.length);
  let [buffer, isStart, hasRows] = ['', true, false];

  /**
   * Empties the buffer. The XML has the column widths before the rows, so only the rows of the first piece decide them.
   */
  function nextPiece(): Uint8Array {
    // Some readers take only the cells within the `dimension` of a sheet.
    const withDimension = () => withRefs(buffer, 'dimension', (ref) => widened(ref, Math.max(...columns)));
    const xml = isStart ? withWidths(withDimension(), firstAdded, lengths) : buffer;
    [buffer, isStart] = ['', isStart && !hasRows];
    return encoder.encode(xml);
  }

  for await (const row of rows) {
    const texts = isDataRow(row, header) ? await nextCells() : null;
    const cells = row.number === header.number ? namesOf(extension) : changedCells(row, texts ?? [], extension);
    for (const { column, text } of isStart ? cells : []) {
      if (column >= firstAdded) lengths[column - firstAdded] = Math.max(lengths[column - firstAdded]!, text.length);
    }
    // A "row" with the number 0 is the XML before or after the real rows.
    buffer += row.number === 0 ? withRefs(row.xml, 'autoFilter|sortState', grownFilter) : write(row, cells);
    hasRows ||= row.number > 0;
    if (buffer.length >= pieceBytes) yield nextPiece();
  }
  yield nextPiece();
}

/** The cells to write into the header. A new name takes the style of the header's last name. */
function namesOf({ header, headerCells }: Extension): WrittenCell[] {
  const styles = new Map(header.elements.map(({ column, attributes }) => [column, attributes.s]));
  const named = new Set(columnIndexes(header));
  const lastNamed = [...named].at(-1)!;
  return [...headerCells].map(([column, text]) => ({
    column,
    text,
    style: styles.get(named.has(column) ? column : lastNamed),
  }));
}

/** An overwritten cell keeps its style, and stays as it is if it has the text already. */
function changedCells(row: SheetRow, texts: readonly string[], { columns, firstAdded }: Extension): WrittenCell[] {
  return texts.flatMap((text, at): WrittenCell[] => {
    const column = columns[at]!;
    if (column >= firstAdded) return [{ column, text, style: undefined }];
    const element = row.elements.findLast((each) => each.column === column);
    const isSame = text === (row.cells[column] ?? '') && element?.formula === undefined;
    return isSame ? [] : [{ column, text, style: element?.attributes.s }];
  });
}

/**
 * Gives the added columns a width at which people can read them. The other columns keep theirs.
 * @param xml the start of a sheet, at least up to `sheetData`
 * @param lengths of the longest known text in each added column
 */
function withWidths(xml: string, firstColumn: number, lengths: readonly number[]): string {
  const data = tagPattern('sheetData').exec(xml);
  if (data === null || lengths.length === 0) return xml;
  const [prefix, head] = [prefixOf(data[0]), xml.slice(0, data.index)];
  // `min` and `max` count from 1. An element can span the added columns, often up to the end of the sheet.
  const [first, last] = [firstColumn + 1, firstColumn + lengths.length];
  const spans = [...head.matchAll(emptyElementPattern('col'))].map(([tag]) => ({
    tag,
    min: Number(attributeOf(tag, 'min')),
    max: Number(attributeOf(tag, 'max')),
  }));
  const before = spans
    .filter(({ min }) => min < first)
    .map(({ tag, max }) => withAttribute(tag, 'max', Math.min(max, first - 1)));
  const after = spans
    .filter(({ max }) => max > last)
    .map(({ tag, min }) => withAttribute(tag, 'min', Math.max(min, last + 1)));
  const added = lengths.map((length, at) => {
    const number = first + at;
    const given = spans.find(({ min, max }) => min <= number && number <= max)?.tag ?? '';
    const width = Math.max(minWidth, Math.min(maxWidth, length + margin), Number(attributeOf(given, 'width')) || 0);
    const style = Number(attributeOf(given, 'style')) || 0;
    return `<${prefix}col min="${number}" max="${number}" width="${width}"${style === 0 ? '' : ` style="${style}"`} customWidth="1"/>`;
  });
  // `cols` is the last element before `sheetData`.
  const start = tagPattern('cols').exec(head)?.index ?? head.length;
  return `${head.slice(0, start)}<${prefix}cols>${[...before, ...added, ...after].join('')}</${prefix}cols>${xml.slice(data.index)}`;
}

/**
 * Writes the results of a run as cells into the XML of an .xlsx sheet's rows, and leaves the other cells as they are. A
 * written cell is an inline string, so a text from the API never runs as a formula.
 *
 * Returns a function for all rows of one sheet, in their order. It gives the XML of a row.
 */
function cellWriter(): (row: SheetRow, cells: readonly WrittenCell[]) => string {
  // Cells can share one formula, whose id is `si`. Only the first cell, which has `ref`, stores the formula's text. If
  // that cell is overwritten, the id is noted here, and the other cells keep only their values.
  const lostFormulas = new Set<string | undefined>();
  return ({ xml, elements, contentStart, number }, cells) => {
    if (elements.length === 0 || (cells.length === 0 && lostFormulas.size === 0)) return xml;
    const tagStart = xml.lastIndexOf('<', contentStart - 1);
    const tag = xml.slice(tagStart, contentStart);
    const prefix = prefixOf(tag);
    const pending = [...cells].sort((one, other) => other.column - one.column);
    const writeUpTo = (column: number) => {
      let written = '';
      while (pending.length > 0 && pending.at(-1)!.column <= column) written += cellXml(pending.pop()!, number, prefix);
      return written;
    };
    let [content, from] = ['', contentStart];
    for (const { column, end, formula } of elements) {
      const isShared = formula?.t === 'shared';
      content += writeUpTo(column - 1);
      if (pending.at(-1)?.column === column) {
        if (isShared && formula.ref !== undefined) lostFormulas.add(formula.si);
        content += writeUpTo(column);
      } else {
        const own = xml.slice(from, end);
        content += isShared && lostFormulas.has(formula.si) ? own.replace(emptyElementPattern('f'), '') : own;
      }
      from = end;
    }
    // `spans` is an optional hint at the columns of the row. New cells could make it wrong, so it is removed.
    const start = xml.slice(0, tagStart) + (cells.length === 0 ? tag : tag.replace(/\sspans=("[^"]*"|'[^']*')/, ''));
    return start + content + writeUpTo(Infinity) + xml.slice(from);
  };
}

function cellXml({ column, text, style }: WrittenCell, rowNumber: number, prefix: string): string {
  const open = `<${prefix}c r="${columnLetters(column)}${rowNumber}"${Number(style) > 0 ? ` s="${Number(style)}"` : ''}`;
  if (text === '') return `${open}/>`;
  const cut = text.length > maxExcelCharacters ? text.slice(0, maxExcelCharacters - cutMark.length) + cutMark : text;
  const string = `<${prefix}is><${prefix}t xml:space="preserve">${escaped(cut)}</${prefix}t></${prefix}is>`;
  return `${open} t="inlineStr">${string}</${prefix}c>`;
}
