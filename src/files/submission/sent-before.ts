/**
 * Two mistakes give every row of a table a new key, and would repeat its POST: another `--key-column`, and a result table as the
 * next input. If no row is known, this looks up the keys that the first rows would have had before such a change.
 */

import { quoted } from '../../system/errors.ts';
import type { CallOptions } from '../calls/calls.ts';
import { RowProblem } from '../calls/problems.ts';
import { RowItems } from '../calls/row-items.ts';
import { tableRows } from '../calls/row-sources.ts';
import { FileError } from '../file-error.ts';
import { columnKey, type Row, type Table } from '../table/table.ts';
import { inLookups, receiptsOf } from './generation.ts';
import type { Submission } from './submission.ts';

const mostRows = 20;
const mostKeyColumns = 50;
const resultColumns = [/^state(_\d+)?$/, /^status(_\d+)?$/, /^message(_\d+)?$/];

interface FormerKey {
  readonly key: string;
  readonly message: string;
}

/** Throws a FileError if the POST of one of the first rows may have taken effect under another key. */
export async function refuseSentBefore({ client, calls, signal }: Submission): Promise<void> {
  const { table, options } = calls;
  if (table === undefined || options === undefined || (options.method ?? 'POST') !== 'POST') return;
  for await (const group of inLookups(formerKeys(table, options))) {
    const keys = group.map(({ key }) => key);
    const receipts = await receiptsOf(client, keys, signal);
    const at = receipts.findIndex((each) => ['succeeded', 'held', 'running'].includes(each?.state ?? ''));
    if (at !== -1) throw new FileError([group[at]!.message, 'Nothing was sent. To send all rows anew, add --again']);
  }
}

async function* formerKeys(table: Table, options: CallOptions): AsyncGenerator<FormerKey> {
  const rows: Row[] = [];
  for await (const row of table.rows()) if (rows.push(row) === mostRows) break;
  const { columns } = table;
  const resultStarts = [...columns.keys()].filter((at) =>
    resultColumns.every((name, offset) => name.test(columns[at + offset] ?? '')),
  );
  for (const width of [columns.length, ...(options.body === undefined ? resultStarts : [])]) {
    const former: Table = {
      ...table,
      columns: columns.slice(0, width),
      async *rows() {
        yield* rows;
      },
    };
    for (const keyColumn of [undefined, ...former.columns.slice(0, mostKeyColumns)]) {
      const isWhole = width === columns.length;
      if (isWhole && columnKey(keyColumn ?? '') === columnKey(options.keyColumn ?? '')) continue;
      const why = isWhole
        ? `${keyColumn === undefined ? 'without --key-column' : `with --key-column ${quoted(keyColumn)}`}. Do the same now, so that no row is sent twice`
        : `without the columns from ${quoted(columns[width]!)} on, which a run has added. Correct and run the original table, or delete these columns`;
      for (const [key, number] of await keysOf(former, { ...options, keyColumn })) {
        yield { key, message: `row ${number} was sent before, ${why}` };
      }
    }
  }
}

/** The number of the row by its key. Empty: the table cannot have been sent with these options. */
async function keysOf(table: Table, options: CallOptions): Promise<Map<string, number>> {
  const maker = new RowItems(options);
  const names = new Set(table.columns.map(columnKey));
  if (!maker.placeholders.every(({ column }) => names.has(columnKey(column)))) return new Map();
  const marks = new Map(maker.placeholders.map((placeholder) => [placeholder, options.decimal ?? '.']));
  const keys = new Map<string, number>();
  for await (const row of tableRows(table, maker.placeholders, maker.inUrl).rows()) {
    try {
      const { key } = maker.itemOf(row, marks);
      if (keys.has(key)) return new Map();
      keys.set(key, row.number);
    } catch (error) {
      if (!(error instanceof RowProblem)) throw error;
    }
  }
  return keys;
}
