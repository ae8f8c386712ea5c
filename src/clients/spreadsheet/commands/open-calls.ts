/** Shared by `submit`, `run` and `sync`: the options for files and templates, and the calls of the file that the user names. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { type Bytes, firstBytes } from '../../../system/text-file/bytes.ts';
import { settingsText } from '../../../system/text-file/encodings.ts';
import { FileError } from '../../../system/text-file/file-error.ts';
import { UsageError } from '../../commands/run-client-command.ts';
import { type CallOptions, type Calls, emptyModes } from '../calls/calls.ts';
import { mergedModes, nullModes, type Reading } from '../calls/cell-readings.ts';
import { kindOf, type PlanOptions, planCalls } from '../calls/plan-calls.ts';
import type { TableOptions } from '../table/table.ts';
import { fileBytes } from './file-bytes.ts';
import { type ItemPipe, openPipe, pipeOf } from './item-pipe.ts';
import { spool } from './spool.ts';

export interface FileOptions extends Omit<TableOptions, 'wanted'>, Reading {
  readonly body?: string | undefined;
  readonly empty?: CallOptions['empty'];
  readonly emptyQuery?: CallOptions['emptyQuery'];
  readonly sameUrl?: CallOptions['sameUrl'];
  readonly strayRows?: CallOptions['strayRows'];
  readonly apostrophes?: CallOptions['apostrophes'];
  readonly header?: readonly string[] | undefined;
  readonly keyColumn?: CallOptions['keyColumn'];
  readonly mergeEqual?: CallOptions['mergeEqual'];
  readonly rows?: CallOptions['rows'];
  readonly decimal?: string | undefined;
  readonly dryRun?: true | undefined;
}

/** How `run` and `submit` compare the rows with earlier calls. */
export interface RowFlags {
  readonly orderingKey?: string | undefined;
  readonly updates?: boolean | undefined;
  readonly replace?: boolean | undefined;
  readonly columns?: 'same' | 'new' | undefined;
  readonly spelling?: 'new' | undefined;
  readonly undone?: 'send' | 'keep' | undefined;
}

export type OpenOptions = FileOptions &
  Pick<
    CallOptions,
    'scope' | 'partitionKey' | 'method' | 'updates' | 'path' | 'defaultPath' | 'format' | 'add' | 'hasAllColumns'
  > &
  Pick<CallOptions, 'orderingKey' | 'otherTemplates' | 'knownKeys' | 'watch'>;

const decimalMarks: Readonly<Record<string, CallOptions['decimal']>> = { point: '.', comma: ',', '.': '.', ',': ',' };

const emptyHelp =
  'for an empty cell, omit its member from the body, send null, or keep it as "" (default: keep, but an objection in a PUT or PATCH)';

export function fileOptions(command: Command): Command {
  return command
    .option('--body <json>', 'JSON template with {column}, or @file (default: the columns that the path does not use)')
    .option('--header <header>', "'Name: value', with {column} for a cell; repeatable", addValue)
    .addOption(new Option('--empty <value>', emptyHelp).choices(emptyModes))
    .addOption(new Option('--empty-query <what>', 'send a write whose query has empty cells').choices(['send']))
    .addOption(
      new Option(
        '--same-url <what>',
        'the calls add values to one URL, such as notes: send each different row once, and replace no call',
      ).choices(['send']),
    )
    .addOption(
      new Option('--apostrophes <what>', "the ' before a formula in an output's cell").choices(['remove', 'keep']),
    )
    .option('--key-column <column>', "the column with a row's id, which no later record may get; repeatable", addValue)
    .option(
      '--merge-equal',
      'make the whole request the id of a POST: skip an equal row, also in a later file, and send an edited row again',
    )
    .addOption(new Option('--decimal <mark>', 'decimal mark of {column:number}').choices(Object.keys(decimalMarks)))
    .option('--sheet <name>', 'sheet of a workbook, by name or number (default: the first)')
    .addOption(new Option('--rows <which>', 'whether to send rows that a filter hides').choices(['visible', 'all']))
    .addOption(
      new Option('--stray-rows <what>', 'send rows that look like a footer, a sum or half a row').choices(['send']),
    )
    .option('--delimiter <character>', 'separator of cells, or "tab" (default: from the content)')
    .addOption(
      new Option('--quotes <kind>', 'csv: quotes enclose cells; text: they are plain text').choices(['csv', 'text']),
    )
    .option('--encoding <name>', 'encoding of the file, such as windows-1252 (default: UTF-8)')
    .option('--header-row <number>', 'the row with the names of the columns (default: from the content)', wholeNumber)
    .addOption(new Option('--nulls <what>', 'read \\N and NULL as empty cells, or as text').choices(nullModes))
    .addOption(new Option('--merged-cells <what>', 'whether merged cells repeat their value').choices(mergedModes))
    .option('--dry-run', 'print the first requests, the number of calls and the expected time; send nothing');
}

