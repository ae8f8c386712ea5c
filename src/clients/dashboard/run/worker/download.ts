/** Writes the stored table of a batch again, in its own dialect, with the answers that the batch has by now. */

import { quoted } from '../../../../system/errors.ts';
import { type Bytes, blobBytes } from '../../../../system/text-file/bytes.ts';
import { headOf, utf8Kind } from '../../../../system/text-file/text.ts';
import { callTable } from '../../../spreadsheet/calls/call-table.ts';
import { resultInput } from '../../../spreadsheet/calls/plan-table.ts';
import { entriesOf } from '../../../spreadsheet/result/entries.ts';
import { rowsByLabel } from '../../../spreadsheet/result/match-rows.ts';
import { findOwnColumns } from '../../../spreadsheet/result/own-columns.ts';
import { writeResult } from '../../../spreadsheet/result/write-result.ts';
import { openTable } from '../../../spreadsheet/table/open-table.ts';
import type { Table } from '../../../spreadsheet/table/table.ts';
import type { Order, Tasks } from '../tasks.ts';
import { addedColumns } from './options.ts';
import type { Context } from './steps.ts';
import { blobOf } from './upload-fetch.ts';

const patienceMs = 15_000;

export async function download(
  { batchId, file }: Order<'download'>['input'],
  { client, step }: Context,
): Promise<ReturnType<Tasks['download']>> {
  step('Fetching the file');
  const bytes = blobBytes(await client.getBatchFile(batchId));
  const whole = await openTable(bytes, {
    headerRow: file.header_row ?? undefined,
    sheet: file.sheet ?? undefined,
    delimiter: file.delimiter ?? undefined,
    encoding: await storedEncoding(bytes, file.encoding),
  });
  const added = addedColumns(file.add);
  const { own } = file.result === undefined ? { own: undefined } : await findOwnColumns(whole, added);
  const input = own && resultInput(own, file.method ?? 'POST', file.result === 'update' ? 'same' : 'other');
  const table = callTable(whole, file.rows, own?.all);
  let total = 0;
  for await (const _row of table.rows()) total += 1;
  async function* entries() {
    for await (const entry of entriesOf(client, batchId, total, { patienceMs, rows: () => rowsByLabel(table) })) {
      step('Adding the answers', entry.answer.index / total);
      yield entry;
    }
  }
  const { pieces, empty } = writeResult(table, input, added, entries());
  const written = await blobOf(pieces);
  const name = answersName(file.name, table);
  return { table: written, name, notes: [...empty.lines(quoted), ...(table.copyWarnings ?? [])] };
}

/** Sluice 1.x stored no name for Windows-1252 or UTF-16, and took any name for a file in UTF-8. */
export async function storedEncoding(bytes: Bytes, stored: string | null): Promise<string | undefined> {
  // Only UTF-16 has zero bytes, which are the high bytes of its ASCII characters.
  const zeroAt = stored === null ? (await headOf(bytes)).indexOf(0) : -1;
  if (zeroAt >= 0) return zeroAt % 2 === 1 ? 'utf-16le' : 'utf-16be';
  const kind = await utf8Kind(bytes);
  if (kind === 'utf-8') return undefined;
  return stored ?? (kind === 'invalid' ? 'windows-1252' : undefined);
}

/** The ending follows from the content, whatever name another user has stored. */
export function answersName(name: string, { dialect }: Table): string {
  const ending = dialect.kind === 'csv' && /\.tsv(\.gz)?$/i.test(name) ? 'tsv' : dialect.kind;
  return `${name.replace(/(-answers)?(\.\w{1,4})?(\.gz)?$/i, '')}-answers.${ending}`;
}
