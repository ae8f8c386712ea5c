/**
 * Writes the file that `sluice run --out` names. `openOutput` is the entry, and chooses one of two forms:
 * - For a table, it is a copy of the input with the added columns `state`, `status` and `message`, and is written once
 *   at the end. A user can correct this result and run it again, even with itself as `--out`.
 * - For lines of JSON, each answer is appended as it arrives.
 */

import { open } from 'node:fs/promises';
import { extname } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { isTerminal, visible } from '../../../../system/terminal.ts';
import { textOf } from '../../../../system/text-file/sentence.ts';
import { shortMessage } from '../../../commands/failure-lines.ts';
import { UsageError } from '../../../commands/run-client-command.ts';
import type { RunRecord } from '../../../library/index.ts';
import { textLines } from '../../../library/ndjson.ts';
import type { AddedColumn } from '../../result/added-cells.ts';
import type { EntryText } from '../../result/entries.ts';
import type { ResultInput } from '../../result/own-columns.ts';
import { recordOf } from '../../result/run-record.ts';
import { writeResult } from '../../result/write-result.ts';
import { withoutSuffixes } from '../../submission/item-keys.ts';
import type { Table } from '../../table/table.ts';
import { AnswerFile } from '../answer-file.ts';
import { openaiForm, plainForm } from '../answer-form.ts';
import { batchName } from '../submission-options.ts';
import type { SentCalls } from './plan-pipe.ts';
import { asWriteError, checkWritable, isPlainFile, isSameFile, replaceFile, statOf } from './replace-file.ts';
import { checkReplaceable, replaceInput } from './replace-input.ts';

export interface Output {
  /** Whether the file had content before this run. */
  readonly existed: boolean;
  /**
   * true: `write` can be called again and again as answers arrive. false: it needs the answers of all rows, in order.
   */
  readonly isLive: boolean;
  /**
   * Tells the output which run wrote the input, if that is a result. Throws a UsageError if the output would overwrite
   * the answers of another method or path.
   */
  settle(result: ResultInput | undefined): void;
  /** A description of the output for the service to store, so that a later run recognises the file as a result. */
  record(): RunRecord | undefined;
  /** Each entry has the answer for one row. */
  write(entries: AsyncIterable<EntryText>): Promise<void>;
  close(): Promise<void>;
}

type Writer = Omit<Output, 'existed'>;
type Say = (line: string) => void;

const formatNames = { csv: 'CSV', xlsx: 'a workbook (.xlsx)', json: 'lines of JSON' };
const formatsByEnding: Readonly<Record<string, keyof typeof formatNames>> = {
  '.csv': 'csv',
  '.tsv': 'csv',
  '.xlsx': 'xlsx',
  '.json': 'json',
  '.jsonl': 'json',
  '.ndjson': 'json',
};

/**
 * Returns whether the output is the input. Throws a UsageError if that input is no result, or if the output cannot be a file.
 * @param isResult whether the input has Sluice's own columns
 */
export async function checkOutput(file: string, out: string, isResult: boolean): Promise<boolean> {
  const output = await statOf(out);
  if (output?.isDirectory()) throw new UsageError(`cannot write ${out}: it is a directory`);
  const isInput = output?.isFile() === true && (await isSameFile(file, out));
  if (isInput && !isResult) {
    throw new UsageError(`${out} is the input, so it is not a file of answers. Give another name for --out`);
  }
  return isInput;
}

/** Throws a UsageError if the file cannot be written. */
export async function openOutput(
  out: string,
  calls: SentCalls,
  added: readonly AddedColumn[],
  say: Say,
  isInput: boolean,
): Promise<Output> {
  if (isInput) await checkReplaceable(out);
  else if (await isPlainFile(out)) await checkWritable(out);
  const format = calls.table?.dialect.kind ?? 'json';
  if ((formatsByEnding[extname(out).toLowerCase()] ?? format) !== format) {
    say(`${out} will be ${formatNames[format]} despite its name, because the output has the format of the input.`);
  }
  const existed = ((await statOf(out))?.size ?? 0) > 0;
  return {
    existed,
    ...(calls.table
      ? tableOutput(out, { ...calls, table: calls.table }, added, say, isInput)
      : await linesOutput(out, calls, say)),
  };
}

function tableOutput(
  out: string,
  { table, options }: SentCalls & { readonly table: Table },
  added: readonly AddedColumn[],
  say: Say,
  isInput: boolean,
): Writer {
  let input: ResultInput | undefined;
  return {
    isLive: false,
    settle(result) {
      input = result;
      if (!isInput || result?.origin !== 'other') return;
      throw new UsageError(
        `${out} is the input, and has the answers of another method or path. Give another name for --out`,
      );
    },
    record: () => recordOf({ table, options: options!, ...(input && { result: input }) }, batchName(out) ?? out),
    async write(entries) {
      const { dialect } = table;
      const gzip = /\.gz$/i.test(out) || (isInput && dialect.kind === 'csv' && dialect.gzip);
      const { pieces, empty } = writeResult(table, input, added, entries, { gzip });
      if (isInput) await replaceInput(out, pieces);
      else if (await isPlainFile(out)) await replaceFile(out, pieces);
      else {
        await writeToDevice(out, pieces).catch((error: unknown) => {
          throw asWriteError(out, error);
        });
      }
      for (const line of [...empty.lines(shortMessage), ...(table.copyWarnings ?? [])]) say(textOf(line));
    },
    close: async () => undefined,
  };
}

/** A pipe gets the exact bytes. A terminal gets text without control characters. */
async function writeToDevice(out: string, pieces: AsyncIterable<Uint8Array>): Promise<void> {
  const device = await open(out, 'a');
  async function* asText() {
    for await (const line of textLines(pieces)) yield `${visible(line.replace(/\r$/, ''))}\n`;
  }
  await pipeline(isTerminal(device.fd) ? asText() : pieces, device.createWriteStream());
}

async function linesOutput(out: string, calls: SentCalls, say: Say): Promise<Writer> {
  const hasCustomIds = calls.kind === 'openai';
  const file = await AnswerFile.open(out, hasCustomIds ? openaiForm : plainForm, calls.total);
  const add = (entry: EntryText) => {
    const { index, state, status } = entry.answer;
    const line = hasCustomIds ? openaiForm.write(entry, calls.customIdOf(index)) : plainLine(entry);
    // The last argument says whether the API has given a final answer.
    return file.put(index, line, state === 'succeeded' || (state === 'failed' && status !== null));
  };
  const close = async () => {
    await file.close(calls.total);
    if (file.replacedSuccesses > 0)
      say(`Earlier successes in ${out} that new answers replaced: ${file.replacedSuccesses}.`);
  };
  let closed: Promise<void> | undefined;
  return {
    isLive: true,
    settle() {},
    record: () => undefined,
    async write(entries) {
      for await (const entry of entries) await add(entry);
    },
    close: () => (closed ??= close()),
  };
}

/**
 * A run may have added a suffix such as `~again-1` to a key. The line shows the key as the input has it, so that a
 * newer answer replaces the line, and users can join on it.
 */
function plainLine(entry: EntryText): string {
  const key = entry.answer.idempotency_key;
  const line = plainForm.write(entry);
  if (key === null) return line;
  const member = (value: string) => `"idempotency_key":${JSON.stringify(value)}`;
  return line.replace(member(key), () => member(withoutSuffixes(key)));
}
