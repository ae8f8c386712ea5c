/** Everything before a row is sent: reads the table, checks all rows, and compares them with what the service has. */

import { largestFileBytes } from '../../../../system/file-limit.ts';
import { blobBytes } from '../../../../system/text-file/bytes.ts';
import { FileError } from '../../../../system/text-file/file-error.ts';
import { notSentWords } from '../../../../system/text-file/not-sent.ts';
import { option, sentence, textOf } from '../../../../system/text-file/sentence.ts';
import type { Calls } from '../../../spreadsheet/calls/calls.ts';
import { planCalls } from '../../../spreadsheet/calls/plan-calls.ts';
import { prepareCalls } from '../../../spreadsheet/calls/prepare-calls.ts';
import { IdRefusal } from '../../../spreadsheet/calls/row-ids.ts';
import { type Objection, ObjectionRows } from '../../../spreadsheet/objections/objection.ts';
import { openFile } from '../../../spreadsheet/open-file.ts';
import { refusedEntry } from '../../../spreadsheet/result/entries.ts';
import { callsWithout, type Forecast, firstRequestLines, forecastOf } from '../../../spreadsheet/submission/dry-run.ts';
import { type FilePlan, planSubmission } from '../../../spreadsheet/submission/plan-submission.ts';
import { type PlanSummary, planLine } from '../../../spreadsheet/submission/plan-summary.ts';
import { Rejections } from '../../../spreadsheet/submission/rejections.ts';
import { nameOfBatch } from '../../../spreadsheet/submission/submission.ts';
import type { Row, Table } from '../../../spreadsheet/table/table.ts';
import type { Glance, MissingId, Preview, Upload } from '../tasks.ts';
import { compareOptions, lineDefaults, planOptions, tableOptions } from './options.ts';
import type { Context } from './steps.ts';

const [shownRows, shownCharacters] = [5, 200];
const noTable = 'This file is JSON, and the page runs tables. Use "sluice run" for it.';

/** These errors concern every row, and a control settles them. */
const optionOfError = new Map([
  ['unknown_upstream', option('--upstream')],
  ['tenant_not_allowed', option('--upstream')],
  ['unknown_account', option('--partition-key')],
]);

export async function glance({ file, settings }: Upload): Promise<Glance> {
  const opened = await openFile(bytesOf(file), { ...tableOptions(settings), fileName: file.name });
  if (!('table' in opened)) throw new FileError(noTable);
  return glanceAt(opened.table);
}

export async function preview(upload: Upload, context: Context): Promise<Preview | MissingId> {
  const read = await readRows(upload, context);
  const calls = await prepare(read, upload, context).catch((error: unknown) => {
    if (!(error instanceof IdRefusal)) throw error;
  });
  if (calls === undefined) return { glance: await glanceAt(read.table!), uniqueColumns: await read.uniqueColumns!() };
  const plan = await compare(calls, upload, context);
  const sending = plan.sending();
  const { seconds, rejected, notes, packedCalls } = await forecast(sending, upload, context);
  const asked = columnObjections(plan.summary);
  // The question says the same.
  const planNotes = plan.notes.filter((note) => !asked.some(({ remedy }) => textOf(note).endsWith(textOf(remedy))));
  return {
    glance: await glanceAt(calls.table!),
    plan: planLine(plan.summary, packedCalls),
    packedCalls,
    plannedCalls: plan.summary.calls,
    calls: await callsWithout(sending, rejected),
    notes: [...(calls.result?.notes ?? []), ...planNotes, ...notes],
    objections: [...plan.objections, ...asked],
    replaceable: replaceableRows(calls, plan),
    requests: await firstRequestLines(sending, {
      target: lineDefaults(upload.settings).upstream!,
      ...(rejected && { rejected }),
    }),
    seconds,
  };
}

/** Throws a FileError. */
export async function checkRows(upload: Upload, context: Context) {
  const calls = await prepare(await readRows(upload, context), upload, context);
  return { calls, table: calls.table! };
}

async function readRows({ file, settings }: Upload, { step }: Context): Promise<Calls> {
  step('Checking the rows');
  const read = await planCalls(bytesOf(file), { ...planOptions(settings), fileName: file.name });
  if (read.table === undefined) throw new FileError(noTable);
  return read;
}

