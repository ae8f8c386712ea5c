/** Opens a table by its content: a workbook, or else CSV. */
import { zipSignature } from '../../../system/text-file/binary-forms.ts';
import { type Bytes, firstBytes, startsWith } from '../../../system/text-file/bytes.ts';
import { openCsv } from './csv-table.ts';
import type { Table, TableOptions } from './table.ts';

/** Reads only the beginning, unless CSV is packed or very wide. Throws a FileError, and so does `rows()` at a row that is at fault. */
export async function openTable(bytes: Bytes, options: TableOptions = {}): Promise<Table> {
  if (await isWorkbook(bytes)) {
    // Most files are CSV, and need not load the libraries for zip, XML and number formats.
    const { openXlsx } = await import('./xlsx/xlsx-table.ts');
    return openXlsx(bytes, options);
  }
  return openCsv(bytes, options);
}

/** True for every zip archive; `openTable` explains those that are no workbook. */
export async function isWorkbook(bytes: Bytes): Promise<boolean> {
  return startsWith(await firstBytes(bytes.read(0, 4), 4), zipSignature);
}