const columnsHelp =
  'a row differs from its earlier call only by added or removed columns, or by 12.5 for 12.50. same: do not send it again; new: send it as a new row, also a POST that was sent under another id';
const undoneHelp = "a later call has undone a row's POST or DELETE. send: repeat the row; keep: leave it unsent";

export function rowOptions(command: Command): Command {
  return command
    .option('--updates', 'the POSTs update records: send a changed row again, as with PATCH')
    .option('--replace', 'a changed row cancels its call that still waits, or replaces its failed update')
    .option(
      '--ordering-key <record>',
      "the record whose calls go in order, such as '{store}/products/{id}', or none (default: for updates at a service, the URL)",
    )
    .addOption(new Option('--columns <rows>', columnsHelp).choices(['same', 'new']))
    .addOption(new Option('--spelling <rows>', 'POST the key 007 as new, although 7 was sent').choices(['new']))
    .addOption(new Option('--undone <what>', undoneHelp).choices(['send', 'keep']));
}

function addValue(value: string, earlier: readonly string[] = []): string[] {
  return [...earlier, value];
}

export function wholeNumber(text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new InvalidArgumentError('It must be a whole number from 1.');
  return Number(text);
}

/** Reads and checks the whole file, or stdin for `-`. Throws a UsageError. */
export async function openCalls(file: string, options: OpenOptions, signal?: AbortSignal): Promise<Calls> {
  return (await open(file, options, false, signal)) as Calls;
}

/** Like `openCalls`, but items from a pipe are sent while they arrive. */
export function openCallsOrPipe(file: string, options: OpenOptions, signal?: AbortSignal): Promise<Calls | ItemPipe> {
  const changesLines = (options.header?.length ?? 0) > 0 || options.encoding !== undefined;
  return open(file, options, !options.dryRun && !changesLines, signal);
}

async function open(
  file: string,
  options: OpenOptions,
  mayStream: boolean,
  signal: AbortSignal | undefined,
): Promise<Calls | ItemPipe> {
  const name = file === '-' ? 'stdin' : file;
  const plan: PlanOptions = {
    ...options,
    fileName: file,
    headers: options.header,
    body: await readBodyOption('--body', options.body),
    decimal: decimalMarks[options.decimal ?? ''],
  };
  const stream = await pipeOf(file);
  let bytes: Bytes;
  if (stream === undefined) bytes = await usage(undefined, () => fileBytes(file));
  else {
    const pipe = await usage(`${name} was not sent`, () => openPipe(name, stream, signal));
    if (mayStream && pipe.content !== undefined && kindOf(pipe.content, plan) === 'items') return pipe;
    bytes = await usage(`${name} was not sent`, () => spool(pipe.lines));
  }
  return usage(`${name} was not sent`, () => planCalls(bytes, plan, signal));
}

/** The template itself, or the content of its `@file`. Throws a UsageError. */
export async function readBodyOption(name: string, body: string | undefined): Promise<string | undefined> {
  if (!body?.startsWith('@')) return body;
  return usage(`${name} ${body}`, async () => {
    const bytes = await fileBytes(body.slice(1));
    return settingsText(await firstBytes(bytes.read(), bytes.size));
  });
}

/** Turns a FileError into a UsageError. @param title what comes before the problems */
async function usage<T>(title: string | undefined, read: () => Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (cause) {
    if (!(cause instanceof FileError)) throw cause;
    const { lines } = cause;
    if (title === undefined) throw new UsageError(lines, { cause });
    throw new UsageError(lines.length === 1 ? `${title}: ${lines[0]}` : [`${title}:`, ...lines], { cause });
  }
}
