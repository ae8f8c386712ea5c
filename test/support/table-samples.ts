/** Builds files in memory, and reads and writes them as tables. */

import { openTable } from '../../src/clients/spreadsheet/table/open-table.ts';
import type { TableOptions } from '../../src/clients/spreadsheet/table/table.ts';
import { writeTable } from '../../src/clients/spreadsheet/table/write-table.ts';
import { openArchive } from '../../src/clients/spreadsheet/table/xlsx/archive.ts';
import type { Bytes } from '../../src/system/text-file/bytes.ts';
import { zipSync } from './zip.ts';

export type File = string | Uint8Array;

export function bytesOf(file: File, pieceBytes = 65_536): Bytes {
  const all = Buffer.from(file);
  return {
    size: all.length,
    async *read(from = 0, to = all.length) {
      for (let at = from; at < Math.min(to, all.length); at += pieceBytes) {
        yield new Uint8Array(all.subarray(at, Math.min(to, at + pieceBytes)));
      }
    },
  };
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

/** The columns, then the cells of each row. */
export async function read(file: File, options: TableOptions = {}, pieceBytes?: number) {
  const table = await openTable(bytesOf(file, pieceBytes), options);
  return [table.columns, ...(await all(table.rows())).map(({ cells }) => cells)];
}

/** @param added the names of the added columns, then their cells for each row */
export async function write(
  file: File,
  [names, ...added]: string[][],
  options: TableOptions & { gzip?: boolean } = {},
) {
  async function* cells() {
    yield* added;
  }
  return Buffer.concat(await all(writeTable(await openTable(bytesOf(file), options), names!, cells(), options)));
}

/** The text of each part of a workbook, by its name. */
export async function unzip(file: File): Promise<Record<string, string>> {
  const parts: Record<string, string> = {};
  for (const { name, read } of await openArchive(bytesOf(file)))
    parts[name] = Buffer.concat(await all(read())).toString();
  return parts;
}

export async function zip(parts: Record<string, string>): Promise<Buffer> {
  return zipSync(parts);
}

interface Book {
  readonly strings?: string;
  readonly styles?: string;
  readonly properties?: string;
  readonly hidden?: string;
  readonly prefix?: string;
  /** The XML before and after the rows of the first sheet. */
  readonly before?: string;
  readonly after?: string;
  /** The XML of each Excel table on the first sheet. */
  readonly tables?: readonly string[];
  readonly definedNames?: string;
  readonly calcChain?: string;
}

/** @param sheets the rows of each sheet as XML. The parts are numbered backwards, as after moving the sheets. */
export function workbook(sheets: Record<string, string>, book: Book = {}): Promise<Buffer> {
  const {
    strings = '',
    styles = '',
    properties = '',
    hidden,
    prefix,
    before = '',
    after = '',
    tables = [],
    definedNames = '',
    calcChain,
  } = book;
  const names = Object.keys(sheets);
  const path = (at: number) => `worksheets/sheet${names.length - at}.xml`;
  const link = (id: string, type: string, target: string) =>
    `<Relationship Id="${id}" Type="http://schemas.openxmlformats.org/officeDocument/2006/relationships/${type}" Target="${target}"/>`;
  const xml = (text: string) => (prefix === undefined ? text : text.replace(/<\/?/g, `$&${prefix}:`));
  const list = names.map(
    (name, at) => `<sheet name="${name}" r:id="s${at}"${name === hidden ? ' state="hidden"' : ''}/>`,
  );
  const links = names.map((_, at) => link(`s${at}`, 'worksheet', path(at))).join('');
  return zip({
    '_rels/.rels': `<Relationships>${link('a', 'officeDocument', 'xl/workbook.xml')}</Relationships>`,
    'xl/_rels/workbook.xml.rels': `<Relationships>${links}${link('t', 'sharedStrings', '/xl/strings.xml')}${link('u', 'styles', 'styles.xml')}${calcChain ? link('v', 'calcChain', 'calcChain.xml') : ''}</Relationships>`,
    'xl/workbook.xml': xml(`<workbook>${properties}<sheets>${list.join('')}</sheets>${definedNames}</workbook>`),
    ...(calcChain && {
      'xl/calcChain.xml': calcChain,
      '[Content_Types].xml':
        '<Types><Override PartName="/xl/calcChain.xml"></Override><Override PartName="/xl/styles.xml"/></Types>',
    }),
    ...(tables.length > 0 && {
      [`xl/worksheets/_rels/sheet${names.length}.xml.rels`]: `<Relationships>${tables.map((_, at) => link(`t${at}`, 'table', `../tables/table${at + 1}.xml`)).join('')}</Relationships>`,
      ...Object.fromEntries(tables.map((table, at) => [`xl/tables/table${at + 1}.xml`, xml(table)])),
    }),
    'xl/strings.xml': xml(`<sst>${strings}</sst>`),
    'xl/styles.xml': xml(`<styleSheet>${styles}</styleSheet>`),
    ...Object.fromEntries(
      names.map((name, at) => [
        `xl/${path(at)}`,
        xml(
          `<worksheet><dimension ref="A1:A9"/>${at === 0 ? before : ''}<sheetData>${sheets[name]}</sheetData>${at === 0 ? after : ''}</worksheet>`,
        ),
      ]),
    ),
  });
}

export function textRow(...cells: string[]): string {
  const encoded = (text: string) => text.replace(/[<&\r]/g, (sign) => `&#${sign.charCodeAt(0)};`);
  return `<row>${cells.map((cell) => `<c t="inlineStr"><is><t>${encoded(cell)}</t></is></c>`).join('')}</row>`;
}
