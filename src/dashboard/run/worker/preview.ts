/** Everything before a row is sent: reads the table, checks all rows, and compares them with what the service has. */
import { blobBytes } from '../../../files/bytes.ts';
import { planCalls } from '../../../files/calls/plan-calls.ts';
import { FileError } from '../../../files/file-error.ts';
import { openFile } from '../../../files/open-file.ts';
import { expectedSeconds, firstRequestLines } from '../../../files/submission/dry-run.ts';
import { planSubmission } from '../../../files/submission/plan-submission.ts';
import type { Row, Table } from '../../../files/table/table.ts';
import { largestFileBytes } from '../../../system/file-limit.ts';
import type { Glance, Preview, Upload } from '../tasks.ts';
import { addedColumns, lineDefaults, linesOf, planOptions, tableOptions } from './options.ts';
import type { Context } from './steps.ts';

const [shownRows, shownCharacters] = [5, 200];
const noTable = 'This file is JSON, and the page runs tables. Use "sluice run" for it.';

export async function glance({ file, settings }: Upload): Promise<Glance> {
  const opened = await openFile(bytesOf(file), tableOptions(settings));
  if (!('table' in opened)) throw new FileError(noTable);
  return glanceAt(opened.table);
}

export async function preview(upload: Upload, context: Context): Promise<Preview> {
  const { calls, table, defaults, plan } = await prepare(upload, context);
  context.step('Asking for the expected time');
  return {
    glance: await glanceAt(table),
    requests: await firstRequestLines(calls, { target: upload.settings.upstream }),
    rows: calls.total,
    calls: calls.distinct,
    knownRows: plan.knownRows,
    seconds: await expectedSeconds(calls, context.client, defaults),
  };
}

/** Throws a FileError. Stores nothing. */
export async function prepare({ file, settings }: Upload, { client, signal, step }: Context) {
  step('Checking the rows');
  addedColumns(linesOf(settings.add));
  const [options, defaults] = [planOptions(settings), lineDefaults(settings)];
  const calls = await planCalls(bytesOf(file), options);
  if (calls.table === undefined) throw new FileError(noTable);
  async function* items() {
    let index = 0;
    for await (const text of calls.items()) {
      step('Looking for rows that were sent before', index / calls.total);
      const fields = JSON.parse(text) as { idempotency_key: string };
      yield { index: index++, text, fields, key: fields.idempotency_key };
    }
  }
  const plan = await planSubmission({ client, calls, defaults, signal }, { items, changed: 'none' }, options);
  return { calls, table: calls.table, defaults, plan };
}

function bytesOf(file: File) {
  if (file.size === 0) throw new FileError('The file is empty.');
  if (file.size <= largestFileBytes) return blobBytes(file);
  const most = largestFileBytes / 1_048_576;
  throw new FileError(`The page takes files of up to ${most} MiB. Pack a CSV file with gzip, or use "sluice run".`);
}

async function glanceAt(table: Table): Promise<Glance> {
  const rows: Row[] = [];
  for await (const { number, cells } of table.rows()) {
    const cut = cells.map((cell) => (cell.length > shownCharacters ? `${cell.slice(0, shownCharacters)}…` : cell));
    if (rows.push({ number, cells: cut }) === shownRows) break;
  }
  return { columns: table.columns, headerRow: table.headerRow, dialect: table.dialect, rows };
}
