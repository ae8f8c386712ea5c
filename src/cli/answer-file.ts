/**
 * The lines of answers that `sluice run` writes as they arrive. Only the last line can be unfinished, after the command was killed.
 * A whole line is removed only after a newer line with the same id was written, so lines from other inputs stay.
 */

import { once } from 'node:events';
import { createReadStream, createWriteStream, type WriteStream } from 'node:fs';
import { appendFile } from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import { finished } from 'node:stream/promises';
import { textLines } from '../client/ndjson.ts';
import { HashIndex, hashOf } from '../files/submission/hash-index.ts';
import { parseJson } from '../system/json/json-pointer.ts';
import { dataFor, isTerminal } from '../system/terminal.ts';
import type { AnswerForm } from './answer-form.ts';
import { asWriteError, isPlainFile, replaceFile, statOf } from './run/replace-file.ts';
import { UsageError } from './run-client-command.ts';

/** The lines of a file, as hashes. */
interface Content {
  /** The id of each line. */
  readonly ids: number[];
  /** The position of each line of earlier runs, by its text. */
  readonly positions: HashIndex;
}

/** Stands for the id of a refused line without a key. Such a line describes only the run that wrote it. */
const noId = 1;

export class AnswerFile {
  readonly #path: string;
  readonly #form: AnswerForm;
  readonly #stream: WriteStream;
  readonly #content: Content;
  readonly #isTerminal: boolean;
  /** By item: the position of its newest line. -1: it has none yet. */
  readonly #current: Int32Array;
  /** By item: the hash of its newest line. */
  readonly #texts: Float64Array;
  #failure: Error | undefined;

  private constructor(
    path: string,
    form: AnswerForm,
    stream: WriteStream,
    fd: number,
    content: Content,
    items: number,
  ) {
    this.#isTerminal = isTerminal(fd);
    this.#path = path;
    this.#form = form;
    this.#content = content;
    this.#stream = stream;
    this.#current = new Int32Array(items).fill(-1);
    this.#texts = new Float64Array(items);
    stream.on('error', (error) => {
      this.#failure = error;
    });
  }

  /** Throws a UsageError if the file contains anything except answers, or cannot be written. */
  static async open(path: string, form: AnswerForm, items: number): Promise<AnswerFile> {
    const content = await tidy(path, form);
    const stream = createWriteStream(path, { flags: 'a' });
    const [fd] = await once(stream, 'open').catch((cause: unknown) => {
      throw asWriteError(path, cause);
    });
    return new AnswerFile(path, form, stream, fd, content, items);
  }

  /** Makes this the line of an item. Writes it unless the file has it already. */
  async put(index: number, line: string): Promise<void> {
    const { ids, positions } = this.#content;
    const hash = hashOf(line);
    if (this.#texts[index] === hash) return;
    this.#texts[index] = hash;
    const earlier = positions.get(hash);
    this.#current[index] = earlier ?? ids.push(idHash(this.#form, line)!) - 1;
    if (earlier !== undefined) return;
    try {
      if (this.#failure !== undefined) throw this.#failure;
      if (!this.#stream.write(dataFor(this.#isTerminal, `${line}\n`))) await once(this.#stream, 'drain');
    } catch (error) {
      throw asWriteError(this.#path, error);
    }
  }

  /** Removes the replaced lines. After a kill, the next run removes them. */
  async close(): Promise<void> {
    this.#stream.end();
    await finished(this.#stream).catch((cause: unknown) => {
      throw asWriteError(this.#path, cause);
    });
    const { ids } = this.#content;
    const isCurrent = new Uint8Array(ids.length);
    const written = new HashIndex();
    if (!this.#current.includes(-1)) written.set(noId);
    for (const position of this.#current.filter((each) => each !== -1)) {
      isCurrent[position] = 1;
      written.set(ids[position]!);
    }
    const stays = (position: number) => isCurrent[position] === 1 || written.get(ids[position]!) === undefined;
    if (!ids.every((_, position) => stays(position))) await rewrite(this.#path, stays);
  }
}

/** undefined: the line is no answer. */
function idHash(form: AnswerForm, line: string, json = parseJson(line)): number | undefined {
  const id = form.idOf((json ?? {}) as Readonly<Record<string, unknown>>, line);
  return id === null ? noId : id === undefined ? id : hashOf(id);
}

/** Reads the file, and repairs an unfinished last line. */
async function tidy(path: string, form: AnswerForm): Promise<Content> {
  const content: Content = { ids: [], positions: new HashIndex() };
  const { ids, positions } = content;
  const size = (await statOf(path))?.size ?? 0;
  if (size === 0) return content;
  const endsLine = (await text(createReadStream(path, { start: size - 1 }))) === '\n';
  let isCut = false;
  for await (const line of textLines(createReadStream(path))) {
    const json = parseJson(line);
    if (!isCut && !endsLine && json === undefined && form.start.startsWith(line.slice(0, form.start.length))) {
      isCut = true;
      continue;
    }
    const id = idHash(form, line, json);
    if (isCut || id === undefined) {
      throw new UsageError(
        `${path} is not a file of answers: see its line ${ids.length + 1}. Give another name for --out`,
      );
    }
    positions.set(hashOf(line), ids.push(id) - 1);
  }
  if (isCut) await rewrite(path, (position) => position < ids.length);
  else if (!endsLine) await appendFile(path, '\n');
  return content;
}

async function rewrite(path: string, stays: (position: number) => boolean): Promise<void> {
  // A pipe or a terminal cannot take lines back.
  if (!(await isPlainFile(path))) return;
  async function* remaining() {
    let position = 0;
    for await (const line of textLines(createReadStream(path))) if (stays(position++)) yield `${line}\n`;
  }
  await replaceFile(path, remaining());
}
