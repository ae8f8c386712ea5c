/**
 * Reads the input of a command from a pipe, as in `producer | sluice submit -`. A pipe can be read only once, and may
 * never end. So `openPipe` looks only at the first line, and then passes all bytes on unchanged. If that line is an
 * item, such as `{"method":"POST","path":"/orders"}`, the caller can upload the lines while they arrive. It must read
 * any other input, such as CSV, to its end first.
 */
import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { addAbortSignal, type Readable } from 'node:stream';
import { UsageError } from '../../commands/run-client-command.ts';
import { membersOf } from '../json/json-object.ts';
import { contentOf, type JsonFile } from '../json/open-json.ts';
import { maxReadLength, tooLong } from '../json/split-json.ts';

export interface ItemPipe {
  /**
   * What the first line is: an item, a line of an AI provider's batch file, or any other object. undefined: it is not
   * one JSON object in UTF-8, or it is a whole batch, as in `{"items":[…]}`.
   */
  readonly content: JsonFile['content'] | undefined;
  readonly lines: AsyncIterable<Uint8Array>;
  /** These four fields let a pipe stand in for a file. Its length and its digest are not known in advance. */
  readonly total: null;
  readonly sha256: null;
  readonly defaults: Record<string, never>;
  readonly unit: 'line';
  /** The number of items that have been read. */
  count(): number;
  /** The line number, from 1, of the item that the service reports under this index. The item must have been read. */
  numberOf(index: number): number;
}

/** stdin for `-`, or a named pipe; undefined: it is no pipe. */
export async function pipeOf(file: string): Promise<Readable | undefined> {
  if (file === '-') return process.stdin;
  const found = await stat(file).catch(() => undefined);
  return found === undefined || found.isFile() || found.isDirectory() ? undefined : createReadStream(file);
}

/** Waits for the first line that is not blank. */
export async function openPipe(name: string, stream: Readable, signal?: AbortSignal): Promise<ItemPipe> {
  const pieces = readable(name, signal === undefined ? stream : addAbortSignal(signal, stream));
  const held: Buffer[] = [];
  const start = new LineCounter();
  for (let size = 0; start.count === 0 && size < maxReadLength;) {
    const { value, done } = await pieces.next();
    if (done) break;
    held.push(value);
    start.push(value.subarray(0, maxReadLength - size));
    size += value.length;
  }
  const content = contentOfFirstLine(Buffer.concat(held));
  const numbers = new LineCounter();
  const lines = (async function* () {
    for (const source of [held.splice(0), pieces]) {
      for await (const piece of source) {
        // Counting enforces the maximum length of a line. Other input, such as a JSON array, may have longer lines.
        if (content !== undefined) numbers.push(piece);
        yield piece;
      }
    }
    numbers.push(Buffer.of(lineFeed));
  })();
  return {
    content,
    lines,
    total: null,
    sha256: null,
    defaults: {},
    unit: 'line',
    count: () => numbers.count,
    numberOf: (index) => numbers.lineNumber(index),
  };
}

function contentOfFirstLine(head: Buffer): ItemPipe['content'] {
  const end = head.indexOf(lineFeed, Math.max(0, head.indexOf('{')));
  const first = head.subarray(0, end === -1 ? head.length : end);
  const text = first.toString().trim();
  const members = isUtf8(first) ? membersOf(text) : undefined;
  return members?.has('items') ? undefined : contentOf(members);
}

/** Turns read errors of the stream into errors that the user can fix. */
async function* readable(name: string, stream: Readable): AsyncGenerator<Buffer> {
  try {
    yield* stream;
  } catch (cause) {
    throw new UsageError(`cannot read ${name}: ${(cause as Error).message}`, { cause });
  }
}

const lineFeed = 0x0a;
const blanks: ReadonlySet<number> = new Set([0x20, 0x09, 0x0d]);
/** Further blank lines are not remembered: no real file has so many. */
const maxGaps = 100_000;

/**
 * Maps the service's indexes to line numbers. The service skips blank lines, so if line 2 is blank, index 1 is line 3.
 * This stores only the places of the blank lines (the gaps).
 */
class LineCounter {
  /** The number of lines that are not blank. */
  count = 0;
  /** [index of the first line after a gap, blank lines before it] */
  #gaps: Array<readonly [number, number]> = [];
  #blank = 0;
  #onlyBlanks = true;
  /** Of the current line, in bytes. */
  #length = 0;

  push(piece: Buffer): void {
    let from = 0;
    for (let at = piece.indexOf(lineFeed); at !== -1; at = piece.indexOf(lineFeed, from)) {
      this.#look(piece, from, at);
      this.#endLine();
      from = at + 1;
    }
    this.#look(piece, from, piece.length);
  }

  lineNumber(index: number): number {
    let low = 0;
    let high = this.#gaps.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#gaps[middle]![0] <= index) low = middle + 1;
      else high = middle;
    }
    return index + 1 + (this.#gaps[low - 1]?.[1] ?? 0);
  }

  #look(piece: Buffer, from: number, to: number): void {
    this.#length += to - from;
    if (this.#length > maxReadLength) throw tooLong(this.count + this.#blank + 1);
    for (let at = from; at < to && this.#onlyBlanks; at += 1) this.#onlyBlanks = blanks.has(piece[at]!);
  }

  #endLine(): void {
    if (this.#onlyBlanks) {
      this.#blank += 1;
      if (this.#gaps.at(-1)?.[0] === this.count) this.#gaps.pop();
      if (this.#gaps.length < maxGaps) this.#gaps.push([this.count, this.#blank]);
    } else {
      this.count += 1;
    }
    this.#onlyBlanks = true;
    this.#length = 0;
  }
}
