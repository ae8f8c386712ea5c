/**
 * Opens one sheet of an .xlsx workbook, with the shared strings and the number formats that its cells refer to. A
 * workbook is a zip archive of XML files, called parts. Their names can vary, so this follows the links between the
 * parts, which are called relationships and are stored in `.rels` files.
 */

import { saveAsTable } from '../../../../system/text-file/binary-forms.ts';
import { excerpt, FileError } from '../../../../system/text-file/file-error.ts';
import { option, type Sentence, sentence } from '../../../../system/text-file/sentence.ts';
import {
  maxBufferedBytes,
  maxCellCharacters,
  mebi,
  tooLong,
  tooMany,
} from '../../../../system/text-file/size-limits.ts';
import { NumberList } from '../../calls/packed-lists.ts';
import { columnKey } from '../table.ts';
import { damaged, maxParts, type Part } from './archive.ts';
import { type NumberStyle, readNumberStyles } from './number-text.ts';
import { isStringText, isTrue, localName, readXml, unescaped } from './xml.ts';

export interface Sheet {
  readonly name: string;
  readonly part: Part;
  /** Its `localSheetId` in the names that the workbook defines. */
  readonly index: number;
  /** The other visible sheets. */
  readonly others: ReadonlyArray<{ readonly name: string; readonly part: Part | undefined }>;
  /** One for each Excel table on the sheet. */
  readonly tableParts: readonly Part[];
  /** The part that lists the sheets. */
  readonly book: Part;
  /** The part that lists the cells with formulas. */
  readonly calcChain: Part | undefined;
  readonly strings: SharedStrings;
  /** The bytes that the shared strings take in the file. */
  readonly stringBytes: number;
  readonly styleOf: (style: number) => NumberStyle;
  /** Whether dates count their days from 1904 instead of 1900. */
  readonly isFrom1904: boolean;
  /** A program wrote the workbook and left its formulas to the spreadsheet. */
  readonly isUncalculated: boolean;
}

interface Relationship {
  readonly id: string | undefined;
  /** The last segment of its type, such as `worksheet`. */
  readonly type: string | undefined;
  readonly part: Part | undefined;
}

/** The size limit for the parts that list sheets, relationships and styles, because their entries stay in memory. */
export const maxListBytes = 64 * mebi;
/** A workbook has about one for each part. */
const maxRelationships = 2 * maxParts;

type SharedStrings = (index: number) => string | undefined;

const pageBytes = mebi;
/** A string that may be longer gets a page of its own, so that little of a page stays unused. */
const maxSharedPageBytes = pageBytes / 8;

/** @param wanted a name, or a number from 1; undefined: the first visible sheet */
export async function openSheet(parts: readonly Part[], wanted: string | undefined): Promise<Sheet> {
  const book = (await relationshipsOf('', parts)).find(({ type }) => type === 'officeDocument')?.part;
  if (book === undefined || !/workbook[^/]*\.xml$/i.test(book.name)) throw notAWorkbook(parts);
  const related = await relationshipsOf(book.name, parts);
  const byId = new Map(related.map((relationship) => [relationship.id, relationship]));
  const sheets: Array<{ name: string; index: number; isVisible: boolean; part: Part | undefined }> = [];
  let [isFrom1904, isUncalculated, index] = [false, false, -1];
  await readXml(bounded(book, maxListBytes), {
    open(name, attributes) {
      if (name === 'workbookPr') isFrom1904 ||= isTrue(attributes.date1904);
      if (name === 'calcPr') isUncalculated = isTrue(attributes.fullCalcOnLoad);
      if (name !== 'sheet') return;
      index += 1;
      const target = byId.get(Object.entries(attributes).find(([key]) => localName(key) === 'id')?.[1]);
      if (target?.type === 'chartsheet') return;
      const isVisible = (attributes.state ?? 'visible') === 'visible';
      if (sheets.length === maxParts) throw tooMany('the workbook', maxParts, 'sheets');
      sheets.push({ name: unescaped(attributes.name ?? ''), index, isVisible, part: target?.part });
    },
  });
  const sheet =
    wanted === undefined
      ? sheets.find(({ isVisible }) => isVisible)
      : (sheets.find(({ name }) => columnKey(name) === columnKey(wanted)) ?? sheets[Number(wanted) - 1]);
  if (sheet === undefined) {
    const missing = wanted === undefined ? 'no visible sheet' : `no sheet ${excerpt(wanted)}`;
    throw new FileError(sentence`the workbook has ${missing}.${sheetAdvice(sheets)}`);
  }
  if (sheet.part === undefined) throw damaged(`the sheet ${excerpt(sheet.name)} is missing`);
  const partOf = (wantedType: string, maxBytes: number) => {
    const part = related.find(({ type }) => type === wantedType)?.part;
    return part && bounded(part, maxBytes);
  };
  const strings = partOf('sharedStrings', maxBufferedBytes);
  const tables = (await relationshipsOf(sheet.part.name, parts)).filter(({ type }) => type === 'table');
  return {
    name: sheet.name,
    part: sheet.part,
    index: sheet.index,
    others: sheets.filter((each) => each !== sheet && each.isVisible),
    tableParts: [...new Set(tables.flatMap(({ part }) => (part === undefined ? [] : [bounded(part, maxListBytes)])))],
    book,
    calcChain: related.find(({ type }) => type === 'calcChain')?.part,
    strings: await readSharedStrings(strings),
    stringBytes: strings?.packedSize ?? 0,
    styleOf: await readNumberStyles(partOf('styles', maxListBytes)),
    isFrom1904,
    isUncalculated,
  };
}

