/** Recognises a file by its content: a table, or one of the JSON forms. */
import type { Bytes } from './bytes.ts';
import { FileError } from './file-error.ts';
import { type JsonFile, openJson } from './json/open-json.ts';
import { isWorkbook, openTable } from './table/open-table.ts';
import type { Table, TableOptions } from './table/table.ts';
import { openText } from './text.ts';

export type OpenedFile = { readonly table: Table } | { readonly json: JsonFile };

/** Throws a FileError. */
export async function openFile(bytes: Bytes, options: TableOptions = {}, signal?: AbortSignal): Promise<OpenedFile> {
  const isTable = options.delimiter !== undefined || options.headerRow !== undefined || (await isWorkbook(bytes));
  const json = isTable ? undefined : await readJson(bytes, options, signal);
  return json === undefined ? { table: await openTable(bytes, options) } : { json };
}

async function readJson(bytes: Bytes, { encoding }: TableOptions, signal?: AbortSignal): Promise<JsonFile | undefined> {
  try {
    return await openJson(await openText(bytes, { encoding }), signal);
  } catch (error) {
    if (!(error instanceof FileError) || encoding !== undefined) throw error;
    // In a file of items, damaged bytes affect only their own line. The service rejects that line.
    const json = await openJson(damagedUtf8(bytes), signal).catch(() => undefined);
    if (json?.content === 'items' && json.isPlain) return json;
    throw error;
  }
}

function damagedUtf8(bytes: Bytes) {
  async function* chunks(): AsyncGenerator<string> {
    const decoder = new TextDecoder();
    for await (const piece of bytes.read()) yield decoder.decode(piece, { stream: true });
    yield decoder.decode();
  }
  return { chunks, encoding: 'utf-8', gzip: false, bom: false };
}