function prepare(calls: Calls, { file, settings, isAdmin }: Upload, { client, signal }: Context): Promise<Calls> {
  const submission = { client, calls, defaults: lineDefaults(settings), signal };
  const definition = isAdmin ? undefined : {};
  return prepareCalls(submission, { name: nameOfBatch(file.name), updates: settings.updates, definition });
}

/** Compares the rows with the calls that the service has. Throws a FileError. Stores nothing. */
export function compare(calls: Calls, { file, settings }: Upload, { client, signal, step }: Context) {
  async function* items() {
    let index = 0;
    for await (const text of calls.items()) {
      step('Comparing the rows with earlier calls', index / calls.total);
      const fields = JSON.parse(text) as { idempotency_key: string };
      yield { index: index++, text, fields, key: fields.idempotency_key };
    }
  }
  const options = { ...planOptions(settings), name: nameOfBatch(file.name), ...compareOptions(settings) };
  const submission = { client, calls, defaults: lineDefaults(settings), signal };
  return planSubmission(submission, { items, changed: 'none' }, options);
}

/** The command line reports these rows and names `--columns`. The page asks. */
function columnObjections({ notSent }: PlanSummary): Objection[] {
  return (['reshaped', 'rekeyed'] as const).flatMap((why) => {
    const [rows, { cause, remedy }] = [notSent[why], notSentWords[why]];
    if (rows === undefined) return [];
    if (why === 'reshaped') return { ...rows, cause, remedy, option: { name: 'columns', values: ['same', 'new'] } };
    const example = sentence`${cause}. Next month’s equal rents, for example, are new rows`;
    return { ...rows, cause: example, remedy, option: { name: 'columns', values: ['new'] }, isWithheld: true };
  });
}

function replaceableRows({ total, numberOf }: Calls, plan: FilePlan): Objection | undefined {
  const rows = new ObjectionRows();
  for (let index = 0; index < total; index++) if (plan.isReplaceable(index)) rows.add(numberOf(index));
  return rows.objections({
    cause: 'changed, and the earlier call still waits or has failed',
    remedy: 'If its values were wrong, replace it',
  })[0];
}

function bytesOf(file: File) {
  if (file.size === 0) throw new FileError('The file is empty.');
  if (file.size <= largestFileBytes) return blobBytes(file);
  const max = largestFileBytes / 1_048_576;
  throw new FileError(`The page takes files of up to ${max} MiB. Pack a CSV file with gzip, or use "sluice run".`);
}

async function glanceAt(table: Table): Promise<Glance> {
  const rows: Row[] = [];
  for await (const { number, cells } of table.rows()) {
    const cut = cells.map((cell) => (cell.length > shownCharacters ? `${cell.slice(0, shownCharacters)}…` : cell));
    if (rows.push({ number, cells: cut }) === shownRows) break;
  }
  return { columns: table.columns, headerRow: table.headerRow, dialect: table.dialect, rows };
}

/**
 * Asks the service how long the calls of a plan take, and whether it would refuse some. It stores nothing.
 *
 * Throws a FileError if the service does not know the upstream or the account, or the upstream excludes the tenant.
 */
async function forecast(
  sending: Calls,
  { settings }: Upload,
  { client, step }: Context,
): Promise<Forecast & { readonly notes: readonly string[] }> {
  if (sending.total === 0) return { notes: [] };
  step('Asking for the expected time');
  const defaults = lineDefaults(settings);
  const found = await forecastOf(sending, client, defaults, new Rejections(sending));
  const first = found.rejected?.indexOf(1) ?? -1;
  if (first === -1) return { ...found, notes: [] };
  const item = await itemAt(sending, first);
  const { items } = await client.dryRun(`{"defaults":${JSON.stringify(defaults)},"items":[${item}]}`);
  const { reason, message } = refusedEntry(items[0]!).answer;
  const control = optionOfError.get(reason ?? '');
  if (control !== undefined) throw new FileError(sentence`${control}: ${items[0]!.errors![0]!.message}`);
  const count = `${found.mayRejectMore ? 'at least ' : ''}${found.rejected!.reduce((sum, each) => sum + each, 0)}`;
  return {
    ...found,
    notes: [`Sluice will refuse ${count} of these calls. The first is row ${sending.numberOf(first)}: ${message}`],
  };
}

async function itemAt(calls: Calls, wanted: number): Promise<string | undefined> {
  let index = 0;
  for await (const item of calls.items()) if (index++ === wanted) return item;
  return undefined;
}