export function sheetAdvice(sheets: ReadonlyArray<{ readonly name: string }>): Sentence {
  const names = sheets.slice(0, 20).map(({ name }) => excerpt(name));
  return names.length === 0 ? '' : sentence` Choose a sheet with ${option('--sheet')}: ${names.join(', ')}.`;
}

/** @param source the name of a part, or empty for the archive itself */
async function relationshipsOf(source: string, parts: readonly Part[]): Promise<Relationship[]> {
  const pathOf = (name: string, from = '') => new URL(name, `file:///${from}`).pathname.toLowerCase();
  const byPath = new Map(parts.map((part) => [pathOf(`./${part.name}`), part]));
  const list = byPath.get(pathOf(source.replace(/[^/]*$/, '_rels/$&.rels')));
  const relationships: Relationship[] = [];
  if (list === undefined) return relationships;
  await readXml(bounded(list, maxListBytes), {
    open(name, { Id: id, Type: type, Target: target = '', TargetMode: mode }) {
      if (name !== 'Relationship' || mode === 'External') return;
      if (relationships.length === maxRelationships) throw tooMany(list.name, maxRelationships, 'relationships');
      relationships.push({ id, type: type?.split('/').at(-1), part: byPath.get(pathOf(target, source)) });
    },
  });
  return relationships;
}

export function bounded(part: Part, maxBytes: number): Part {
  if (part.size <= maxBytes) return part;
  throw new FileError(
    `${part.name} of the workbook is larger than the limit of ${maxBytes / mebi} MiB. Save the sheet as CSV.`,
  );
}

function notAWorkbook(parts: readonly Part[]): FileError {
  const has = (pattern: RegExp) => parts.some(({ name }) => pattern.test(name));
  if (has(/^content\.xml$/)) return new FileError(`the file is an OpenDocument file (.ods). ${saveAsTable}`);
  if (has(/^xl\/workbook\.bin$/)) return new FileError(`the file is a binary workbook (.xlsb). ${saveAsTable}`);
  if (has(/\.iwa$/)) return new FileError(`the file is an Apple Numbers document. ${saveAsTable}`);
  return new FileError('the file is a zip archive, but no .xlsx workbook. If it contains the table, unpack it first.');
}

/**
 * An .xlsx workbook stores each text once, in its list of shared strings, and a cell has only an index into that list.
 * This reads the list. It can be large, so the texts stay as UTF-8 in byte arrays ("pages") outside JavaScript's heap.
 */
async function readSharedStrings(part: Part | undefined): Promise<SharedStrings> {
  const [encoder, decoder] = [new TextEncoder(), new TextDecoder('utf-8', { ignoreBOM: true })];
  const pages: Uint8Array[] = [];
  const [pageNumbers, starts, ends] = [new NumberList(), new NumberList(), new NumberList()];
  let [openPage, used] = [-1, pageBytes];
  let current = '';
  const note = (page: number, start: number, end: number) => {
    pageNumbers.push(page);
    starts.push(start);
    ends.push(end);
  };
  const add = (text: string) => {
    // A character has at most three bytes.
    const maxBytes = 3 * text.length;
    if (maxBytes > maxSharedPageBytes) return note(pages.push(encoder.encode(text)) - 1, 0, pages.at(-1)!.length);
    if (used + maxBytes >= pageBytes) [openPage, used] = [pages.push(new Uint8Array(pageBytes)) - 1, 0];
    const { written } = encoder.encodeInto(text, pages[openPage]!.subarray(used));
    note(openPage, used, used + written);
    used += written;
  };
  if (part !== undefined) {
    await readXml(part, {
      open(name) {
        if (name === 'si') current = '';
      },
      text(text, parents) {
        if (isStringText(parents)) current += text;
        if (current.length > maxCellCharacters) throw tooLong('a cell of the workbook', maxCellCharacters);
      },
      close(name) {
        if (name !== 'si') return;
        add(current);
        current = '';
      },
    });
  }
  return (index) =>
    Number.isInteger(index) && index >= 0 && index < ends.length
      ? unescaped(decoder.decode(pages[pageNumbers.at(index)]!.subarray(starts.at(index), ends.at(index))))
      : undefined;
}
