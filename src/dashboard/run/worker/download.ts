/** Writes the stored table of a batch again, in its own dialect, with the answers that the batch has by now. */
import { blobBytes } from '../../../files/bytes.ts';
import { addedCells, columnNames } from '../../../files/result/added-cells.ts';
import { EmptyColumns } from '../../../files/result/empty-columns.ts';
import { entriesOf } from '../../../files/result/entries.ts';
import { openTable } from '../../../files/table/open-table.ts';
import { writeTable } from '../../../files/table/write-table.ts';
import { quoted } from '../../../system/errors.ts';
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
  const table = await openTable(blobBytes(await client.getBatchFile(batchId)), {
    headerRow: file.header_row ?? undefined,
    sheet: file.sheet ?? undefined,
    delimiter: file.delimiter ?? undefined,
    encoding: file.encoding ?? undefined,
  });
  let total = 0;
  for await (const _row of table.rows()) total += 1;
  const added = addedColumns(file.add);
  const empty = new EmptyColumns(added);
  async function* cells() {
    for await (const entry of entriesOf(client, batchId, total, { patienceMs })) {
      step('Adding the answers', entry.answer.index / total);
      const row = addedCells(entry, added);
      empty.look(entry.answer, row.slice(row.length - added.length));
      yield row;
    }
  }
  const written = await blobOf(writeTable(table, columnNames(added), cells()));
  // The ending follows from the content, whatever name another user has stored.
  const ending = table.dialect.kind === 'csv' && /\.tsv(\.gz)?$/i.test(file.name) ? 'tsv' : table.dialect.kind;
  const name = `${file.name.replace(/(\.\w{1,4})?(\.gz)?$/i, '')}-answers.${ending}`;
  return { table: written, name, notes: empty.lines(quoted) };
}
